//! Checks that a test sleeps only between two polls. Any other sleep guesses how fast the machine is.

use std::path::Path;

use syn::visit::{self, Visit};
use syn::{Expr, ItemFn};

/// The functions that sleep outside of a loop.
#[derive(Default)]
struct Sleeps {
    function: String,
    is_in_loop: bool,
    found: Vec<String>,
}

impl Visit<'_> for Sleeps {
    fn visit_item_fn(&mut self, function: &ItemFn) {
        self.function = function.sig.ident.to_string();
        visit::visit_item_fn(self, function);
    }

    fn visit_expr(&mut self, expression: &Expr) {
        let outer = self.is_in_loop;
        match expression {
            Expr::Loop(_) | Expr::While(_) => self.is_in_loop = true,
            // A loop over a range repeats an attempt. Other loops go through the cases of a test.
            Expr::ForLoop(attempts) if matches!(*attempts.expr, Expr::Range(_)) => self.is_in_loop = true,
            Expr::Call(call) if !outer => {
                if let Expr::Path(called) = &*call.func
                    && called.path.segments.last().is_some_and(|name| name.ident == "sleep")
                {
                    self.found.push(self.function.clone());
                }
            }
            _ => {}
        }
        visit::visit_expr(self, expression);
        self.is_in_loop = outer;
    }
}

fn sleeping(source: &str) -> Vec<String> {
    let mut sleeps = Sleeps::default();
    sleeps.visit_file(&syn::parse_file(source).unwrap());
    sleeps.found
}

#[test]
fn no_suite_or_check_sleeps_outside_of_a_loop() {
    let mut files = Vec::new();
    for folder in ["checks", "suites"] {
        super::rust_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder), &mut files);
    }
    let mut found = Vec::new();
    for file in files {
        let functions = sleeping(&std::fs::read_to_string(&file).unwrap());
        found.extend(functions.iter().map(|function| format!("{}: {function}", file.display())));
    }
    assert!(
        found.is_empty(),
        "wait for a condition, or use `let_pass` if time itself is the input: {found:#?}"
    );
}

#[test]
fn a_sleep_is_found_unless_it_separates_attempts() {
    let source = "async fn polls() { while !done() { sleep(D).await } for _ in 0..3 { sleep(D).await } }
        async fn guesses() { loop { break } tokio::time::sleep(D).await }
        async fn guesses_for_each() { for site in sites { sleep(D).await } }";
    assert_eq!(sleeping(source), ["guesses", "guesses_for_each"]);
}
