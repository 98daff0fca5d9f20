//! Finds or creates the key of a GarageKey (B9, B17).

use holdfast_crds::buckets::names::{Credentials, REPLACEMENT_NONCE, RESOLVED_IMPORT, import_snapshot};
use holdfast_crds::buckets::{GarageBucket, GarageKey, ImportKey, Name};
use holdfast_crds::ids::Quoted;
use holdfast_crds::reports::conditions::{AccessReason, Condition, ConditionType, CredentialsReason};
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use serde_json::json;

use super::connect::{Connection, rpc_secret};
use super::kubernetes::post;
use super::object::KeyRun;
use super::{Kind, Shared, adoption, ledger};
use crate::buckets::adoption::{Basis, Found};
use crate::buckets::evidence::Evidence;
use crate::buckets::handover::{Origin, may_adopt, renamed_from};
use crate::buckets::key::Derivation;
use crate::buckets::rotation::is_requested;
use crate::buckets::{Failure, condition, evidence, import, secret};
use crate::garage::StatusKind;
use crate::garage::buckets::{Call, KeyInfo};

/// The import of a key and its source, if that is a Secret. It is in the key's own namespace, whatever the reference says.
fn source(key: &GarageKey) -> Option<(&ImportKey, Name)> {
    let import = key.spec.import_key.as_ref()?;
    Some((import, Name::new(&Name::of(key).namespace, &import.secret_ref.as_ref()?.name)))
}

fn snapshot_name(key: &GarageKey) -> Name {
    let Name { namespace, name } = Name::of(key);
    Name::new(&namespace, &import_snapshot(&name))
}

async fn own_snapshot(shared: &Shared, key: &GarageKey) -> Result<Option<Secret>, Failure> {
    Ok(shared
        .secret(&snapshot_name(key))
        .await?
        .filter(|stored| secret::is_controlled_by(&stored.metadata, key) || secret::is_left_snapshot(stored)))
}

/// Becomes the owner of a restored copy of the key's credentials.
pub(super) async fn claim_snapshot(run: &KeyRun<'_>) -> Result<(), Failure> {
    if source(&run.object).is_none() || run.status.observed_generation.is_some() {
        return Ok(());
    }
    let Some(mut stored) = own_snapshot(run.shared, &run.object).await?.filter(secret::is_left_snapshot)
    else {
        return Ok(());
    };
    let Some(copied) =
        secret::credentials(&stored, None).ok().filter(|copied| run.object.id() == Some(&copied.id))
    else {
        return Ok(());
    };
    stored.metadata.owner_references = secret::snapshot(&run.object, &copied).metadata.owner_references;
    let name = Name::of(&stored);
    let api = run.shared.secrets(&name.namespace);
    run.shared
        .write(&format!("write Secret {name}"), api.replace(&name.name, &post(), &stored))
        .await
        .map(drop)
}

/// The credentials of a key, as a client needs them.
pub(super) async fn of(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    info: &KeyInfo,
) -> Result<Credentials, Failure> {
    let missing = || Failure::new(format!("Garage did not return the secret of key {}", info.access_key_id));
    let secret = info.secret_access_key.clone().ok_or_else(missing)?;
    Ok(Credentials { id: run.session.unmask(connection, &info.access_key_id).await?, secret })
}

/// The credentials that a GarageKey imports, if they can be read. Its reconcile reports why not.
async fn offered(shared: &Shared, key: &GarageKey) -> Result<Option<Credentials>, Failure> {
    let Some((import, name)) = source(key) else { return Ok(key.spec.import_key.as_ref().map(inline)) };
    Ok(match own_snapshot(shared, key).await? {
        Some(copy) => secret::credentials(&copy, None).ok(),
        None => {
            shared.secret(&name).await?.and_then(|source| secret::credentials(&source, Some(import)).ok())
        }
    })
}

fn inline(import: &ImportKey) -> Credentials {
    let (id, secret) = (import.access_key_id.clone(), import.secret_access_key.clone());
    Credentials { id: id.unwrap_or_default(), secret: secret.unwrap_or_default() }
}

/// Which key a new GarageKey imports. The ID is not checked, and must not be shown.
pub(super) async fn origin(shared: &Shared, key: &GarageKey) -> Result<Origin, Failure> {
    let otherwise = if key.spec.import_key.is_some() { Origin::Unknown } else { Origin::Derived };
    Ok(offered(shared, key).await?.map_or(otherwise, |credentials| Origin::Imported(credentials.id)))
}

