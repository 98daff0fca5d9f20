//! Reconciles a GarageKey and its Secret.

use std::time::Duration;

use holdfast_crds::buckets::names::{Credentials, KEY_FINALIZER, RESOLVED_IMPORT, SECRET_OWNER};
use holdfast_crds::buckets::{
    BucketScope, Catalog, GarageKey, GarageKeyStatus, Name, Reference, ToKind, check_key,
};
use holdfast_crds::conditions::{AccessReason, Condition, ConditionType, PermissionsReason};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, ListParams, Preconditions};
use kube::core::ObjectMeta;

use super::connect::Connection;
use super::kubernetes::{post, read};
use super::object::{Common, Managed, Run};
use super::{Kind, credentials};
use crate::buckets::{Failure, Listing, condition, key, secret};
use crate::garage::buckets::{Call, KeyInfo};

type KeyRun<'a> = Run<'a, GarageKey>;

impl Managed for GarageKey {
    type Status = GarageKeyStatus;
    const FINALIZER: &'static str = KEY_FINALIZER;

    fn find<'a>(catalog: &'a Catalog, name: &Name) -> Option<&'a Self> {
        catalog.keys.get(name).map(|key| &**key)
    }

    fn stored_status(&self) -> Option<&Self::Status> {
        self.status.as_ref()
    }

    fn common(status: &mut Self::Status) -> Common<'_> {
        Common {
            phase: &mut status.phase,
            observed_generation: &mut status.observed_generation,
            conditions: &mut status.conditions,
        }
    }

    async fn apply(run: &mut Run<'_, Self>) -> Result<Option<Duration>, Failure> {
        let shared = run.shared;
        if let Some(problem) = check_key(&run.object).into_iter().next() {
            return Err(problem.into());
        }
        shared.decide(|catalog| {
            catalog.check_grant(&run.object, ToKind::GarageCluster, &run.object.cluster())
        })?;
        let connection = run.begin().await?;
        let Some(info) = find_or_create(run, &connection).await? else {
            run.report(&["create new credentials, because Garage no longer has the key".to_owned()]).await;
            return Err(Failure::new("Garage no longer has the key; see the Adopted condition"));
        };
        let listing = if key::needs_listing(&run.object) {
            run.session.list(&connection, "ListBuckets").await?.clone()
        } else {
            Listing::new()
        };
        let plan = shared.decide(|catalog| key::plan(&run.object, &info, &listing, catalog));
        let stored =
            shared.secret(&Name::new(&Name::of(&run.object).namespace, run.object.secret_name())).await?;
        let wanted = wanted_secret(run, &connection, &info, stored.as_ref()).await;
        if run.is_inherited() {
            let mut differences = plan.differences();
            differences
                .extend(stored.as_ref().and_then(|stored| secret_change(stored, wanted.as_ref().ok()?)));
            if !differences.is_empty() {
                key::observe(&mut run.status, &info);
                run.report(&differences).await;
                run.ready_as_found(AccessReason::KeyReady);
                return Ok(None);
            }
            // A Secret that could not be compared might differ.
            wanted.as_ref().map_err(Clone::clone)?;
        }

        run.manage(plan.before);
        if !plan.changes.is_empty() || run.object.id() != Some(&info.access_key_id) {
            run.store().await?;
        }
        let mut failure = None;
        for change in &plan.changes {
            match run.change(&connection, change).await {
                Ok(()) => {}
                // One missing bucket does not keep the key from the others.
                Err(refused) if refused.kind.is_some() => failure = failure.or(Some(refused.failure)),
                Err(refused) => return Err(refused.into()),
            }
        }
        if failure.is_none() {
            run.manage(plan.after);
        }
        let was_denied = condition(&run.status.conditions, ConditionType::PermissionsConfigured).is_some();
        let denied = plan.denied.as_ref().map(|problem| {
            Condition::no(PermissionsReason::BucketScopeDenied, problem.to_string()).written()
        });
        if let Some(denied) = denied.as_ref().filter(|_| !was_denied) {
            run.event(true, denied.reason, &denied.message).await;
        }
        run.set(ConditionType::PermissionsConfigured, denied);
        let now = run.session.key(&connection, &info.access_key_id).await?;
        key::observe(&mut run.status, &now.ok_or_else(|| Failure::waiting("the key was just deleted"))?);

        write_secret(run, stored, wanted?).await?;
        if let Some(failure) = failure.or(plan.denied.map(Failure::from)).or(plan.unresolved) {
            return Err(failure);
        }
        let left = run.status.expires_at.map(|time| time.as_second() - Timestamp::now().as_second());
        let phase = if left.is_some_and(|left| left <= 0) { "Expired" } else { "Ready" };
        run.ready(phase, AccessReason::KeyReady, "Key is ready");
        Ok(left.filter(|left| *left > 0).map(|left| Duration::from_secs(left.unsigned_abs())))
    }

    async fn clean_up(run: &mut Run<'_, Self>) -> Result<(), Failure> {
        let recorded = run.object.id().map(str::to_owned);
        if recorded
            .as_ref()
            .is_some_and(|id| run.shared.decide(|catalog| catalog.check_key_owner(&run.object, id).is_err()))
        {
            return Ok(());
        }
        let connection = run.session.connect(run.shared).await?;
        let mut found = None;
        if let Some(id) = &recorded {
            found = run.session.key(&connection, id).await?;
            if found.is_none() {
                run.session.confirm_missing(&connection, "key", id)?;
            }
        }
        // An interrupted creation may have left a key that the status does not name.
        let may_have_created =
            run.object.spec.import_key.is_none() || run.object.annotations().contains_key(RESOLVED_IMPORT);
        if found.is_none() && may_have_created {
            match credentials::candidates(run, &connection).await {
                Ok(candidates) => found = credentials::existing(run, &connection, &candidates).await?,
                Err(failure) if failure.is_api_error => return Err(failure),
                // Without credentials, nothing was created.
                Err(_) => {}
            }
        }
        let Some(info) = found else { return Ok(()) };
        if let Some(other) = run.shared.decide(|catalog| key::shared_with(&run.object, &info, catalog)) {
            let note =
                format!("Key {} stays in Garage, because GarageKey {other} uses it", info.access_key_id);
            run.event(true, "Retained", &note).await;
            return Ok(());
        }
        let KeyInfo { access_key_id: key, buckets, .. } = info;
        // Revoking first ends access even if the deletion hangs on one bucket.
        for bucket in buckets.iter().filter(|bucket| bucket.permissions.any()) {
            let deny =
                Call::Deny { bucket: bucket.id.clone(), key: key.clone(), permissions: bucket.permissions };
            if let Err(refused) = run.call(&connection, &deny).await {
                tracing::info!(refused.failure.message, "deleting the key anyway");
            }
        }
        run.call(&connection, &Call::DeleteKey { key: key.clone() }).await?;
        run.event(false, "Deleted", &format!("Deleted key {key}")).await;
        for bucket in &buckets {
            let owner = run
                .shared
                .decide(|catalog| catalog.bucket_with_id(&run.object.cluster(), &bucket.id).map(Name::of));
            if let Some(owner) = owner {
                run.shared.wake(Kind::Bucket, &owner);
            }
        }
        Ok(())
    }
}

