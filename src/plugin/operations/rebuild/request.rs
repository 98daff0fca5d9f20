//! What an invocation of `rebuild` asks for, and the write that requests it. Pure functions.

use holdfast_crds::names::annotation::cluster::{REBUILD, REBUILD_PAUSED, REBUILD_RESUMED, REPLACE_DISK};
use holdfast_crds::operations::rebuild::check::{self, Target};
use holdfast_crds::operations::replace_disk::Step;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::storage::claims::group_size;
use holdfast_crds::text::manifest::to_yaml;
use holdfast_crds::text::units::Quantity;
use holdfast_reconciler::site_requests;
use jiff::Timestamp;
use serde_json::{Map, Value, json};

use super::Arguments;
use crate::Failure;
use crate::cluster::SiteView;
use crate::operations::replace_disk::intent as turn;
use crate::request::{self, Also, Change, Plan};
use holdfast_reconciler::site_requests::writers;
use holdfast_terminal::code;

/// What an invocation does before the first turn.
#[derive(Debug)]
pub(crate) struct Intent {
    /// The merge patch of the GarageCluster, unless the rebuild is requested already.
    pub patch: Option<Value>,
    /// The GarageCluster with its new spec.
    pub target: GarageCluster,
    /// The token of the rebuild that the command follows; `None` if only a turn is left of one that was withdrawn.
    pub token: Option<String>,
    /// A new rebuild begins.
    pub is_new: bool,
    /// U11: it copies volumes.
    pub copies: bool,
}

/// The fields of the spec that the flags change, as a merge patch, and the GarageCluster with them.
fn edit(cluster: &GarageCluster, arguments: &Arguments) -> Result<(Value, GarageCluster), Failure> {
    let (mut patch, mut target) = (Value::Null, cluster.clone());
    if let Some(engine) = arguments.engine.as_deref().filter(|engine| *engine != cluster.engine().as_str()) {
        patch["database"]["engine"] = engine.into();
        target.spec.database.get_or_insert_default().engine = serde_json::from_value(engine.into())
            .map_err(|error| Failure::with(code::USAGE, format!("--engine: {error}")))?;
    }
    if arguments.storage_class.is_none() && arguments.data_size.is_none() && arguments.metadata_size.is_none()
    {
        return Ok((patch, target));
    }
    let Some(tier) = target.spec.storage.as_mut().filter(|_| group_size(&cluster.spec) > 0) else {
        let what = format!(
            "the class and the sizes apply to the default group, which this site does not have. A pool has no claims. For hand-written \
             GarageNodes, set the annotation {REBUILD} to a new token, edit them, and run this command without these flags"
        );
        return Err(Failure::with(code::USAGE, what));
    };
    if tier.data.as_ref().is_some_and(|data| !data.paths.is_empty()) && arguments.data_size.is_some() {
        let what = format!(
            "--data-size does not apply, because each of spec.storage.data.paths has its own size. Edit those together with a new token in \
             the annotation {REBUILD}, and run this command without the flag"
        );
        return Err(Failure::with(code::USAGE, what));
    }
    let volumes = [
        ("metadata", &mut tier.metadata, &arguments.metadata_size),
        ("data", &mut tier.data, &arguments.data_size),
    ];
    for (name, volume, size) in volumes {
        let volume = volume.get_or_insert_default();
        if arguments.storage_class.is_some() && volume.storage_class_name != arguments.storage_class {
            volume.storage_class_name.clone_from(&arguments.storage_class);
            patch["storage"][name]["storageClassName"] = json!(arguments.storage_class);
        }
        let bytes = |size: &Option<Quantity>| size.as_ref()?.bytes().ok();
        if size.is_some() && bytes(&volume.size) != bytes(size) {
            volume.size.clone_from(size);
            patch["storage"][name]["size"] = json!(size);
        }
    }
    Ok((patch, target))
}

