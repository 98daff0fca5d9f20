//! A suite: tests that share one test environment, with the usual Rust test output.
//!
//! ```text
//! pub fn suite() -> Suite {
//!     Suite::sequence(bed::Options::default(), vec![
//!         test!(Ci, a_service_account_token_is_issued),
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

use clap::ValueEnum as _;
use libtest_mimic::{Arguments, Failed, Trial};
use nix::unistd::{getpid, getppid};
use tokio::runtime::Runtime;
use tokio::sync::OnceCell;

use crate::bed::{self, Bed, kubelets};
use crate::cpu::Meter;
use crate::error::Error;
use crate::times::Times;

/// What a test returns; any error fails it with its text.
pub type TestResult = Result<(), Box<dyn std::error::Error + Send + Sync>>;
/// A test's body.
pub type Body = Box<dyn FnOnce(Arc<Bed>) -> Pin<Box<dyn Future<Output = TestResult> + Send>> + Send>;
/// The body of a test that starts its own Garage processes, without Kubernetes.
pub type StandaloneBody = Box<dyn FnOnce() -> Pin<Box<dyn Future<Output = TestResult>>> + Send>;

/// The timeout of a test, so that one that hangs does not block the suite.
const LIMIT: Duration = Duration::from_mins(20);
/// The timeout with production waits.
const LONG_LIMIT: Duration = Duration::from_secs(3600);
/// The timeout for benchmarks that fill whole disks.
const LARGE_LIMIT: Duration = Duration::from_secs(7200);

/// The first command that runs a test. The soak also runs the tests of the two tiers before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Tier {
    /// `make test`. Only the suite `smoke` has this tier. It needs no root, and runs on any supported Kubernetes and Garage.
    Quick,
    /// `make ci`.
    Ci,
    /// `make soak`.
    Soak,
    /// `make bench`: a measurement.
    Bench,
}

/// One test of a suite.
pub struct Test<B = Body> {
    /// A sentence, with underscores.
    pub name: &'static str,
    /// When it runs.
    pub tier: Tier,
    /// What it does.
    pub body: B,
}

/// Makes a [`Test`] of a [`Tier`] and an `async fn(Arc<Bed>) -> TestResult`; its name is the function's.
#[macro_export]
macro_rules! test {
    ($tier:ident, $function:path) => {{
        let body: $crate::suite::Body = Box::new(|bed| Box::pin($function(bed)));
        $crate::suite::Test { name: stringify!($function), tier: $crate::suite::Tier::$tier, body }
    }};
}

/// Tests, and how they run. The test environment starts with the first test. After a failure, its state is printed and its logs
/// are kept.
pub struct Suite(Kind);

enum Kind {
    Independent { options: bed::Options, at_once: usize, tests: Vec<Test> },
    Scenario { options: bed::Options, has_real_kubelets: bool, tests: Vec<Test> },
    Standalone(Vec<Test<StandaloneBody>>),
}

impl Suite {
    /// Tests that run one after the other. Each can also run without the others.
    pub fn sequence(options: bed::Options, tests: Vec<Test>) -> Self {
        Self::parallel(options, 1, tests)
    }

    /// Independent tests, of which at most `at_once` run concurrently.
    pub fn parallel(options: bed::Options, at_once: usize, tests: Vec<Test>) -> Self {
        Self(Kind::Independent { options, at_once, tests })
    }

    /// Tests that build on each other. Selecting a test by name also runs those before it.
    pub fn scenario(options: bed::Options, tests: Vec<Test>) -> Self {
        Self(Kind::Scenario { options, has_real_kubelets: false, tests })
    }

    /// A scenario on real kubelets. On a machine that cannot run them, it says why and reports its tests as ignored.
    pub fn on_real_kubelets(tests: Vec<Test>) -> Self {
        Self(Kind::Scenario { options: bed::Options::default(), has_real_kubelets: true, tests })
    }

    /// As [`Self::on_real_kubelets`], for tests that may take an hour.
    pub fn long_on_real_kubelets(tests: Vec<Test>) -> Self {
        let options = bed::Options { long_tests: true, ..bed::Options::default() };
        Self(Kind::Scenario { options, has_real_kubelets: true, tests })
    }

    /// Independent tests without Kubernetes, three at a time.
    pub fn standalone(tests: Vec<Test<StandaloneBody>>) -> Self {
        Self(Kind::Standalone(tests))
    }

