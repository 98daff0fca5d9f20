//! H20: the shell script that prepares a member's directories. Every check comes before the first change.

use holdfast_crds::names::{DiskLayout, clean_path};
use holdfast_crds::v1beta2::{HostPathType, NodeLocalPool};
use holdfast_terminal::shell::quote;

use super::New;

/// The shell functions that the script calls.
const STEPS: &str = include_str!("steps.sh");
const DONE: &str = "echo 'Done. Release the hold next.'\n";

/// What is to be done on a member's directories.
pub struct Work {
    pub new: New,
    pub metadata: Directory,
    pub data: Vec<Directory>,
    /// The argument of `chown`; `None` where the pool names no user.
    pub owner: Option<String>,
    /// The directories that Garage must never have used.
    pub unused: Vec<String>,
}

/// One directory of a member.
pub struct Directory {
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
    pub fn new(pool: &NodeLocalPool, layout: &DiskLayout, new: New, on_system_disk: &[String]) -> Self {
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
            unused: Vec::new(),
        }
    }

    /// All directories, the metadata first, each with whether it may be on a new disk.
    pub fn directories(&self) -> impl Iterator<Item = (&Directory, bool)> {
        let data = self.data.iter().map(|data| (data, self.new != New::Database));
        std::iter::once((&self.metadata, self.new == New::All)).chain(data)
    }

    /// A command for a root shell on the Node. It runs in a shell of its own, so a refusal does not close the caller's, and the
    /// caller's aliases and options do not apply.
    pub fn command(&self) -> String {
        let script = self.script("", quote);
        let mut end = "END".to_owned();
        while script.lines().any(|line| line == end) {
            end.push('_');
        }
        format!("sh <<'{end}'\n{script}{end}\n")
    }

    /// The script for a container that has the Node's root directory at `node`. Kubernetes expands `$(NAME)` in a command and
    /// turns `$$` into `$`.
    pub fn for_container(&self, node: &str) -> String {
        self.script(node, |text| quote(text).replace('$', "$$"))
    }

    fn script(&self, node: &str, word: impl Fn(&str) -> String) -> String {
        let call = |step: &str, directory: &Directory| format!("{step} {}", word(&directory.path));
        let new = || self.directories().filter(|(_, is_new)| *is_new).map(|(directory, _)| directory);
        let mut lines: Vec<String> = steps().collect();
        lines.push(format!("node={}", word(node)));

        lines.push(call("require_stopped", &self.metadata));
        let identity = if self.new == New::All { "require_no_identity" } else { "require_identity" };
        lines.push(call(identity, &self.metadata));
        lines.extend(new().filter(|new| !new.on_system_disk).map(|new| call("require_disk", new)));
        lines.extend(self.unused.iter().map(|path| format!("require_unused {}", word(path))));

        lines.extend(new().map(|new| call("mkdir -p", new)));
        if let Some(owner) = &self.owner {
            lines.extend(new().filter(|new| !new.read_only).map(|new| call(&format!("chown {owner}"), new)));
        }
        // The markers let Garage start, so they come last.
        lines.extend(new().filter(|new| new.has_marker).map(|new| call("mark", new)));
        lines.extend(change_of_metadata(self.new, &word(&self.metadata.path)));
        lines.extend(new().map(|new| call("df -h", new)));
        lines.push(DONE.to_owned());
        lines.join("\n")
    }
}

/// The script for a container that has the metadata claim of a member at `directory`, and none of its other volumes.
pub fn on_metadata(new: New, directory: &str) -> String {
    let directory = quote(directory);
    let mut lines: Vec<String> = steps().collect();
    lines.push(format!("require_identity {directory}"));
    lines.extend(change_of_metadata(new, &directory));
    lines.push(DONE.to_owned());
    lines.join("\n")
}

/// The script for a container that checks that Garage has never used these directories. Only then does a `metadata` directory that
/// stays forget the old ones.
pub fn require_unused(directories: &[String], metadata: Option<&str>) -> String {
    let mut lines: Vec<String> = steps().collect();
    lines.extend(directories.iter().map(|directory| format!("require_unused {}", quote(directory))));
    if let Some(directory) = metadata.map(quote) {
        lines.push(format!("require_identity {directory}"));
        lines.extend(change_of_metadata(New::Data, &directory));
    }
    lines.join("\n")
}

fn steps() -> impl Iterator<Item = String> {
    STEPS.lines().filter(|line| !line.starts_with('#')).map(str::to_owned)
}

/// The line that changes a metadata directory that is kept. `directory` is quoted already.
fn change_of_metadata(new: New, directory: &str) -> Option<String> {
    match new {
        New::All => None,
        New::Data => Some(format!("rm -f {directory}/data_layout")),
        New::Database => Some(format!("move_database {directory}")),
    }
}

/// The user and group that Garage runs as. Kubernetes does not apply `fsGroup` to a HostPath volume.
fn owner(pool: &NodeLocalPool) -> Option<String> {
    let template = &pool.pod_template.as_ref()?.pod;
    let (container, pod) = (template.container_security_context.as_ref(), template.security_context.as_ref());
    let user = container.and_then(|it| it.run_as_user).or_else(|| pod?.run_as_user)?;
    let group =
        container.and_then(|it| it.run_as_group).or_else(|| pod?.run_as_group).or_else(|| pod?.fs_group);
    Some(group.map_or_else(|| user.to_string(), |group| format!("{user}:{group}")))
}
