//! Checks that the product does not match on the text of its own messages. Rewording one must not change behaviour.

use std::path::Path;

use syn::punctuated::Punctuated;
use syn::visit::{self, Visit};
use syn::{Expr, ExprMethodCall, Ident, ItemMod, LitStr, Macro, Token};

use super::imports::is_cfg_test;

/// The files and folders that may match on a message, and why.
const EXCEPTIONS: &[(&str, &str)] = &[
    ("crds/src/stored", "the migration reads what earlier releases have stored"),
    ("reconciler/src/act/kubernetes.rs", "a refusal of the API server"),
    ("reconciler/src/controller_runtime/admission.rs", "a refusal of the API server"),
    ("reconciler/src/site_requests/api.rs", "a refusal of the API server"),
    ("src/plugin/diagnose/report/logs.rs", "the log of Garage"),
    ("reconciler/src/buckets/import.rs", "output: it hides a confidential ID"),
    ("reconciler/src/node_names", "output: it adds to an identity where it runs"),
    ("standalone/src/content.rs", "output: it replaces identities with names"),
];

/// How the names of the methods begin that search a text.
const MATCHERS: [&str; 10] = [
    "contains",
    "starts_with",
    "ends_with",
    "strip_",
    "split",
    "rsplit",
    "replace",
    "find",
    "rfind",
    "match",
];

/// The matching methods that are called on a message.
#[derive(Default)]
struct Matches(Vec<String>);

impl Visit<'_> for Matches {
    fn visit_item_mod(&mut self, module: &ItemMod) {
        if !module.attrs.iter().any(is_cfg_test) {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_macro(&mut self, call: &Macro) {
        for argument in call.parse_body_with(Punctuated::<Expr, Token![,]>::parse_terminated).iter().flatten()
        {
            self.visit_expr(argument);
        }
    }

    fn visit_expr_method_call(&mut self, call: &ExprMethodCall) {
        let method = call.method.to_string();
        // Splitting at whitespace only wraps a line.
        if MATCHERS.iter().any(|it| method.starts_with(it)) && method != "split_whitespace" {
            let mut receiver = NamesMessage(false);
            receiver.visit_expr(&call.receiver);
            self.0.extend(receiver.0.then_some(method));
        }
        visit::visit_expr_method_call(self, call);
    }
}

/// Whether an expression is derived from a field, a binding or a JSON member named `message`.
struct NamesMessage(bool);

impl Visit<'_> for NamesMessage {
    fn visit_ident(&mut self, name: &Ident) {
        self.0 |= name == "message";
    }

    fn visit_lit_str(&mut self, key: &LitStr) {
        self.0 |= key.value() == "message";
    }
}

fn matches(source: &str) -> Vec<String> {
    let mut matches = Matches::default();
    matches.visit_file(&syn::parse_file(source).unwrap());
    matches.0
}

#[test]
fn no_code_outside_the_migration_matches_on_one_of_our_messages() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut files = Vec::new();
    for folder in ["", "certs", "crds", "reconciler", "standalone", "terminal", "webhook"] {
        super::sources(&root.join(folder).join("src"), &mut files);
    }
    let (mut found, mut unused) = (Vec::new(), EXCEPTIONS.to_vec());
    for file in &files {
        let (path, source) = (file.strip_prefix(root).unwrap(), std::fs::read_to_string(file).unwrap());
        let is_test = path.iter().any(|part| part == "tests" || part == "testing")
            || path.to_string_lossy().ends_with("_tests.rs");
        if is_test || !source.contains("message") {
            continue;
        }
        for method in matches(&source) {
            unused.retain(|(exception, _)| !path.starts_with(exception));
            if !EXCEPTIONS.iter().any(|(exception, _)| path.starts_with(exception)) {
                found.push(format!("{}: {method}", path.display()));
            }
        }
    }
    assert!(unused.is_empty(), "remove these exceptions: {unused:#?}");
    assert!(found.is_empty(), "decide from a typed value instead of a message: {found:#?}");
}

#[test]
fn a_match_is_found_on_a_field_a_binding_and_a_member_but_not_in_tests() {
    let source = r#"fn product() {
            it.message.as_str().contains("a");
            format!("{}", message.replace("a", "b"));
            text(&it["message"]).split("; ");
            it.reason.starts_with("a");
        }
        #[cfg(test)] mod tests { fn test() { message.ends_with("a"); } }"#;
    assert_eq!(matches(source), ["contains", "replace", "split"]);
}
