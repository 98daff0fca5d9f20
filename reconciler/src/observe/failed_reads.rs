//! Why a value is missing from a [`super::GarageView`].

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;

use crate::garage::Error;

/// The reads that failed in an observation.
#[derive(Debug, Default)]
pub(crate) struct FailedReads {
    pub(crate) metrics_pages: BTreeMap<NodeId, Error>,
    /// The call for a node's table sizes or database engine, and its error.
    pub(crate) databases: BTreeMap<NodeId, (&'static str, Error)>,
    /// If no endpoint is trusted: those that answer, but have no layout although the site had one.
    pub(crate) without_layout: Vec<NodeId>,
}

impl FailedReads {
    /// The cause in parentheses, to follow a phrase. Empty if the node was not asked.
    pub(crate) fn of_metrics_page(&self, node: NodeId) -> String {
        self.metrics_pages.get(&node).map_or_default(|error| format!(" ({error})"))
    }

    /// As [`Self::of_metrics_page`].
    pub(crate) fn of_database(&self, node: NodeId) -> String {
        self.databases.get(&node).map_or_default(|(call, error)| format!(" ({call}: {error})"))
    }
}

/// What was read of each node, and why the others have no value.
pub(super) type ByNode<T> = (BTreeMap<NodeId, T>, BTreeMap<NodeId, Error>);

/// Separates the values from the errors. An `asked` node without an answer has missed the deadline.
pub(super) fn separate<T>(
    asked: impl IntoIterator<Item = NodeId>,
    answers: impl IntoIterator<Item = (NodeId, Result<T, Error>)>,
) -> ByNode<T> {
    let mut errors: BTreeMap<_, _> = asked.into_iter().map(|id| (id, Error::Timeout)).collect();
    let mut values = BTreeMap::new();
    for (id, answer) in answers {
        match answer {
            Ok(value) => {
                errors.remove(&id);
                values.insert(id, value);
            }
            Err(error) => {
                errors.insert(id, error);
            }
        }
    }
    (values, errors)
}
