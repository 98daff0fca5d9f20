//! `garage-holdfast convert`: converts GarageCluster manifests between API versions.

use std::borrow::Cow;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::ValueEnum;
use holdfast_crds::resources::convert::Version;
use holdfast_crds::resources::convert::stream::{Converted, convert_stream};
use holdfast_crds::text::encoding::decode;

/// The version to convert to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Target {
    /// The deprecated version with one flat tier.
    #[value(name = "v1beta1")]
    V1beta1,
    /// The storage version.
    #[value(name = "v1beta2")]
    V1beta2,
}

/// Converts the GarageClusters in a stream of YAML documents or JSON values and prints the whole stream.
/// The output has the format of the input. Unchanged documents keep their text and comments. If any document cannot be converted,
/// nothing is printed. Fields that v1beta2 does not support are omitted and listed on standard error.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  garage-holdfast convert -f old.yaml --to v1beta2 > new.yaml")]
pub(crate) struct Args {
    /// File to read; `-` is standard input.
    #[arg(short = 'f', long = "filename", value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// Version to convert to.
    #[arg(long)]
    pub to: Target,
}

/// Converts and prints. 0: done, 1: a document cannot be converted, 2: a file cannot be read or the output not written.
pub(crate) fn run(args: &Args) -> ExitCode {
    let to = match args.to {
        Target::V1beta1 => Version::V1beta1,
        Target::V1beta2 => Version::V1beta2,
    };
    let mut out = String::new();
    for file in &args.files {
        let text = match read_file(file) {
            Ok(text) => text,
            Err(error) => {
                eprintln!("error: {}: {error}", file.display());
                return ExitCode::from(2);
            }
        };
        match convert_stream(&text, to) {
            Ok(Converted { text: converted, left_out }) => {
                for (at, what) in left_out {
                    eprintln!("{}:{at}: {what}", file.display());
                }
                if !out.is_empty() && !out.ends_with('\n') {
                    out.push('\n');
                }
                // A stream of one document has no separator of its own.
                if !out.is_empty()
                    && !converted.starts_with("---")
                    && !converted.trim_start().starts_with(['{', '['])
                {
                    out.push_str("---\n");
                }
                out.push_str(&converted);
            }
            Err(error) => {
                eprintln!("{}:{error}", file.display());
                return ExitCode::from(1);
            }
        }
    }
    match std::io::stdout().write_all(out.as_bytes()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: standard output: {error}");
            ExitCode::from(2)
        }
    }
}

/// Reads a file; `-` is standard input.
pub(crate) fn read_file(file: &Path) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    if file == Path::new("-") {
        std::io::stdin().read_to_end(&mut bytes)?;
    } else {
        bytes = std::fs::read(file)?;
    }
    decode(&bytes).map(Cow::into_owned).map_err(|error| {
        let message = first_invalid_byte(&bytes).unwrap_or_else(|| error.to_string());
        std::io::Error::new(std::io::ErrorKind::InvalidData, message)
    })
}

/// Says where a file that begins as UTF-8 stops being so.
fn first_invalid_byte(bytes: &[u8]) -> Option<String> {
    let chunk = bytes.utf8_chunks().next().filter(|chunk| !chunk.valid().is_empty())?;
    let (line, before) = chunk.valid().split('\n').enumerate().last()?;
    let (line, column, byte) = (line + 1, before.chars().count() + 1, chunk.invalid().first()?);
    Some(format!("line {line} column {column}: the byte {byte:#04x} is not UTF-8; save the file as UTF-8"))
}
