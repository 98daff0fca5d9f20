//! `garage-holdfast convert`: converts GarageCluster manifests between API versions.

use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::ValueEnum;
use holdfast_crds::resources::convert::Version;
use holdfast_crds::resources::convert::stream::{Converted, convert_stream};

/// The version to convert to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Target {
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
pub struct Args {
    /// File to read; `-` is standard input.
    #[arg(short = 'f', long = "filename", value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// Version to convert to.
    #[arg(long)]
    pub to: Target,
}

/// Converts and prints. 0: done, 1: a document cannot be converted, 2: a file cannot be read or the output not written.
pub fn run(args: &Args) -> ExitCode {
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

/// Reads a file; `-` is standard input. The error gives the position of invalid text.
pub fn read_file(file: &Path) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    if file == Path::new("-") {
        std::io::stdin().read_to_end(&mut bytes)?;
    } else {
        bytes = std::fs::read(file)?;
    }
    decode(bytes).map_err(|what| std::io::Error::new(std::io::ErrorKind::InvalidData, what))
}

/// Decodes UTF-8, or UTF-16 as PowerShell writes it. Without a byte order mark, the first character shows the byte order,
/// because it is ASCII in every manifest.
fn decode(bytes: Vec<u8>) -> Result<String, String> {
    let unit: fn([u8; 2]) -> u16 = match bytes.as_slice() {
        [0xff, 0xfe, ..] | [1..=0xff, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=0xff, ..] => u16::from_be_bytes,
        _ => return utf8(bytes),
    };
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    match text {
        Ok(text) if rest.is_empty() => Ok(text.trim_start_matches(MARK).to_owned()),
        _ => Err("the file starts as UTF-16 but is not valid UTF-16; save the file as UTF-8".to_owned()),
    }
}

/// The byte order mark.
const MARK: char = '\u{feff}';

fn utf8(bytes: Vec<u8>) -> Result<String, String> {
    let text = String::from_utf8(bytes).map_err(|error| {
        let good = error.utf8_error().valid_up_to();
        let (before, after) = error.as_bytes().split_at(good);
        let before = String::from_utf8_lossy(before);
        let (line, column) =
            (before.matches('\n').count() + 1, before.rsplit('\n').next().unwrap_or_default());
        format!(
            "line {line} column {}: the byte 0x{:02x} is not UTF-8; save the file as UTF-8",
            column.chars().count() + 1,
            after.first().copied().unwrap_or_default()
        )
    })?;
    Ok(text.strip_prefix(MARK).map(str::to_owned).unwrap_or(text))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const TEXT: &str = "kind: GarageCluster # Größe\n";

    #[test]
    fn a_manifest_as_powershell_saves_it_is_the_same_text() {
        for marked in [format!("{MARK}{TEXT}"), TEXT.to_owned()] {
            let units: Vec<u16> = marked.encode_utf16().collect();
            for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
                let bytes: Vec<u8> = units.iter().flat_map(|unit| bytes(*unit)).collect();
                assert_eq!(decode(bytes).unwrap(), TEXT);
            }
            assert_eq!(decode(marked.into_bytes()).unwrap(), TEXT);
        }
    }

    #[test]
    fn an_encoding_error_is_reported_with_its_position() {
        let mut cut: Vec<u8> = TEXT.encode_utf16().flat_map(u16::to_le_bytes).collect();
        cut.pop();
        assert!(decode(cut).unwrap_err().contains("save the file as UTF-8"));
        assert!(
            decode(b"kind: a\nname: \xe4".to_vec())
                .unwrap_err()
                .starts_with("line 2 column 7: the byte 0xe4")
        );
    }
}
