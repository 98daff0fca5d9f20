//! What happens to buckets, keys and grants.

use serde_json::{Value, json};

use super::super::clients::Expected;
use super::super::git::{self, BUCKET, GRANT, Intent, KEY, Manifests, namespace_of};
use super::super::invariants::Invariant;
use super::super::plan::Pick;
use super::super::world::{MINUTE, World};
use super::{Action, any};
use crate::error::{Error, Result};

pub(super) const ALL: &[Action] = &[
    action!("rename-bucket", any, rename_bucket),
    action!("rename-key", any, rename_key),
    action!("move-bucket", any, move_bucket),
    action!("prune-bucket", any, prune_bucket),
    action!("prune-key", any, prune_key),
    action!("withdraw-grant", any, withdraw_grant),
    action!("remove-permission", any, remove_permission),
    action!("rotate-key", any, rotate_key),
    action!("delete-key-secret", any, delete_key_secret),
];

const APPS: [&str; 2] = ["photos", "orders"];

fn rename(git: &mut Manifests, kind: &str, app: &str, name: &str) {
    git.merge(kind, app, &json!({"metadata": {"name": name}}));
}

/// A name that begins with that of the application, and that none of its objects has now.
fn next_name(world: &World, kind: &str, app: &str) -> Option<String> {
    Some(format!("{}x", git::name(world.applied.get(kind, app)?)))
}

async fn rename_bucket(world: &mut World, mut pick: Pick) -> Result<()> {
    let app = *pick.of(&APPS);
    let Some(name) = next_name(world, BUCKET, app) else { return Ok(()) };
    let edit = |git: &mut Manifests| {
        rename(git, BUCKET, app, &name);
        git.each(KEY, "", |key| {
            let permissions = key["spec"]["bucketPermissions"].as_array_mut().into_iter().flatten();
            let references = permissions.map(|permission| &mut permission["bucketRef"]["name"]);
            references
                .filter(|old| old.as_str().is_some_and(|old| old.starts_with(app)))
                .for_each(|old| *old = json!(name));
        });
    };
    world.commit_in_order(Intent::Meant, pick.coin(), edit).await.map(drop)
}

async fn rename_key(world: &mut World, mut pick: Pick) -> Result<()> {
    let app = *pick.of(&APPS);
    let Some(name) = next_name(world, KEY, app) else { return Ok(()) };
    world.commit_in_order(Intent::Meant, pick.coin(), |git| rename(git, KEY, app, &name)).await.map(drop)
}

/// The bucket `photos` moves to the other application's namespace and back, each time with the consent that the manual asks for.
async fn move_bucket(world: &mut World, mut pick: Pick) -> Result<()> {
    let Some(name) = world.applied.get(BUCKET, "photos").map(|bucket| git::name(bucket).to_owned()) else {
        return Ok(());
    };
    if world.applied.get(GRANT, "shop").is_none() {
        return Ok(());
    }
    let [home, shop] = APPS.map(|app| namespace_of(&world.site, app));
    for (from, to) in [(&home, &shop), (&shop, &home)] {
        let consent = git::consent(&name, from, to);
        let edit = |git: &mut Manifests| {
            git.remove(GRANT, git::name(&consent));
            git.0.push(consent.clone());
            git.merge(BUCKET, "photos", &json!({"metadata": {"namespace": to}}));
            git.each(KEY, "", |key| {
                let permissions = key["spec"]["bucketPermissions"].as_array_mut().into_iter().flatten();
                let references = permissions.map(|permission| &mut permission["bucketRef"]);
                references.filter(|it| it["name"] == *name).for_each(|it| it["namespace"] = json!(to));
            });
        };
        if !world.commit_in_order(Intent::Meant, pick.coin(), edit).await? {
            break;
        }
        world.pause(*pick.of(&[15, 30])).await;
    }
    Ok(())
}

fn interrupt(world: &World, app: &str) -> Result<()> {
    world.clients()?.change_app(app, |app| app.expected = app.expected.max(Expected::Interrupted));
    Ok(())
}

async fn prune_bucket(world: &mut World, mut pick: Pick) -> Result<()> {
    let app = *pick.of(&APPS);
    interrupt(world, app)?;
    world.commit(Intent::Mistake, |git| git.remove(BUCKET, app)).await.map(drop)
}