/// Describes a key that a record, the ledger or a confirmation leads to.
pub(super) async fn found(run: &KeyRun<'_>, info: &KeyInfo, basis: Basis) -> Result<Found, Failure> {
    let offered = offered(run.shared, &run.object).await?;
    let is_known = offered.is_some_and(|offered| Some(offered.secret) == info.secret_access_key);
    Ok(Found { id: info.access_key_id.clone(), created: info.created, basis, is_known })
}

/// The credentials that the source has now.
async fn read_source(
    shared: &Shared,
    connection: &Connection,
    import: &ImportKey,
    name: &Name,
) -> Result<Credentials, Failure> {
    import::check_source(import, name, &connection.named)?;
    import::check_source(import, name, &connection.target)?;
    let missing =
        || Failure::new(format!("Secret {name}, which spec.importKey names, does not exist; create it"));
    let source = shared.secret(name).await?.ok_or_else(missing)?;
    let credentials = secret::credentials(&source, Some(import))?;
    import::check_id(&credentials, import, name, Some(&source))?;
    Ok(credentials)
}

/// The credentials that the object can prove to be its own, in the order in which they are looked for.
pub(super) async fn candidates(
    run: &mut KeyRun<'_>,
    connection: &Connection,
) -> Result<Vec<Credentials>, Failure> {
    if let Some(imported) = imported(run, connection).await? {
        return Ok(vec![imported]);
    }
    let ledger = run.session.ledger(connection).await?.unwrap_or_default();
    let derivation = derivation(run, connection).await?;
    Ok(run.shared.decide(|directory| derivation.candidates_in(&ledger, directory)))
}

/// Those among them that an interrupted creation may have used.
pub(super) async fn own(run: &mut KeyRun<'_>, connection: &Connection) -> Result<Vec<Credentials>, Failure> {
    if let Some(imported) = imported(run, connection).await? {
        return Ok(vec![imported]);
    }
    let ledger = run.session.ledger(connection).await?.unwrap_or_default();
    Ok(derivation(run, connection).await?.own(&ledger.own_salts))
}

async fn derivation<'a>(run: &'a KeyRun<'_>, connection: &Connection) -> Result<Derivation<'a>, Failure> {
    Ok(Derivation { key: &run.object, rpc_secret: rpc_secret(run.shared, connection).await? })
}

/// The imported credentials; `None` for a derived key. An imported Secret is copied on first use.
async fn imported(run: &KeyRun<'_>, connection: &Connection) -> Result<Option<Credentials>, Failure> {
    let (shared, key) = (run.shared, &run.object);
    let Some((import, name)) = source(key) else { return Ok(key.spec.import_key.as_ref().map(inline)) };
    let copy = snapshot_name(key);
    if let Some(stored) = shared.secret(&copy).await? {
        let left = secret::credentials(&stored, None).ok().filter(|_| secret::is_left_snapshot(&stored));
        let is_own = match left {
            Some(left) if key.id() == Some(&left.id) => true,
            Some(left) => left == read_source(shared, connection, import, &name).await?,
            None => secret::is_controlled_by(&stored.metadata, key),
        };
        if !is_own {
            return Err(Failure::new(format!(
                "Secret {copy} exists and does not belong to this GarageKey; delete it"
            )));
        }
        let credentials = secret::credentials(&stored, None)?;
        // An earlier release copied the source without this check.
        if key.id() != Some(&credentials.id) {
            import::check_id(&credentials, import, &name, shared.secret(&name).await?.as_ref())?;
        }
        return Ok(Some(credentials));
    }
    let credentials = read_source(shared, connection, import, &name).await?;
    if key.metadata.deletion_timestamp.is_none() {
        let snapshot = secret::snapshot(key, &credentials);
        shared
            .write(
                &format!("create Secret {copy}"),
                shared.secrets(&copy.namespace).create(&post(), &snapshot),
            )
            .await?;
    }
    Ok(Some(credentials))
}

