//! Which problems of a bucket, key or grant make admission refuse it (B31).

use super::{Catalog, Object, Problem, Rule};

/// The problems of a change, by what admission does about them.
#[derive(Debug, Clone)]
pub struct Admission {
    /// Each of these refuses the change.
    pub refused: Vec<Problem>,
    /// A grant can resolve these, and may follow in the same commit. The reconciler gives nothing for them until then.
    pub postponed: Vec<Problem>,
}

impl Object {
    /// Divides the [problems](Self::problems) of this object, which replaces `old`.
    pub fn admission(&self, old: Option<&Self>, catalog: Option<&Catalog>) -> Admission {
        let has_bucket = matches!(old, Some(Self::Bucket(old)) if old.id().is_some());
        let can_wait = |problem: &Problem| match problem.rule {
            Rule::B1 | Rule::B2 => false,
            Rule::B3 => true,
            // The reconciler cannot see that the field was removed, and adding it would end the access of the bucket's keys.
            Rule::B4 => !(has_bucket && problem.field == "bucketId"),
            Rule::B5 => catalog.is_some_and(|catalog| self.lacks_only_consent(catalog)),
        };
        let (postponed, refused) = self.problems(old, catalog).into_iter().partition(can_wait);
        Admission { refused, postponed }
    }

    /// Whether an object that B5 objects to could take over from the owner with a grant (B14).
    fn lacks_only_consent(&self, catalog: &Catalog) -> bool {
        match self {
            Self::Bucket(bucket) => {
                let owner = bucket.pinned_id().and_then(|id| catalog.bucket_with_id(&bucket.cluster(), id));
                owner.is_some_and(|owner| bucket.asks_for(owner))
            }
            Self::Key(key) => key.id().is_none(),
            Self::Grant(_) => false,
        }
    }
}
