//! An S3 client that is independent of rclone.

use std::fmt::Write as _;

use bytes::Bytes;
use rusty_s3::{Method, signing};

use crate::steps::Result;

/// Every object is written with these, and must still have them when it is read.
const HEADERS: [(&str, &str); 3] =
    [("cache-control", "max-age=60"), ("content-type", "application/x-report"), ("x-amz-meta-author", "ada")];

/// Its methods take a path, which is `BUCKET/KEY`.
pub(crate) struct Client {
    pub endpoint: String,
    pub id: String,
    pub secret: String,
    pub http: reqwest::Client,
}

impl Client {
    async fn send(
        &self,
        method: Method,
        path: &str,
        query: &[(&str, &str)],
        body: Bytes,
    ) -> Result<reqwest::Response> {
        let (bucket, key) = path.split_once('/').unwrap();
        let mut url = format!("{}/{bucket}/", self.endpoint);
        for byte in key.bytes() {
            if byte.is_ascii_alphanumeric() || b"-._/".contains(&byte) {
                url.push(byte.into());
            } else {
                write!(url, "%{byte:02X}")?;
            }
        }
        let (now, query) = (std::time::SystemTime::now().try_into()?, query.iter().copied());
        let url = signing::sign(
            &now,
            method,
            url.parse()?,
            &self.id,
            &self.secret,
            None,
            "garage",
            900,
            query,
            HEADERS.into_iter(),
        );
        let request = self.http.request(method.to_str().parse()?, url.as_str()).body(body);
        let response = HEADERS
            .iter()
            .fold(request, |request, (name, value)| request.header(*name, *value))
            .send()
            .await?;
        if response.status().is_success() {
            Ok(response)
        } else {
            Err(format!("{path}: {}", response.text().await?).into())
        }
    }

    pub(crate) async fn put(&self, path: &str, content: Bytes) -> Result<()> {
        self.send(Method::Put, path, &[], content).await.map(drop)
    }

    /// Such an object has no MD5 sum.
    pub(crate) async fn put_in_parts(&self, path: &str, content: Bytes) -> Result<()> {
        let begun = self.send(Method::Post, path, &[("uploads", "")], Bytes::new()).await?.text().await?;
        let id = begun.split_once("<UploadId>").unwrap().1.split_once('<').unwrap().0;
        let mut parts = String::new();
        for (number, part) in [("1", content.slice(..5 << 20)), ("2", content.slice(5 << 20..))] {
            let stored =
                self.send(Method::Put, path, &[("partNumber", number), ("uploadId", id)], part).await?;
            let tag = stored.headers()["etag"].to_str()?;
            write!(parts, "<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>")?;
        }
        let parts = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        self.send(Method::Post, path, &[("uploadId", id)], parts.into()).await.map(drop)
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<()> {
        self.send(Method::Delete, path, &[], Bytes::new()).await.map(drop)
    }

    /// Asserts the bytes and the metadata of an object.
    pub(crate) async fn expect(&self, path: &str, content: &Bytes) -> Result<()> {
        let response = self.send(Method::Get, path, &[], Bytes::new()).await?;
        for (name, value) in HEADERS {
            assert_eq!(
                response.headers().get(name).map(|it| it.to_str().unwrap()),
                Some(value),
                "{name} of {path}"
            );
        }
        assert!(response.bytes().await? == content, "{path} has other bytes");
        Ok(())
    }

    pub(crate) async fn count(&self, bucket: &str) -> Result<usize> {
        let listing = self.send(Method::Get, &format!("{bucket}/"), &[], Bytes::new()).await?;
        Ok(listing.text().await?.matches("<Key>").count())
    }
}
