//! The loop around the pure parts. Each replica maintains its own serving certificate and checks at startup that the
//! API server trusts it. The leader rotates the CA and keeps the bundles up to date.
//!
//! The loop reads the small CA Secret every few seconds. It reads the bundles only when `watch` says that it must.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use holdfast_crds::names::label;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::PostParams;
use kube::{Api, Client};

use crate::Error;
use crate::authority::Leaf;
pub(crate) use crate::deadline::CALL_DEADLINE;
use crate::deadline::deadline;
use crate::inject::{self, Found, Places, Wanted};
use crate::phase::{Policy, RotationStep, decide};
use crate::serving::{Slot, certified_key, read_files};
use crate::state::{ROTATE_ANNOTATION, State};
use crate::watch::{Bundles, Changes};

/// The interval between reconciliations.
const INTERVAL: Duration = Duration::from_secs(5);
/// The interval while there is no certificate, or it is not trusted yet.
const FIRST_INTERVAL: Duration = Duration::from_millis(500);
/// How long a starting replica waits for a missing object; Helm creates the ValidatingWebhookConfiguration last. It then serves
/// anyway, and the leader injects the bundle later. A replica without a recent copy of a deleted CA Secret also waits this
/// long, which gives a replica with one several attempts to restore it.
const ABSENT_FOR: Duration = Duration::from_secs(30);

/// The serving certificate's expiry in seconds since the epoch; 0 until there is one.
#[derive(Debug, Clone, Default)]
pub struct Expiry(Arc<AtomicI64>);

impl Expiry {
    /// Seconds since the epoch, 0 while there is no certificate.
    pub fn seconds(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
    fn set(&self, t: Timestamp) {
        self.0.store(t.as_second(), Ordering::Relaxed);
    }
}

/// Whether the API server has trusted this replica's certificate since the start, which is the last condition for readiness. It
/// never resets: the leader repairs a changed bundle, and replicas must not leave the Service because of one.
#[derive(Debug, Clone, Default)]
pub struct Trust(Arc<AtomicBool>);

impl Trust {
    /// What is missing, for a probe's answer; `None` when nothing is.
    pub fn missing(&self) -> Option<&'static str> {
        const MISSING: &str = "the CA of the serving certificate is not yet confirmed in the ValidatingWebhookConfiguration \
             and the CRD";
        (!self.is_given()).then_some(MISSING)
    }

    /// For certificates whose bundle is injected externally.
    pub fn of_others() -> Self {
        Self(Arc::new(AtomicBool::new(true)))
    }

