//! `status --buckets`.

use std::process::Command;

use serde_json::{Value, json};

use super::access::{admin_call, status_shows};
use super::garages::{Error, TOKEN};
use super::{Fixture, OBJECT, OBJECTS, end, expect_output};

/// `status` makes the command with a token and arguments. The token `limited` has only the scopes that it needs without `--buckets`.
pub(crate) async fn a_full_bucket_fails_the_status(
    fixture: &Fixture,
    limited: &str,
    status: impl Fn(&str, &[&str]) -> Command,
) -> Result<(), Error> {
    admin_call(fixture, "CreateBucket", json!({"globalAlias": "unused"})).await?;
    let mut listed = fixture.garages.client(0).bucket_aliases().await?.into_iter();
    let (id, _) = listed.find(|(_, aliases)| aliases == &["alone"]).ok_or("no bucket")?;
    let set_quota = async |objects: u64| {
        let quotas = json!({"quotas": {"maxSize": null, "maxObjects": objects}});
        admin_call(fixture, &format!("UpdateBucket?id={id}"), quotas).await
    };
    set_quota(OBJECTS).await?;
    let full = ["NO  bucket alone uses 30 of 30 objects (100%)", "QuotaReached", "\nunused "];
    status_shows(|| status(TOKEN, &["--buckets"]), &full).await?;
    let refused = fixture.load.store().put("one-more", "x".into()).await.unwrap_err().to_string();
    assert!(refused.contains("403"), "{refused}");

    let size = OBJECTS * OBJECT as u64;
    let series = [
        &format!("_bucket_size_bytes{{bucket=\"alone\"}} {size}\n"),
        "_bucket_quota_objects{bucket=\"alone\"} 30\n",
        "_check_ok{check=\"quotas\"} 0\n",
        "_buckets_omitted 1\n",
    ];
    let page = expect_output(status(TOKEN, &["--buckets=1", "-o", "prometheus"]), 3, &series).await?;
    assert!(!page.contains("unused") && !page.contains("quota_size"), "{page}");
    let (_, output, _) = end(status(TOKEN, &["--buckets", "-o", "json"]).spawn()?).await?;
    let wanted = json!({"name": "alone", "sizeBytes": size, "objects": 30, "quotaObjects": 30, "state": "QuotaReached"});
    assert_eq!(serde_json::from_str::<Value>(&output)?["buckets"]["items"][0], wanted, "{output}");

    let (_, plain, log) = end(status(limited, &[]).spawn()?).await?;
    assert!(plain.contains("IDENTITY") && !plain.to_lowercase().contains("bucket"), "{plain}{log}");
    expect_output(status(limited, &["--buckets"]), 3, &["IDENTITY", "lacks the scope ListBuckets"]).await?;

    set_quota(2 * OBJECTS).await?;
    status_shows(|| status(TOKEN, &["--buckets"]), &["ok  no bucket has reached a quota", "50%"]).await
}
