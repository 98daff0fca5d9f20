//! What the block files of a node allow in its blocks turn (P55).

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::Time;
use holdfast_crds::text::units::count;

use super::databases::digest;
use super::metadata_loss::Scan;
use super::turns::Evaluation;
use crate::observe::disks::Files;

impl Evaluation<'_> {
    pub(super) fn scan_files(&mut self, node: NodeId) -> Scan {
        let (f, short) = (self.facts, node.short());
        match f.garage.disks.files.get(&node) {
            None | Some(Files::Sound) => return Scan::Launch,
            Some(Files::Pending) => {
                // A large disk takes longer to list than a proof may go without progress.
                self.notes.progressed = true;
                self.notes.waits_for = Some("the comparison of its block files with the metadata".to_owned());
            }
            Some(Files::Unchecked(_)) if f.site.accepted_loss == Some(self.unchecked_code()) => {
                return Scan::Launch;
            }
            Some(Files::Unchecked(why)) => {
                self.notes.waits_for = Some(format!(
                    "the comparison of its block files with the metadata ({why}. If that cannot be fixed and no metadata was lost or \
                     restored, {})",
                    self.how_to_accept(&self.unchecked_code())
                ));
            }
            Some(Files::Unknown(written_at)) => self.report_unknown_file(node, *written_at),
            Some(Files::Damaged(files)) => {
                self.notes.worker_errors = Some(format!(
                    "node {short} has at least {} that Garage counts as present, as after a power cut without fsync. Run `kubectl holdfast \
                     verify -n {} {} --content`, which replaces such files with the other copies",
                    count(*files, "empty or incomplete block file"),
                    f.site.namespace,
                    f.site.name
                ));
            }
        }
        Scan::Wait
    }

    /// The code fits only the processes that run now, because a database is restored while its Garage is stopped.
    fn report_unknown_file(&mut self, node: NodeId, written_at: Time) {
        let f = self.facts;
        let runs = f
            .local
            .iter()
            .filter_map(|id| f.site.pods.get(id))
            .map(|it| format!("{} {}", it.uid, it.restarts));
        let code = format!("files-{}", digest(&runs.collect::<Vec<_>>().join(" ")));
        if f.site.accepted_loss.as_ref() == Some(&code) {
            self.databases.loss_accepted_at = Some(f.now);
            return;
        }
        let summary = "Do not wipe a disk or run a blocks repair: metadata may be lost, and a repair would delete every block that it \
                       does not reference";
        let rest = format!(
            ". Node {} has a block from {written_at} that no node knows. To recover, start every node that is down. If snapshots were \
             restored, the blocks of all later writes are still on the disks: put a newer database back if you have one, or copy the \
             data directories. If the objects of that time can be read or are given up, {}",
            node.short(),
            self.how_to_accept(&code)
        );
        self.notes.unknown_file = Some((summary.to_owned(), rest));
    }
}
