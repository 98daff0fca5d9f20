//! H20: the steps that prepare a member's directories. Every check comes before the first change.

use holdfast_crds::names::{DiskLayout, clean_path};
use holdfast_crds::resources::v1beta2::{HostPathType, NodeLocalPool};

use super::New;
use crate::operations::replace_disk::helper_pod::script;
use crate::operations::replace_disk::helper_pod::task::{Step, Task};

/// What is to be done on a member's directories.
pub(crate) struct Work {
    pub new: New,
    pub metadata: Directory,
    pub data: Vec<Directory>,
    /// Garage's user and group; `None` where the pool names no user.
    pub owner: Option<(i64, Option<i64>)>,
    /// The directories that keep their contents. Garage must never have used any other that may be on a new disk.
    pub staying: Vec<String>,
}

/// One directory of a member.
pub(crate) struct Directory {
    /// Its path on the Node.
    pub path: String,
    /// Garage's Pod starts only if it contains the marker file (N7).
    has_marker: bool,
    read_only: bool,
    /// The administrator said that it needs no disk of its own.
    pub on_system_disk: bool,
}

impl Work {
    /// `on_system_disk` lists the directories that need no disk of their own.
    pub(crate) fn new(
        pool: &NodeLocalPool,
        layout: &DiskLayout,
        new: New,
        on_system_disk: &[String],
    ) -> Self {
        let directory = |path: &str, kind: &str, read_only| {
            let path = clean_path(path);
            Directory {
                on_system_disk: on_system_disk.iter().any(|allowed| clean_path(allowed) == path),
                has_marker: kind == HostPathType::Directory.as_str(),
                read_only,
                path,
            }
        };
        let data = layout.data_paths().iter();
        Self {
            new,
            metadata: directory(&layout.metadata_host_path, &layout.metadata_host_path_type, false),
            data: data.map(|data| directory(&data.host_path, &data.host_path_type, data.read_only)).collect(),
            owner: owner(pool),
            staying: Vec::new(),
        }
    }

    /// All directories, the metadata first, each with whether it may be on a new disk.
    pub(crate) fn directories(&self) -> impl Iterator<Item = (&Directory, bool)> {
        let data = self.data.iter().map(|data| (data, self.new != New::Database));
        std::iter::once((&self.metadata, self.new == New::All)).chain(data)
    }

    /// A command for a root shell on the Node. It runs in a shell of its own, so a refusal does not close the caller's, and the
    /// caller's aliases and options do not apply.
    pub(crate) fn command(&self) -> String {
        let script = script::prepare("", &self.steps());
        let mut end = "END".to_owned();
        while script.lines().any(|line| line == end) {
            end.push('_');
        }
        format!("sh <<'{end}'\n{script}{end}\n")
    }

    /// The steps, in their order.
    pub(crate) fn steps(&self) -> Vec<Step> {
        let metadata = || self.metadata.path.clone();
        let new = |wanted: fn(&Directory) -> bool| {
            self.directories()
                .filter(move |(it, is_new)| *is_new && wanted(it))
                .map(|(it, _)| it.path.clone())
        };
        let identity = if self.new == New::All { Step::RequireNoIdentity } else { Step::RequireIdentity };
        let mut steps = vec![Step::RequireStopped(metadata()), identity(metadata())];
        steps.extend(new(|it| !it.on_system_disk).map(Step::RequireDisk));
        steps.extend(new(|_| true).filter(|path| !self.staying.contains(path)).map(Step::RequireUnused));

        steps.extend(new(|_| true).map(Step::Create));
        if let Some((user, group)) = self.owner {
            steps.extend(new(|it| !it.read_only).map(|path| Step::Chown { path, user, group }));
        }
        // The markers let Garage start, so they come last.
        steps.extend(new(|it| it.has_marker).map(Step::Mark));
        steps.extend(change_of_metadata(self.new, metadata()));
        steps.extend(new(|_| true).map(Step::ShowSpace).chain([Step::Done]));
        steps
    }
}

/// The task of a container that has the metadata claim of a member at `directory`, and none of its other volumes.
pub(crate) fn on_metadata(new: New, directory: &str) -> Task {
    Task::Prepare { node: String::new(), steps: keep(new, directory).chain([Step::Done]).collect() }
}

/// The task that checks that Garage has never used these directories. Only then does a `metadata` directory that stays forget
/// the old ones. It writes a marker into those of `unproven`, which Garage's user may not be able to.
pub(crate) fn require_unused(directories: &[String], unproven: &[String], metadata: Option<&str>) -> Task {
    let checks =
        directories.iter().cloned().map(Step::RequireUnused).chain(unproven.iter().cloned().map(Step::Mark));
    let changes = metadata.into_iter().flat_map(|directory| keep(New::Data, directory));
    Task::Prepare { node: String::new(), steps: checks.chain(changes).collect() }
}

/// The steps for a metadata directory that stays.
fn keep(new: New, directory: &str) -> impl Iterator<Item = Step> {
    let checks = [Step::RequireStopped, Step::RequireIdentity].map(|step| step(directory.to_owned()));
    checks.into_iter().chain(change_of_metadata(new, directory.to_owned()))
}

fn change_of_metadata(new: New, directory: String) -> Option<Step> {
    match new {
        New::All => None,
        New::Data => Some(Step::ForgetData(directory)),
        New::Database => Some(Step::MoveDatabase(directory)),
    }
}

/// The user and group that Garage runs as. Kubernetes does not apply `fsGroup` to a HostPath volume.
fn owner(pool: &NodeLocalPool) -> Option<(i64, Option<i64>)> {
    let template = &pool.pod_template.as_ref()?.pod;
    let (container, pod) = (template.container_security_context.as_ref(), template.security_context.as_ref());
    let user = container.and_then(|it| it.run_as_user).or_else(|| pod?.run_as_user)?;
    let group =
        container.and_then(|it| it.run_as_group).or_else(|| pod?.run_as_group).or_else(|| pod?.fs_group);
    Some((user, group))
}
