//! Checks that every relative link and anchor resolves, in the sources and in the built books, and that every page is in the table
//! of contents of its book.

mod argo;
mod flux;
pub(crate) mod rules;

use std::path::{Path, PathBuf};
use std::process::Command;

use holdfast_tests::bed::assets;
use holdfast_tests::chart::built;
use holdfast_tests::markdown::anchors;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

const MANUAL: [&str; 2] = ["docs/src", "docs/src/reference"];
const INTERNALS: [&str; 2] = ["docs/src/internals", "docs/src/internals/rules"];

fn pages() -> Vec<PathBuf> {
    [MANUAL, INTERNALS].into_iter().flat_map(pages_of).collect()
}

/// The pages in the folders of one book.
fn pages_of(book: [&str; 2]) -> Vec<PathBuf> {
    let folders = book.map(|folder| std::fs::read_dir(root().join(folder)).unwrap());
    let mut pages: Vec<PathBuf> = folders.into_iter().flatten().map(|e| e.unwrap().path()).collect();
    pages.retain(|p| p.extension().is_some_and(|e| e == "md"));
    pages.sort();
    pages
}

/// A page's path as the table of contents of this book has it.
fn name<'p>(page: &'p Path, book: [&str; 2]) -> &'p str {
    page.strip_prefix(root().join(book[0])).unwrap().to_str().unwrap()
}

/// The text without code, where brackets are not links.
fn prose(text: &str) -> String {
    let mut fenced = false;
    let mut out = String::new();
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            fenced = !fenced;
        } else if !fenced {
            out.extend(line.split('`').step_by(2).map(|part| format!("{part} ")));
            out.push('\n');
        }
    }
    out
}

fn links(text: &str) -> Vec<String> {
    let prose = prose(text);
    prose
        .match_indices("](")
        .filter_map(|(at, _)| prose[at + 2..].split(')').next().map(str::to_owned))
        .collect()
}

#[test]
fn every_relative_link_and_anchor_leads_somewhere() {
    let mut files = pages();
    files.extend(["README.md", "CONTRIBUTING.md", "CHANGELOG.md", "SECURITY.md"].map(|it| root().join(it)));
    let mut seen = 0;
    for file in files {
        let text = std::fs::read_to_string(&file).unwrap();
        for link in links(&text) {
            if link.contains("://") || link.starts_with("mailto:") {
                continue;
            }
            seen += 1;
            let (path, anchor) = link.split_once('#').map_or((link.as_str(), None), |(p, a)| (p, Some(a)));
            let target = if path.is_empty() { file.clone() } else { file.parent().unwrap().join(path) };
            assert!(target.exists(), "{}: {link} leads nowhere", file.display());
            if let Some(anchor) = anchor {
                let known = anchors(&std::fs::read_to_string(&target).unwrap());
                assert!(
                    known.contains(anchor),
                    "{}: {link}: no such heading; there are {known:?}",
                    file.display()
                );
            }
        }
    }
    assert!(seen > 20, "{seen}");
}

#[test]
fn every_page_is_in_the_table_of_contents_once() {
    for book in [MANUAL, INTERNALS] {
        let mut listed = links(&std::fs::read_to_string(root().join(book[0]).join("SUMMARY.md")).unwrap());
        listed.push("SUMMARY.md".to_owned());
        listed.sort();
        let mut there: Vec<String> = pages_of(book).iter().map(|page| name(page, book).to_owned()).collect();
        there.sort();
        assert_eq!(listed, there);
    }
}

/// A message has no link, so a reader searches the manual for the title that it quotes.
#[test]
fn every_section_that_a_message_names_is_in_the_manual() {
    let mut files = rules::Files::new();
    rules::read(&root(), "", &mut files);
    let manual: String = pages_of(MANUAL).iter().map(|page| std::fs::read_to_string(page).unwrap()).collect();
    let headings = anchors(&manual.replace("# Runbook: ", "# "));
    let quoted = rules::regex(r"'([A-Z][^'\n]+)' in the (manual|troubleshooting guide)");
    let mut seen = 0;
    for (path, text) in &files {
        let joined: String = text.split("\\\n").map(str::trim_start).collect();
        for title in quoted.captures_iter(&joined) {
            seen += 1;
            assert!(anchors(&format!("# {}", &title[1])).is_subset(&headings), "{path}: {}", &title[0]);
        }
    }
    assert!(seen > 40, "{seen}");
}

/// Anyone could register these names, and would then choose what users install.
#[test]
fn nothing_sends_a_user_to_an_address_that_the_project_does_not_control() {
    let mut files = rules::Files::new();
    rules::read(&root(), "", &mut files);
    let naming = |host: &str| -> Vec<&str> {
        let address = format!("{host}/garage-holdfast");
        files.iter().filter(|(_, text)| text.contains(&address)).map(|(path, _)| path.as_str()).collect()
    };
    assert_eq!(naming("github.com"), [""; 0]);
    assert_eq!(naming("ghcr.io"), [""; 0]);
}

