//! Checks the rule book against the sources: each cited rule exists, as does each file, symbol and test that a rule names, and each
//! document that is mentioned.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use regex_lite::Regex;

/// Matches a rule code.
const CODE: &str = r"(?:^|[^\w:./-])([BVCOPFHRNKGDWUXQYT]\d{1,3}[a-z]?)(?:$|[^\w:/-]|[:/-](?:$|\W))";
/// The extensions of files that may cite a rule or a document. Generated package lists and third-party text are excluded.
const READ: [&str; 10] = ["rs", "md", "sh", "yaml", "yml", "toml", "tpl", "go", "json", "txt"];

/// The files of the repository by their path, `/` between its parts.
pub(crate) type Files = BTreeMap<String, String>;

fn is_rust(path: &str) -> bool {
    Path::new(path).extension().is_some_and(|extension| extension == "rs")
}

pub(crate) fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).unwrap()
}

pub(crate) fn read(folder: &Path, below: &str, files: &mut Files) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        let path = format!("{below}{name}");
        // Skip Git's and Cargo's directories.
        if entry.file_type().unwrap().is_dir() {
            if !matches!(name.as_str(), ".git" | "target") {
                read(&entry.path(), &format!("{path}/"), files);
            }
        } else if READ.iter().any(|e| name.ends_with(&format!(".{e}")))
            || ["Makefile", "Dockerfile"].contains(&name.as_str())
        {
            files.insert(path, String::from_utf8_lossy(&std::fs::read(entry.path()).unwrap()).into_owned());
        }
    }
}

/// A rule as its page has it.
struct Rule {
    code: String,
    page: String,
    text: String,
}

impl Rule {
    /// The paragraph that begins with these words, up to the next of its kind.
    fn part(&self, begin: &str) -> Option<&str> {
        let (_, rest) = self.text.split_once(&format!("\n{begin}"))?;
        let ends = ["\n\n", "\nShown by ", "\nSee it: "].map(|end| rest.find(end).unwrap_or(rest.len()));
        Some(&rest[..ends.into_iter().min().unwrap()])
    }
}

fn rules(files: &Files) -> Vec<Rule> {
    let heading = regex(r"^## ([A-Z]\d+[a-z]?)\. \w");
    let mut rules: Vec<Rule> = Vec::new();
    for (page, text) in files.iter().filter(|(path, _)| path.starts_with("docs/src/internals/rules/")) {
        let mut within = false;
        for line in text.lines() {
            if let Some(found) = heading.captures(line) {
                rules.push(Rule { code: found[1].to_owned(), page: page.clone(), text: String::new() });
                within = true;
            } else if line.starts_with('#') {
                within = false;
            } else if within {
                let text = &mut rules.last_mut().unwrap().text;
                text.push_str(line);
                text.push('\n');
            }
        }
    }
    rules
}

/// The words between backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Files and the symbols behind each that do not exist: `path/file.rs` (`symbol`, `Type::method`).
fn missing(text: &str, files: &Files) -> Vec<String> {
    let mut out = Vec::new();
    let mut file: Option<(&str, &String)> = None;
    for word in quoted(text) {
        if word.contains('/') {
            let folder = format!("{}/", word.trim_end_matches('/'));
            file = files.get_key_value(word).map(|(path, text)| (path.as_str(), text));
            if file.is_none() && !files.keys().any(|path| path.starts_with(&folder)) {
                out.push(format!("no file {word}"));
            }
        } else if let Some((path, text)) = file {
            let name = word.rsplit("::").next().unwrap_or(word).trim_end_matches("()");
            let defined = format!(
                r"(?m)\b(fn|struct|enum|const|static|type|trait|mod|macro_rules!) +{name}\b|^\s*(pub(\([a-z]+\))? )?{name}\b *[:,({{=]"
            );
            let defined = regex_lite::Regex::new(&defined).is_ok_and(|defined| defined.is_match(text));
            if !defined && (is_rust(path) || !text.contains(word)) {
                out.push(format!("no {word} in {path}"));
            }
        }
    }
    out
}

/// The comment or prose in a line, where rules are cited.
fn prose<'l>(path: &str, line: &'l str) -> &'l str {
    let mark = match path.rsplit('.').next() {
        Some("md" | "txt") => return line,
        Some("rs" | "go") => "//",
        Some("json") => return "",
        _ => "#",
    };
    line.find(mark).map_or("", |at| &line[at..])
}

