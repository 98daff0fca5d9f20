//! Calls rclone. Keys are passed only in files, and paths only after `--`, so that neither is ever an option or a pattern.
//!
//! All keys here are in rclone's own encoding, which has no control character, so a key is one line.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use holdfast_crds::reports::conditions::cut;
use serde::Deserialize;
use tempfile::NamedTempFile;

use super::setup::Remotes;
use super::{Result, Stop, say};

/// The MD5 sum of an object, which is also the ETag of one that was uploaded in one part.
pub(super) type Md5 = [u8; 16];

/// rclone's exit code for a directory that does not exist.
const NO_DIRECTORY: i32 = 3;
/// Up to so many keys are asked for one by one, instead of in a listing.
const FEW: usize = 1000;
/// Ends the name of a file while rclone writes it, on a destination where that is not atomic. A run that is stopped leaves such files.
pub(super) const PARTIAL: &str = ".holdfast-part";
const VARIABLES: [(&str, &str); 7] = [
    ("RCLONE_PARTIAL_SUFFIX", PARTIAL),
    ("RCLONE_METADATA", "true"),
    ("RCLONE_NO_UNICODE_NORMALIZATION", "true"),
    // With a wrong password, the copy would otherwise look empty.
    ("RCLONE_CRYPT_STRICT_NAMES", "true"),
    // In a larger directory, rclone sorts on disk, and then takes unchanged objects for changed ones.
    ("RCLONE_LIST_CUTOFF", "1000000000"),
    ("RCLONE_USE_JSON_LOG", "true"),
    ("RCLONE_ASK_PASSWORD", "false"),
];
/// A call that takes less time prints no progress.
const QUIET: Duration = Duration::from_secs(10);
const PROGRESS: [&str; 3] = ["--stats=30s", "--stats-one-line", "--stats-log-level=NOTICE"];

/// When a server stored an object, in nanoseconds, and its size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) time: i64,
    pub(super) size: u64,
}

/// Lines in a temporary file, because a bucket can have millions.
pub(super) struct Lines(NamedTempFile, usize);

impl Lines {
    pub(super) fn of(lines: impl IntoIterator<Item: AsRef<str>>) -> Result<Self> {
        let (file, mut count) = (NamedTempFile::new()?, 0);
        let mut writer = BufWriter::new(file.as_file());
        for line in lines {
            writeln!(writer, "{}", line.as_ref())?;
            count += 1;
        }
        writer.flush()?;
        drop(writer);
        Ok(Self(file, count))
    }

    /// How many were given to [`Self::of`].
    pub(super) const fn count(&self) -> usize {
        self.1
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(super) fn each(&self, mut take: impl FnMut(&str)) -> Result<()> {
        for line in BufReader::new(self.0.reopen()?).lines() {
            take(&line?);
        }
        Ok(())
    }

    pub(super) fn all(&self) -> Result<Vec<String>> {
        Ok(BufReader::new(self.0.reopen()?).lines().collect::<std::io::Result<_>>()?)
    }

    /// Reads the result of [`Rclone::list`]. An empty object that marks a directory has no stamp.
    pub(super) fn objects(&self, mut take: impl FnMut(&str, Option<Stamp>, Option<Md5>)) -> Result<()> {
        let mut is_valid = true;
        self.each(|line| match *line.splitn(4, ';').collect::<Vec<_>>() {
            ["0", "-1", _, key] => take(key, None, None),
            [_, "-1", _, _] => {}
            [time, size, sum, key] if let (Ok(time), Ok(size)) = (time.parse(), size.parse()) => {
                take(key, Some(Stamp { time, size }), md5(sum));
            }
            _ => is_valid = false,
        })?;
        is_valid
            .then_some(())
            .ok_or_else(|| Stop::refused("The listing of rclone cannot be read. Use rclone 1.73 or newer."))
    }
}

pub(super) fn md5(text: &str) -> Option<Md5> {
    let mut sum = Md5::default();
    hex::decode_to_slice(text, &mut sum).ok().map(|()| sum)
}

/// A key as rclone writes it.
pub(super) fn encoded(key: &str) -> String {
    let symbol = |it: char| match it {
        '\x7f' => Some('␡'),
        _ => char::from_u32(0x2400 + u32::from(it)).filter(|_| it < ' '),
    };
    let quote = |it: char| matches!(it, '␀'..='␟' | '␡').then_some('‛');
    key.chars().flat_map(|it| quote(it).into_iter().chain([symbol(it).unwrap_or(it)])).collect()
}

/// What a call has printed, and why it has failed.
pub(super) struct Ended {
    pub(super) output: Lines,
    code: Option<i32>,
    pub(super) cause: Option<String>,
}

impl Ended {
    /// `what` is a sentence without its period.
    pub(super) fn or(self, what: impl std::fmt::Display) -> Result<Lines> {
        match self.cause {
            None => Ok(self.output),
            Some(cause) => Err(Stop::failed(format!("{what}: {cause}."))),
        }
    }