/// The object's key; `None` if an inherited object would need a new one.
async fn find_or_create(run: &mut KeyRun<'_>, connection: &Connection) -> Result<Option<KeyInfo>, Failure> {
    let Some(id) = run.object.id().map(str::to_owned) else {
        return credentials::adopt_or_create(run, connection).await.map(Some);
    };
    run.shared.decide(|catalog| catalog.check_key_owner(&run.object, &id))?;
    if let Some(info) = run.session.key(connection, &id).await? {
        return Ok(Some(info));
    }
    run.session.confirm_missing(connection, "key", &id)?;
    if run.is_inherited() {
        return Ok(None);
    }
    let info = credentials::adopt_or_create(run, connection).await?;
    run.repaired(format!("replace key {id}, which was deleted in Garage, with {}", info.access_key_id));
    Ok(Some(info))
}

async fn wanted_secret(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    info: &KeyInfo,
    stored: Option<&Secret>,
) -> Result<Secret, Failure> {
    stored.map_or(Ok(()), |stored| secret::check_owner(stored, &run.object))?;
    let id = info.access_key_id.clone();
    let secret = info
        .secret_access_key
        .clone()
        .ok_or_else(|| Failure::new(format!("Garage did not return the secret of key {id}")))?;
    let credentials = Credentials { id, secret };
    // A status alone does not get another namespace the secret of a key (B12).
    let is_trusted = run.shared.decide(|catalog| catalog.scope(&run.object) == Some(BucketScope::Cluster));
    let mut values = stored.iter().flat_map(|stored| stored.data.iter().flatten());
    let is_known = values.any(|(_, value)| value.0 == credentials.secret.0.as_bytes());
    if !is_trusted
        && !is_known
        && !credentials::candidates(run, connection).await?.iter().any(|one| *one == credentials)
    {
        return Err(Failure::new(format!(
            "key {} was neither derived for this GarageKey nor imported by it; restore its Secret, or create the GarageKey again",
            credentials.id
        )));
    }
    run.shared
        .decide(|catalog| secret::render(&run.object, &credentials, &connection.addresses, stored, catalog))
}

fn secret_change(stored: &Secret, wanted: &Secret) -> Option<String> {
    let mut changed = secret::changed_entries(stored, wanted);
    changed.extend((stored.type_ != wanted.type_).then(|| "the type".to_owned()));
    (!changed.is_empty()).then(|| format!("change {} in Secret {}", changed.join(", "), stored.name_any()))
}

async fn write_secret(run: &mut KeyRun<'_>, stored: Option<Secret>, wanted: Secret) -> Result<(), Failure> {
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
            let mut merged = secret::merge(stored, &wanted);
            if stored.type_ != merged.type_ {
                // Kubernetes cannot change the type of a Secret.
                delete_secret(run, &stored.metadata).await?;
                (merged.metadata.uid, merged.metadata.resource_version, merged.metadata.managed_fields) =
                    (None, None, None);
                shared.write(&what, api.create(&post(), &merged)).await?;
            } else if merged != *stored {
                shared.write(&what, api.replace(&name.name, &post(), &merged)).await?;
            }
            if let Some(change) = secret_change(stored, &wanted) {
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
                delete_secret(run, &old.metadata).await?;
            }
        }
    }
    run.status.secret_ref = Some(reference);
    Ok(())
}

async fn delete_secret(run: &KeyRun<'_>, secret: &ObjectMeta) -> Result<(), Failure> {
    let (api, name) =
        (run.shared.secrets(&Name::of(&run.object).namespace), secret.name.clone().unwrap_or_default());
    let params = DeleteParams::default()
        .preconditions(Preconditions { uid: secret.uid.clone(), resource_version: None });
    run.shared.write(&format!("delete Secret {name}"), api.delete(&name, &params)).await.map(drop)
}