/// Whether the operator can be expected to change something in Garage now.
async fn is_operating(world: &World) -> Result<bool> {
    let is_up = !world.is_operator_down()
        && world.clients()?.have_quorum()
        && world.spec("/maintenance/suspended") != true;
    Ok(is_up && world.has_site() && world.is_true("Ready").await?)
}

/// The current credentials of an application must stop working for a bucket.
async fn expect_refusal(world: &World, name: &str, bucket: &str, after: &str) -> Result<()> {
    let clients = world.clients()?;
    if let Some(app) = clients.apps().into_iter().find(|app| app.name == name)
        && is_operating(world).await?
        && let Err(error) = world.retry(2 * MINUTE, || clients.is_refused(bucket, &app.credentials)).await
        && is_operating(world).await?
    {
        world.recorder.fail(Invariant::Credentials, format!("two minutes after {after}, {error}"));
    }
    Ok(())
}

/// The same credentials must work again once the mistake is undone.
async fn prune_key(world: &mut World, mut pick: Pick) -> Result<()> {
    let app = *pick.of(&APPS);
    interrupt(world, app)?;
    if world.applied.get(KEY, app).is_some()
        && world.commit(Intent::Mistake, |git| git.remove(KEY, app)).await?
    {
        expect_refusal(world, app, app, "the deletion of its GarageKey").await?;
    }
    Ok(())
}

/// The key loses the bucket of its own namespace too.
async fn withdraw_grant(world: &mut World, _: Pick) -> Result<()> {
    interrupt(world, "orders")?;
    if world.commit(Intent::Mistake, |git| git.remove(GRANT, "")).await? {
        for bucket in APPS {
            expect_refusal(world, "orders", bucket, "the deletion of the grant").await?;
        }
    }
    Ok(())
}

async fn remove_permission(world: &mut World, mut pick: Pick) -> Result<()> {
    let (app, patch) = (*pick.of(&APPS), json!({"spec": {"bucketPermissions": []}}));
    interrupt(world, app)?;
    if world.applied.get(KEY, app).is_some()
        && world.commit(Intent::Mistake, |git| git.merge(KEY, app, &patch)).await?
    {
        expect_refusal(world, app, app, "the removal of the permission").await?;
    }
    Ok(())
}

async fn rotate_key(world: &mut World, _: Pick) -> Result<()> {
    let revision = |key: &Value| key["spec"]["rotation"]["revision"].as_u64().unwrap_or_default();
    let Some(revision) = world.applied.get(KEY, "photos").map(revision) else { return Ok(()) };
    let patch = json!({"spec": {"rotation": {"revision": revision + 1, "overlap": "0s"}}});
    let clients = world.clients()?.clone();
    let (old, mut before) = (world.credentials("photos").await, Expected::Replaced);
    clients.change_app("photos", |app| before = std::mem::replace(&mut app.expected, Expected::Replaced));
    let (true, Ok(old)) = (world.commit(Intent::Meant, |git| git.merge(KEY, "photos", &patch)).await?, old)
    else {
        return Ok(());
    };
    let changed = || async {
        let new = world.credentials("photos").await?;
        if new == old { Err(Error::other("the Secret has the old credentials")) } else { Ok(new) }
    };
    let is_due = before == Expected::Working && is_operating(world).await?;
    match world.retry(if is_due { 2 * MINUTE } else { MINUTE / 2 }, changed).await {
        Ok(new) => {
            world.recorder.note("# the application takes the new credentials");
            clients.change_app("photos", |app| {
                app.revoked.push(old.clone());
                (app.credentials, app.expected) = (new.clone(), before);
            });
        }
        Err(error) if is_due && is_operating(world).await? => {
            world.recorder.fail(Invariant::Credentials, format!("two minutes after the rotation, {error}"));
        }
        Err(_) => world.recorder.note("# the rotation waits"),
    }
    Ok(())
}

async fn delete_key_secret(world: &mut World, mut pick: Pick) -> Result<()> {
    let app = *pick.of(&APPS);
    world
        .run(&format!("kubectl -n {} delete secret {app}-s3", namespace_of(&world.site, app)))
        .await
        .map(drop)
}