    /// The tier and the name of each test.
    pub(crate) fn tests(&self) -> Vec<(Tier, &'static str)> {
        match &self.0 {
            Kind::Independent { tests, .. } | Kind::Scenario { tests, .. } => {
                tests.iter().map(|test| (test.tier, test.name)).collect()
            }
            Kind::Standalone(tests) => tests.iter().map(|test| (test.tier, test.name)).collect(),
        }
    }

    /// Runs the tests of a tier, or of all tiers, that the command line selects. Selecting none is an error.
    pub fn run(self, suite: &str, tier: Option<Tier>) -> ExitCode {
        let mut arguments = Arguments::from_args();
        let is_scenario = matches!(self.0, Kind::Scenario { .. });
        let names = selected(&self.tests(), tier, is_scenario, &arguments);
        if names.is_empty() {
            eprintln!("{suite}: no test matches; `make suite` lists the tests of each suite");
            return ExitCode::FAILURE;
        }
        arguments.filter = None;
        if arguments.list {
            return without_running(&names, &arguments);
        }
        match self.0 {
            Kind::Independent { options, at_once, tests } => {
                run_in_a_bed(suite, &options, only(tests, &names), &with_threads(arguments, at_once))
            }
            Kind::Scenario { options, has_real_kubelets, tests } => {
                match if has_real_kubelets { kubelets::supervise() } else { Ok(None) } {
                    Ok(None) => {
                        run_in_a_bed(suite, &options, only(tests, &names), &with_threads(arguments, 1))
                    }
                    Ok(Some(why)) => {
                        println!("{suite}: skipped: {why}");
                        without_running(&names, &arguments)
                    }
                    Err(error) => {
                        eprintln!("{suite}: the suite cannot run: {error}");
                        ExitCode::FAILURE
                    }
                }
            }
            Kind::Standalone(tests) => {
                run_standalone(suite, only(tests, &names), &with_threads(arguments, 3))
            }
        }
    }
}

/// The `main` of a program with these suites. It runs one of them, because each needs namespaces of its own.
///
/// `HOLDFAST_SUITE` names the suite, and `HOLDFAST_TIER` limits it to one tier. The arguments are those of any Rust test. Without
/// a suite it runs nothing, so a plain `cargo test` starts no cluster. `--table` prints the suite, tier and name of every test.
pub fn main(suites: Vec<(&str, Suite)>) -> ExitCode {
    if std::env::args().nth(1).as_deref() == Some("--table") {
        for (name, suite) in suites {
            for (tier, test) in suite.tests() {
                println!("{name} {} {test}", format!("{tier:?}").to_lowercase());
            }
        }
        return ExitCode::SUCCESS;
    }
    let set = |variable| std::env::var(variable).ok().filter(|value| !value.is_empty());
    let Some(name) = set("HOLDFAST_SUITE") else {
        eprintln!("The cluster suites run only on request: see `make test` and `make suite`.");
        return ExitCode::SUCCESS;
    };
    let known: Vec<&str> = suites.iter().map(|(name, _)| *name).collect();
    let Some((_, suite)) = suites.into_iter().find(|(known, _)| *known == name) else {
        eprintln!("There is no suite {name:?}. Choose one of: {}.", known.join(", "));
        return ExitCode::FAILURE;
    };
    match set("HOLDFAST_TIER").map(|tier| Tier::from_str(&tier, true)).transpose() {
        Ok(tier) => suite.run(&name, tier),
        Err(error) => {
            eprintln!("{error}. The tiers are quick, ci, soak and bench.");
            ExitCode::FAILURE
        }
    }
}

