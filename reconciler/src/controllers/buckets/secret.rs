//! Writes the generated Secret of a GarageKey (B12).

use holdfast_crds::buckets::names::SECRET_OWNER;
use holdfast_crds::buckets::{BucketScope, GarageKey, Name, Reference};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::ListParams;

use super::connect::Connection;
use super::credentials;
use super::kubernetes::{post, read};
use super::object::KeyRun;
use crate::buckets::evidence::Subject;
use crate::buckets::record::Record;
use crate::buckets::{Failure, secret};
use crate::garage::buckets::KeyInfo;

pub(super) async fn stored(run: &KeyRun<'_>) -> Result<Option<Secret>, Failure> {
    run.shared.secret(&Name::new(&Name::of(&run.object).namespace, run.object.secret_name())).await
}

pub(super) async fn wanted(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    info: &KeyInfo,
    stored: Option<&Secret>,
) -> Result<Secret, Failure> {
    let credentials = credentials::of(run, connection, info).await?;
    stored.map_or(Ok(()), |stored| secret::check_owner(stored, &run.object, &credentials))?;
    // A status alone does not get another namespace the secret of a key.
    let (is_trusted, is_recorded) = run.shared.decide(|directory| {
        (
            directory.scope(&run.object) == Some(BucketScope::Cluster),
            Record::<GarageKey>::of(&run.object, directory).is_verified,
        )
    });
    run.is_verified |=
        is_recorded || stored.is_some_and(|stored| secret::contains(stored, &credentials.secret.0));
    if !is_trusted && !run.is_verified {
        run.is_verified = was_given(run, connection, info, &credentials.secret.0).await?;
    }
    if !is_trusted && !run.is_verified {
        run.is_verified = credentials::candidates(run, connection).await?.contains(&credentials);
        if !run.is_verified {
            return Err(Failure::new(format!(
                "key {} was neither derived for this GarageKey nor imported by it; restore its Secret, or create the GarageKey again",
                info.access_key_id
            )));
        }
    }
    run.shared.decide(|directory| {
        secret::render(&run.object, &credentials, &connection.addresses, stored, directory)
    })
}

/// Whether the object's previous Secret has this secret key, or the ledger says that the key is its own.
async fn was_given(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    info: &KeyInfo,
    value: &str,
) -> Result<bool, Failure> {
    let own = Name::of(&run.object);
    if let Some(previous) = &run.status.secret_ref
        && let Some(previous) = run.shared.secret(&Name::new(&own.namespace, &previous.name)).await?
        && secret::contains(&previous, value)
    {
        return Ok(true);
    }
    let ledger = run.session.ledger(connection).await?.unwrap_or_default();
    Ok(ledger.latest(Subject::Key, &info.access_key_id).is_some_and(|evidence| evidence.owner == own))
}

/// Makes the Secret contain the credentials of this key.
pub(super) async fn publish(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    info: &KeyInfo,
) -> Result<(), Failure> {
    let stored = stored(run).await?;
    let wanted = wanted(run, connection, info, stored.as_ref()).await?;
    write(run, stored, wanted).await
}

/// Keeps the Secret from being deleted with its GarageKey. The next object that has the key takes it up.
pub(super) async fn orphan(run: &KeyRun<'_>) -> Result<(), Failure> {
    let Some(mut stored) =
        stored(run).await?.filter(|stored| secret::is_controlled_by(&stored.metadata, &run.object))
    else {
        return Ok(());
    };
    let name = Name::of(&stored);
    stored.owner_references_mut().retain(|owner| Some(&owner.uid) != run.object.metadata.uid.as_ref());
    let api = run.shared.secrets(&name.namespace);
    run.shared
        .write(&format!("write Secret {name}"), api.replace(&name.name, &post(), &stored))
        .await
        .map(drop)
}

pub(super) fn change(stored: &Secret, wanted: &Secret) -> Option<String> {
    let mut changed = secret::changed_entries(stored, wanted);
    changed.extend((stored.type_ != wanted.type_).then(|| "the type".to_owned()));
    (!changed.is_empty()).then(|| format!("change {} in Secret {}", changed.join(", "), stored.name_any()))
}

async fn write(run: &mut KeyRun<'_>, stored: Option<Secret>, wanted: Secret) -> Result<(), Failure> {
    let (shared, name) = (run.shared, Name::of(&wanted));
    let (api, what) = (shared.secrets(&name.namespace), format!("write Secret {name}"));
    let reference = Reference { name: name.name.clone(), namespace: Some(name.namespace.clone()) };
    let is_published = run.status.secret_ref.as_ref() == Some(&reference);
    let is_settled = is_published && run.status.observed_generation == run.object.metadata.generation;
    match &stored {
        None => {
            shared.write(&what, api.create(&post(), &wanted)).await?;
            if is_settled {
                run.repaired(format!("create Secret {} again", name.name));
            }
        }
        Some(stored) => {
            let merged = secret::merge(stored, &wanted);
            if stored.type_ != merged.type_ {
                // Kubernetes cannot change the type of a Secret.
                shared.recreate_secret(&stored.metadata, merged).await.map_err(|mut failure| {
                    if !failure.is_waiting {
                        failure.message.push_str(
                            ". Set back spec.secretTemplate.type, or name the entries that this type needs",
                        );
                    }
                    failure
                })?;
            } else if merged != *stored {
                shared.write(&what, api.replace(&name.name, &post(), &merged)).await?;
            }
            if let Some(change) = change(stored, &wanted) {
                run.event(false, "SecretUpdated", &format!("Applications must reload the Secret: {change}"))
                    .await;
            }
        }
    }
    // Old Secrets are found by label, and the status moves last, so a crash leaves none behind.
    if !is_settled
        && (run.object.metadata.generation != Some(1)
            || run.status.secret_ref.as_ref().is_some_and(|old| *old != reference))
    {
        let own =
            ListParams::default().labels(&format!("{SECRET_OWNER}={}", run.object.uid().unwrap_or_default()));
        for old in read("list the key's Secrets", api.list_metadata(&own)).await? {
            if old.name_any() != name.name && secret::is_controlled_by(&old.metadata, &run.object) {
                shared.delete_secret(&old.metadata).await?;
            }
        }
    }
    run.status.secret_ref = Some(reference);
    Ok(())
}
