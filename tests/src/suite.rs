//! A suite: tests that run in sequence in one test environment, with the usual Rust test output.
//!
//! ```ignore
//! fn main() -> std::process::ExitCode {
//!     suite::run("bed", &bed::Options::default(), vec![
//!         test!(a_service_account_token_is_issued),
//!     ])
//! }
//!
//! async fn a_service_account_token_is_issued(bed: Arc<Bed>) -> TestResult { … }
//! ```

use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use libtest_mimic::{Arguments, Failed, Trial};
use tokio::runtime::Runtime;
use tokio::sync::OnceCell;

use crate::bed::{self, Bed};
use crate::error::Error;
use crate::times::Times;

/// What a test returns; any error fails it with its text.
pub type TestResult = Result<(), Box<dyn std::error::Error + Send + Sync>>;
/// A test's body.
pub type Body = Box<dyn FnOnce(Arc<Bed>) -> Pin<Box<dyn Future<Output = TestResult> + Send>> + Send>;

/// If this is set, cluster suites do nothing, so that only the other tests run.
pub(crate) const NO_BED: &str = "HOLDFAST_NO_BED";
/// `2/3`: only the second third of the suite's tests, so that its parts run beside each other.
const PART: &str = "HOLDFAST_PART";
/// The timeout of a test, so that one that hangs does not block the suite.
const LIMIT: Duration = Duration::from_secs(1200);
/// The timeout with production waits, and for benchmarks that fill whole disks.
const LONG_LIMIT: Duration = Duration::from_secs(3600);

/// One test of a suite.
pub struct Test {
    /// A sentence, with underscores.
    pub name: &'static str,
    /// What it does.
    pub body: Body,
}

/// Makes a [`Test`] of an `async fn(Arc<Bed>) -> TestResult`; its name is the function's.
#[macro_export]
macro_rules! test {
    ($function:ident) => {
        $crate::suite::Test { name: stringify!($function), body: Box::new(|bed| Box::pin($function(bed))) }
    };
}

/// Runs a suite inside a test environment of its own. The test environment is started with the first test that runs; listing tests
/// starts nothing. When a test failed, the test environment's state is printed and its logs are kept.
pub fn run(suite: &str, options: &bed::Options, tests: Vec<Test>) -> ExitCode {
    // The tests share one test environment and change it.
    run_parallel(suite, options, 1, tests)
}

/// Like [`run`], for tests that build on each other. Selecting a test also runs those before it.
pub fn run_scenario(suite: &str, options: &bed::Options, mut tests: Vec<Test>) -> ExitCode {
    let mut arguments = Arguments::from_args();
    let names: Vec<_> = tests.iter().map(|test| test.name).collect();
    tests.truncate(needed(&names, &arguments));
    arguments.filter = None;
    run_with(suite, options, 1, tests, arguments)
}

/// How many tests of a scenario must run, up to and including the last selected one.
fn needed(names: &[&str], arguments: &Arguments) -> usize {
    let is_asked = |name: &&str| !arguments.is_filtered_out(&Trial::test(*name, || Ok(())));
    names.iter().rposition(is_asked).map_or(0, |last| last + 1)
}

/// Like [`run`], for independent tests with a site each. At most `at_once` run concurrently.
pub fn run_parallel(suite: &str, options: &bed::Options, at_once: usize, tests: Vec<Test>) -> ExitCode {
    let tests = part(tests, std::env::var(PART).ok().as_deref());
    run_with(suite, options, at_once, tests, Arguments::from_args())
}

fn run_with(
    suite: &str,
    options: &bed::Options,
    at_once: usize,
    tests: Vec<Test>,
    mut arguments: Arguments,
) -> ExitCode {
    arguments.test_threads = Some(arguments.test_threads.map_or(at_once, |given| given.min(at_once)));
    if arguments.list {
        let trials = tests.into_iter().map(|test| Trial::test(test.name, || Ok(()))).collect();
        return libtest_mimic::run(&arguments, trials).exit_code();
    }
    if std::env::var_os(NO_BED).is_some() {
        println!("{suite}: not run, {NO_BED} is set");
        return ExitCode::SUCCESS;
    }
    let root = bed::enter();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => Arc::new(runtime),
        Err(error) => {
            eprintln!("{suite}: no runtime: {error}");
            return ExitCode::FAILURE;
        }
    };
    let bed: Arc<OnceCell<Result<Arc<Bed>, String>>> = Arc::default();
    let times = Arc::new(Times::default());
    let trials = tests
        .into_iter()
        .map(|test| {
            let (runtime, bed, times) = (runtime.clone(), bed.clone(), times.clone());
            let (root, options) = (root.clone(), options.clone());
            Trial::test(test.name, move || run_one(&runtime, &bed, root, options, &times, test))
        })
        .collect();
    let conclusion = libtest_mimic::run(&arguments, trials);
    print!("{}", times.lines(suite));
    if conclusion.has_failed() && bed.get().is_some_and(Result::is_ok) {
        let kept = bed::beside_the_program("bed-logs").join(suite);
        match bed::keep_logs(&root.join("logs"), &kept) {
            Ok(()) => println!("the bed's logs: {}", kept.display()),
            Err(error) => println!("the bed's logs could not be kept: {error}"),
        }
    }
    conclusion.exit_code()
}