/// The names of the tests to run. In a scenario, a filter selects every test up to the last one that matches.
fn selected(
    tests: &[(Tier, &'static str)],
    tier: Option<Tier>,
    is_scenario: bool,
    arguments: &Arguments,
) -> Vec<&'static str> {
    let in_tier = tests.iter().filter(|(its, _)| tier.is_none_or(|tier| tier == *its));
    let mut names: Vec<&str> = in_tier.map(|(_, name)| *name).collect();
    let is_asked = |name: &&str| !arguments.is_filtered_out(&Trial::test(*name, || Ok(())));
    if is_scenario {
        names.truncate(names.iter().rposition(is_asked).map_or(0, |last| last + 1));
    } else {
        names.retain(is_asked);
    }
    names
}

fn only<B>(mut tests: Vec<Test<B>>, names: &[&str]) -> Vec<Test<B>> {
    tests.retain(|test| names.contains(&test.name));
    tests
}

fn with_threads(mut arguments: Arguments, at_most: usize) -> Arguments {
    arguments.test_threads = Some(arguments.test_threads.map_or(at_most, |given| given.min(at_most)));
    arguments
}

/// Lists the tests, or reports them as ignored.
fn without_running(names: &[&str], arguments: &Arguments) -> ExitCode {
    let ignored = |name: &&str| Trial::test(*name, || Err("skipped".into())).with_ignored_flag(true);
    libtest_mimic::run(arguments, names.iter().map(ignored).collect()).exit_code()
}

fn run_standalone(suite: &str, tests: Vec<Test<StandaloneBody>>, arguments: &Arguments) -> ExitCode {
    let (times, cpu) = (Arc::new(Times::default()), Meter::start(getpid()));
    let trial = |test: Test<StandaloneBody>| {
        let times = times.clone();
        Trial::test(test.name, move || {
            let runtime =
                tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
            Ok(runtime.block_on(times.of(test.name, (test.body)()))?)
        })
    };
    let conclusion = libtest_mimic::run(arguments, tests.into_iter().map(trial).collect());
    println!("{}{}", times.lines(suite), cpu.line(suite));
    conclusion.exit_code()
}

fn run_in_a_bed(suite: &str, options: &bed::Options, tests: Vec<Test>, arguments: &Arguments) -> ExitCode {
    let root = bed::enter();
    // The parent is the first process of the test environment, which adopts its orphans.
    let cpu = Meter::start(getppid());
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
    let conclusion = libtest_mimic::run(arguments, trials);
    println!("{}{}", times.lines(suite), cpu.line(suite));
    if conclusion.has_failed() && bed.get().is_some_and(Result::is_ok) {
        let kept = bed::beside_the_program("bed-logs").join(suite);
        match bed::keep_logs(&root.join("logs"), &kept) {
            Ok(()) => println!("the bed's logs: {}", kept.display()),
            Err(error) => println!("the bed's logs could not be kept: {error}"),
        }
    }
    conclusion.exit_code()
}

fn run_one(
    runtime: &Runtime,
    bed: &OnceCell<Result<Arc<Bed>, String>>,
    root: PathBuf,
    options: bed::Options,
    times: &Arc<Times>,
    test: Test,
) -> Result<(), Failed> {
    let limit = if options.optimized_garage {
        LARGE_LIMIT
    } else if options.real_times || options.long_tests {
        LONG_LIMIT
    } else {
        LIMIT
    };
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
    use super::{Arguments, Tier, selected};

    const TESTS: [(Tier, &str); 3] =
        [(Tier::Ci, "a_site_comes_up"), (Tier::Soak, "a_disk_is_swapped"), (Tier::Ci, "all_is_there")];

    /// The positions of the selected tests.
    fn positions(tier: Option<Tier>, is_scenario: bool, words: &str) -> Vec<usize> {
        let arguments = Arguments::from_iter(["suite"].into_iter().chain(words.split_whitespace()));
        let names = selected(&TESTS, tier, is_scenario, &arguments);
        (0..TESTS.len()).filter(|at| names.contains(&TESTS[*at].1)).collect()
    }

    #[test]
    fn a_test_of_a_scenario_runs_after_those_before_it() {
        for (words, wanted) in
            [("", 3), ("disk", 2), ("a_", 2), ("site", 1), ("disk --exact", 0), ("nothing", 0)]
        {
            assert_eq!(positions(None, true, words), (0..wanted).collect::<Vec<_>>(), "{words}");
        }
        assert_eq!(positions(None, false, "disk"), [1]);
    }

    #[test]
    fn a_tier_selects_its_tests_wherever_they_are_in_the_suite() {
        for is_scenario in [false, true] {
            assert_eq!(positions(Some(Tier::Ci), is_scenario, ""), [0, 2]);
            assert_eq!(positions(Some(Tier::Soak), is_scenario, ""), [1]);
            assert_eq!(positions(Some(Tier::Ci), is_scenario, "disk"), [0; 0]);
        }
    }
}