/// The key of the revision that the spec asks for. The copy of imported credentials changes only once Garage has accepted them (B26).
pub(super) async fn next(run: &mut KeyRun<'_>, connection: &Connection) -> Result<KeyInfo, Failure> {
    let key = run.object.clone();
    let Some((import, name)) = source(&key) else {
        // An interrupted rotation, or another Kubernetes cluster, may have created it.
        for credentials in own(run, connection).await? {
            if let Some(info) = existing(run, connection, &credentials).await?
                && accept(run, connection, &info).await?
            {
                return Ok(info);
            }
        }
        return create(run, connection).await;
    };
    let credentials = read_source(run.shared, connection, import, &name).await?;
    if key.ids().any(|id| id == credentials.id || id == import::mask(&credentials.id)) {
        return Err(Failure::waiting(format!(
            "spec.rotation.revision asks for new credentials, but Secret {name} has an access key ID that this object already uses; \
             put a new ID and a new secret key in it, or lower the revision"
        )));
    }
    let info = import_key(run, connection, &credentials).await?;
    let (copy, wanted) = (snapshot_name(&key), secret::snapshot(&key, &credentials));
    match own_snapshot(run.shared, &key).await? {
        Some(stored) if stored.data == wanted.data => {}
        Some(stored) => run.shared.recreate_secret(&stored.metadata, wanted).await?,
        None => {
            let api = run.shared.secrets(&copy.namespace);
            run.shared.write(&format!("create Secret {copy}"), api.create(&post(), &wanted)).await?;
        }
    }
    Ok(info)
}

/// Whether another object, a record or the ledger has this ID for somebody else.
async fn is_taken(run: &mut KeyRun<'_>, connection: &Connection, id: &str) -> Result<bool, Failure> {
    let ledger = run.session.ledger(connection).await?.unwrap_or_default();
    let key = &run.object;
    Ok(run.shared.decide(|directory| {
        key.check_owner(directory.owner(&key.cluster(), id)).is_err()
            || !may_adopt(key, id, directory)
            || (key.spec.import_key.is_none() && evidence::has_moved(key, id, &ledger, directory))
    }))
}

/// The existing key that has these credentials and no other owner.
pub(super) async fn existing(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    credentials: &Credentials,
) -> Result<Option<KeyInfo>, Failure> {
    if is_taken(run, connection, &credentials.id).await? {
        return Ok(None);
    }
    let info = run.session.unlikely_key(connection, &credentials.id).await?;
    Ok(info.filter(|info| info.secret_access_key.as_ref() == Some(&credentials.secret)))
}

/// Describes an existing key that has the object's credentials.
pub(super) fn matching(key: &GarageKey, info: &KeyInfo) -> Found {
    let is_known = key.spec.import_key.is_some();
    Found { id: info.access_key_id.clone(), created: info.created, basis: Basis::Credentials, is_known }
}

/// Returns whether the object gets an existing key that has its credentials. If not, it can derive others.
async fn accept(run: &mut KeyRun<'_>, connection: &Connection, info: &KeyInfo) -> Result<bool, Failure> {
    let found = matching(&run.object, info);
    if found.is_known {
        run.shared.decide(|directory| import::check_existing(&run.object, info, directory))?;
    } else if !is_requested(&run.object) || run.object.id().is_none() {
        let ledger = run.session.ledger(connection).await?.unwrap_or_default();
        // Of several keys that the ledger names for the object, its nonce shows which is the current one.
        let has_nonce =
            run.object.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(REPLACEMENT_NONCE));
        if !has_nonce && evidence::is_named_for(&run.object, &found.id, &ledger) {
            return Ok(false);
        }
    }
    if run.object.id().is_none() {
        let mut status = run.status.clone();
        Evidence::confirmed(&run.object, &found.id).restore(&run.object, &mut status, Timestamp::now());
        return adoption::adopt_key(run, connection, &found, status).await;
    }
    match adoption::question(run, connection, &found).await? {
        Some(question) if found.is_known => Err(question),
        Some(_) => Ok(false),
        None => {
            run.is_verified = true;
            Ok(true)
        }
    }
}

/// The key that has the credentials of a new object, or those of one of its earlier names.
pub(super) async fn adopt(run: &mut KeyRun<'_>, connection: &Connection) -> Result<Option<KeyInfo>, Failure> {
    for credentials in candidates(run, connection).await? {
        if let Some(info) = existing(run, connection, &credentials).await?
            && accept(run, connection, &info).await?
        {
            return Ok(Some(info));
        }
    }
    Ok(None)
}

/// A derived key with `renamedFrom` gets no new credentials.
pub(super) fn check_predecessor(key: &GarageKey) -> Result<(), Failure> {
    renamed_from(key).filter(|_| key.spec.import_key.is_none()).map_or(Ok(()), |named| {
        Err(Failure::handover(format!(
            "spec.renamedFrom names GarageKey {named}, but neither that object nor its key was found; correct the name, or \
             remove the field to get new credentials"
        )))
    })
}