/// U9: the same command resumes an open rebuild and repeats the result of a complete one, so that a script can simply run it again.
pub(crate) fn intent(site: &SiteView, arguments: &Arguments, now: Timestamp) -> Result<Intent, Failure> {
    let cluster = &site.cluster;
    let (spec, target) = edit(cluster, arguments)?;
    let state = cluster.rebuild();
    let completed = cluster.member_rebuild().and_then(|record| record.completed_token());
    let has_turn = turn::stored(site)?.is_some_and(|it| it.is_rebuild && !it.is_over(cluster));
    let is_over = !state.is_requested && completed.is_some() && !arguments.again;
    let is_left = !state.is_requested && completed.is_none() && has_turn;
    if spec.is_null() && (state.is_requested || is_over || is_left) {
        let resumes = arguments.resume && cluster.annotation(REBUILD_PAUSED).is_some();
        if let Some(manager) =
            writers::applied_by(cluster, REBUILD_PAUSED).filter(|_| resumes && state.is_paused)
        {
            let what = format!(
                "{manager:?} applies {REBUILD_PAUSED} from a manifest; remove it there, and run this command again"
            );
            return Err(Failure::with(code::ACT, what));
        }
        let token = cluster.rebuild_token();
        let is_earlier = cluster
            .member_rebuild()
            .is_some_and(|it| it.target.is_none() && it.request_token.as_deref() == token);
        let changes = [
            resumes.then_some((REBUILD_PAUSED, None)),
            token.filter(|_| is_earlier).map(|token| (REBUILD_RESUMED, Some(token.to_owned()))),
            resumed_turn(site, token.unwrap_or_default())?,
            turn::image(site, arguments.image.as_ref(), false).filter(|_| !is_over),
        ];
        let changes: Map<_, _> =
            changes.into_iter().flatten().map(|(key, value)| (key.to_owned(), json!(value))).collect();
        let patch = (!changes.is_empty()).then(|| json!({"metadata": {"annotations": changes}}));
        return Ok(Intent {
            patch,
            target,
            token: cluster.rebuild_token().or(completed).map(str::to_owned),
            is_new: false,
            copies: cluster.copies_volumes(),
        });
    }
    if arguments.resume && spec.is_null() && !state.is_partial {
        return Err(Failure::with(code::NOTHING, format!("{} has no rebuild to resume", site.name())));
    }
    let group = target.group_volumes();
    let members = || site.members().filter(|node| node.member().is_some());
    let copies = cluster.new_rebuild_copies();
    check::possible(
        cluster,
        members(),
        Target { engine: target.engine().as_str(), group: group.as_ref(), copies },
    )
    .and_then(|()| if has_turn { Ok(()) } else { check::idle(cluster, members().collect::<Vec<_>>()) })
    .map_err(|why| {
        Failure::with(code::ACT, format!("the members of {} cannot be rebuilt: {why}", site.name()))
    })?;

    let token = format!("kubectl-{}", now.as_second());
    let mut patch = json!({"metadata": {"annotations": {REBUILD: token}}});
    let of_spec = writers::manages_spec(cluster).filter(|_| !spec.is_null());
    if !spec.is_null() {
        patch["spec"] = spec;
    }
    if let Some(manager) = of_spec.or_else(|| writers::applied_by(cluster, REBUILD)) {
        let what = format!(
            "Nothing was changed, because {manager:?} applies this GarageCluster from a manifest and would undo the change. Merge these \
             lines into that manifest:\n\n{}\nWhen it is applied, run `kubectl holdfast rebuild{}` to follow the rebuild.",
            to_yaml(&patch),
            site.arguments()
        );
        return Err(Failure::expected(code::ACT, what));
    }
    if cluster.annotation(REBUILD_PAUSED).is_some() {
        patch["metadata"]["annotations"][REBUILD_PAUSED] = Value::Null;
    }
    for (key, value) in
        resumed_turn(site, &token)?.into_iter().chain(turn::image(site, arguments.image.as_ref(), !has_turn))
    {
        patch["metadata"]["annotations"][key] = json!(value);
    }
    Ok(Intent { patch: Some(patch), target, token: Some(token), is_new: true, copies })
}

/// The change with which the operator continues after a turn that is paused or was cancelled.
fn resumed_turn(site: &SiteView, token: &str) -> Result<Option<Also>, Failure> {
    let Some(record) = turn::stored(site)?.filter(|record| record.is_rebuild) else { return Ok(None) };
    if record.step == Step::Cancelled {
        return Ok(Some((REPLACE_DISK, None)));
    }
    Ok((record.is_paused() && !record.is_over(&site.cluster))
        .then(|| (REPLACE_DISK, Some(turn::continued(&record, token).text()))))
}

/// `--pause`.
pub(crate) fn pause(site: &SiteView) -> Result<Plan, site_requests::Error> {
    if site.cluster.rebuild_token().is_none() {
        return Err(site_requests::Error::nothing(format!("{} has no rebuild to pause", site.name())));
    }
    let (means, then) = (
        "the rebuild pauses before the next member; a member whose turn has begun is finished first"
            .to_owned(),
        format!("to continue, run `kubectl holdfast rebuild{} --resume`", site.arguments()),
    );
    request::plan(site, Change::one(REBUILD_PAUSED, Some("true".to_owned())), means, then)
}