    /// A directory that does not exist is empty.
    pub(super) fn or_empty(mut self) -> Self {
        self.cause.take_if(|_| self.code == Some(NO_DIRECTORY));
        self
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Logged {
    level: String,
    msg: String,
    object: String,
    stats: Option<serde::de::IgnoredAny>,
}

/// The program, and its configuration.
pub(super) struct Rclone {
    program: PathBuf,
    config: PathBuf,
    /// The site's remote, with its colon.
    site: String,
    /// What is replaced in everything that it logs.
    pub(super) secrets: Vec<String>,
    /// The site's buckets that it does not list, and that it reaches by their IDs.
    pub(super) unnamed: Vec<String>,
    /// Keeps a generated configuration.
    pub(super) private: Option<NamedTempFile>,
}

impl Rclone {
    pub(super) fn new(program: &Path, config: &Path, site: &str) -> Self {
        let site = format!("{site},list_url_encode=true,no_check_bucket=true:");
        Self {
            program: program.into(),
            config: config.into(),
            site,
            secrets: Vec::new(),
            unnamed: Vec::new(),
            private: None,
        }
    }

    /// The path of a bucket of the site.
    pub(super) fn site(&self, bucket: &str) -> String {
        format!("{}{bucket}", self.site)
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command
            .envs(VARIABLES)
            .env("RCLONE_CONFIG", &self.config)
            .env("RCLONE_CACHE_DIR", std::env::temp_dir().join("rclone"))
            .stdin(Stdio::null());
        command
    }

    fn not_started(&self, error: &std::io::Error) -> Stop {
        Stop::refused(format!(
            "{} cannot be started: {error}. Use rclone 1.73 or newer.",
            self.program.display()
        ))
    }

    pub(super) fn remotes(&self) -> Result<Remotes> {
        let dump =
            self.command().args(["config", "dump"]).output().map_err(|error| self.not_started(&error))?;
        // Its error would quote the line, which may be a secret.
        let remotes = serde_json::from_slice(&dump.stdout).ok().filter(|_| dump.status.success());
        remotes.ok_or_else(|| Stop::refused("A line of rclone.conf is not a [section], an option = value or a comment, or a variable of rclone is invalid. Correct it."))
    }

    pub(super) fn redacted(&self, text: &str) -> String {
        self.secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, "REDACTED"))
    }

    /// Runs a subcommand. With `keys`, it sees no other object.
    pub(super) fn call(&self, words: &[&str], keys: Option<&Lines>, paths: &[&str]) -> Result<Ended> {
        let output = NamedTempFile::new()?;
        let mut command = self.command();
        command.args(words).stdout(output.reopen()?).stderr(Stdio::piped());
        if let Some(keys) = keys {
            command.arg("--files-from-raw").arg(keys.path());
        }
        let mut child = command.arg("--").args(paths).spawn().map_err(|error| self.not_started(&error))?;
        let is_verbose =
            ["RCLONE_VERBOSE", "RCLONE_LOG_LEVEL"].iter().any(|it| std::env::var_os(it).is_some());
        let (begun, mut first_error, mut last) = (Instant::now(), None, String::new());
        for line in child.stderr.take().into_iter().flat_map(|it| BufReader::new(it).split(b'\n')) {
            let line = String::from_utf8_lossy(&line?).into_owned();
            let Logged { level, msg, object, stats } =
                serde_json::from_str(&line).unwrap_or(Logged { msg: line, ..Logged::default() });
            let text = self.redacted(&if object.is_empty() { msg } else { format!("{object}: {msg}") });
            let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
            if is_verbose || stats.is_some() && words.contains(&PROGRESS[0]) && begun.elapsed() >= QUIET {
                say(format_args!("  rclone: {text}"));
            }
            if level == "error" {
                first_error.get_or_insert(text);
            } else if stats.is_none() {
                last = text;
            }
        }
        let status = child.wait()?;
        let cause = match status.code() {
            Some(0) => None,
            Some(_) => Some(cut(first_error.unwrap_or(last), 500).trim_end_matches('.').to_owned()),
            None => Some("rclone was killed, perhaps because it ran out of memory".to_owned()),
        };
        Ok(Ended { output: Lines(output, 0), code: status.code(), cause })
    }

