//! Lists the block files from before a start of Garage, and chooses those that the operator looks up (P55).

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use blake2::{Blake2b512, Digest as _};
use garage_holdfast::disks::read::{at, if_present};
use holdfast_crds::reports::status::Time;
use holdfast_crds::storage::watch::{Block, Survey, SurveyRequest, is_hash};
use jiff::Timestamp;
use ruzstd::decoding::StreamingDecoder;

use super::lock;

/// The sample has so many of the newest files, of the last ones before a pause in the writes, and of all. Each costs Garage a call.
const NEWEST: usize = 8;
const BEFORE_PAUSES: usize = 32;
const OF_ALL: usize = 16;
/// Without fsync, a power cut can damage the files of so many seconds. At most so many of them are read.
const UNSYNCED: i64 = 60;
const MOST_READ: usize = 8192;
/// So many damaged files are remembered.
const MOST_DAMAGED: usize = 1000;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Found {
    block: Block,
    path: PathBuf,
    inode: u64,
}

impl Found {
    /// Garage replaces a file by renaming another over it.
    fn is_still_there(&self) -> io::Result<bool> {
        let now = if_present(&self.path, fs::metadata(&self.path))?;
        Ok(now.is_some_and(|it| (it.ino(), it.mtime()) == (self.inode, self.block.written_at.as_second())))
    }
}

#[derive(Debug, Clone, Default)]
struct Findings {
    sample: BTreeSet<Found>,
    damaged: Vec<Found>,
}

/// The last request, and its result once that is known.
type Last = Option<(SurveyRequest, Option<Result<Findings, String>>)>;

/// The data directories of a member.
pub(super) struct Surveys {
    directories: Vec<PathBuf>,
    last: Mutex<Last>,
}

impl Surveys {
    pub(super) const fn new(directories: Vec<PathBuf>) -> Self {
        Self { directories, last: Mutex::new(None) }
    }

    pub(super) fn has(&self, hash: &str) -> io::Result<bool> {
        if !is_hash(hash) {
            return Ok(false);
        }
        let paths = self.directories.iter().map(|it| it.join(&hash[..2]).join(&hash[2..4]).join(hash));
        garage_holdfast::disks::read::any(paths, |path| {
            Ok(path.try_exists()? || path.with_extension("zst").try_exists()?)
        })
    }

    /// One survey runs at a time. A result stays true while that Garage runs, except for the files that it deletes or replaces.
    pub(super) fn answer(self: &Arc<Self>, request: SurveyRequest) -> io::Result<Survey> {
        let mut last = lock(&self.last);
        let mut answer = Survey::Running;
        match &*last {
            Some((_, None)) => return Ok(answer),
            Some((asked, Some(Ok(findings)))) if *asked == request => {
                let (sample, damaged) =
                    (remaining(findings.sample.iter().rev())?, remaining(&findings.damaged)?.len());
                if damaged > 0 || findings.damaged.len() < MOST_DAMAGED {
                    return Ok(Survey::Done { sample, damaged });
                }
            }
            Some((asked, Some(Err(why)))) if *asked == request => answer = Survey::Failed(why.clone()),
            _ => {}
        }
        *last = Some((request, None));
        let all = self.clone();
        std::thread::spawn(move || {
            let result = std::panic::catch_unwind(|| survey(&all.directories, request))
                .unwrap_or_else(|_| Err(io::Error::other("it has panicked")));
            *lock(&all.last) = Some((request, Some(result.map_err(|error| error.to_string()))));
        });
        Ok(answer)
    }
}

fn remaining<'f>(files: impl IntoIterator<Item = &'f Found>) -> io::Result<Vec<Block>> {
    files
        .into_iter()
        .filter_map(|it| it.is_still_there().map(|is_there| is_there.then(|| it.block.clone())).transpose())
        .collect()
}