/// The selected part of the tests, or all of them if the selection is missing or invalid.
fn part<T>(mut tests: Vec<T>, asked: Option<&str>) -> Vec<T> {
    let asked = asked.and_then(|asked| asked.split_once('/'));
    let numbers = asked.and_then(|(part, of)| Some((part.parse::<usize>().ok()?, of.parse::<usize>().ok()?)));
    let Some((part, of)) = numbers.filter(|(part, of)| (1..=*of).contains(part)) else { return tests };
    let length = tests.len().div_ceil(of);
    let mut rest = tests.split_off(tests.len().min(length * (part - 1)));
    rest.truncate(length);
    rest
}

fn run_one(
    runtime: &Runtime,
    bed: &OnceCell<Result<Arc<Bed>, String>>,
    root: PathBuf,
    options: bed::Options,
    times: &Arc<Times>,
    test: Test,
) -> Result<(), Failed> {
    let limit =
        if options.real_times || options.optimized_garage || options.long_tests { LONG_LIMIT } else { LIMIT };
    runtime.block_on(async {
        let bed = bed
            .get_or_init(|| async move {
                let started = times.of("the_bed_itself", Bed::start(&root, &options)).await;
                started.map(Arc::new).map_err(|error| format!("no bed: {error}"))
            })
            .await
            .clone()?;
        // Use a separate task, so that the state can still be printed after a panic.
        let times_of_it = times.clone();
        let body = (test.body)(bed.clone());
        let running = tokio::spawn(async move { times_of_it.of(test.name, body).await });
        let failure = match tokio::time::timeout(limit, running).await {
            Ok(Ok(Ok(()))) => return Ok(()),
            Ok(Ok(Err(error))) => error.to_string(),
            Ok(Err(panic)) => panic_text(panic),
            Err(_) => Error::Timeout {
                waited_for: "the test's end".to_owned(),
                seconds: limit.as_secs(),
                state: String::new(),
            }
            .to_string(),
        };
        // The summary repeats this, but a long suite should show failures as they happen.
        eprintln!("failed: {failure}");
        Err(Failed::from(format!("{failure}\n\nThe bed at that moment:\n{}", bed.state().await)))
    })
}

fn panic_text(error: tokio::task::JoinError) -> String {
    let Ok(panic) = error.try_into_panic() else { return "the test was cancelled".to_owned() };
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
        .unwrap_or_else(|| "the test panicked".to_owned())
}

#[cfg(test)]
mod tests {
    use super::{Arguments, needed, part};

    #[test]
    fn a_test_of_a_scenario_runs_after_those_before_it() {
        let scenario = ["a_site_comes_up", "a_disk_is_swapped", "all_is_there"];
        for (words, wanted) in
            [("", 3), ("disk", 2), ("a_", 2), ("site", 1), ("disk --exact", 0), ("nothing", 0)]
        {
            let arguments = Arguments::from_iter(["suite"].into_iter().chain(words.split_whitespace()));
            assert_eq!(needed(&scenario, &arguments), wanted, "{words}");
        }
    }

    #[test]
    fn the_parts_of_a_suite_are_all_of_it() {
        let all: Vec<u32> = (0..11).collect();
        for of in 1..13 {
            let parts: Vec<u32> =
                (1..=of).flat_map(|n| part(all.clone(), Some(&format!("{n}/{of}")))).collect();
            assert_eq!(parts, all, "{of}");
        }
        for asked in [None, Some("0/2"), Some("3/2"), Some("x")] {
            assert_eq!(part(all.clone(), asked), all, "{asked:?}");
        }
    }
}
