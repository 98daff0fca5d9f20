//! Warns of the settings with which Flux or Argo CD deletes an object that it cannot update (V47).

use super::{Severity, Subject};
use crate::text::manifest::Position;

pub(super) const FLUX_GROUP: &str = "kustomize.toolkit.fluxcd.io";

pub(super) fn check_kustomization(subject: &mut Subject<'_>) {
    if subject.object.get(&["spec", "force"]).is_some_and(|it| it.to_value() == true) {
        warn(
            subject,
            subject.at(&["spec", "force"]),
            "with spec.force, Flux deletes a site, bucket or key of this Kustomization",
        );
    }
}

pub(super) fn check_annotations(subject: &mut Subject<'_>) {
    for (tool, key, value) in [
        ("Flux", "kustomize.toolkit.fluxcd.io/force", "enabled"),
        ("Argo CD", "argocd.argoproj.io/sync-options", "Force=true"),
    ] {
        if subject
            .text(&["metadata", "annotations", key])
            .split(',')
            .any(|it| it.trim().eq_ignore_ascii_case(value))
        {
            warn(
                subject,
                subject.annotation_at(key),
                &format!("with {key}: {value}, {tool} deletes this object"),
            );
        }
    }
}

fn warn(subject: &mut Subject<'_>, at: Position, effect: &str) {
    let message = format!(
        "{effect} if the API server refuses an edit as invalid, such as for a typo. That stops a site, and destroys the credentials of \
         a key; remove the setting"
    );
    subject.add(at, Severity::Warning, "force", message);
}