/// The inconsistencies, one per line.
fn problems(files: &Files) -> Vec<String> {
    let mut out = Vec::new();
    let rules = rules(files);
    let mut known = BTreeSet::new();
    let functions: BTreeSet<&str> = {
        let function = regex(r"\bfn (\w+)");
        let sources = files.iter().filter(|(path, _)| is_rust(path));
        sources
            .flat_map(|(_, text)| function.captures_iter(text).map(|f| f.get(1).unwrap().as_str()))
            .collect()
    };
    for rule in &rules {
        let mut wrong = |what: String| out.push(format!("{}: {}: {what}", rule.page, rule.code));
        if !known.insert(rule.code.as_str()) {
            wrong("the code is given twice".to_owned());
        }
        let is_fact = rule.code.starts_with('G');
        match rule.part("Decided in ") {
            Some(decided) => missing(decided, files).into_iter().for_each(&mut wrong),
            None if is_fact => {}
            None => wrong("nothing says where it is decided".to_owned()),
        }
        match rule.part("Shown by ") {
            Some(shown) => quoted(shown)
                .filter(|test| !functions.contains(test.rsplit("::").next().unwrap()))
                .for_each(|test| wrong(format!("no test {test}"))),
            None if is_fact && rule.part("See it: ").is_some() => {}
            None => wrong("nothing says which test shows it".to_owned()),
        }
    }
    let code = regex(CODE);
    let document = regex(r"[\w./-]*\w\.md\b");
    for (path, text) in files {
        for (number, line) in text.lines().enumerate() {
            let mut wrong = |what: String| out.push(format!("{path}:{}: {what}", number + 1));
            let prose = prose(path, line);
            let mut rest = prose;
            while let Some(cited) = code.captures(rest) {
                let cited = cited.get(1).unwrap();
                if !known.contains(cited.as_str()) {
                    wrong(format!("there is no rule {}", cited.as_str()));
                }
                rest = &rest[cited.end()..];
            }
            // In Rust sources, also check string literals.
            let named = if is_rust(path) { line } else { prose };
            for name in document.find_iter(named).map(|name| name.as_str()) {
                // Skip URLs.
                if !name.starts_with("//") && !is_there(path, name, files) {
                    wrong(format!("there is no document {name}"));
                }
            }
        }
    }
    out
}

/// Whether a document exists relative to the citing file, the repository root or one of the books.
fn is_there(path: &str, name: &str, files: &Files) -> bool {
    let mut beside: Vec<&str> = path.split('/').collect();
    beside.pop();
    [beside, vec![], vec!["docs", "src"], vec!["docs", "src", "internals"]].into_iter().any(|mut at| {
        for part in name.split('/') {
            match part {
                "" | "." => {}
                ".." => drop(at.pop()),
                part => at.push(part),
            }
        }
        files.contains_key(&at.join("/"))
    })
}

#[test]
fn what_the_sources_cite_has_its_rule_and_what_a_rule_names_exists() {
    let mut files = Files::new();
    read(&super::root(), "", &mut files);
    // This file contains deliberately broken examples.
    files.remove("tests/checks/docs/rules.rs").unwrap();
    let rules = rules(&files);
    assert!(rules.len() > 80, "{} rules", rules.len());
    let problems = problems(&files);
    assert!(problems.is_empty(), "{} do not fit together:\n{}", problems.len(), problems.join("\n"));
}

#[test]
fn what_the_map_of_the_code_names_exists() {
    let mut files = Files::new();
    read(&super::root(), "", &mut files);
    let text = &files["docs/src/internals/code.md"];
    let (_, map) = text.split_once("\n## Where is what\n").unwrap();
    let (map, _) = map.split_once("\n## ").unwrap();
    let named: Vec<&str> = map.lines().filter(|line| line.starts_with(['|', '1', '2', '3', '4'])).collect();
    assert!(named.len() > 15, "{named:?}");
    let wrong: Vec<String> = named.into_iter().flat_map(|line| missing(line, &files)).collect();
    assert_eq!(wrong, [""; 0]);
}

#[test]
fn each_way_to_break_the_book_is_found() {
    let page = "# Hold\n\n## H1. One goes\n\nOnly one, at most. Why: G1.\n\n\
                Decided in `a/src/lib.rs` (`judge`, `Gate::open`).\nShown by `one_goes`.\n";
    let facts = "## G1. Two are enough\n\nThey are.\n\nSee it: stop one.\n";
    let source = "//! Decides (H1).\nfn judge() {}\nimpl Gate { fn open() {} }\n#[test]\nfn one_goes() {}\n";
    let book = |page: &str, source: &str| -> Vec<String> {
        let files = [
            ("docs/src/internals/rules/hold.md", page),
            ("docs/src/internals/rules/garage.md", facts),
            ("a/src/lib.rs", source),
            (
                "README.md",
                "See [the rules](docs/src/internals/rules/hold.md) and https://example.com/other.md.",
            ),
        ];
        problems(&files.map(|(path, text)| (path.to_owned(), text.to_owned())).into())
    };
    assert_eq!(book(page, source), [""; 0]);
    let (hold, lib) = ("docs/src/internals/rules/hold.md", "a/src/lib.rs");
    for (page, source, found) in [
        (page.replace("`judge`", "`judges`"), source.to_owned(), format!("{hold}: H1: no judges in {lib}")),
        (page.replace("lib.rs", "gone.rs"), source.to_owned(), format!("{hold}: H1: no file a/src/gone.rs")),
        (page.replace("`one_goes`", "`two_go`"), source.to_owned(), format!("{hold}: H1: no test two_go")),
        (
            page.replace("Shown by", "See"),
            source.to_owned(),
            format!("{hold}: H1: nothing says which test shows it"),
        ),
        (
            page.replace("Decided in", "In"),
            source.to_owned(),
            format!("{hold}: H1: nothing says where it is decided"),
        ),
        (page.replace("G1", "G2"), source.to_owned(), format!("{hold}:5: there is no rule G2")),
        (page.to_owned(), source.replace("(H1)", "(H1, P7)"), format!("{lib}:1: there is no rule P7")),
        (page.to_owned(), source.replace("(H1)", "(D2)"), format!("{lib}:1: there is no rule D2")),
        (
            page.to_owned(),
            source.replace("(H1)", "(`behaviour.md`)"),
            format!("{lib}:1: there is no document behaviour.md"),
        ),
    ] {
        assert_eq!(book(&page, &source), [found]);
    }
}
