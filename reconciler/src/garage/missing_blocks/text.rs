//! Renders a report. Keys, aliases and hostnames are other people's text, and never reach a terminal as control characters.

use std::fmt::Write as _;

use holdfast_crds::ids::NodeId;
use holdfast_crds::text::units::count;
use icu_properties::CodePointMapData;
use icu_properties::props::{GeneralCategory, GeneralCategoryGroup};

use super::{Block, Extent, Object, Report, State};

/// Whether a character would control a terminal, reorder the text around it or be invisible.
fn is_unprintable(c: char) -> bool {
    // `escape_debug` would also escape the combining marks that many scripts need.
    let unprintable = GeneralCategoryGroup::Other.union(GeneralCategoryGroup::Separator);
    c != ' ' && unprintable.contains(CodePointMapData::<GeneralCategory>::new().get(c))
}

/// The text with each unprintable character escaped, as in `\n` or `\u{1b}`.
pub(crate) fn printable(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if is_unprintable(c) { out.extend(c.escape_default()) } else { out.push(c) }
    }
    out
}

/// The text in double quotes. Different texts give different results.
fn quoted(text: &str) -> String {
    format!("\"{}\"", printable(&text.replace('\\', r"\\").replace('"', "\\\"")))
}

impl Report {
    /// The report for a person. `verify` is the command that starts a proof in the calling program.
    pub fn text(&self, verify: &str) -> String {
        let mut out = self.summary();
        for node in &self.nodes {
            if let Some(why) = &node.error {
                let name = self.name(node.node_id);
                let _ = writeln!(out, "It is not known which blocks node {name} lacks: {why}.");
            }
        }
        out.extend(self.blocks.iter().map(|block| self.block(block)));
        let mut notes: Vec<String> = self.warnings.iter().map(|why| format!("Warning: {why}.")).collect();
        if self.blocks.len() < self.missing {
            let (shown, all) = (self.blocks.len(), self.missing);
            notes.push(format!("Only {shown} of {all} blocks are shown. To see all, add --limit {all}."));
        }
        if self.missing > 0 {
            notes.push("Keep every old disk unchanged: it may have the only copy of a block.".to_owned());
        }
        if self.blocks.iter().any(|block| block.extent == Extent::SomeNodes) {
            notes.push(
                "A node that does not report a block may lack it too. If it has the block, check the disks and the network of \
                 the nodes that report it."
                    .to_owned(),
            );
        }
        notes.push(format!(
            "A node reports a missing block only after it has checked it. `{verify}` checks all blocks."
        ));
        if self.missing > 0 {
            notes
                .push("For the next steps, see 'A block missing on every replica' in the manual.".to_owned());
        }
        let gap = if self.blocks.is_empty() { "" } else { "\n" };
        format!("{out}{gap}{}\n", notes.join("\n"))
    }

    /// The report as one JSON object. Unprintable characters are escaped, including those that JSON allows.
    pub fn json(&self) -> Result<String, serde_json::Error> {
        let mut out = String::new();
        for c in serde_json::to_string_pretty(self)?.chars() {
            // A line break within a string is already escaped.
            if c == '\n' || !is_unprintable(c) {
                out.push(c);
                continue;
            }
            for unit in c.encode_utf16(&mut [0; 2]) {
                let _ = write!(out, "\\u{unit:04x}");
            }
        }
        Ok(out + "\n")
    }

    fn summary(&self) -> String {
        let answered = self.nodes.iter().filter(|node| node.missing.is_some()).count();
        let are = if self.missing == 1 { "is" } else { "are" };
        let missing = format!("{} {are} missing", count(self.missing, "block"));
        match (self.missing, self.missing_on_every_node) {
            (0, _) if self.is_from_every_node() => "No storage node reports a missing block.\n".to_owned(),
            (0, _) => format!(
                "Only {answered} of {} answered, so it is not known whether a block is missing.\n",
                count(self.nodes.len(), "storage node")
            ),
            (_, 0) => format!("{missing} on at least one node.\n"),
            (1, _) => format!("{missing} on every node that should store it.\n"),
            (all, lost) if all == lost => format!("{missing} on every node that should store them.\n"),
            (_, 1) => format!("{missing}, 1 of them on every node that should store it.\n"),
            (_, lost) => format!("{missing}, {lost} of them on every node that should store them.\n"),
        }
    }

    fn block(&self, block: &Block) -> String {
        let (reporting, factor) = (block.missing_on.len(), self.replication_factor);
        let extent = match block.extent {
            Extent::EveryNode => "every node that should store it".to_owned(),
            Extent::Unknown => format!("{reporting} of its {factor} nodes, and possibly on all"),
            Extent::SomeNodes => format!("{reporting} of its {factor} nodes"),
        };
        let nodes: Vec<String> = block.missing_on.iter().map(|id| self.name(*id)).collect();
        let users = match block.objects.as_deref() {
            None => "  its objects could not be read\n".to_owned(),
            Some([]) => "  no object or upload uses it\n".to_owned(),
            Some(objects) => objects.iter().map(object).collect(),
        };
        format!("\nBlock {}\n  missing on {extent}: {}\n{users}", block.hash, nodes.join(", "))
    }

    fn name(&self, id: NodeId) -> String {
        let name = self.nodes.iter().find(|node| node.node_id == id).and_then(|node| node.name.as_deref());
        name.map_or_else(|| id.short(), |name| format!("{} ({})", printable(name), id.short()))
    }
}

fn object(object: &Object) -> String {
    let what = match (object.state, &object.upload_id) {
        (State::Stored, _) => "object",
        (State::Unknown, _) => "object or unfinished upload",
        (State::Uploading, None) => "unfinished upload",
        (State::Uploading, Some(_)) => "unfinished multipart upload",
        (State::Obsolete, _) => "obsolete version of",
    };
    let bucket = match &object.bucket_names[..] {
        [] => format!("with ID {}", object.bucket_id),
        names => names.join(", "),
    };
    format!("  {what} {} in bucket {}\n", quoted(&object.key), printable(&bucket))
}
