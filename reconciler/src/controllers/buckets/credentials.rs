//! Finds or creates the key of a GarageKey (B9, B17).

use holdfast_crds::buckets::names::{Credentials, REPLACEMENT_NONCE, RESOLVED_IMPORT, import_snapshot};
use holdfast_crds::buckets::{GarageBucket, GarageKey, ImportKey, Name};
use holdfast_crds::conditions::{AccessReason, Condition, ConditionType, CredentialsReason};
use holdfast_crds::ids::Quoted;
use holdfast_crds::status::Time;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use serde_json::json;

use super::connect::{Connection, rpc_secret};
use super::kubernetes::post;
use super::object::KeyRun;
use super::{Kind, Shared};
use crate::buckets::handover::{Origin, may_adopt, renamed_from};
use crate::buckets::key::Candidates;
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

/// Which key a new GarageKey imports. The ID is not checked, and must not be shown.
pub(super) async fn origin(shared: &Shared, key: &GarageKey) -> Result<Origin, Failure> {
    let Some((import, name)) = source(key) else {
        let inline = |import: &ImportKey| Origin::Imported(import.access_key_id.clone().unwrap_or_default());
        return Ok(key.spec.import_key.as_ref().map_or(Origin::Derived, inline));
    };
    let credentials = match own_snapshot(shared, key).await? {
        Some(copy) => secret::credentials(&copy, None).ok(),
        None => {
            shared.secret(&name).await?.and_then(|source| secret::credentials(&source, Some(import)).ok())
        }
    };
    // The reconcile of that GarageKey reports why its Secret cannot be read.
    Ok(credentials.map_or(Origin::Unknown, |credentials| Origin::Imported(credentials.id)))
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

/// The imported or derived credentials. An imported Secret is copied on first use.
pub(super) async fn candidates(run: &mut KeyRun<'_>, connection: &Connection) -> Result<Candidates, Failure> {
    let (shared, key) = (run.shared, &run.object);
    let Some(import) = &key.spec.import_key else {
        let rpc = rpc_secret(shared, connection).await?;
        return Ok(shared.decide(|directory| Candidates::derived(key, &rpc, directory)));
    };
    let imported = Candidates::imported;
    let Some((_, name)) = source(key) else {
        let (id, secret) = (import.access_key_id.clone(), import.secret_access_key.clone());
        return Ok(imported(Credentials { id: id.unwrap_or_default(), secret: secret.unwrap_or_default() }));
    };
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
        return Ok(imported(credentials));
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
    Ok(imported(credentials))
}

/// Makes the next import use what the source has now. That must be another key.
pub(super) async fn read_source_again(run: &mut KeyRun<'_>, connection: &Connection) -> Result<(), Failure> {
    let Some((import, name)) = source(&run.object) else { return Ok(()) };
    let credentials = read_source(run.shared, connection, import, &name).await?;
    if run.object.ids().any(|id| id == credentials.id || id == import::mask(&credentials.id)) {
        return Err(Failure::waiting(format!(
            "spec.rotation.revision asks for new credentials, but Secret {name} has an access key ID that this object already uses; \
             put a new ID and a new secret key in it, or lower the revision"
        )));
    }
    let copy = own_snapshot(run.shared, &run.object).await?;
    match copy.filter(|copy| secret::credentials(copy, None).ok().as_ref() != Some(&credentials)) {
        Some(copy) => run.shared.delete_secret(&copy.metadata).await,
        None => Ok(()),
    }
}

/// Whether a derived ID is that of a key which has moved to another namespace (B19).
async fn is_foreign(run: &mut KeyRun<'_>, connection: &Connection, id: &str) -> Result<bool, Failure> {
    if run.object.spec.import_key.is_some() {
        return Ok(false);
    }
    let ledger = run.session.ledger(connection).await?.unwrap_or_default();
    Ok(run.shared.decide(|directory| evidence::is_foreign(&run.object, id, &ledger, directory)))
}

/// The existing key that has these credentials and no other owner.
pub(super) async fn existing(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    credentials: &Credentials,
) -> Result<Option<KeyInfo>, Failure> {
    let (key, id) = (&run.object, &credentials.id);
    if !run.shared.decide(|directory| {
        key.check_owner(directory.owner(&key.cluster(), id)).is_ok() && may_adopt(key, id, directory)
    }) {
        return Ok(None);
    }
    if is_foreign(run, connection, id).await? {
        return Ok(None);
    }
    let info = run.session.unlikely_key(connection, id).await?;
    Ok(info.filter(|info| info.secret_access_key.as_ref() == Some(&credentials.secret)))
}

/// Accepts a key whose credentials the object has shown.
fn accept(run: &mut KeyRun<'_>, info: KeyInfo) -> Result<KeyInfo, Failure> {
    if run.object.spec.import_key.is_some() {
        run.shared.decide(|directory| import::check_existing(&run.object, &info, directory))?;
    }
    run.is_verified = true;
    Ok(info)
}

/// The key that has the credentials of a new object, or those of one of its earlier names.
pub(super) async fn adopt(run: &mut KeyRun<'_>, connection: &Connection) -> Result<Option<KeyInfo>, Failure> {
    let candidates = candidates(run, connection).await?;
    for credentials in candidates.iter() {
        if let Some(info) = existing(run, connection, credentials).await? {
            return accept(run, info).map(Some);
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

/// Adopts the key that has the object's current credentials, or creates it.
pub(super) async fn adopt_or_create(
    run: &mut KeyRun<'_>,
    connection: &Connection,
) -> Result<KeyInfo, Failure> {
    // The second round follows a new nonce.
    for _ in 0..2 {
        let credentials = candidates(run, connection).await?.current;
        let mut found = existing(run, connection, &credentials).await?;
        if found.is_none() {
            found = create(run, connection, &credentials).await?;
        }
        if let Some(info) = found {
            return accept(run, info);
        }
        run.patch_metadata(json!({"annotations": {REPLACEMENT_NONCE: uuid(rand::random())}})).await?;
    }
    Err(Failure::waiting("Garage refused two derived access key IDs"))
}

/// Creates a key; `None` if its derived ID can no longer be used.
async fn create(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    credentials: &Credentials,
) -> Result<Option<KeyInfo>, Failure> {
    let (is_import, id) = (run.object.spec.import_key.is_some(), &credentials.id);
    let rejected =
        |message: String| Failure { reason: AccessReason::ImportKeyRejected, ..Failure::new(message) };
    let verified = |info: KeyInfo| {
        if info.secret_access_key.as_ref() == Some(&credentials.secret) {
            return Ok(Some(info));
        }
        Err(rejected(format!(
            "Garage has key {id} with another secret; create this GarageKey again with the right credentials"
        )))
    };
    let (is_free, owner) = run.shared.decide(|directory| {
        (
            may_adopt(&run.object, id, directory),
            run.object.check_owner(directory.owner(&run.object.cluster(), id)),
        )
    });
    match owner {
        // A renamed object kept the credentials of this name.
        Err(_) if !is_import => return Ok(None),
        Ok(()) if !is_import && !is_free => return Ok(None),
        owner => owner?,
    }
    if is_foreign(run, connection, id).await? {
        return Ok(None);
    }
    if is_import {
        // An empty member would accept the import of an ID that the others have with another secret. A derived ID has only one.
        match run.session.key(connection, id).await? {
            Some(info) if is_free => return verified(info),
            Some(_) => {
                return Err(Failure::new(format!(
                    "key {id} belonged to another GarageKey; use other credentials"
                )));
            }
            None => {}
        }
        if run.object.annotations().get(RESOLVED_IMPORT) != Some(id) {
            run.patch_metadata(json!({"annotations": {RESOLVED_IMPORT: id}})).await?;
        }
    }
    let import =
        Call::ImportKey { credentials: credentials.clone(), name: run.object.display_name().to_owned() };
    match run.session.change(connection, &import).await {
        Ok(_) => run.event(false, "Created", &format!("Created key {id}")).await,
        Err(refused) if refused.kind == Some(StatusKind::KeyAlreadyExists) => {}
        Err(refused) if refused.kind == Some(StatusKind::InvalidRequest) => {
            return Err(rejected(
                "Garage rejects the format of the credentials; before 2.3.0 it takes only an ID of GK with 24 hexadecimal characters, and a secret of 64"
                    .to_owned(),
            ));
        }
        Err(refused) => return Err(refused.into()),
    }
    match run.session.key(connection, id).await? {
        Some(info) => verified(info),
        None if is_import => Err(rejected(format!(
            "key {id} was deleted in Garage, which never reuses an ID; create this GarageKey again with other credentials"
        ))),
        // Garage knows the ID but no member has the key, so it was deleted, unless a member is stale (B7).
        None => run.session.confirm_missing(connection, "key", id).map(|()| None),
    }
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
            Credentials { id: id.to_owned(), secret: copied.map(|copied| copied.secret).unwrap_or_default() };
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
