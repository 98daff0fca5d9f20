//! `garage-holdfast lint`: validates files against the admission rules.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::ValueEnum;
use holdfast_crds::lint::{KUSTOMIZATION_FILES, Live, Offline, Origin, Source, lint_all};
use holdfast_crds::text::encoding::decode_lossy;

use super::convert::{into_text, read_file};
use super::live::Cluster;

/// How the report is written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// One line per finding.
    #[default]
    Text,
    /// One JSON object.
    Json,
}

/// Validates manifests against the admission rules before you apply them, and finds what the operator cannot run.
///
/// Reads YAML and JSON files, directories of them (`*.yaml`, `*.yml`, `*.json`), and the output of Kustomize or Helm on
/// standard input. All of them count as one input. Rules that need a live cluster are listed as unchecked.
#[derive(Debug, clap::Args)]
#[command(after_help = "Findings:
  error    The object would be refused, or the file is not a manifest
  blocker  A site, bucket or key would not work as the input says
  warning  Something has no effect, or may be a mistake

Exit codes:
  0  No error
  1  An error
  2  A file or the context cannot be read
  3  A blocker but no error, with --fail-on-blockers

Examples:
  garage-holdfast lint manifests/
  helm template site ./chart | garage-holdfast lint --fail-on-blockers -
  kustomize build . | garage-holdfast lint --context production -")]
pub(crate) struct Args {
    /// Files or directories; `-` is standard input.
    #[arg(value_name = "FILE|DIR|-", required = true)]
    pub paths: Vec<PathBuf>,
    /// Format of the report.
    #[arg(short = 'o', long, value_enum, default_value_t)]
    pub output: Output,
    /// Also check the rules that need a live cluster, using this kubeconfig context.
    #[arg(long, value_name = "CONTEXT")]
    pub context: Option<String>,
    /// Exit with code 3 if there is a blocker.
    #[arg(long)]
    pub fail_on_blockers: bool,
}

/// Validates with or without a live cluster, depending on the arguments.
pub(crate) fn main(args: &Args) -> ExitCode {
    match &args.context {
        None => run(args, &Offline),
        Some(context) => match Cluster::connect(context) {
            Ok(cluster) => run(args, &cluster),
            Err(what) => {
                eprintln!("error: {what}");
                ExitCode::from(2)
            }
        },
    }
}

/// Validates and prints. The help lists the exit codes.
fn run(args: &Args, live: &dyn Live) -> ExitCode {
    let report = match sources(&args.paths) {
        Ok(sources) => lint_all(&sources, live),
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::from(2);
        }
    };
    let text = match args.output {
        Output::Text => report.to_text(),
        Output::Json => report.to_json() + "\n",
    };
    if let Err(error) = std::io::stdout().write_all(text.as_bytes()) {
        eprintln!("error: standard output: {error}");
        return ExitCode::from(2);
    }
    if report.failed() {
        ExitCode::from(1)
    } else if args.fail_on_blockers && report.is_blocked() {
        ExitCode::from(3)
    } else {
        ExitCode::SUCCESS
    }
}

/// Reads the input, and the kustomizations that can list its files as patches.
fn sources(paths: &[PathBuf]) -> Result<Vec<Source>, String> {
    let mut sources = Vec::new();
    let mut nearby = BTreeSet::new();
    for path in paths {
        let failed = |error| format!("{}: {error}", path.display());
        if path == Path::new("-") {
            let name = "standard input".to_owned();
            let text = read_file(path).map_err(|error| format!("{name}: {error}"))?;
            sources.push(Source { name, path: None, text, origin: Origin::Named });
            continue;
        }
        let origin = if path.is_dir() { Origin::InDirectory } else { Origin::Named };
        let files = files(path).map_err(failed)?;
        if files.is_empty() {
            sources.push(Source {
                name: path.display().to_string(),
                path: None,
                text: String::new(),
                origin,
            });
        }
        for file in files {
            sources.push(source(&file, origin)?);
        }
        // Patches are usually beside their kustomization, or in a directory below it.
        let absolute = std::path::absolute(path).map_err(failed)?;
        let directories = absolute.ancestors().skip(1).take(2);
        nearby.extend(directories.flat_map(|directory| KUSTOMIZATION_FILES.map(|name| directory.join(name))));
    }
    // The user did not ask for these files, so one that cannot be read must not fail the command.
    let nearby = nearby.iter().filter(|file| file.is_file());
    sources.extend(nearby.filter_map(|file| source(file, Origin::Nearby).ok()));
    Ok(sources)
}

fn source(file: &Path, origin: Origin) -> Result<Source, String> {
    let name = file.display().to_string();
    let failed = |error| format!("{name}: {error}");
    let (bytes, path) = (std::fs::read(file).map_err(failed)?, std::path::absolute(file).map_err(failed)?);
    let source = |text| Source { name: name.clone(), path: Some(path.clone()), text, origin };
    into_text(bytes).map(source).or_else(|(bytes, error)| {
        Some(source(decode_lossy(&bytes).into_owned()))
            .filter(Source::may_be_skipped)
            .ok_or_else(|| failed(error))
    })
}

/// The file itself, or the manifests in a directory and those below it, sorted.
fn files(path: &Path) -> std::io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut found = Vec::new();
    let mut directories = vec![path.to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory)? {
            let entry = entry?;
            let path = entry.path();
            // A symbolic link to a directory could form a cycle.
            if entry.file_type()?.is_dir() {
                directories.push(path);
            } else if path.extension().is_some_and(|e| e == "yaml" || e == "yml" || e == "json") {
                found.push(path);
            }
        }
    }
    found.sort();
    Ok(found)
}
