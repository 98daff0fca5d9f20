//! An API server for the tests of the diagnostic commands.
#![allow(clippy::unwrap_used)]

use std::convert::Infallible;

use clap::Parser as _;
use kube::client::Body;
use serde_json::json;

use crate::cli::{Cli, Command};
use crate::cluster::Cluster;

/// The namespace `objects` of a server that answers a path and a query with a code and a body. Any code but 200 gets a `Status`.
pub(crate) fn api(answer: impl Fn(&str, &str) -> (u16, Vec<u8>) + Send + 'static) -> Cluster {
    let service = move |request: http::Request<Body>| {
        let (code, mut body) = answer(request.uri().path(), request.uri().query().unwrap_or_default());
        if code != 200 {
            let reason = if code == 404 { "NotFound" } else { "Other" };
            let message = String::from_utf8(body).unwrap();
            body = json!({"kind": "Status", "status": "Failure", "code": code, "reason": reason, "message": message}).to_string().into();
        }
        std::future::ready(Ok::<_, Infallible>(
            http::Response::builder().status(code).body(Body::from(body)).unwrap(),
        ))
    };
    Cluster::with(kube::Client::new(tower::service_fn(service), "objects"), "objects")
}

/// Parses a diagnostic command.
pub(crate) fn parse(line: &str) -> super::Command {
    match Cli::try_parse_from(["kubectl-holdfast"].into_iter().chain(line.split_whitespace()))
        .unwrap()
        .command
    {
        Command::Diagnose(command) => command,
        other => unreachable!("{other:?}"),
    }
}
