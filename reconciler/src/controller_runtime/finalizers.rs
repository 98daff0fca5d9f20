//! Explains which finalizer of another operator a deleted object is waiting for.

use holdfast_crds::names::{DELETE_CLAIMS_FINALIZER, GATEWAYS_FINALIZER};

/// Kubernetes or this operator removes these.
const AUTOMATIC: [&str; 4] = ["foregroundDeletion", "orphan", DELETE_CLAIMS_FINALIZER, GATEWAYS_FINALIZER];

/// Which finalizer holds up a deletion, and how it ends where nobody is left who would; `None`: none of another operator.
pub(crate) fn waits_for(kind: &str, namespace: &str, name: &str, finalizers: &[String]) -> Option<String> {
    let first = finalizers.iter().find(|finalizer| !AUTOMATIC.contains(&finalizer.as_str()))?;
    Some(format!(
        "its deletion waits for the finalizer {first}, which the operator that set it must remove. If that \
         operator is permanently gone, run: kubectl patch {kind} {name} -n {namespace} --type=merge -p \
         '{{\"metadata\":{{\"finalizers\":null}}}}'"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_that_waits_names_the_finalizer_and_the_way_to_end_it() {
        let of = |all: &[&str]| {
            waits_for("garagenode", "objects", "n", &all.iter().map(ToString::to_string).collect::<Vec<_>>())
        };
        let reported = of(&["foregroundDeletion", "garage.rajsingh.info/finalizer"]).unwrap_or_default();
        assert!(reported.contains("waits for the finalizer garage.rajsingh.info/finalizer"), "{reported}");
        assert!(
            reported.ends_with(
                "kubectl patch garagenode n -n objects --type=merge -p '{\"metadata\":{\"finalizers\":null}}'"
            ),
            "{reported}"
        );
        assert_eq!((of(&[]), of(&["orphan"])), (None, None));
    }
}