    /// The objects below a path, for [`Lines::objects`]. With `sums`, an object that was uploaded in parts costs a request.
    pub(super) fn list(&self, path: &str, keys: Option<&Lines>, sums: bool) -> Result<Ended> {
        // Without sums, the size fills that column too.
        let format = if sums { "--format=tshp" } else { "--format=tssp" };
        let words = [
            "lsf",
            "-R",
            "--use-server-modtime",
            "--default-time=1970-01-01",
            "--time-format=unixnano",
            "--hash=MD5",
            format,
        ];
        let files_only = (!path.starts_with(&self.site)).then_some("--files-only");
        self.call(&words.into_iter().chain(files_only).collect::<Vec<_>>(), keys, &[path])
    }

    /// The same for a directory of the copy.
    pub(super) fn stored(&self, path: &str, keys: Option<&Lines>) -> Result<Lines> {
        self.list(path, keys, false)?.or_empty().or(format_args!("{path} cannot be listed"))
    }

    fn with_keys(&self, words: &[&str], keys: &Lines, paths: &[&str]) -> Result<Ended> {
        if keys.count() == 0 {
            return Ok(Ended { output: Lines::of([""; 0])?, code: Some(0), cause: None });
        }
        // Only a listing has the milliseconds of a modification time, without which the copy would not look equal.
        let is_from_site = paths.len() > 1 && paths[0].starts_with(&self.site);
        let more = (keys.count() <= FEW && !is_from_site).then_some("--no-traverse");
        self.call(&words.iter().copied().chain(more).collect::<Vec<_>>(), Some(keys), paths)
    }

    /// Copies these objects, and replaces those that exist only if it may.
    pub(super) fn copy(&self, from: &str, to: &str, keys: &Lines, may_replace: bool) -> Result<Ended> {
        let mode = if may_replace { "--ignore-times" } else { "--ignore-existing" };
        self.with_keys(&[&["copy", mode], &PROGRESS[..]].concat(), keys, &[from, to])
    }

    pub(super) fn delete(&self, path: &str, keys: &Lines) -> Result<()> {
        self.with_keys(&["delete"], keys, &[path])?
            .or(format_args!("Objects cannot be deleted from {path}"))
            .map(drop)
    }

    /// Downloads these objects. One that cannot be read has no sum, and the first cause comes with the sums.
    pub(super) fn sums(&self, path: &str, keys: &Lines) -> Result<(BTreeMap<String, Md5>, Option<String>)> {
        let (ended, mut sums) = (
            self.with_keys(&[&["hashsum", "md5", "--download"], &PROGRESS[..]].concat(), keys, &[path])?,
            BTreeMap::new(),
        );
        ended.output.each(|line| {
            sums.extend(line.split_once("  ").and_then(|(sum, key)| Some((key.to_owned(), md5(sum)?))));
        })?;
        Ok((sums, ended.cause))
    }

    /// A file of the copy that is known to exist.
    pub(super) fn read(&self, path: &str) -> Result<Lines> {
        self.call(&["cat"], None, &[path])?.or(format_args!("{path} cannot be read"))
    }

    pub(super) fn write(&self, path: &str, content: &Path) -> Result<()> {
        let words = ["copyto", "--metadata=false", "--ignore-times"];
        self.call(&words, None, &[&content.to_string_lossy(), path])?
            .or(format_args!("{path} cannot be written"))
            .map(drop)
    }
}
