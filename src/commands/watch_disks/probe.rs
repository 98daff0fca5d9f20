//! Tests one volume again and again, on a thread of its own (N211).

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use garage_holdfast::disks::read::{DATA_MARKER, PROBE, database_files};
use holdfast_crds::operations::replace_disk::METADATA;
use holdfast_crds::reports::status::Time;
use holdfast_crds::storage::watch::{SetBack, State, Volume};
use jiff::Timestamp;
use nix::fcntl::{PosixFadviseAdvice::POSIX_FADV_DONTNEED, posix_fadvise};
use nix::sys::statvfs::{FsFlags, statvfs};

use super::lock;

const INTERVAL: Duration = Duration::from_secs(5);
/// The seconds after which an access counts as hanging. One that is only slow has returned by then.
pub(super) const HANGS_AFTER: u32 = 30;
/// So many tests in a row must fail before that is reported, and so many must pass before the report is withdrawn.
const FAILURES: u32 = 2;
const RECOVERIES: u32 = 3;
/// Below this free space, it tries whether a block would fit. Whether it may use the reserved space depends on the user.
const LOW: u128 = 16 << 20;
const BLOCK: usize = 1 << 20;
/// The length of the text in the file of the tests.
const TEXT: usize = 64;
/// The seconds by which a clock may go back unnoticed.
const STEP: i64 = 60;

/// What is reported about a volume.
#[derive(Debug)]
pub(super) struct Status {
    pub(super) volume: Volume,
    /// For how many seconds the current access has not returned; `None` between two tests.
    waited: Option<u32>,
    /// The tests in a row that contradict the reported state.
    streak: u32,
}

const fn is_fault(state: State) -> bool {
    matches!(state, State::Failed | State::ReadOnly | State::Hanging)
}

impl Status {
    pub(super) const fn new(name: String) -> Self {
        Self {
            volume: Volume { name, state: State::Untested, changed_at: None, set_back: None },
            waited: None,
            streak: 0,
        }
    }

    /// A second has passed.
    pub(super) fn tick(&mut self) {
        self.waited = self.waited.map(|it| it.saturating_add(1));
        if self.waited == Some(HANGS_AFTER) {
            self.report(State::Hanging);
        }
    }

    /// An access begins.
    pub(super) const fn begin(&mut self) {
        self.waited = Some(0);
    }

    /// A test has ended.
    pub(super) fn end(&mut self, state: State) {
        let needed = match (is_fault(self.volume.state), is_fault(state)) {
            (false, true) => FAILURES,
            (true, false) => RECOVERIES,
            _ => 1,
        };
        (self.waited, self.streak) = (None, self.streak + 1);
        if self.streak >= needed {
            self.report(state);
        }
    }

    fn report(&mut self, state: State) {
        if state != self.volume.state {
            println!("{}: {state:?}", self.volume.name);
        }
        (self.volume.state, self.streak) = (state, 0);
    }
}

/// What identifies the files that Garage runs on.
#[derive(Debug)]
struct Files {
    device: u64,
    /// The marker of a data directory, or the public key.
    marker: Vec<u8>,
    /// The inodes of the databases.
    databases: Vec<u64>,
}

impl Files {
    /// The database of an engine that is no longer used may be deleted.
    fn continues(&self, then: &Self) -> bool {
        (self.device, &self.marker) == (then.device, &then.marker)
            && (then.databases.is_empty() || self.databases.iter().any(|it| then.databases.contains(it)))
    }
}

/// The text of the next test, and the last step of the clock (P57). The file keeps both, because a clock is often set at a reboot.
pub(super) fn next_text(last: &str, now: Time) -> (String, Option<SetBack>) {
    let times: Vec<Time> = last.split_whitespace().map_while(|it| it.parse().ok().map(Time::new)).collect();
    let known = if let [_, from, to] = times[..] { Some(SetBack { from, to }) } else { None };
    let new = times.first().filter(|it| it.seconds_since(now) > STEP);
    let set_back = new
        .map(|from| SetBack { from: known.map_or(*from, |it| it.from.max(*from)), to: now })
        .or(known)
        .filter(|it| it.from > now);
    let text = format!("{now}{}", set_back.map_or_default(|it| format!(" {} {}", it.from, it.to)));
    (format!("{text:<0$}\n", TEXT - 1), set_back)
}

/// One volume.
pub(super) struct Disk {
    path: PathBuf,
    is_written: bool,
    may_sleep: bool,
    pub(super) status: Arc<Mutex<Status>>,
    files: Option<Files>,
    /// Whether those files are known to be on the disk.
    is_synced: bool,
    /// Its free blocks when it last passed a test.
    free: Option<u128>,
    /// The last error that was logged.
    error: Option<String>,
}

impl Disk {
    pub(super) fn new(path: PathBuf, is_written: bool, may_sleep: bool) -> Self {
        let status =
            Arc::new(Mutex::new(Status::new(path.file_name().unwrap_or_default().display().to_string())));
        Self { path, is_written, may_sleep, status, files: None, is_synced: false, free: None, error: None }
    }

    /// Starts its thread.
    pub(super) fn watch(mut self) -> Arc<Mutex<Status>> {
        let status = self.status.clone();
        std::thread::spawn(move || {
            loop {
                self.test();
                std::thread::sleep(INTERVAL);
            }
        });
        status
    }

