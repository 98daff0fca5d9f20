//! Lints a GarageNode: its recovery pin and its volumes.

use super::Subject;
use super::cluster::report;
use super::subject::Parsed;
use crate::names::annotation::node::RECOVERY_PIN;
use crate::resources::convert::Version;
use crate::validate::{
    About, Change, Fact, Findings, Kind, Lookup, NodeView, Operation, Parent, Request, StoredMember,
    Subject as AdmissionSubject, findings,
};

pub(super) fn check_object(subject: &mut Subject<'_>) {
    let json = subject.value().to_string();
    let view = match NodeView::from_json("object", &json) {
        Ok(view) => view,
        Err(error) => {
            subject.report_unparsable(&error);
            return;
        }
    };
    if view.on_claims || view.pool_backed {
        subject.parsed = Parsed::Member(StoredMember::from(&view));
    }
    let at = subject.annotation_at(RECOVERY_PIN);
    match subject.live().node(subject.namespace(), subject.name()) {
        Fact::Unknown(_) => {
            let pinned = view.pin.as_deref().is_some_and(|p| !p.is_empty());
            let request = Request {
                operation: Operation::Create,
                addressed: Version::V1beta1,
                subject: AdmissionSubject::Node(Box::new(Change { old: None, new: Some(view) })),
            };
            let found = findings(&request, &Lookup::default());
            let is_allowed = found.is_ok();
            report(subject, at_the_pin(found));
            if is_allowed && pinned {
                subject.unchecked(
                    at,
                    "V10",
                    "whether the stored GarageNode has another pin, which cannot be changed",
                );
            }
        }
        Fact::Known(old) => {
            let operation = if old.is_some() { Operation::Update } else { Operation::Create };
            let request = Request::from_json(
                Kind::GarageNode,
                operation,
                Version::V1beta1,
                "",
                old.as_deref(),
                Some(&json),
            );
            let request = match request {
                Ok(request) => request,
                Err(error) => {
                    subject.report_unparsable(&error);
                    return;
                }
            };
            let members = subject.members(&view.cluster);
            // A removal depends on the disk usage at the time of the apply, so only the webhook validates it.
            let lookup = Lookup {
                parent: parent(subject, &view),
                members,
                site: Fact::Known(None),
                ..Lookup::default()
            };
            report(subject, at_the_pin(findings(&request, &lookup)));
        }
    }
}

/// The rules of the identity refuse the whole object; a file shows that best at the pin.
fn at_the_pin(findings: Findings) -> Findings {
    findings.map_err(|mut refused| {
        if refused.about == About::Object {
            refused.about = About::Annotation(RECOVERY_PIN);
        }
        refused
    })
}

fn parent(subject: &Subject<'_>, view: &NodeView<'_>) -> Fact<Option<Parent>> {
    match subject.live().cluster(subject.namespace(), &view.cluster) {
        Fact::Unknown(why) => Fact::Unknown(why),
        Fact::Known(None) => Fact::Known(None),
        Fact::Known(Some(json)) => match crate::validate::ClusterView::from_json("parent", &json) {
            Ok(cluster) => Fact::Known(Some(Parent::from(&cluster))),
            Err(error) => Fact::Unknown(error.to_string().into()),
        },
    }
}
