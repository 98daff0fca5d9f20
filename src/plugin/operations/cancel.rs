//! `cancel`: ends an open operation in the way that it allows, so that the user need not know its request.

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use holdfast_crds::names::annotation::cluster::RESTART_AT;
use holdfast_crds::operations::operation::{Activity, Kind, Stage};
use holdfast_crds::operations::requests::RequestKind;

use crate::Failure;
use crate::cluster::{Cluster, SiteView};
use crate::operands::OfSite;
use crate::operations::{removal, replace_disk, withdraw};
use crate::request::{self, Mode};
use holdfast_terminal::code;

/// The command line.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    of: OfSite,
    /// Which operation, as `status` names it [default: the only one that is open]
    #[arg(long, value_parser = PossibleValuesParser::new(Kind::ALL.iter().map(|kind| kind.word()))
        .try_map(|word| Kind::ALL.iter().copied().find(|kind| kind.word() == word).ok_or("not an operation")))]
    operation: Option<Kind>,
    /// Do not prompt for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    /// Show what would happen without changing anything
    #[arg(long)]
    dry_run: bool,
}

/// The activity that is meant. A step ends with its operation, except for a member's turn in a rebuild.
fn choose(site: &SiteView, named: Option<Kind>) -> Result<Activity, Failure> {
    let mut open = site.activities();
    open.retain(|it| named.map_or(it.parent.is_none() && it.kind != Kind::Proof, |kind| it.kind == kind));
    // These are usually waiting for the other one.
    for kind in [Kind::Gateways, Kind::Rollout] {
        if open.iter().any(|it| it.kind != kind) {
            open.retain(|it| it.kind != kind);
        }
    }
    let Some(first) = open.first() else {
        let what = named.map_or("operation", Kind::word);
        return Err(Failure::expected(code::NOTHING, format!("{} has no {what} to cancel", site.name())));
    };
    if open.iter().any(|it| it.kind != first.kind) {
        let all: Vec<String> = open.iter().map(|it| format!("{} ({})", it.kind.word(), it.what)).collect();
        return Err(Failure::with(
            code::USAGE,
            format!("several operations are open; name one with --operation: {}", all.join(", ")),
        ));
    }
    match first.parent.filter(|_| matches!(first.kind, Kind::Hold | Kind::ReplaceIdentity | Kind::Removal)) {
        Some(parent) => Err(Failure::with(
            code::ACT,
            format!("{}, which is a step of {}; cancel that instead", first.what, parent.word()),
        )),
        None => Ok(first.clone()),
    }
}

/// Runs the command.
pub(crate) async fn run(api: &Cluster, arguments: &Arguments) -> Result<(), Failure> {
    let cluster = arguments.of.site(api).await?;
    let site = Box::pin(api.site(&cluster)).await?;
    let Activity { kind, stage, member, what, .. } = choose(&site, arguments.operation)?;
    let (member, dry_run) = (member.unwrap_or_default(), arguments.dry_run);
    let impossible = |why: &str| Err(Failure::with(code::ACT, format!("{what}, and {why}")));
    let request = match kind {
        Kind::ReplaceDisk => {
            let arguments = replace_disk::Arguments::of_cancellation(cluster, member, arguments.yes, dry_run);
            return Box::pin(replace_disk::run(api, &arguments)).await;
        }
        Kind::Removal => None,
        Kind::Hold => Some(RequestKind::Hold),
        Kind::ReplaceIdentity => Some(RequestKind::Replace),
        Kind::Rebuild => Some(RequestKind::Rebuild),
        Kind::ContentProof => Some(RequestKind::VerifyContent),
        Kind::Factor => Some(RequestKind::RaiseFactor),
        Kind::RpcSecret if stage == Stage::Requested => Some(RequestKind::ChangeRpcSecret),
        Kind::RpcSecret => {
            return impossible("the old secret is deleted, so it can only be finished; see RpcSecretChanged");
        }
        Kind::Rollout if site.cluster.annotation(RESTART_AT).is_some() => Some(RequestKind::Restart),
        Kind::Rollout => {
            return impossible("it ends when the members have the spec; to turn back, revert the spec");
        }
        Kind::Gateways => {
            return impossible("it ends when the gateways match the spec; to turn back, revert the spec");
        }
        Kind::Proof => return impossible("that cannot be cancelled; it changes no member"),
    };
    if !arguments.yes && !dry_run {
        request::ask(&format!("{}: {what}. This cancels the {}.", site.name(), kind.word()))?;
    }
    match request {
        Some(request) => Box::pin(withdraw::run(api, &cluster, request, Mode::of(dry_run, false))).await,
        None => Box::pin(removal::cancel(api, &site, &member, dry_run)).await,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use holdfast_crds::names::annotation::cluster as key;
    use holdfast_crds::operations::replace_disk::{DiskRequest, Record, Step};
    use serde_json::{Value, json};

    use super::*;
    use crate::fixtures::{cluster, id, member};

    fn chosen(annotations: &Value, named: Option<Kind>) -> Result<Kind, u8> {
        let site = SiteView::new(cluster(annotations, &json!({})), (1..=3).map(member).collect());
        choose(&site, named).map(|it| it.kind).map_err(|it| it.code)
    }

    #[test]
    fn the_outermost_operation_is_cancelled_and_several_must_be_told_apart() {
        assert_eq!(chosen(&json!({}), None), Err(code::NOTHING));
        let mut annotations = json!({key::OUT_OF_SERVICE: "fast/kn-2"});
        assert_eq!(chosen(&annotations, None), Ok(Kind::Hold));
        assert_eq!(chosen(&annotations, Some(Kind::Rebuild)), Err(code::NOTHING));

        let request: DiskRequest = format!("fast/kn-2/{}", id(2)).parse().unwrap();
        let now = crate::operations::replace_disk::now();
        let record = Record::new(&cluster(&json!({}), &json!({})), &request, now).at(Step::NewDisks, now);
        annotations[key::REPLACE_DISK] = record.text().into();
        assert_eq!(chosen(&annotations, None), Ok(Kind::ReplaceDisk));
        assert_eq!(
            chosen(&annotations, Some(Kind::Hold)),
            Err(code::ACT),
            "a release would start it without its disks"
        );

        annotations[key::VERIFY_CONTENT] = "one".into();
        assert_eq!(chosen(&annotations, None), Err(code::USAGE));
        assert_eq!(chosen(&annotations, Some(Kind::ContentProof)), Ok(Kind::ContentProof));
    }
}
