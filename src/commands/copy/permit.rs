//! S2: waits for the operator's permit, which the kubelet writes to a file. Without Kubernetes there is none.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use holdfast_crds::operations::off_site::{Permit, Verdict};

use super::{Result, Stop, say};

const POLL: Duration = Duration::from_millis(200);
/// After this time without a renewal, the log says so.
const SILENCE: Duration = Duration::from_secs(45);

/// The file.
pub(super) struct Permits(pub(super) Option<PathBuf>);

impl Permits {
    /// The file is empty until the first permit.
    fn read(&self) -> Result<Option<Permit>> {
        let Some(path) = &self.0 else { return Ok(None) };
        match serde_json::from_slice(&std::fs::read(path)?).ok() {
            Some(Permit { verdict: Verdict::Stop(why), .. }) => {
                Err(Stop::failed(format!("The run was stopped, because {why}.")))
            }
            permit => Ok(permit),
        }
    }

    /// Waits for so many permits after the `last` one.
    fn wait(&self, mut last: Option<Permit>, mut renewals: u8) -> Result<()> {
        let (mut since, mut said) = (Instant::now(), None);
        while self.0.is_some() && renewals > 0 {
            let permit = self.read()?;
            if permit != last {
                (since, last) = (Instant::now(), permit);
                renewals -= u8::from(last.as_ref().is_some_and(|it| it.verdict == Verdict::Go));
            }
            let why = match last.as_ref().map(|it| &it.verdict) {
                _ if since.elapsed() > SILENCE => Some("no operator is running".to_owned()),
                Some(Verdict::Wait(why)) => Some(why.clone()),
                _ => None,
            };
            if why != said {
                if let Some(why) = &why {
                    say(format_args!("Waiting, because {why}."));
                }
                said = why;
            }
            std::thread::sleep(POLL);
        }
        Ok(())
    }

    /// Waits until the work may begin.
    pub(super) fn begin(&self) -> Result<()> {
        self.wait(None, 1)
    }

    /// Waits until the operator has observed the site after this call. The first renewal may be of an earlier observation.
    pub(super) fn confirm(&self) -> Result<()> {
        self.wait(self.read()?, 2)
    }

    /// Fails if the permit was withdrawn.
    pub(super) fn check(&self) -> Result<()> {
        self.read().map(drop)
    }
}
