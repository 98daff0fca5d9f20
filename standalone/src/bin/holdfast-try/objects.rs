//! A few objects, written and read back.

use std::net::SocketAddr;
use std::time::Duration;

use rusty_s3::{Bucket, Credentials, S3Action as _, UrlStyle};
use serde_json::{Value, json};

use crate::garages::{Error, Garages, TOKEN};

/// Above what Garage keeps in its tables, so that each object has a block of its own.
const SIZE: usize = 40_000;
const VALID: Duration = Duration::from_secs(300);

/// A bucket with a key of its own.
pub(crate) struct Objects {
    http: reqwest::Client,
    credentials: Credentials,
    endpoints: Vec<SocketAddr>,
}

impl Objects {
    /// Makes the bucket.
    pub(crate) async fn create(garages: &Garages) -> Result<Self, Error> {
        // reqwest needs a TLS provider even for plain HTTP. This fails only if one is installed already.
        let _ = holdfast_reconciler::garage::crypto_provider().install_default();
        let http = reqwest::Client::builder()
            .tls_certs_only([])
            .timeout(Duration::from_secs(30))
            .no_proxy()
            .build()?;
        let admin = garages.nodes[0].admin;
        let post = async |call: &str, body: Value| -> Result<Value, Error> {
            let request = http.post(format!("http://{admin}/v2/{call}")).bearer_auth(TOKEN).json(&body);
            Ok(request.send().await?.error_for_status()?.json().await?)
        };
        let text = |value: &Value, field: &str| value[field].as_str().unwrap_or_default().to_owned();
        let key = post("CreateKey", json!({"name": "try"})).await?;
        let bucket = post("CreateBucket", json!({"globalAlias": "try"})).await?;
        let allow = json!({
            "bucketId": text(&bucket, "id"),
            "accessKeyId": text(&key, "accessKeyId"),
            "permissions": {"read": true, "write": true, "owner": true},
        });
        post("AllowBucketKey", allow).await?;
        let credentials = Credentials::new(text(&key, "accessKeyId"), text(&key, "secretAccessKey"));
        let endpoints = garages.nodes.iter().map(|node| node.s3).collect();
        Ok(Self { http, credentials, endpoints })
    }

    /// Writes so many, through one node after the other.
    pub(crate) async fn write(&self, count: usize) -> Result<(), Error> {
        for n in 0..count {
            let url = self.bucket(n)?.put_object(Some(&self.credentials), &name(n)).sign(VALID);
            self.http.put(url.as_str()).body(content(n)).send().await?.error_for_status()?;
        }
        Ok(())
    }

    /// Reads them all back through another node each, and counts those that are as written.
    pub(crate) async fn read(&self, count: usize) -> Result<usize, Error> {
        let mut whole = 0;
        for n in 0..count {
            let url = self.bucket(n + 1)?.get_object(Some(&self.credentials), &name(n)).sign(VALID);
            let answer = self.http.get(url.as_str()).send().await?.error_for_status()?;
            whole += usize::from(answer.bytes().await? == content(n));
        }
        Ok(whole)
    }

    fn bucket(&self, turn: usize) -> Result<Bucket, Error> {
        let endpoint = self.endpoints[turn % self.endpoints.len()];
        Ok(Bucket::new(format!("http://{endpoint}").parse()?, UrlStyle::Path, "try", "garage")?)
    }
}

fn name(n: usize) -> String {
    format!("object-{n}")
}

/// Different for each, and random enough that it is not compressed away.
fn content(n: usize) -> Vec<u8> {
    let mut state = n as u64 + 1;
    let next = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        state.to_be_bytes()[0]
    };
    std::iter::repeat_with(next).take(SIZE).collect()
}
