//! Finds or creates the key of a GarageKey (B9).

use holdfast_crds::buckets::names::{Credentials, REPLACEMENT_NONCE, RESOLVED_IMPORT, import_snapshot};
use holdfast_crds::buckets::{GarageKey, Name};
use holdfast_crds::conditions::AccessReason;
use kube::ResourceExt as _;
use serde_json::json;

use super::connect::{Connection, rpc_secret};
use super::kubernetes::post;
use super::object::Run;
use crate::buckets::key::Candidates;
use crate::buckets::{Failure, secret};
use crate::garage::StatusKind;
use crate::garage::buckets::{Call, KeyInfo};

type KeyRun<'a> = Run<'a, GarageKey>;

/// The imported or derived credentials. An imported Secret is copied on first use.
pub(super) async fn candidates(run: &mut KeyRun<'_>, connection: &Connection) -> Result<Candidates, Failure> {
    let (shared, key) = (run.shared, &run.object);
    let Some(import) = &key.spec.import_key else {
        let rpc = rpc_secret(shared, connection).await?;
        return Ok(shared.decide(|catalog| Candidates::derived(key, &rpc, catalog)));
    };
    let imported = |current| Candidates { current, legacy: None };
    let Some(source) = &import.secret_ref else {
        let (id, secret) = (import.access_key_id.clone(), import.secret_access_key.clone());
        return Ok(imported(Credentials { id: id.unwrap_or_default(), secret: secret.unwrap_or_default() }));
    };
    // Always the key's own namespace, whatever the reference says.
    let Name { namespace, name } = Name::of(key);
    let copy = Name::new(&namespace, &import_snapshot(&name));
    if let Some(stored) = shared.secret(&copy).await? {
        if !secret::is_controlled_by(&stored.metadata, key) {
            return Err(Failure::new(format!(
                "Secret {copy} exists and does not belong to this GarageKey; delete it"
            )));
        }
        return secret::credentials(&stored, None).map(imported);
    }
    let source = Name::new(&namespace, &source.name);
    let missing =
        || Failure::new(format!("Secret {source}, which spec.importKey names, does not exist; create it"));
    let credentials = secret::credentials(&shared.secret(&source).await?.ok_or_else(missing)?, Some(import))?;
    if key.metadata.deletion_timestamp.is_none() {
        let snapshot = secret::snapshot(key, &credentials);
        shared
            .write(&format!("create Secret {copy}"), shared.secrets(&namespace).create(&post(), &snapshot))
            .await?;
    }
    Ok(imported(credentials))
}

/// An existing key that has one of these credentials and no other owner.
pub(super) async fn existing(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    candidates: &Candidates,
) -> Result<Option<KeyInfo>, Failure> {
    for credentials in candidates.iter() {
        let is_free =
            run.shared.decide(|catalog| catalog.check_key_owner(&run.object, &credentials.id).is_ok());
        if is_free && run.session.list(connection, "ListKeys").await?.contains_key(&credentials.id) {
            let info = run.session.key(connection, &credentials.id).await?;
            if let Some(info) =
                info.filter(|info| info.secret_access_key.as_ref() == Some(&credentials.secret))
            {
                return Ok(Some(info));
            }
        }
    }
    Ok(None)
}

/// Adopts the key that has the object's credentials, or creates it.
pub(super) async fn adopt_or_create(
    run: &mut KeyRun<'_>,
    connection: &Connection,
) -> Result<KeyInfo, Failure> {
    let is_import = run.object.spec.import_key.is_some();
    let rejected =
        |message: String| Failure { reason: AccessReason::ImportKeyRejected, ..Failure::new(message) };
    let verified = |info: KeyInfo, credentials: &Credentials| {
        if info.secret_access_key.as_ref() == Some(&credentials.secret) {
            return Ok(info);
        }
        Err(rejected(format!(
            "Garage has key {} with another secret; create this GarageKey again with the right credentials",
            credentials.id
        )))
    };
    // The second round follows a new nonce.
    for _ in 0..2 {
        let candidates = candidates(run, connection).await?;
        if let Some(info) = existing(run, connection, &candidates).await? {
            return Ok(info);
        }
        let credentials = candidates.current;
        let id = credentials.id.clone();
        run.shared.decide(|catalog| catalog.check_key_owner(&run.object, &id))?;
        // An empty member would accept the import of an ID that the others have with another secret.
        if let Some(info) = run.session.key(connection, &id).await? {
            return verified(info, &credentials);
        }
        if is_import && run.object.annotations().get(RESOLVED_IMPORT) != Some(&id) {
            run.patch_metadata(json!({"annotations": {RESOLVED_IMPORT: id}})).await?;
        }
        let import =
            Call::ImportKey { credentials: credentials.clone(), name: run.object.display_name().to_owned() };
        match run.call(connection, &import).await {
            Ok(_) => run.event(false, "Created", &format!("Created key {id}")).await,
            Err(refused) if refused.kind == Some(StatusKind::KeyAlreadyExists) => {}
            Err(refused) if refused.kind == Some(StatusKind::InvalidRequest) => {
                return Err(rejected(format!(
                    "Garage rejects the format of key {id}; before 2.3.0 it takes only GK with 24 hexadecimal characters, and a secret of 64"
                )));
            }
            Err(refused) => return Err(refused.into()),
        }
        match run.session.key(connection, &id).await? {
            Some(info) => return verified(info, &credentials),
            None if is_import => {
                return Err(rejected(format!(
                    "key {id} was deleted in Garage, which never reuses an ID; create this GarageKey again with other credentials"
                )));
            }
            // Garage knows the ID but no member has the key, so it was deleted, unless a member is stale (B7).
            None => {
                run.session.confirm_missing(connection, "key", &id)?;
                run.patch_metadata(json!({"annotations": {REPLACEMENT_NONCE: uuid(rand::random())}})).await?;
            }
        }
    }
    Err(Failure::waiting("Garage refused two derived access key IDs"))
}

fn uuid(mut bytes: [u8; 16]) -> String {
    (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x40, bytes[8] & 0x3f | 0x80);
    [&bytes[..4], &bytes[4..6], &bytes[6..8], &bytes[8..10], &bytes[10..]].map(hex::encode).join("-")
}