/// Its memory does not grow with the number of files.
fn survey(directories: &[PathBuf], request: SurveyRequest) -> io::Result<Findings> {
    let (mut newest, mut lowest, mut periods) =
        (BTreeSet::new(), BTreeMap::new(), BTreeMap::<i64, Found>::new());
    let mut damaged = Vec::new();
    let mut take = |found: Found, size: u64| {
        if size == 0 && damaged.len() < MOST_DAMAGED {
            damaged.push(found.clone());
        }
        if size == 0 || found.block.written_at >= request.before {
            return;
        }
        let last = periods
            .entry(period(request.before.seconds_since(found.block.written_at)))
            .or_insert_with(|| found.clone());
        if *last < found {
            last.clone_from(&found);
        }
        // Hashes are random.
        lowest.insert(found.block.hash.clone(), found.clone());
        if lowest.len() > OF_ALL {
            lowest.pop_last();
        }
        newest.insert(found);
        if newest.len() > if request.reads_newest { MOST_READ } else { NEWEST } {
            newest.pop_first();
        }
    };
    directories.iter().try_for_each(|it| walk(it, 2, &mut take))?;
    let since = newest.last().map(|it| it.block.written_at.plus_seconds(-UNSYNCED));
    for found in newest.iter().filter(|it| request.reads_newest && Some(it.block.written_at) >= since) {
        // A single read error does not count, because a scrub would not confirm it.
        if damaged.len() < MOST_DAMAGED && !has_its_content(found)? && !has_its_content(found)? {
            damaged.push(found.clone());
        }
    }
    // A database is restored while Garage is stopped, so the blocks that it lacks end at a pause, also if more were written since.
    let before_pauses = periods
        .iter()
        .filter(|(period, _)| !periods.contains_key(&(**period - 1)))
        .map(|(_, last)| last.clone());
    let sample = newest
        .into_iter()
        .rev()
        .take(NEWEST)
        .chain(before_pauses.take(BEFORE_PAUSES))
        .chain(lowest.into_values());
    Ok(Findings { sample: sample.collect(), damaged })
}

/// Numbers the periods before the start. Each is ten seconds, and a 64th of its age, long.
#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    reason = "the bounds need not be exact"
)]
fn period(age: i64) -> i64 {
    ((age as f64 + 640.0).ln() * 64.0) as i64
}

fn walk(directory: &Path, levels: u8, take: &mut impl FnMut(Found, u64)) -> io::Result<()> {
    for entry in if_present(directory, fs::read_dir(directory))?.into_iter().flatten() {
        let path = entry.map_err(|error| at(directory, &error))?.path();
        let name = path.file_name().and_then(|it| it.to_str()).unwrap_or_default();
        let hash = name.strip_suffix(".zst").unwrap_or(name);
        if levels > 0 && name.len() == 2 && name.bytes().all(|it| it.is_ascii_hexdigit()) {
            walk(&path, levels - 1, take)?;
        } else if levels == 0
            && is_hash(hash)
            && let Some(file) = if_present(&path, fs::metadata(&path))?
        {
            let written_at =
                Time::new(Timestamp::from_second(file.mtime()).map_err(|error| at(&path, &error))?);
            let block = Block { written_at, hash: hash.to_owned() };
            take(Found { block, path, inode: file.ino() }, file.len());
        }
    }
    Ok(())
}

/// A block is named after the first half of the BLAKE2b-512 hash of its uncompressed content.
fn has_its_content(found: &Found) -> io::Result<bool> {
    let Some(file) = if_present(&found.path, File::open(&found.path))? else { return Ok(true) };
    let digest = if found.path.extension().is_some() {
        StreamingDecoder::new(BufReader::new(file)).ok().and_then(digest)
    } else {
        digest(file)
    };
    Ok(digest.as_ref() == Some(&found.block.hash))
}

/// `None` if it cannot be read to its end.
fn digest(mut content: impl Read) -> Option<String> {
    let (mut hasher, mut buffer) = (Blake2b512::new(), vec![0; 64 << 10]);
    loop {
        match content.read(&mut buffer).ok()? {
            0 => return Some(hex::encode(&hasher.finalize()[..32])),
            length => hasher.update(&buffer[..length]),
        }
    }
}