/// Creates the key of the object's current credentials, unless Garage has it.
pub(super) async fn create(run: &mut KeyRun<'_>, connection: &Connection) -> Result<KeyInfo, Failure> {
    if let Some(credentials) = imported(run, connection).await? {
        return import_key(run, connection, &credentials).await;
    }
    let rpc_secret = rpc_secret(run.shared, connection).await?;
    let salt = ledger::salt(&mut run.session, connection).await?;
    // The second round follows a new nonce.
    for _ in 0..2 {
        let credentials = Derivation { key: &run.object, rpc_secret }.current(salt.as_ref());
        // A renamed object may have kept the credentials of this name.
        if !is_taken(run, connection, &credentials.id).await? {
            let known = run.session.unlikely_key(connection, &credentials.id).await?;
            match obtain(run, connection, &credentials, known).await? {
                Outcome::Key(info) => {
                    // The answer would otherwise return with a backup, and settle a later question.
                    if evidence::wants_new(&run.object) {
                        run.patch_metadata(
                            json!({"annotations": {holdfast_crds::buckets::names::NEW_KEY: null}}),
                        )
                        .await?;
                    }
                    return Ok(*info);
                }
                Outcome::Declined => {}
                // No member has the key, unless one is stale (B7).
                Outcome::Deleted => run.session.confirm_missing(connection, "key", &credentials.id)?,
            }
        }
        run.patch_metadata(json!({"annotations": {REPLACEMENT_NONCE: uuid(rand::random())}})).await?;
    }
    Err(Failure::waiting("Garage refused two derived access key IDs"))
}

async fn import_key(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    credentials: &Credentials,
) -> Result<KeyInfo, Failure> {
    let id = &credentials.id;
    run.shared.decide(|directory| run.object.check_owner(directory.owner(&run.object.cluster(), id)))?;
    // An empty member would accept the import of an ID that the others have with another secret. A derived ID has only one.
    let known = run.session.key(connection, id).await?;
    if known.is_some() && is_taken(run, connection, id).await? {
        return Err(Failure::new(format!("key {id} belonged to another GarageKey; use other credentials")));
    }
    if known.is_none() && run.object.annotations().get(RESOLVED_IMPORT) != Some(id) {
        run.patch_metadata(json!({"annotations": {RESOLVED_IMPORT: id}})).await?;
    }
    match obtain(run, connection, credentials, known).await? {
        Outcome::Key(info) => Ok(*info),
        Outcome::Declined | Outcome::Deleted => Err(rejected(format!(
            "key {id} was deleted in Garage, which never reuses an ID; create this GarageKey again with other credentials"
        ))),
    }
}

fn rejected(message: String) -> Failure {
    Failure { reason: AccessReason::ImportKeyRejected, ..Failure::new(message) }
}

enum Outcome {
    Key(Box<KeyInfo>),
    /// Garage has the key, but it is not for this object.
    Declined,
    /// Garage knows the ID, but has no such key.
    Deleted,
}

/// Gives these credentials to Garage, unless their key is `known` to exist.
async fn obtain(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    credentials: &Credentials,
    known: Option<KeyInfo>,
) -> Result<Outcome, Failure> {
    let (id, mut is_created) = (&credentials.id, false);
    if known.is_none() {
        let call =
            Call::ImportKey { credentials: credentials.clone(), name: run.object.display_name().to_owned() };
        match run.session.change(connection, &call).await {
            Ok(_) => is_created = true,
            Err(refused) if refused.kind == Some(StatusKind::KeyAlreadyExists) => {}
            Err(refused) if refused.kind == Some(StatusKind::InvalidRequest) => {
                return Err(rejected(
                    "Garage rejects the format of the credentials; before 2.3.0 it takes only an ID of GK with 24 hexadecimal characters, and a secret of 64"
                        .to_owned(),
                ));
            }
            Err(refused) => return Err(refused.into()),
        }
    }
    if is_created {
        run.is_verified = true;
        run.event(false, "Created", &format!("Created key {id}")).await;
    }
    let Some(info) = run.session.key(connection, id).await? else { return Ok(Outcome::Deleted) };
    if info.secret_access_key.as_ref() != Some(&credentials.secret) {
        return Err(rejected(format!(
            "Garage has key {id} with another secret; create this GarageKey again with the right credentials"
        )));
    }
    let is_own = is_created || accept(run, connection, &info).await?;
    Ok(if is_own { Outcome::Key(info.into()) } else { Outcome::Declined })
}