/// Every row of a table has as many cells as its header.
#[test]
fn every_row_of_a_table_has_the_cells_of_its_head() {
    for page in pages() {
        let text = std::fs::read_to_string(&page).unwrap();
        let mut width = None;
        for line in text.lines() {
            if !line.starts_with('|') {
                width = None;
                continue;
            }
            let cells = line.replace("\\|", "").matches('|').count();
            assert_eq!(*width.get_or_insert(cells), cells, "{}: {line}", page.display());
        }
    }
}

/// All values of an HTML attribute in a page, such as `href` or `id`.
fn attributes<'p>(page: &'p str, name: &str) -> Vec<&'p str> {
    let start = format!(" {name}=\"");
    page.split(start.as_str()).skip(1).map(|rest| rest.split('"').next().unwrap()).collect()
}

#[test]
#[ignore = "ci: it needs mdBook"]
fn the_book_builds_without_a_warning_and_its_links_lead_somewhere() {
    let Some(mdbook) = built(assets::mdbook()).unwrap() else { return };
    let folder = tempfile::tempdir().unwrap();
    for (source, below) in [("docs", ""), (INTERNALS[0], "internals")] {
        let output = Command::new(&mdbook)
            .args(["build", "--dest-dir"])
            .arg(folder.path().join(below))
            .arg(root().join(source))
            .env_remove("RUST_LOG")
            .output()
            .unwrap();
        let printed =
            [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).concat();
        assert!(
            output.status.success() && !printed.contains("WARN") && !printed.contains("ERROR"),
            "{printed}"
        );
    }

    let mut seen = 0;
    for page in pages().iter().filter(|page| !page.ends_with("SUMMARY.md")) {
        let page = folder.path().join(Path::new(name(page, MANUAL)).with_extension("html"));
        let text = std::fs::read_to_string(&page).unwrap();
        for link in attributes(&text, "href").into_iter().chain(attributes(&text, "src")) {
            if link.contains("://") || link.starts_with("mailto:") || link.starts_with("data:") {
                continue;
            }
            seen += 1;
            let (path, anchor) = link.split_once('#').map_or((link, None), |(p, a)| (p, Some(a)));
            let target = if path.is_empty() { page.clone() } else { page.parent().unwrap().join(path) };
            assert!(target.exists(), "{}: {link} leads nowhere", page.display());
            if let Some(anchor) = anchor.filter(|anchor| !anchor.is_empty()) {
                let there = std::fs::read_to_string(&target).unwrap();
                assert!(
                    attributes(&there, "id").contains(&anchor),
                    "{}: {link}: no such place",
                    page.display()
                );
            }
        }
    }
    assert!(seen > 500, "{seen}");
}

/// The workflow runs what `make parts` lists, which omits a part without a description.
#[test]
fn every_part_of_the_soak_is_listed() {
    let makefile = std::fs::read_to_string(root().join("Makefile")).unwrap();
    let targets = rules::regex(r"(?m)^soak-([^:]+):");
    let parts: Vec<&str> = targets.captures_iter(&makefile).map(|it| it.get(1).unwrap().as_str()).collect();
    let output = Command::new("make").args(["--silent", "parts"]).current_dir(root()).output().unwrap();
    let listed = String::from_utf8(output.stdout).unwrap();
    assert!(parts.len() > 20, "{parts:?}");
    assert_eq!(listed.lines().filter_map(|line| line.split(' ').next()).collect::<Vec<_>>(), parts);
}

#[test]
fn each_section_of_the_manual_that_a_message_names_exists() {
    let mut files = rules::Files::new();
    rules::read(&root(), "", &mut files);
    let (heading, named) = (
        rules::regex(r"(?m)^#+ (?:\d+\. )?(.*)"),
        rules::regex(r#" '([A-Z](?:[^\n"']|'\w)+)' in the manual"#),
    );
    let pages =
        files.iter().filter(|(path, _)| path.starts_with("docs/src/") && !path.contains("/internals/"));
    let headings: Vec<String> =
        pages.flat_map(|(_, page)| heading.captures_iter(page)).map(|it| it[1].replace('`', "")).collect();
    let sections: Vec<String> =
        files.values().flat_map(|text| named.captures_iter(text)).map(|it| it[1].to_owned()).collect();
    let missing: Vec<&String> = sections.iter().filter(|it| !headings.contains(it)).collect();
    assert!(sections.len() > 10 && missing.is_empty(), "{missing:?}");
}
