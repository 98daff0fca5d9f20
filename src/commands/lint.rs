//! `garage-holdfast lint`: validates files against the admission rules.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::ValueEnum;
use holdfast_crds::lint::{Live, Offline, Report, lint};

use super::convert::read_file;
use super::live::Cluster;

/// How the report is written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// One line per finding.
    #[default]
    Text,
    /// One JSON object.
    Json,
}

/// Validates GarageCluster and GarageNode manifests against the admission rules before you apply them.
///
/// Reads YAML and JSON files, directories of them (`*.yaml`, `*.yml`, `*.json`), and the output of Kustomize or Helm on
/// standard input. Rules that need a live cluster are listed as unchecked.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  garage-holdfast lint manifests/
  kustomize build . | garage-holdfast lint --context production -")]
pub struct Args {
    /// Files or directories; `-` is standard input.
    #[arg(value_name = "FILE|DIR|-", required = true)]
    pub paths: Vec<PathBuf>,
    /// Format of the report.
    #[arg(short = 'o', long, value_enum, default_value_t)]
    pub output: Output,
    /// Also check the rules that need a live cluster, using this kubeconfig context.
    #[arg(long, value_name = "CONTEXT")]
    pub context: Option<String>,
}

/// Validates with or without a live cluster, depending on the arguments.
pub fn main(args: &Args) -> ExitCode {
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

/// Validates and prints. 0: no findings, 1: something would be rejected, 2: a file cannot be read.
fn run(args: &Args, live: &dyn Live) -> ExitCode {
    let mut report = Report::default();
    for path in &args.paths {
        let linted = files(path).map_err(|error| format!("{}: {error}", path.display())).and_then(|files| {
            for file in files {
                let name =
                    if file == Path::new("-") { "standard input".into() } else { file.to_string_lossy() };
                let text = read_file(&file).map_err(|error| format!("{name}: {error}"))?;
                report.merge(lint(&name, &text, live));
            }
            Ok(())
        });
        if let Err(error) = linted {
            eprintln!("error: {error}");
            return ExitCode::from(2);
        }
    }
    let text = match args.output {
        Output::Text => report.to_text(),
        Output::Json => report.to_json() + "\n",
    };
    if let Err(error) = std::io::stdout().write_all(text.as_bytes()) {
        eprintln!("error: standard output: {error}");
        return ExitCode::from(2);
    }
    if report.failed() { ExitCode::from(1) } else { ExitCode::SUCCESS }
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