fn uuid(mut bytes: [u8; 16]) -> String {
    (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x40, bytes[8] & 0x3f | 0x80);
    [&bytes[..4], &bytes[4..6], &bytes[6..8], &bytes[8..10], &bytes[10..]].map(hex::encode).join("-")
}

fn is_disclosed(run: &KeyRun<'_>) -> bool {
    let current = condition(&run.status.conditions, ConditionType::CredentialsCurrent);
    current.is_some_and(|current| current.reason == CredentialsReason::ImportDisclosed.as_str())
}

/// Removes an ID that an earlier release showed although it may be confidential. The key and its Secret stay as they are.
pub(super) async fn conceal(run: &mut KeyRun<'_>) -> Result<(), Failure> {
    let (shared, key) = (run.shared, run.object.clone());
    let Some((import, name)) = source(&key) else { return Ok(()) };
    let annotated = key.annotations().get(RESOLVED_IMPORT).map(String::as_str);
    if let Some(id) = key
        .id()
        .or(annotated)
        .filter(|id| run.status.import_checked.is_none() && !id.starts_with(import::MASK))
    {
        let source = shared.secret(&name).await?;
        let copied = own_snapshot(shared, &key).await?.and_then(|copy| secret::credentials(&copy, None).ok());
        let credentials =
            Credentials { id: id.to_owned(), secret: copied.map_or_default(|copied| copied.secret) };
        if import::check_id(&credentials, import, &name, source.as_ref()).is_err() {
            import::conceal_in_key(&mut run.status, id);
            let message = format!(
                "Entry {} of Secret {name} was shown as the access key ID, in this object, in Events and in the operator's log. If it \
                 is confidential, change its value and delete this GarageKey. Otherwise, run: {}",
                Quoted(import.entries()[0]),
                import::label_command(&name)
            );
            let disclosed = Condition::no(CredentialsReason::ImportDisclosed, message).written();
            run.announce(ConditionType::CredentialsCurrent, Some(disclosed), true).await;
        }
        run.status.import_checked = Some(true);
        run.store().await?;
        run.session.follow_masks();
        if is_disclosed(run) {
            shared.decide(|directory| {
                let buckets = directory
                    .buckets
                    .iter()
                    .filter(|(_, bucket)| GarageBucket::cluster(bucket) == key.cluster());
                buckets.for_each(|(name, _)| shared.enqueue(Kind::Bucket, name));
            });
            shared.remove_record::<GarageKey>(&key.cluster(), id).await?;
        }
    }
    // With other credentials after a rotation, the annotation is that of the current key.
    if is_disclosed(run) && annotated.is_some() && annotated != run.object.id() {
        run.patch_metadata(json!({"annotations": {RESOLVED_IMPORT: null}})).await?;
    }
    Ok(())
}

/// Sets `CredentialsCurrent`. `previous` is a replaced key, and the time until which it works.
pub(super) async fn report(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    info: &KeyInfo,
    previous: Option<(String, Time)>,
) -> Result<(), Failure> {
    let (key, mut changed) = (run.object.clone(), None);
    if let Some((import, name)) = source(&key) {
        let source = run.shared.secret(&name).await?;
        if is_disclosed(run)
            && info.access_key_id.starts_with(import::MASK)
            && !source.as_ref().is_some_and(import::is_labelled)
        {
            return Ok(());
        }
        // The source may be deleted or emptied after the import.
        let now = source.and_then(|source| secret::credentials(&source, Some(import)).ok());
        let current = of(run, connection, info).await?;
        changed = now.filter(|now| *now != current).map(|now| {
            let step = if now.id == current.id {
                "Garage cannot change the secret of a key, so give it a new access key ID too, and then set"
            } else {
                "To switch to them with an overlap, set"
            };
            let next = run.status.revision.unwrap_or_default().saturating_add(1);
            let message = format!(
                "Secret {name} has other credentials than key {}. They do not work yet, and the old ones still do. {step} \
                 spec.rotation.revision to {next}",
                info.access_key_id
            );
            Condition::no(CredentialsReason::ImportSourceChanged, message).written()
        });
    }
    let overlap = previous.map(|(id, end)| {
        let message = format!("The previous key {id} works until {end}. Restart the applications that use Secret {} before then", key.secret_name());
        Condition::no(CredentialsReason::PreviousKeyValid, message).written()
    });
    let is_warning = changed.is_some();
    run.announce(ConditionType::CredentialsCurrent, changed.or(overlap), is_warning).await;
    Ok(())
}