    fn is_given(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    fn give(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Whether the API server trusts this replica, given the bundles that were read and how long it has waited. A written bundle
/// counts only once it is read back.
fn is_trusted(found: Found, waited: Duration) -> bool {
    !found.differed && (!found.absent || waited >= ABSENT_FOR)
}

/// A replica's state between reconciliations. Losing it costs only a new leaf and some waiting.
#[derive(Default)]
struct ReplicaState {
    leaf: Option<Leaf>,
    carried: Option<ConfirmedBundle>,
    /// When the leader last read the bundles, since the start.
    bundles_read: Duration,
    changes: Changes,
    /// What the Secret held when it was last read.
    known: Option<CachedState>,
    /// When it was first found gone, since the start.
    gone: Option<Duration>,
}

/// A state that was read, and when.
pub(crate) struct CachedState {
    pub(crate) state: State,
    pub(crate) read: Timestamp,
}

impl CachedState {
    /// Whether it must contain the CA that issues now. A newer CA cannot issue before its bundle has propagated.
    pub(crate) fn is_fresh(&self, policy: &Policy, now: Timestamp) -> bool {
        now.as_second() - self.read.as_second() < policy.propagation
    }
}

/// A bundle that was read back from both objects.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct ConfirmedBundle {
    pub(crate) bundle: String,
    /// Since when every read has found it.
    pub(crate) since: Timestamp,
}

/// Updates the confirmation with a read at `now`. A missing object does not block a rotation.
pub(crate) fn confirm_bundle(
    before: Option<ConfirmedBundle>,
    bundle: &str,
    found: Found,
    now: Timestamp,
) -> Option<ConfirmedBundle> {
    if found.differed {
        return None;
    }
    let same = before.filter(|carried| carried.bundle == bundle);
    Some(same.unwrap_or_else(|| ConfirmedBundle { bundle: bundle.to_owned(), since: now }))
}

/// Whether a leaf is from the current CA and not due for renewal.
pub(crate) fn is_leaf_current(leaf: &Leaf, state: &State, policy: &Policy, now: Timestamp) -> bool {
    leaf.issuer_pem == state.current.cert_pem
        && leaf.not_after.as_second() - now.as_second() > policy.leaf_renew_before
}

/// A CA that the operator manages.
pub struct SelfSigned {
    /// Kubernetes.
    pub client: Client,
    /// Namespace of the Secret.
    pub namespace: String,
    /// Name of the Secret.
    pub secret: String,
    /// Names that the leaf is for.
    pub dns_names: Vec<String>,
    /// Where the bundle goes.
    pub places: Places,
    /// Lifetimes.
    pub policy: Policy,
    /// Where the certificate goes.
    pub slot: Slot,
    /// Its expiry, for the metric.
    pub expiry: Expiry,
    /// Whether the API server trusts it.
    pub trust: Trust,
}

impl SelfSigned {
    /// Runs forever. `leads` says whether this replica may rotate and inject now. Failures are logged and retried, and the
    /// current certificate stays in use.
    pub async fn run(self, leads: impl Fn() -> bool + Send) {
        let mut kept = ReplicaState::default();
        let changes = kept.changes.clone();
        let started = tokio::time::Instant::now();
        let this = &self;
        let turns = async move {
            loop {
                if let Err(error) =
                    this.reconcile(&mut kept, leads(), Timestamp::now(), started.elapsed()).await
                {
                    tracing::warn!(%error, "certificates");
                }
                let first = kept.leaf.is_none() || !this.trust.is_given();
                tokio::time::sleep(if first { FIRST_INTERVAL } else { INTERVAL }).await;
            }
        };
        tokio::join!(Box::pin(changes.watch(&self.client, &self.places)), Box::pin(turns));
    }

    async fn reconcile(
        &self,
        kept: &mut ReplicaState,
        leads: bool,
        now: Timestamp,
        elapsed: Duration,
    ) -> Result<(), Error> {
        let api: Api<Secret> = Api::namespaced(self.client.clone(), &self.namespace);
        let what = "reading the CA Secret";
        let found = deadline(what, CALL_DEADLINE, api.get_opt(&self.secret)).await?;
        if found.is_none() && self.defers_recreation(kept, elapsed).await? {
            return Ok(());
        }
        let secret = match found {
            Some(secret) => secret,
            None => self.create(&api, kept.known.as_ref(), now).await?,
        };
        kept.gone = None;
        let state = State::from_data(secret.data.as_ref().unwrap_or(&std::collections::BTreeMap::new()))?;
        kept.known = Some(CachedState { state: state.clone(), read: now });
        self.serve(&mut kept.leaf, &state, now)?;
        let bundle = state.bundle();
        if !self.trust.is_given() {
            let trusting = Wanted::Trusting { certificate: &state.current.cert_pem, bundle: &bundle };
            if is_trusted(inject::ensure(&self.client, &self.places, trusting).await?, elapsed) {
                self.trust.give();
            }
        }
        if !leads {
            return Ok(());
        }
        let confirmed = kept.carried.as_ref().filter(|carried| carried.bundle == bundle);
        let bundles = Bundles {
            confirmed: confirmed.map(|_| elapsed.saturating_sub(kept.bundles_read)),
            changed: kept.changes.take(),
            switch_pending: state.next.is_some(),
        };
        if bundles.need_reading() {
            let before = kept.carried.take();
            let found = inject::ensure(&self.client, &self.places, Wanted::Exactly(&bundle)).await?;
            // The time after the read, however slow it was: another writer may have put the bundle in place meanwhile.
            kept.carried = confirm_bundle(before, &bundle, found, Timestamp::now());
            kept.bundles_read = elapsed;
        }
        let requested = secret.metadata.annotations.as_ref().and_then(|a| a.get(ROTATE_ANNOTATION)).cloned();
        let since = kept.carried.as_ref().map(|carried| carried.since);
        let step = decide(&state.facts(requested.as_deref(), since), &self.policy, now);
        if step == RotationStep::Wait {
            return Ok(());
        }
        let state = state.after(step, requested.as_deref(), &self.policy, now)?;
        // The resource version prevents overwriting another replica's step.
        let secret = Secret { data: Some(state.to_data()), ..secret };
        let what = "writing the CA Secret";
        deadline(what, CALL_DEADLINE, api.replace(&self.secret, &PostParams::default(), &secret)).await?;
        kept.known = Some(CachedState { state: state.clone(), read: now });
        tracing::info!(?step, "certificate authority rotation");
        inject::ensure(&self.client, &self.places, Wanted::Exactly(&state.bundle())).await?;
        self.serve(&mut kept.leaf, &state, now)
    }

    /// Whether to let another replica recreate the Secret. If a CA is already trusted, a replica may have a more recent copy.
    async fn defers_recreation(&self, kept: &mut ReplicaState, elapsed: Duration) -> Result<bool, Error> {
        let gone = *kept.gone.get_or_insert(elapsed);
        let wait = match &kept.known {
            Some(known) if known.is_fresh(&self.policy, Timestamp::now()) => Duration::ZERO,
            Some(_) => ABSENT_FOR / 2,
            None => ABSENT_FOR,
        };
        Ok(elapsed.saturating_sub(gone) < wait && inject::has_bundle(&self.client, &self.places).await?)
    }

    /// Keeps a valid leaf of the current CA in the slot.
    fn serve(&self, leaf: &mut Option<Leaf>, state: &State, now: Timestamp) -> Result<(), Error> {
        if leaf.as_ref().is_some_and(|leaf| is_leaf_current(leaf, state, &self.policy, now)) {
            return Ok(());
        }
        let new = state.current.issue(&self.dns_names, now, self.policy.leaf_lifetime)?;
        self.slot.store(Some(Arc::new(certified_key(
            &new.cert_pem,
            &new.key_pem,
            "the new serving certificate",
        )?)));
        self.expiry.set(new.not_after);
        tracing::info!(not_after = %new.not_after, "serving certificate issued");
        *leaf = Some(new);
        Ok(())
    }

    /// The first replica creates the Secret, and the others read it.
    ///
    /// A deleted Secret is restored from `known`, with a rotation request. A new CA would issue certificates that are not
    /// trusted yet.
    async fn create(
        &self,
        api: &Api<Secret>,
        known: Option<&CachedState>,
        now: Timestamp,
    ) -> Result<Secret, Error> {
        let state =
            known.map_or_else(|| State::create(now, &self.policy), |known| Ok(known.state.clone()))?;
        let request =
            known.map(|_| [(ROTATE_ANNOTATION.to_owned(), format!("deleted, seen at {now}"))].into());
        let secret = Secret {
            metadata: ObjectMeta {
                name: Some(self.secret.clone()),
                labels: Some([(label::APP_NAME.to_owned(), label::APP_NAME_HOLDFAST.to_owned())].into()),
                annotations: request,
                ..ObjectMeta::default()
            },
            type_: Some("Opaque".to_owned()),
            data: Some(state.to_data()),
            ..Secret::default()
        };
        let what = "creating the CA Secret";
        match deadline(what, CALL_DEADLINE, api.create(&PostParams::default(), &secret)).await {
            Err(Error::Kube { source, .. }) if matches!(&*source, kube::Error::Api(s) if s.is_already_exists()) => {
                deadline("reading the CA Secret", CALL_DEADLINE, api.get(&self.secret)).await
            }
            other => other,
        }
    }
}

/// Certificate files that are renewed externally, as by cert-manager. They are read every few seconds, and invalid ones are
/// ignored.
pub struct Files {
    /// Folder with `tls.crt` and `tls.key`.
    pub dir: PathBuf,
    /// Where the certificate goes.
    pub slot: Slot,
    /// Its expiry, for the metric.
    pub expiry: Expiry,
}

impl Files {
    /// Runs for ever.
    pub async fn run(self) {
        let mut served: Option<String> = None;
        loop {
            self.reload(&mut served).await;
            tokio::time::sleep(if served.is_none() { FIRST_INTERVAL } else { INTERVAL }).await;
        }
    }

    /// Loads the files. If they are unusable, the previous certificate stays in use.
    async fn reload(&self, served: &mut Option<String>) {
        match read_files(&self.dir).await {
            Ok((certified, not_after, text)) if served.as_ref() != Some(&text) => {
                self.slot.store(Some(Arc::new(certified)));
                self.expiry.set(not_after);
                tracing::info!(%not_after, "serving certificate read");
                *served = Some(text);
            }
            Ok(_) => {}
            Err(error) => tracing::warn!(%error, "certificates"),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::authority::Authority;

    #[tokio::test]
    async fn a_renewed_pair_of_files_is_served_next_and_a_half_written_one_leaves_the_last() {
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        let ca = Authority::generate(now, 1000).unwrap();
        let issue = |seconds| ca.issue(&["a.b.svc".to_owned()], now, seconds).unwrap();
        let (old, new) = (issue(100), issue(200));
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
        let files = Files { dir: dir.path().to_owned(), slot: Slot::default(), expiry: Expiry::default() };
        let mut served = None;

        files.reload(&mut served).await;
        assert!(files.slot.load().is_none());
        write("tls.crt", &old.cert_pem);
        write("tls.key", &old.key_pem);
        files.reload(&mut served).await;
        let first = files.slot.load_full().unwrap();
        assert_eq!(files.expiry.seconds(), old.not_after.as_second());

        write("tls.crt", &new.cert_pem);
        files.reload(&mut served).await;
        assert!(Arc::ptr_eq(&first, &files.slot.load_full().unwrap()), "the key does not fit it yet");
        write("tls.key", &new.key_pem);
        files.reload(&mut served).await;
        assert_ne!(files.slot.load_full().unwrap().cert, first.cert);
        assert_eq!(files.expiry.seconds(), new.not_after.as_second());
    }

    #[test]
    fn a_replica_is_trusted_when_both_bundles_were_read_back_and_waits_for_an_absent_place_only_so_long() {
        let found = |differed, absent| Found { differed, absent };
        assert!(is_trusted(found(false, false), Duration::ZERO));
        assert!(!is_trusted(found(true, false), 2 * ABSENT_FOR), "what was just written is read back first");
        assert!(!is_trusted(found(false, true), Duration::ZERO));
        assert!(is_trusted(found(false, true), ABSENT_FOR));
    }

    #[test]
    fn readiness_says_what_is_missing_until_trust_is_given() {
        let trust = Trust::default();
        assert!(trust.missing().is_some_and(|text| text.contains("ValidatingWebhookConfiguration")));
        trust.give();
        assert_eq!(trust.missing(), None);
        assert_eq!(Trust::of_others().missing(), None);
    }
}
