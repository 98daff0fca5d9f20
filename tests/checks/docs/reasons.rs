//! Checks that every documented reason is set somewhere. Only the reconciler writes conditions, and it decides all but one.

use super::rules::{Files, read, regex};

/// The parts of the reconciler that only tests use.
const FOR_TESTS: [&str; 5] = ["/tests", "/testing/", "/sim/", "/models/", "/transitions.rs"];

/// Decides `QuotaPressure` for the reconciler and the commands.
const QUOTAS: &str = "crds/src/buckets/usage.rs";

/// The enums of reasons and the reasons of each.
fn declared(conditions: &str) -> Vec<(&str, Vec<&str>)> {
    let (begin, reason) = (regex(r"^    (\w+Reason) \{$"), regex(r"^        (\w+),$"));
    let mut enums: Vec<(&str, Vec<&str>)> = Vec::new();
    let mut within = false;
    for line in conditions.lines() {
        if let Some(found) = begin.captures(line) {
            enums.push((found.get(1).unwrap().as_str(), Vec::new()));
            within = true;
        } else if line == "    }" {
            within = false;
        } else if let (true, Some(found)) = (within, reason.captures(line)) {
            enums.last_mut().unwrap().1.push(found.get(1).unwrap().as_str());
        }
    }
    enums
}

/// A source without comments, without the tests at its end, and without lists of reasons.
fn production_code(source: &str) -> String {
    let end = regex(r"#\[cfg\(test\)\]\s*(#\[[^\n]*\s*)*mod \w+ \{")
        .find(source)
        .map_or(source.len(), |tests| tests.start());
    let code = regex(r"//[^\n]*").replace_all(&source[..end], "");
    regex(r"const \w+: [^=]*= &?\[[^\]]*\];").replace_all(&code, "").into_owned()
}

/// Whether the code uses the reason outside of comparisons and patterns.
fn sets(production_code: &str, of: &str, reason: &str) -> bool {
    // A plain search first, because the expressions are slow and most files lack the reason.
    if !production_code.contains(&format!("::{reason}")) || !production_code.contains(of) {
        return false;
    }
    let renamed = regex(&format!(r"\b{of} as (\w+)"));
    let names = renamed.captures_iter(production_code).map(|name| name[1].to_owned()).chain([of.to_owned()]);
    let names = names.collect::<Vec<_>>().join("|");
    regex(&format!(r"\b({names})::{reason}\b")).find_iter(production_code).any(|found| {
        let (before, after) = (production_code[..found.start()].trim_end(), &production_code[found.end()..]);
        let line = &before[before.rfind('\n').unwrap_or(0)..];
        let is_compared = before.ends_with("==") || before.ends_with("!=") || line.contains("matches!(");
        // Between two alternatives there is a space, and before the last bar of a closure there is none.
        let is_pattern = before.ends_with(" |")
            || after.trim_start().starts_with("| ")
            || after.lines().next().is_some_and(|rest| rest.contains("=>"));
        !is_compared && !is_pattern
    })
}

#[test]
fn every_reason_is_set_by_the_operator() {
    let mut files = Files::new();
    read(&super::root(), "", &mut files);
    let sources: Vec<String> = files
        .iter()
        .filter(|(path, _)| {
            *path == QUOTAS
                || path.starts_with("reconciler/src/") && !FOR_TESTS.iter().any(|part| path.contains(part))
        })
        .map(|(_, text)| production_code(text))
        .collect();
    let enums = declared(&files["crds/src/reports/conditions.rs"]);
    assert!(enums.iter().map(|(_, reasons)| reasons.len()).sum::<usize>() > 80, "{enums:?}");
    let promised = enums.iter().flat_map(|(of, reasons)| reasons.iter().map(move |reason| (*of, *reason)));
    let unset: Vec<String> = promised
        .filter(|(of, reason)| !sources.iter().any(|source| sets(source, of, reason)))
        .map(|(of, reason)| format!("{of}::{reason}"))
        .collect();
    assert_eq!(
        unset, [""; 0],
        "set by nothing: set them, or take them out of crds/src/reports/conditions.rs and explain.rs"
    );
}

#[test]
fn a_reason_that_is_only_compared_listed_or_tested_is_set_by_nothing() {
    let used = "use conditions::PoolsReason as Reason;\n";
    for (line, is_set) in [
        ("return no(Reason::Gone, why);", true),
        ("Some(PoolsReason::Gone)", true),
        ("map_err(|why| Reason::Gone)", true),
        ("Reason::Here => (Reason::Gone, why),", true),
        ("if reason == Reason::Gone {}", false),
        ("matches!(reason, Reason::Gone)", false),
        ("Reason::Gone => wait(),", false),
        ("Reason::Gone\n    | Reason::Here => wait(),", false),
        ("Reason::Here\n    | Reason::Gone\n    | Reason::There => wait(),", false),
        ("const ORDER: [Reason; 2] = [\n    Reason::Gone,\n    Reason::Here,\n];", false),
        ("// Reason::Gone", false),
        ("no(OtherReason::Gone, why)", false),
        ("no(Reason::GoneAway, why)", false),
        ("#[cfg(test)]\nmod tests {\n    no(Reason::Gone, why)\n}", false),
    ] {
        assert_eq!(sets(&production_code(&format!("{used}{line}")), "PoolsReason", "Gone"), is_set, "{line}");
    }
}
