//! `garage-holdfast convert`: converts GarageCluster manifests between API versions.

use std::borrow::Cow;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::ValueEnum;
use holdfast_crds::resources::convert::Version;
use holdfast_crds::resources::convert::stream::{Converted, convert_stream};
use holdfast_crds::text::encoding::decode;
use holdfast_crds::text::manifest::{Format, read, to_yaml};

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
    let mut streams = Vec::new();
    for file in &args.files {
        let text = match read_file(file) {
            Ok(text) => text,
            Err(error) => {
                eprintln!("error: {}: {error}", file.display());
                return ExitCode::from(2);
            }
        };
        match convert_stream(&text, to) {
            Ok(converted) => {
                for (at, what) in &converted.left_out {
                    eprintln!("{}:{at}: {what}", file.display());
                }
                streams.push(converted);
            }
            Err(error) => {
                eprintln!("{}:{error}", file.display());
                return ExitCode::from(1);
            }
        }
    }
    match std::io::stdout().write_all(joined(streams).as_bytes()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: standard output: {error}");
            ExitCode::from(2)
        }
    }
}

/// Makes one stream of several. kubectl reads one format in a stream, so JSON beside YAML becomes YAML.
fn joined(streams: Vec<Converted>) -> String {
    let has_yaml = streams.iter().any(|stream| stream.format == Format::Yaml);
    let texts = streams.into_iter().flat_map(|stream| {
        if has_yaml && stream.format == Format::Json {
            let documents = read(&stream.text).1.into_iter().flat_map(|document| document.content);
            documents.map(|node| to_yaml(&node.to_value())).collect()
        } else {
            vec![stream.text]
        }
    });
    let join = |out: String, text: String| {
        out + if has_yaml && !text.starts_with("---") { "---\n" } else { "" } + &text
    };
    texts.reduce(join).unwrap_or_default()
}

/// Reads a file; `-` is standard input.
pub(crate) fn read_file(file: &Path) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    if file == Path::new("-") {
        std::io::stdin().read_to_end(&mut bytes)?;
    } else {
        bytes = std::fs::read(file)?;
    }
    into_text(bytes).map_err(|(_, error)| error)
}

/// Decodes a file, or gives its bytes back. Plain UTF-8 is not copied.
pub(crate) fn into_text(bytes: Vec<u8>) -> Result<String, (Vec<u8>, std::io::Error)> {
    let bytes = match String::from_utf8(bytes) {
        Ok(text) if !text.starts_with('\u{feff}') => return Ok(text),
        Ok(marked) => marked.into_bytes(),
        Err(error) => error.into_bytes(),
    };
    decode(&bytes).map(Cow::into_owned).map_err(|error| {
        let message = first_invalid_byte(&bytes).unwrap_or_else(|| error.to_string());
        (bytes, std::io::Error::new(std::io::ErrorKind::InvalidData, message))
    })
}

/// Says where a file that begins as UTF-8 stops being so.
fn first_invalid_byte(bytes: &[u8]) -> Option<String> {
    let chunk = bytes.utf8_chunks().next().filter(|chunk| !chunk.valid().is_empty())?;
    let (line, before) = chunk.valid().split('\n').enumerate().last()?;
    let (line, column, byte) = (line + 1, before.chars().count() + 1, chunk.invalid().first()?);
    Some(format!("line {line} column {column}: the byte {byte:#04x} is not UTF-8; save the file as UTF-8"))
}
