//! Reads the pages of the manual.

use std::collections::BTreeSet;

/// The anchors that mdBook gives to headings.
pub fn anchors(text: &str) -> BTreeSet<String> {
    let mut fenced = false;
    let mut out = BTreeSet::new();
    for line in text.lines() {
        if line.starts_with("```") {
            fenced = !fenced;
        }
        if fenced || !line.starts_with('#') {
            continue;
        }
        let heading = line.trim_start_matches('#').trim().to_lowercase();
        let id = heading.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        out.insert(id.map(|c| if c == ' ' { '-' } else { c }).collect());
    }
    out
}
