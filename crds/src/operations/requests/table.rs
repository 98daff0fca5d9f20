//! The table of requests: the annotations with which an administrator asks the operator to do something.
//!
//! [`RequestKind`] has the rows for a GarageCluster. Admission, lint, the protection from Flux, the reads before acting, the
//! plugin's report, the reference page and the chart's webhook filter all derive from them.
//!
//! [`RemovalRequestKind`] has the rows for a GarageNode. Admission, the detection of another operator's drain, the plugin's
//! `remove --withdraw`, the reference page and the chart's webhook filter derive from them. They are not protected from Flux.

use super::{Acknowledgement, HoldRequest, InvalidRequest, ReplaceRequest, RequestToken, RestartRequest};
use crate::names::annotation::{cluster as key, node as node_key};
use crate::operations::factor::FactorRequest;
use crate::operations::replace_disk::{DiskRequest, check_confirmation};
use crate::reports::status::SpentRequests;

/// Checks the syntax of a value.
pub(crate) type SyntaxCheck = fn(&str) -> Result<(), InvalidRequest>;

/// How one request is handled.
#[derive(Debug, Clone, Copy)]
pub struct RequestSpec {
    /// The annotation on the GarageCluster.
    pub key: &'static str,
    /// The form of its value, for the reference page.
    pub syntax: &'static str,
    /// Its meaning, for the reference page.
    pub meaning: &'static str,
    /// Rule V1. With a check, the API server sends every change to the webhook, lint reports misspellings of the key, and the
    /// plugin reports the value. Without one, the reconciler only compares the value with one that it has named.
    pub check: Option<SyntaxCheck>,
    /// It has no effect unless this other request has.
    pub requires: Option<RequestKind>,
    /// It is about one member. Admission looks up the members, and the reconciler validates it again before it acts.
    pub names_member: bool,
    /// The operator becomes a second owner of the annotation if Flux would remove it (H18).
    pub protect_from_flux: bool,
    /// It has no effect in the manifest that creates the cluster. The text completes admission's warning "on a new site ...".
    pub ignored_on_create: Option<&'static str>,
    /// Whether status records that this value has no effect any more.
    pub is_spent: fn(&SpentRequests, &str) -> bool,
    /// The operations that read it again right before they act, and start over if it changed.
    pub reread_before: &'static [Disruptive],
    /// The rules that lint cannot check without a cluster, and what they are about.
    pub unchecked_offline: Option<(&'static str, &'static str)>,
}

/// An operation that stops members or changes the layout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disruptive {
    /// A hold or a replacement.
    Maintenance,
    /// A restart after a change of the spec.
    Rollout,
}

impl RequestSpec {
    /// A request that needs no handling beyond its documentation.
    const fn new(key: &'static str, syntax: &'static str, meaning: &'static str) -> Self {
        Self {
            key,
            syntax,
            meaning,
            check: None,
            requires: None,
            names_member: false,
            protect_from_flux: false,
            ignored_on_create: None,
            is_spent: |_, _| false,
            reread_before: &[],
            unchecked_offline: None,
        }
    }

    /// An answer to a question of a disk replacement.
    const fn confirmation(key: &'static str, meaning: &'static str) -> Self {
        let syntax = "the value in the message of `DiskReplaced`: the member's identity and the occasion";
        Self { check: Some(check_confirmation), protect_from_flux: true, ..Self::new(key, syntax, meaning) }
    }
}

/// How one annotation of a removal is handled.
pub(crate) struct RemovalRequestSpec {
    /// The annotation on the member's GarageNode.
    pub(crate) key: &'static str,
    /// What messages call it when it is meant for another operator.
    pub(crate) description: &'static str,
    /// The form of its value, for the reference page.
    pub(crate) syntax: &'static str,
    /// Its meaning, for the reference page.
    pub(crate) meaning: &'static str,
    /// Rule V1: the only value that admission accepts, apart from those that count as unset.
    pub(crate) only_value: Option<&'static str>,
}