    pub(super) fn test(&mut self) {
        let result = self.try_all();
        let error = result.as_ref().err().map(ToString::to_string);
        if let Some(error) = error.as_ref().filter(|_| error != self.error) {
            eprintln!("{}: {error}", self.path.display());
        }
        self.error = error;
        lock(&self.status).end(result.unwrap_or_else(|error| match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => State::Full,
            ErrorKind::ReadOnlyFilesystem => State::ReadOnly,
            ErrorKind::PermissionDenied => State::Forbidden,
            // The directory behind the mount was deleted.
            ErrorKind::NotFound => State::Empty,
            _ => State::Failed,
        }));
    }

    fn access<T>(&self, access: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        lock(&self.status).begin();
        access()
    }

    fn try_all(&mut self) -> io::Result<State> {
        let files = self
            .access(|| self.read_files())
            .map(Some)
            .or_else(|error| (error.kind() == ErrorKind::NotFound).then_some(None).ok_or(error))?;
        if self.files.as_ref().is_some_and(|then| !files.as_ref().is_some_and(|it| it.continues(then))) {
            lock(&self.status).volume.changed_at = Some(Time::new(Timestamp::now()));
        }
        self.is_synced &=
            files.as_ref().zip(self.files.as_ref()).is_some_and(|(now, then)| now.continues(then));
        self.files = files;
        let unless_empty = |state| if self.files.is_some() { state } else { State::Empty };
        let space = self.access(|| Ok(statvfs(&self.path)?))?;
        if self.is_written && space.files() > 0 && space.files_available() == 0 {
            return Err(io::Error::new(ErrorKind::StorageFull, "it has no free inode"));
        }
        let is_as_before = self.free == Some(space.blocks_free().into())
            && !(self.is_written && space.flags().contains(FsFlags::ST_RDONLY));
        if self.may_sleep && is_as_before {
            return Ok(unless_empty(State::Asleep));
        }
        let state = unless_empty(if self.may_sleep { State::Asleep } else { State::Works });
        self.free = None;
        if self.is_written {
            self.write(u128::from(space.blocks_available()) * u128::from(space.fragment_size()) < LOW)?;
            if self.files.is_some() && !self.is_synced {
                self.access(|| self.sync_files())?;
                self.is_synced = true;
            }
        } else if self.files.is_some() {
            self.read_from_disk(&File::open(self.path.join(DATA_MARKER))?, &mut [0])?;
        }
        self.free = Some(self.access(|| Ok(statvfs(&self.path)?))?.blocks_free().into());
        Ok(state)
    }

    /// The kernel answers from its caches, so this does not wake a disk.
    fn read_files(&self) -> io::Result<Files> {
        let device = fs::metadata(&self.path)?.dev();
        if !self.path.ends_with(METADATA) {
            return Ok(Files {
                device,
                marker: fs::read(self.path.join(DATA_MARKER))?,
                databases: Vec::new(),
            });
        }
        fs::metadata(self.path.join("node_key"))?;
        let databases: Vec<u64> = database_files(&self.path)?.iter().map(fs::Metadata::ino).collect();
        if databases.is_empty() {
            return Err(ErrorKind::NotFound.into());
        }
        let public = fs::read(self.path.join("node_key.pub"))
            .or_else(|error| (error.kind() == ErrorKind::NotFound).then(Vec::new).ok_or(error))?;
        Ok(Files { device, marker: public, databases })
    }

    /// Garage does not sync its key or its marker, so a power cut could leave them empty.
    fn sync_files(&self) -> io::Result<()> {
        let names: &[&str] = if self.path.ends_with(METADATA) {
            &["node_key", "node_key.pub", "."]
        } else {
            &[DATA_MARKER, "."]
        };
        for name in names {
            match File::open(self.path.join(name)) {
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => {}
                file => file?.sync_all()?,
            }
        }
        Ok(())
    }

    /// The file is overwritten in place, so its sync does not wait for the file system's journal, and with it for Garage's writes.
    fn write(&self, is_low: bool) -> io::Result<()> {
        let path = self.path.join(PROBE);
        let open = || {
            File::options()
                .read(true)
                .write(true)
                .create(true)
                .truncate(false)
                .custom_flags(nix::libc::O_NOFOLLOW)
                .open(&path)
        };
        // The file may be that of an earlier user.
        let mut file = self.access(|| {
            open().or_else(|error| {
                if error.kind() == ErrorKind::PermissionDenied {
                    fs::remove_file(&path).or(Err(error)).and_then(|()| open())
                } else {
                    Err(error)
                }
            })
        })?;
        let mut last = [0; TEXT];
        self.access(|| file.read_at(&mut last, 0))?;
        let (text, set_back) = next_text(&String::from_utf8_lossy(&last), Time::new(Timestamp::now()));
        lock(&self.status).volume.set_back = set_back;
        self.access(|| file.write_all(text.as_bytes()))?;
        self.access(|| file.sync_data())?;
        let mut read = vec![0; text.len()];
        self.read_from_disk(&file, &mut read)?;
        if read != text.as_bytes() {
            return Err(io::Error::other("it returns other bytes than were written"));
        }
        if is_low {
            let written = self.access(|| file.write_all(&vec![0xff; BLOCK]).and_then(|()| file.sync_data()));
            self.access(|| file.set_len(text.len() as u64)).and(written)?;
        }
        Ok(())
    }

    fn read_from_disk(&self, file: &File, into: &mut [u8]) -> io::Result<usize> {
        self.access(|| {
            posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED)?;
            file.read_at(into, 0)
        })
    }
}
