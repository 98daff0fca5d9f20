//! Calls to the disk watcher beside a Garage process (N210).

use std::net::SocketAddr;

use holdfast_crds::storage::watch::{BLOCKS, HAS_BLOCK, Report, Survey, SurveyRequest, VOLUMES};
use reqwest::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::transport::{fetch, read_at_most};
use super::{Client, Http};
use crate::garage::{Error, Secret};

/// The largest answer, in bytes.
const LONGEST: usize = 64 << 10;

/// The disk watcher of one Pod.
pub(crate) struct Watcher {
    client: Client,
}

impl Watcher {
    /// Only questions about blocks need the Pod's admin token.
    pub(crate) fn new(http: &Http, address: SocketAddr, admin_token: Option<&Secret>) -> Self {
        Self {
            client: Client::new(
                http,
                address,
                admin_token.map_or_else(|| Secret::new(""), Secret::watcher_key),
            ),
        }
    }

    pub(crate) async fn volumes(&self) -> Result<Report, Error> {
        self.ask(VOLUMES, None::<&()>).await
    }

    /// Starts the survey, unless it is running or complete.
    pub(crate) async fn survey(&self, request: SurveyRequest) -> Result<Survey, Error> {
        self.ask(BLOCKS, Some(&request)).await
    }

    pub(crate) async fn has_block(&self, hash: &str) -> Result<bool, Error> {
        self.ask(HAS_BLOCK, Some(&hash)).await
    }

    async fn ask<T: DeserializeOwned>(&self, path: &str, body: Option<&impl Serialize>) -> Result<T, Error> {
        let Client { http, url, token, .. } = &self.client;
        let body = body.map(serde_json::to_vec).transpose().map_err(|_| Error::Malformed)?;
        let (method, key) = if body.is_some() { (Method::POST, Some(token)) } else { (Method::GET, None) };
        let request = self.client.request(method, format!("{url}{path}"), body, key)?;
        let answer = tokio::time::timeout(http.deadlines.read, fetch(http, request, read_at_most::<LONGEST>));
        serde_json::from_slice(&answer.await.map_err(|_| Error::Timeout)??).map_err(|_| Error::Malformed)
    }
}