/// Declares an enum, its list and its rows together, so that none can be left out.
macro_rules! requests {
    ($(#[$enum_doc:meta])* enum $name:ident: $row:ty; $($(#[$doc:meta])* $kind:ident => $spec:expr,)*) => {
        $(#[$enum_doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $($(#[$doc])* $kind,)*
        }

        impl $name {
            const SPECS: &[$row] = &[$($spec),*];

            /// All requests, in the order of the table. Admission reports the first malformed one.
            pub fn all() -> impl Iterator<Item = Self> + Clone {
                [$(Self::$kind),*].iter().copied()
            }

            /// Its annotation key.
            pub const fn key(self) -> &'static str {
                self.spec().key
            }
        }
    };
}

requests! {
    /// A request annotation of a GarageCluster.
    enum RequestKind: RequestSpec;

    /// `verify-redundancy`.
    Verify => RequestSpec {
        check: Some(|value| RequestToken::parse(value).map(drop)),
        reread_before: &[Disruptive::Rollout],
        ..RequestSpec::new(
            key::VERIFY_REDUNDANCY,
            "any token of at most 253 characters",
            "GarageCluster. A new value requests one full proof. An empty value is ignored. The operator never removes it.",
        )
    },
    /// `accept-metadata-loss`.
    AcceptMetadataLoss => RequestSpec::new(
        key::ACCEPT_METADATA_LOSS,
        "the code in the message of `FullyReplicated` or `NodeLocalPoolsReady`",
        "GarageCluster. Accepts the current metadata after `MetadataMayBeLost` or `BlocksWithoutMetadata`: a proof then deletes every block that it does not reference. A code is valid for one incident only.",
    ),
    /// `node-local-out-of-service`.
    Hold => RequestSpec {
        check: Some(|value| value.parse::<HoldRequest>().map(drop)),
        names_member: true,
        protect_from_flux: true,
        ignored_on_create: Some("its member is not held"),
        is_spent: SpentRequests::is_spent_hold,
        reread_before: &[Disruptive::Maintenance, Disruptive::Rollout],
        unchecked_offline: Some((
            "V4, V6, V7",
            "whether the member has a GarageNode, and whether another hold or a replacement is in progress",
        )),
        ..RequestSpec::new(
            key::OUT_OF_SERVICE,
            "`pool/kubernetes-node`, or the GarageNode of a member on claims",
            "GarageCluster. Holds this member out of service while the annotation is set.",
        )
    },
    /// `node-local-out-of-service-acknowledge-unverified`.
    AcknowledgeUnverified => RequestSpec {
        check: Some(|value| value.parse::<Acknowledgement>().map(drop)),
        requires: Some(RequestKind::Hold),
        names_member: true,
        protect_from_flux: true,
        ignored_on_create: Some("no member is stopped"),
        reread_before: &[Disruptive::Maintenance],
        ..RequestSpec::new(
            key::ACKNOWLEDGE_UNVERIFIED,
            "the member's identity (64 hex characters)",
            "GarageCluster, only with a hold. Allows the hold of this broken member when no proof is possible.",
        )
    },
    /// `node-local-replace-identity`.
    Replace => RequestSpec {
        check: Some(|value| value.parse::<ReplaceRequest>().map(drop)),
        names_member: true,
        protect_from_flux: true,
        ignored_on_create: Some("nothing is replaced"),
        is_spent: SpentRequests::is_spent_replacement,
        reread_before: &[Disruptive::Maintenance, Disruptive::Rollout],
        unchecked_offline: Some((
            "V4, V5, V6, V7",
            "whether the member has a GarageNode with this identity, and whether a hold or another replacement is in progress",
        )),
        ..RequestSpec::new(
            key::REPLACE_IDENTITY,
            "`pool/kubernetes-node/old-64-hex-id`, or `garage-node/old-64-hex-id` for a member on claims",
            "GarageCluster. Authorizes one replacement of exactly this identity. Afterwards the annotation has no effect, even if it is applied again.",
        )
    },
    /// `upgrade-without-snapshot`.
    UpgradeWithoutSnapshot => RequestSpec::new(
        key::UPGRADE_WITHOUT_SNAPSHOT,
        "the exact image",
        "GarageCluster. Allows this image to start on members whose metadata snapshot cannot be taken. It has no effect on any other image.",
    ),
    /// `rebuild`.
    Rebuild => RequestSpec {
        check: Some(|value| RequestToken::parse(value).map(drop)),
        protect_from_flux: true,
        ignored_on_create: Some("no member is rebuilt"),
        is_spent: SpentRequests::is_spent_rebuild,
        reread_before: &[Disruptive::Rollout],
        unchecked_offline: Some(("V35", "whether the site can spare a member, and whether its data fits the new volumes")),
        ..RequestSpec::new(
            key::REBUILD,
            "any token of at most 253 characters",
            "GarageCluster. A new value requests a rolling rebuild, and permits another database engine, storage class or a smaller size. Afterwards the value has no effect. An empty value is ignored.",
        )
    },
    /// `rebuild-paused`.
    RebuildPaused => RequestSpec {
        check: Some(|value| match value.trim() {
            "" | "true" | "false" => Ok(()),
            _ => Err(InvalidRequest::NotASwitch { value: value.to_owned() }),
        }),
        requires: Some(RequestKind::Rebuild),
        protect_from_flux: true,
        reread_before: &[Disruptive::Rollout],
        ..RequestSpec::new(
            key::REBUILD_PAUSED,
            "`true`",
            "GarageCluster. Pauses the rolling rebuild after the member whose turn it is, so that other operations can run.",
        )
    },
    /// `restart-at`.
    Restart => RequestSpec {
        check: Some(|value| RestartRequest::parse(value).map(drop)),
        protect_from_flux: true,
        reread_before: &[Disruptive::Rollout],
        ..RequestSpec::new(
            key::RESTART_AT,
            "a time with its zone, such as `2030-01-31T22:00:00Z`",
            "GarageCluster. From this time on, a rollout restarts each member whose Pod was created before it. Removing the annotation cancels the remaining restarts. An empty value is ignored.",
        )
    },
    /// `verify-content`.
    VerifyContent => RequestSpec {
        check: Some(|value| RequestToken::parse(value).map(drop)),
        protect_from_flux: true,
        reread_before: &[Disruptive::Maintenance],
        ..RequestSpec::new(
            key::VERIFY_CONTENT,
            "any token of at most 253 characters",
            "GarageCluster. A new value requests a scrub of each member, one at a time, and then a proof of redundancy. A hold waits for the result. Removing the annotation cancels the proof, or removes its result. An empty value is ignored.",
        )
    },
    /// `raise-replication-factor`.
    RaiseFactor => RequestSpec {
        check: Some(|value| value.parse::<FactorRequest>().map(drop)),
        protect_from_flux: true,
        reread_before: &[Disruptive::Maintenance, Disruptive::Rollout],
        ..RequestSpec::new(
            key::RAISE_FACTOR,
            "the old and the new factor, such as `1-to-3`",
            "GarageCluster, together with the new `spec.replication.factor`. Raises the replication factor, with downtime. Until the new layout is applied, removing it and setting the old factor rolls the change back.",
        )
    },
    /// `allow-start`.
    AllowStart => RequestSpec::new(
        key::ALLOW_START,
        "codes from the `NodeLocalPoolsReady` message, separated by commas",
        "GarageCluster. Each code overrides one refusal of the disk check after `DiskRefused`. Remove it once the member runs.",
    ),
    /// `share-node`.
    ShareNode => RequestSpec::new(
        key::SHARE_NODE,
        "the name of a Node",
        "GarageCluster. Allows a replacement to put a member on this Node although another member runs there.",
    ),
    /// `replace-disk-request`.
    ReplaceDisk => RequestSpec {
        check: Some(|value| if value.trim().is_empty() { Ok(()) } else { value.parse::<DiskRequest>().map(drop) }),
        protect_from_flux: true,
        ignored_on_create: Some("no disk is replaced"),
        is_spent: |spent, value| value.parse().is_ok_and(|request| spent.has_disk_request(&request)),
        reread_before: &[Disruptive::Rollout],
        unchecked_offline: Some(("V36", "whether the member has this identity, and whether another operation is in progress")),
        ..RequestSpec::new(
            key::REPLACE_DISK_REQUEST,
            "`MEMBER/64-hex-id`, then any of `token=TEXT`, `new=DISKS`, `to-node=NODE`, `add-first`, `pause`, `content` and `allow-system-disk=DIRECTORY`",
            "GarageCluster. Requests the replacement of this member's disks, once for each identity and token. Removing it cancels the replacement until the member has started on new disks or, if it has a successor, is stopped. An empty value is ignored.",
        )
    },
    /// `replace-disk-unverified`.
    ConfirmUnverified => RequestSpec::confirmation(
        key::REPLACE_DISK_UNVERIFIED,
        "GarageCluster. Confirms that the member of a disk replacement may be stopped without a proof.",
    ),
    /// `replace-disk-node-is-off`.
    ConfirmNodeIsOff => RequestSpec::confirmation(
        key::REPLACE_DISK_NODE_IS_OFF,
        "GarageCluster. Confirms that the machine of that member is powered off, so that its Node may be tainted as out of service.",
    ),
    /// `replace-disk-swapped`.
    ConfirmSwapped => RequestSpec::confirmation(
        key::REPLACE_DISK_SWAPPED,
        "GarageCluster. Confirms that the new disks of that member are in place.",
    ),
    /// `replace-disk-image`.
    DiskImage => RequestSpec {
        protect_from_flux: true,
        ..RequestSpec::new(
            key::REPLACE_DISK_IMAGE,
            "an image with the tools of BusyBox",
            "GarageCluster. The image of the Pods that work on the disks during a disk replacement or a rebuild. The default is the operator's.",
        )
    },
    /// `rebuild-resumed`.
    RebuildResumed => RequestSpec {
        requires: Some(RequestKind::Rebuild),
        protect_from_flux: true,
        ..RequestSpec::new(
            key::REBUILD_RESUMED,
            "the token in `rebuild`",
            "GarageCluster. Lets the operator continue a rebuild that was requested under a release in which only the plugin carried it out.",
        )
    },
    /// `change-rpc-secret`.
    ChangeRpcSecret => RequestSpec {
        check: Some(|value| RequestToken::parse(value).map(drop)),
        protect_from_flux: true,
        ignored_on_create: Some("the RPC secret is not changed"),
        is_spent: SpentRequests::is_spent_rpc_secret_change,
        reread_before: &[Disruptive::Maintenance],
        unchecked_offline: Some(("V37", "whether another operation is in progress")),
        ..RequestSpec::new(
            key::CHANGE_RPC_SECRET,
            "any token of at most 253 characters",
            "GarageCluster. A new value requests a new RPC secret, with a restart of all members at once. Afterwards the value has no effect. Removing it cancels a change that has not begun. An empty value is ignored.",
        )
    },
    /// `accept-copy`.
    AcceptCopy => RequestSpec {
        protect_from_flux: true,
        ..RequestSpec::new(
            key::ACCEPT_COPY,
            "the code in the message of `CopiedOffSite`",
            "GarageCluster. Starts one off-site copy that may do what the last one has refused. A code is valid for one refusal only.",
        )
    },
    /// `request-turn`.
    RequestTurn => RequestSpec {
        check: Some(|value| RequestToken::parse(value).map(drop)),
        ..RequestSpec::new(
            key::REQUEST_TURN,
            "any token of at most 253 characters, or `always`",
            "GarageCluster of a federated site. A new value asks for one turn, during which `DisruptionAllowed` is True. An unused turn ends after 15 minutes, or when you remove the annotation. `always` asks again after each turn.",
        )
    },
    /// `skip-site`.
    SkipSite => RequestSpec {
        check: Some(|value| crate::operations::federation::skipped_sites(value).map(drop)),
        protect_from_flux: true,
        ..RequestSpec::new(
            key::SKIP_SITE,
            "codes from the message of `FederationReady`, separated by commas",
            "GarageCluster of any site of a federation. Ends the turn of a site that is gone, and stops waiting for its vote. A code has no effect once that site reports again.",
        )
    },
    /// `unmanaged-nodes`.
    UnmanagedNodes => RequestSpec {
        check: Some(|value| crate::operations::federation::unmanaged_nodes(value).map(drop)),
        protect_from_flux: true,
        ..RequestSpec::new(
            key::UNMANAGED_NODES,
            "identities (64 hex characters), separated by commas",
            "GarageCluster of any site of a federation. Acknowledges storage nodes that take no turns, such as a NAS. Nothing guards against their maintenance, and no proof covers them.",
        )
    },
    /// `lost-nodes`.
    LostNodes => RequestSpec {
        check: Some(|value| crate::operations::federation::unmanaged_nodes(value).map(drop)),
        protect_from_flux: true,
        ..RequestSpec::new(
            key::LOST_NODES,
            "identities from the message of `FederationReady`, separated by commas",
            "GarageCluster of the Writer of a federation. Confirms that the disks of a whole site are lost, so that new members in its zone get their place. These identities never get a role again. Afterwards the value has no effect.",
        )
    },
}

