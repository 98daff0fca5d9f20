//! The operands that name a site and a member. The site is optional and comes first.
//!
//! clap's `allow_missing_positional` would misread `SITE --flag MEMBER`, so a single operand is moved to the second place here.

use clap::Args;
use holdfast_crds::operations::requests::RequestKind;

use crate::Failure;
use crate::cluster::Cluster;
use crate::operations::withdraw;
use holdfast_terminal::code;

/// `[CLUSTER]`.
#[derive(Debug, Args)]
pub(crate) struct OfSite {
    /// Name of the GarageCluster [default: the only one in the namespace]
    cluster: Option<String>,
}

/// `[CLUSTER] MEMBER`.
#[derive(Debug, Default, Args)]
#[group(required = true, multiple = true)]
pub(crate) struct OfMember {
    /// Name of the GarageCluster [default: the only one in the namespace]
    cluster: Option<String>,
    /// Member (required): its GarageNode, POOL/NODE, or the name of its Node or (on claims) its Pod if that is unambiguous
    member: Option<String>,
}

/// `[CLUSTER] REQUEST`.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub(crate) struct OfRequest {
    /// Name of the GarageCluster [default: the only one in the namespace]
    cluster: Option<String>,
    /// The annotation (required), without its prefix
    #[arg(value_parser = withdraw::parser())]
    request: Option<RequestKind>,
}

impl OfSite {
    /// The name of the site.
    pub(crate) async fn site(&self, api: &Cluster) -> Result<String, Failure> {
        site(api, self.cluster.as_deref()).await
    }
}

impl OfMember {
    /// As if both were given.
    pub(crate) const fn new(cluster: String, member: String) -> Self {
        Self { cluster: Some(cluster), member: Some(member) }
    }

    /// The name of the site. A single operand that names the site is a usage error.
    pub(crate) async fn site(&self, api: &Cluster) -> Result<String, Failure> {
        let site = site(api, self.member.as_ref().and(self.cluster.as_deref())).await?;
        if self.member.is_none() && self.member() == site {
            return Err(Failure::with(
                code::USAGE,
                format!(
                    "{site} is the name of the site; add the <MEMBER> after it. `kubectl holdfast status -n {} {site}` lists the members",
                    api.namespace()
                ),
            ));
        }
        Ok(site)
    }

    /// The word that names the member.
    pub(crate) fn member(&self) -> &str {
        self.member.as_deref().or(self.cluster.as_deref()).unwrap_or_default()
    }
}

impl OfRequest {
    /// The name of the site.
    pub(crate) async fn site(&self, api: &Cluster) -> Result<String, Failure> {
        site(api, self.request.and(self.cluster.as_deref())).await
    }

    /// The request.
    pub(crate) fn request(&self) -> Result<RequestKind, Failure> {
        self.request.or_else(|| withdraw::named(self.cluster.as_deref()?)).ok_or_else(|| {
            let known: Vec<&str> = RequestKind::all().map(|kind| withdraw::short(kind.key())).collect();
            Failure::with(code::USAGE, format!("name the request to withdraw: one of {}", known.join(", ")))
        })
    }
}

/// The name that was given, or else that of the only site of the namespace.
///
/// A namespace without a site is a usage error too. A script could take "nothing to do" for success.
pub(crate) async fn site(api: &Cluster, named: Option<&str>) -> Result<String, Failure> {
    match named {
        Some(name) => Ok(name.to_owned()),
        None => api.only_or(code::USAGE).await.map_err(|failure| match failure.code {
            code::NOTHING => Failure { code: code::USAGE, ..failure },
            _ => failure,
        }),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use clap::Parser as _;

    use super::*;
    use crate::cli::{Cli, Command};

    fn parse(line: &str) -> Result<Command, clap::Error> {
        Cli::try_parse_from(std::iter::once("kubectl-holdfast").chain(line.split(' '))).map(|cli| cli.command)
    }

    #[test]
    fn the_last_operand_is_the_member_wherever_the_flags_are() {
        for (line, site) in [
            ("hold site-a kn-2", Some("site-a")),
            ("hold site-a -n objects --unverified kn-2", Some("site-a")),
            ("hold kn-2 --unverified", None),
        ] {
            let Command::Hold { of, .. } = parse(line).unwrap() else { panic!("{line}") };
            assert_eq!(
                (of.member.as_ref().and(of.cluster.as_deref()), of.member()),
                (site, "kn-2"),
                "{line}"
            );
        }
        assert_eq!(parse("hold --unverified").unwrap_err().exit_code(), 2);
    }

    #[test]
    fn a_single_operand_of_withdraw_must_be_a_request() {
        let request = |line: &str| {
            let Command::Withdraw { of, .. } = parse(line).unwrap() else { panic!("{line}") };
            of.request().map_err(|failure| failure.code)
        };
        assert_eq!(request("withdraw site-a verify-redundancy"), Ok(RequestKind::Verify));
        assert_eq!(request("withdraw verify-redundancy"), Ok(RequestKind::Verify));
        assert_eq!(request("withdraw site-a"), Err(code::USAGE));
    }
}