requests! {
    /// An annotation of a GarageNode that is part of the request to remove its member.
    enum RemovalRequestKind: RemovalRequestSpec;

    /// `drain`.
    Drain => RemovalRequestSpec {
        key: node_key::DRAIN,
        description: "annotation drain",
        syntax: "`true`",
        meaning: "GarageNode. Requests the removal of the member. With `members.manage=false`, or if it was set before this operator removed members, it means that another operator is draining the member, and this operator starts no operation.",
        only_value: Some("true"),
    },
    /// `acknowledge-lost-source`.
    AcknowledgeLostSource => RemovalRequestSpec {
        key: node_key::ACKNOWLEDGE_LOST_SOURCE,
        description: "annotation acknowledge-lost-source",
        syntax: "an identity",
        meaning: "GarageNode. Allows the requested removal of a dead member with exactly this identity. Without such a request, it means that another operator has the member, and this operator starts no operation.",
        // Admission compares the value with the member's identity instead, so that its refusal can name the correct one.
        only_value: None,
    },
}

impl RemovalRequestKind {
    /// Its row of the table.
    pub(crate) const fn spec(self) -> &'static RemovalRequestSpec {
        &Self::SPECS[self as usize]
    }

    /// Whether a value counts as set. An empty value and `false` are the same as no annotation.
    pub(crate) fn is_set(value: &str) -> bool {
        !matches!(value, "" | "false")
    }

    /// Checks the syntax of a value that is set. The error is the value to use instead.
    pub(crate) fn check(self, value: &str) -> Result<(), &'static str> {
        self.spec().only_value.filter(|only| *only != value).map_or(Ok(()), Err)
    }
}

impl RequestKind {
    /// The requests that admission validates.
    pub fn validated() -> impl Iterator<Item = Self> + Clone {
        Self::all().filter(|kind| kind.spec().check.is_some())
    }

    /// The request with this annotation key.
    pub fn of_key(key: &str) -> Option<Self> {
        Self::all().find(|kind| kind.key() == key)
    }

    /// Its row of the table.
    pub const fn spec(self) -> &'static RequestSpec {
        &Self::SPECS[self as usize]
    }

    /// Its value, unless it is spent or the request that it requires has no effect.
    pub fn in_effect<'v>(
        self,
        value_of: &impl Fn(Self) -> Option<&'v str>,
        spent: &SpentRequests,
    ) -> Option<&'v str> {
        let spec = self.spec();
        if let Some(required) = spec.requires {
            required.in_effect(value_of, spent)?;
        }
        value_of(self).filter(|value| !(spec.is_spent)(spent, value))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::resources::node::GarageNode;
    use crate::validate::NodeView;

    #[test]
    fn every_row_is_consistent() {
        for kind in RequestKind::all() {
            let spec = kind.spec();
            assert_eq!(RequestKind::of_key(spec.key), Some(kind), "{kind:?} shares its key");
            assert!(key::ALL.contains(&spec.key), "{kind:?}");
            assert!(spec.requires.is_none_or(|other| other < kind), "{kind:?} must follow what it requires");
            if spec.names_member {
                assert!(spec.check.is_some(), "{kind:?} would never reach the webhook");
                assert!(spec.protect_from_flux, "Flux could remove {kind:?} during an operation");
                assert!(spec.ignored_on_create.is_some(), "{kind:?} would act on a restored cluster");
                assert!(spec.reread_before.contains(&Disruptive::Maintenance), "{kind:?}");
            }
        }
    }

    #[test]
    fn every_row_of_a_removal_is_consistent() {
        for kind in RemovalRequestKind::all() {
            assert!(node_key::ALL.contains(&kind.key()), "lint would not report a misspelling of {kind:?}");
            assert_eq!(
                RequestKind::of_key(kind.key()),
                None,
                "{kind:?} would be read from the GarageCluster"
            );
            assert_eq!(kind.spec().description, kind.key().replace(crate::names::PREFIX, "annotation "));
        }
    }

    #[test]
    fn admission_and_the_reconciler_read_every_annotation_of_a_removal() {
        for kind in RemovalRequestKind::all() {
            for (value, is_set) in [("true", true), ("False", true), ("false", false), ("", false)] {
                let json = serde_json::json!({
                    "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode",
                    "metadata": {"name": "n1", "namespace": "objects", "annotations": {kind.key(): value}},
                    "spec": {"clusterRef": {"name": "site-a"}, "zone": "a"},
                })
                .to_string();
                let view = NodeView::from_json("object", &json).unwrap();
                for other in RemovalRequestKind::all() {
                    assert_eq!(view.request(other), (other == kind).then_some(value));
                }
                let node: GarageNode = serde_json::from_str(&json).unwrap();
                assert_eq!(node.request(kind), is_set.then_some(value));
                assert_eq!(node.removal_annotation(), is_set.then_some(kind.spec().description));
            }
        }
    }

    #[test]
    fn only_the_exact_value_true_is_a_valid_drain() {
        assert_eq!(RemovalRequestKind::Drain.check("true"), Ok(()));
        for value in ["True", "yes", "1", " true"] {
            assert_eq!(RemovalRequestKind::Drain.check(value), Err("true"));
        }
    }

    #[test]
    fn an_acknowledgement_has_effect_only_while_its_hold_has() {
        let acknowledgement = RequestKind::AcknowledgeUnverified;
        let (fresh, spent) = (
            SpentRequests::default(),
            SpentRequests { out_of_service: Some("value".to_owned()), ..SpentRequests::default() },
        );
        assert_eq!(acknowledgement.in_effect(&|_| Some("value"), &fresh), Some("value"));
        assert_eq!(acknowledgement.in_effect(&|_| Some("value"), &spent), None);
        assert_eq!(
            acknowledgement.in_effect(&|kind| (kind == acknowledgement).then_some("value"), &fresh),
            None
        );
    }
}
