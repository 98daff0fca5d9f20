//! Every condition type and reason that the operator sets.

/// Longest message of a condition, in bytes.
pub const MESSAGE_MAX: usize = 4096;

/// Cuts a message to what a condition takes, at a character's edge.
pub fn cut_message(message: String) -> String {
    cut(message, MESSAGE_MAX)
}

/// Cuts a text to so many bytes, at a character's edge.
pub fn cut(mut text: String, most: usize) -> String {
    if text.len() > most {
        let end = most.saturating_sub('…'.len_utf8());
        let end = (0..=end).rev().find(|&i| text.is_char_boundary(i)).unwrap_or(0);
        text.truncate(end);
        text.push('…');
    }
    text
}

/// `status` of a condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ConditionStatus {
    /// It is so.
    True,
    /// It is not so.
    False,
    /// It is not known.
    Unknown,
}

impl ConditionStatus {
    /// As Kubernetes writes it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

impl std::fmt::Display for ConditionStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A condition without its type and timestamps, which the writer sets according to the API conventions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition<R = &'static str> {
    /// Its status.
    pub status: ConditionStatus,
    /// Its reason.
    pub reason: R,
    /// The human-readable message.
    pub message: String,
}

impl<R> Condition<R> {
    /// It is so.
    pub const fn yes(reason: R, message: String) -> Self {
        Self { status: ConditionStatus::True, reason, message }
    }

    /// It is not so.
    pub const fn no(reason: R, message: String) -> Self {
        Self { status: ConditionStatus::False, reason, message }
    }

    /// It is not known.
    pub const fn unknown(reason: R, message: String) -> Self {
        Self { status: ConditionStatus::Unknown, reason, message }
    }

    /// Whether it is so.
    pub fn is_true(&self) -> bool {
        self.status == ConditionStatus::True
    }
}

impl<R: Into<&'static str>> Condition<R> {
    /// With its reason as it is written.
    pub fn written(self) -> Condition {
        Condition { status: self.status, reason: self.reason.into(), message: self.message }
    }
}

/// An enum of reasons: `as_str`, `ALL`, `FromStr` by exact name.
macro_rules! reasons {
    ($(#[$doc:meta])* $name:ident { $($(#[$vdoc:meta])* $variant:ident,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($(#[$vdoc])* $variant,)* }

        impl $name {
            /// Every one.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];
            /// As the condition writes it.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => stringify!($variant),)* }
            }
        }

        impl From<$name> for &'static str {
            fn from(reason: $name) -> Self {
                reason.as_str()
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}

/// The conditions of a GarageCluster that only garage-operator updates. Any that it left behind are stale.
pub const OF_THE_FULL_OPERATOR: [&str; 19] = [
    "AwaitingLayoutWriter",
    "DiscoveryCompatible",
    "FederationConfigured",
    "GatewayConnected",
    "GatewayLayoutDegraded",
    "GatewayTombstones",
    "LayoutWriter",
    "LegacySTSMigrated",
    "ManagementHandleReady",
    "MetadataHealthy",
    "OperatorAdminTokenReady",
    "PeerUnreachable",
    "PodExtrasValid",
    "StaticCredentialsRotationPending",
    "StorageDrainReady",
    "StoragePVCExpansionReady",
    "StorageScaleDownBlocked",
    "StorageTopologyReady",
    "StorageVolumeAttributesReady",
];

reasons! {
    /// Condition types of all kinds.
    ConditionType {
        /// Every object is on every node that should hold it. Informational.
        FullyReplicated,
        /// A member is held out of service; True: its disk may be touched.
        NodeLocalOutOfService,
        /// An identity was replaced; True: done, the proof comes next.
        NodeLocalIdentityReplaced,
        /// Every selected member is active, connected and in the layout.
        NodeLocalPoolsReady,
        /// Another controller writes this operator's status fields.
        AnotherController,
        /// One of this operator's fields is pruned from status writes.
        StatusPruned,
        /// The spec asks for something that the operator does not run (True = bad).
        UnsupportedFields,
        /// The ServiceMonitor of `spec.monitoring` is up to date.
        MonitoringReady,
        /// The object as a whole.
        Ready,
        /// A partition has lost its quorum (True = bad).
        QuorumAtRisk,
        /// Whether this operator applies the spec of a GarageBucket or GarageKey.
        Adopted,
        /// True means that a deleted GarageBucket is waiting.
        DeletionBlocked,
        /// Whether Garage has the lifecycle rules of a GarageBucket.
        LifecycleConfigured,
        /// False means that a GarageKey asks for buckets that its namespace may not reach, or has a revoked permission again.
        PermissionsConfigured,
        /// False means that the credentials of a GarageKey need attention, although they work.
        CredentialsCurrent,
        /// Whether Garage has the evidence by which a GarageBucket or GarageKey without a status finds its bucket or key.
        Recoverable,
        /// Whether an object in another namespace uses this GarageReferenceGrant.
        InUse,
        /// Whether the operator can manage buckets and keys through a GarageCluster that has only `spec.connectTo`.
        ManagementHandleReady,
        /// One more storage node may go down without clients losing reads or writes.
        DisruptionAllowed,
        /// Every member runs what the spec asks for.
        StorageRolloutReady,
        /// A member was removed; True: its disk is free.
        MemberRemoved,
        /// The rolling rebuild of the members is complete.
        MembersRebuilt,
        /// The requested replacement of a member's disks is complete.
        DiskReplaced,
        /// The requested change of the RPC secret is complete.
        RpcSecretChanged,
        /// A Pod still accepts an admin or metrics token that was changed (True = bad).
        OldTokenAccepted,
        /// A GarageBucket is near a quota, or has reached it (True = bad).
        QuotaPressure,
        /// The content of every block was read, and redundancy was verified after that.
        ContentVerified,
        /// The replication factor was raised, and every object has its new copies.
        ReplicationFactorRaised,
        /// A field or an annotation of a GarageBucket or GarageKey has no effect (True = bad).
        RequestIgnored,
        /// Garage accepts keys that the operator has created or adopted, and that no GarageKey manages.
        UnownedKeys,
        /// The sites of a federation are connected, agree on their layout and take turns.
        FederationReady,
        /// Every site of a federation has a valid proof.
        FederationVerified,
        /// Every gateway gives right answers, and no role of a former one is left.
        GatewaysReady,
        /// No volume of a running member has failed.
        DisksHealthy,
        /// The off-site copy is current, and its last rehearsal has passed.
        CopiedOffSite,
    }
}

reasons! {
    /// Reasons of [`ConditionType::CopiedOffSite`].
    CopyReason {
        /// True.
        Current,
        /// Unknown: no run has had a result yet.
        FirstCopy,
        /// Unknown: a restore is running.
        Restoring,
        /// False: the last run needs a decision.
        Refused,
        /// False: the site lacks the content of the copy.
        Restorable,
        /// False: the last run has failed.
        Failed,
        /// False: a scheduled run is overdue.
        Old,
        /// False: a Job cannot be created or cannot start.
        NotRun,
        /// False: the last rehearsal has failed.
        RehearsalFailed,
        /// False: no rehearsal has passed for 35 days.
        RehearsalOld,
        /// False: the last restore has failed.
        RestoreFailed,
    }
}

reasons! {
    /// Reasons of [`ConditionType::DisksHealthy`].
    DisksReason {
        /// True.
        Tested,
        /// False: the message names each volume.
        DiskFailed,
        /// Unknown: the volumes of a running member are not tested.
        NotTested,
    }
}

reasons! {
    /// Reasons of [`ConditionType::RequestIgnored`].
    IgnoredReason {
        /// True: the message names each request.
        NoEffect,
    }
}

reasons! {
    /// Reasons of [`ConditionType::UnownedKeys`].
    UnownedKeysReason {
        /// True: each was deleted with `deletionPolicy: Retain`.
        Retained,
        /// True: at least one was not retained, or its namespace is gone.
        Unexpected,
    }
}

reasons! {
    /// Reasons of [`ConditionType::ReplicationFactorRaised`].
    FactorReason {
        /// True: the site is proven with the new factor.
        Completed,
        /// False: the request cannot be carried out as it is.
        Refused,
        /// False: a precondition does not hold yet.
        Waiting,
        /// False: the site is proven and its snapshots are taken.
        Preparing,
        /// False: the members do not serve clients.
        ClosedToClients,
        /// False: the new copies are made and proven.
        Verifying,
        /// False: a step has made no progress for a long time.
        Stalled,
        /// False: the members return to the old factor.
        RollingBack,
        /// False: the site has its old factor.
        RolledBack,
    }
}

reasons! {
    /// Reasons of [`ConditionType::ContentVerified`].
    ContentReason {
        /// True: every block was read.
        Verified,
        /// False: a member reads its blocks.
        Scrubbing,
        /// False: the next scrub cannot start or continue yet.
        Waiting,
        /// False: the scrubs are done, and the proof of redundancy is running.
        Verifying,
        /// False: that proof has stopped.
        Interrupted,
        /// False: a member did not read all of its blocks.
        ScrubFailed,
        /// False: the result no longer describes the site.
        Outdated,
        /// Unknown: the operator does not follow the site.
        NotObserved,
    }
}

reasons! {
    /// Reasons of [`ConditionType::Ready`] on a bucket, key or grant.
    AccessReason {
        /// True: The bucket matches its GarageBucket.
        BucketReady,
        /// True: The key matches its GarageKey, and its Secret is up to date.
        KeyReady,
        /// True: The GarageReferenceGrant is valid.
        GrantPresent,
        /// False: The GarageCluster of this bucket or key does not exist, or its Admin API gave no reliable answer.
        ClusterNotReady,
        /// False: The GarageCluster of this bucket or key is being deleted.
        ClusterDeleting,
        /// False: Garage does not accept the imported credentials.
        ImportKeyRejected,
        /// False: Another operator left this object, and its spec has changes that are not applied yet.
        AdoptionPending,
        /// False: Another object still manages the bucket or key that this one takes over.
        WaitingForHandover,
        /// False: Garage has a bucket or key of this name, but no evidence that it belongs to this object.
        EvidenceMissing,
        /// False: Known buckets or keys have vanished, and nobody has confirmed that they are to be created again.
        LossUnconfirmed,
        /// False: This bucket or key is being deleted.
        DeletionPending,
        /// False: the message shows the error.
        ReconcileFailed,
        /// False: Garage refuses the key, because it has expired.
        KeyExpired,
        /// False: Another GarageCluster may use the key of this deleted object.
        KeyShared,
    }
}

reasons! {
    /// The reason of [`ConditionType::Ready`] on a new bucket, key or grant.
    PendingReason {
        /// Unknown: The operator has not reconciled the object yet.
        Pending,
    }
}

impl PendingReason {
    /// The condition with which such an object begins.
    pub fn condition() -> Condition<Self> {
        Condition::unknown(Self::Pending, "The operator has not reconciled this object yet".to_owned())
    }
}

reasons! {
    /// Reasons of [`ConditionType::Recoverable`].
    RecoveryReason {
        /// True: Garage's ledger says that the bucket or key belongs to this namespace and name.
        EvidenceStored,
        /// False: The admin token may not list or create admin tokens.
        EvidenceNotAllowed,
        /// False: The evidence is missing or out of date, and the message says why.
        EvidenceNotStored,
        /// False: Garage has lost buckets or keys that it had.
        Vanished,
        /// False: Garage does not have the recorded bucket or key, and the operator may replace it.
        NotInGarage,
    }
}

reasons! {
    /// Reasons of [`ConditionType::Adopted`].
    AdoptionReason {
        /// True: The operator applies the spec and repairs drift.
        Managed,
        /// False: Another operator left this object, and Garage or the Secret differs from its spec.
        DriftFound,
    }
}

reasons! {
    /// Reasons of [`ConditionType::DeletionBlocked`].
    DeletionReason {
        /// True: The bucket still contains data.
        BucketNotEmpty,
    }
}

reasons! {
    /// Reasons of [`ConditionType::LifecycleConfigured`].
    LifecycleReason {
        /// True: Garage has the rules in the spec.
        Applied,
        /// False: Garage did not store the rules.
        ApplyFailed,
    }
}

reasons! {
    /// Reasons of [`ConditionType::QuotaPressure`], the least severe first.
    QuotaReason {
        /// False: The bucket uses less than 90% of each quota.
        BelowQuota,
        /// True: The bucket uses at least 90% of a quota.
        QuotaNearlyReached,
        /// True: Garage refuses new objects, or is about to.
        QuotaReached,
    }
}

reasons! {
    /// Reasons of [`ConditionType::PermissionsConfigured`].
    PermissionsReason {
        /// False: No grant allows a bucket that the key names.
        BucketScopeDenied,
        /// False: A revoked permission is back in Garage, and no object declares it.
        RevokedPermissionReturned,
    }
}

reasons! {
    /// Reasons of [`ConditionType::CredentialsCurrent`].
    CredentialsReason {
        /// False: An entry of a Secret that may be confidential was shown as the access key ID.
        ImportDisclosed,
        /// False: The imported Secret has other credentials than the key.
        ImportSourceChanged,
        /// False: A rotation has replaced the key, and the previous credentials still work.
        PreviousKeyValid,
    }
}

reasons! {
    /// Reasons of [`ConditionType::InUse`].
    InUseReason {
        /// True: The objects in status.inUseBy have references that this grant allows.
        ActiveReferences,
        /// False: No object uses this grant.
        NoReferences,
    }
}

reasons! {
    /// Reasons of [`ConditionType::ManagementHandleReady`].
    HandleReason {
        /// True: The Admin API responds and Garage has a quorum.
        ReconcileSuccess,
        /// False: spec.connectTo is incomplete, or its admin token cannot be read.
        AdminTokenMissing,
        /// False: The Admin API does not respond, rejects the token, or reports no quorum.
        AdminUnreachable,
    }
}

reasons! {
    /// Reasons of [`ConditionType::FullyReplicated`], in the order in which they match.
    FullyReplicatedReason {
        /// Unknown: the Admin API did not answer.
        NotObserved,
        /// Unknown: a federated site without a role.
        SiteRoleUnset,
        /// Unknown: another site's repair was seen a short while ago.
        WaitingForOtherSite,
        /// Unknown: something must be fixed or finished first, or there is no local node.
        PreconditionsNotMet,
        /// False: a node's metadata may be lost, so no blocks repair is launched.
        MetadataMayBeLost,
        /// False: 30 minutes without progress, errors of a repair, or growing block errors.
        Stalled,
        /// False: block errors that do not grow.
        BlockErrors,
        /// False: a proof runs.
        Verifying,
        /// False: nodes are deferred.
        Partial,
        /// True: the whole cluster is verified.
        Verified,
        /// True: this site's nodes are verified.
        VerifiedLocal,
        /// Unknown: there is no valid proof.
        NotVerified,
    }
}

reasons! {
    /// Reasons of [`ConditionType::NodeLocalOutOfService`].
    OutOfServiceReason {
        /// True: the disk may be touched.
        SafeToService,
        /// False: there is no valid proof.
        WaitingForProof,
        /// False: it is out of service, and its own disks may hold what is nowhere else.
        NotProven,
        /// False: its process has ended and stays off, and what is on its disk may be nowhere else.
        Stopped,
        /// False: it is out of service, and another member may lack what was written last.
        WaitingForCopies,
        /// False: health is not complete in every node's view.
        WaitingForHealth,
        /// False: the layout is not settled.
        WaitingForLayout,
        /// False: another member is not active or not up.
        WaitingForMembers,
        /// False: another member lacks free space.
        WaitingForRoom,
        /// False: the request is not allowed here.
        Refused,
        /// False: the activation label goes.
        Deactivating,
        /// False: the Pod ends.
        Terminating,
        /// False: the Pod vanished without being seen to end.
        TerminationUnconfirmed,
        /// False: another writer restores the activation label.
        ActivationContested,
        /// False: the remaining members have lost quorum, or another went down, during the hold.
        QuorumLost,
        /// False: the member returns.
        Restoring,
        /// False: it is back.
        InService,
        /// False: it came back with another identity.
        DifferentIdentity,
        /// False: the annotation came with the manifest that created the cluster, so it does nothing.
        Spent,
        /// Unknown: the Admin API or the API server did not respond.
        NotObserved,
        /// False: the site waits for the turn of its federation.
        WaitingForTurn,
    }
}

reasons! {
    /// Reasons of [`ConditionType::NodeLocalIdentityReplaced`].
    IdentityReplacedReason {
        /// True: done; a proof comes next.
        Replaced,
        /// False: the request is not allowed here.
        Refused,
        /// False: a hold or another service is not finished.
        WaitingForService,
        /// False: the number of storage roles or of living nodes is not what a refill needs.
        WaitingForLayoutRoles,
        /// False: the old identity is not down, or does not have the member's role.
        WaitingForOldIdentity,
        /// False: a partition lacks its quorum in some node's view.
        WaitingForQuorum,
        /// False: the layout is not settled.
        WaitingForLayout,
        /// False: the layout holds the old and the new identity at once.
        BothIdentitiesInLayout,
        /// False: the staging area holds changes of others.
        ForeignStagedChanges,
        /// False: a drain, a migration or another writer is changing the layout.
        WaitingForOtherOperation,
        /// False: the member's Node is gone, and it is not clear who takes its place.
        NoSuccessor,
        /// False: the new process is not proven yet.
        WaitingForNewProcess,
        /// False: the peers do not see the new identity, or it has a role.
        WaitingForPeers,
        /// False: the new identity belongs to another GarageNode.
        IdentityInUse,
        /// False: the file systems of the new process are not the declared ones, or lack free space.
        WaitingForRoom,
        /// False: another webhook would refuse a pin write of the replacement.
        PinWriteRefused,
        /// False: the layout is being applied.
        Applying,
        /// False: the history settles.
        Settling,
        /// False: another node is down, so that the dead identity cannot be skipped.
        SettlingBlocked,
        /// False: pins move.
        RepairingPins,
        /// False: another writer restored the old identity.
        IdentityReappeared,
        /// False: the annotation came with the manifest that created the cluster, so it does nothing.
        Spent,
        /// False: the site waits for the turn of its federation.
        WaitingForTurn,
    }
}

reasons! {
    /// Reasons of [`ConditionType::NodeLocalPoolsReady`].
    PoolsReason {
        /// True: every selected member is active, connected and in the layout.
        Converged,
        /// False: members are not there yet.
        WaitingForMembers,
        /// False: a replacement is not finished.
        WaitingForReplacement,
        /// False: the layout is not settled.
        WaitingForLayoutSync,
        /// False: a layout change waits for the blocks of an earlier one.
        WaitingForData,
        /// False: some nodes still run in the Pods of the StatefulSet from which the site is moving in.
        MovingIn,
        /// False: an older Pod of the pool is still there.
        WaitingForPreviousNodeLocalPoolPod,
        /// False: two records of an identity differ, or a pin contradicts a disk.
        IdentityCollision,
        /// False: a Node belongs to two pools.
        SelectorConflict,
        /// False: directories overlap.
        HostPathConflict,
        /// False: more pools or Nodes than fit.
        MemberLimitExceeded,
        /// False: the marker file is missing, so the disk counts as not mounted.
        MarkerMissing,
        /// False: a claim of a member has no usable volume.
        VolumeUnavailable,
        /// False: Kubernetes makes no Pod for a member: a taint, Pod Security, a quota, another admission rule.
        PodRefused,
        /// False: members on claims that the site has not opted in to.
        NotManaged,
        /// False: removing members is not done here.
        RemovalNotManaged,
        /// False: no Node matches the selector.
        NoNodesSelected,
        /// False: a Secret or a setting that the pools need is missing or damaged.
        ConfigurationInvalid,
        /// False: a record on a Node cannot be read.
        RecordDamaged,
        /// False: the spec would start members on other disks, or an older Garage; what runs is kept.
        UnsafeChange,
        /// False: a member answers its clients with errors.
        MemberFails,
        /// False: a member is down, and its Node is not Ready.
        NodeNotReady,
        /// False: a member is being taken out of service: its activation is gone, its process may run.
        Stopping,
        /// False: a member is out of service: its process was seen to end.
        OutOfService,
        /// False: `maintenance.suspended`, here or on a member.
        Suspended,
        /// Unknown: Kubernetes or Garage could not be read.
        NotObserved,
        /// False: the check of a member's disks keeps Garage from starting, or a retired identity runs.
        DiskRefused,
        /// False: members have empty metadata beside blocks, and nothing shows that the site still has its metadata.
        BlocksWithoutMetadata,
    }
}

reasons! {
    /// Reasons of [`ConditionType::AnotherController`].
    AnotherControllerReason {
        /// True: another writer changed the proof or the maintenance record in the status.
        StatusContested,
    }
}

reasons! {
    /// Reasons of [`ConditionType::UnsupportedFields`].
    UnsupportedReason {
        /// True: the site can break unless the user provides what a field asks for.
        FeatureNotRun,
        /// True: the fields are ignored, and the site runs without them.
        FieldsIgnored,
    }
}

reasons! {
    /// Reasons of [`ConditionType::MonitoringReady`].
    MonitoringReason {
        /// True: it matches the spec.
        ServiceMonitorReady,
        /// False: it is being created, updated or deleted.
        ServiceMonitorPending,
        /// False: the Prometheus Operator's CRD is not installed.
        ServiceMonitorCrdMissing,
        /// False: it cannot be read or written.
        ServiceMonitorFailed,
    }
}

reasons! {
    /// Reasons of [`ConditionType::StatusPruned`].
    StatusPrunedReason {
        /// True: an older CRD prunes one of this operator's fields.
        FieldNotStored,
    }
}

reasons! {
    /// Reasons of [`ConditionType::Ready`] on a GarageCluster.
    ReadyReason {
        /// True.
        ClusterReady,
        /// False: Pods are missing.
        NotAllReplicasReady,
        /// False: see `NodeLocalPoolsReady`.
        NodeLocalPoolsNotReady,
    }
}

reasons! {
    /// Reasons of [`ConditionType::Ready`] on a GarageNode.
    NodeReadyReason {
        /// True.
        NodeReady,
        /// False: it has no role.
        NotInLayout,
        /// False: Garage does not see it.
        NodeDisconnected,
        /// False: an error, in the message.
        ReconcileFailed,
    }
}

reasons! {
    /// Reasons of [`ConditionType::QuorumAtRisk`].
    QuorumReason {
        /// True (bad).
        PartitionsBelowQuorum,
        /// True (bad): half of all nodes with a role are down, or more.
        NoMajority,
        /// True (bad): too many members have a full or failed disk.
        DisksRefuseWrites,
        /// False (good).
        AllPartitionsQuorate,
        /// Unknown: the Admin API did not answer.
        NotObserved,
    }
}

reasons! {
    /// Reasons of [`ConditionType::DisruptionAllowed`].
    DisruptionReason {
        /// True: every storage node is up and has what the others have.
        AllCaughtUp,
        /// True: the tables are synced, and every node has fetched the blocks that it missed.
        QuorumIntact,
        /// False: without any one node the site does not serve all reads and writes.
        NoSpareNode,
        /// False: a hold, a replacement, an external operation, a layout change, or a node without free space.
        PreconditionsNotMet,
        /// False: a storage node is down, was just started, or does not reach the others.
        NodeAway,
        /// False: a storage node lists blocks that it lacks.
        BlocksMissing,
        /// False: a storage node that was down has not caught up yet.
        CatchingUp,
        /// Unknown: the Admin API or the API server did not answer.
        NotObserved,
        /// False: the site would allow a disruption, but nothing has asked for the federation's turn.
        TurnNotRequested,
        /// False: the site waits for the other sites of its federation.
        WaitingForTurn,
        /// False: a PodDisruptionBudget of someone else makes every eviction of a Pod fail.
        BudgetConflict,
    }
}

reasons! {
    /// Reasons of [`ConditionType::StorageRolloutReady`].
    RolloutReason {
        /// True: every member runs the current configuration.
        Converged,
        /// False: the workloads are being made, or brought up to date with the spec.
        Initializing,
        /// False: a member is being renewed, or has yet to come back.
        RollingOut,
        /// False: the next member waits.
        Waiting,
        /// False: an administrator deletes the Pods.
        OnDelete,
        /// False: the spec change cannot be rolled out. The running Pods are kept.
        Refused,
    }
}

reasons! {
    /// Reasons of [`ConditionType::OldTokenAccepted`].
    OldTokenReason {
        /// True: a rollout restarts the members that have the old token.
        RollingOut,
        /// True: the old token works until an administrator acts.
        ManualActionNeeded,
        /// Unknown: an old token was in use, and the current tokens cannot be read.
        NotObserved,
    }
}

reasons! {
    /// Reasons of [`ConditionType::MembersRebuilt`].
    RebuildReason {
        /// True: every member is rebuilt, and redundancy was verified after that.
        Completed,
        /// False: a member has its turn, or the last proof is running.
        Rebuilding,
        /// False: an administrator must resume it.
        Waiting,
        /// False: a member is down, or another operation has the site.
        Blocked,
        /// False: the administrator has paused it.
        Paused,
        /// False: it has made no progress for a long time.
        Stalled,
        /// False: this site cannot be rebuilt as the spec asks.
        Refused,
        /// False: members differ from the spec, and no rebuild is requested.
        Incomplete,
        /// False: the token has no effect.
        Spent,
    }
}

reasons! {
    /// Reasons of [`ConditionType::FederationReady`].
    FederationReason {
        /// False: two sites have different layouts with one version.
        SplitLayout,
        /// False: several sites are the Writer.
        TwoWriters,
        /// False: a site has a layout of its own, so it is not connected.
        UnrelatedLayout,
        /// False: a site has another replication factor, so it is not connected.
        FactorDiffers,
        /// False: the spec, an annotation or an external GarageNode cannot be used.
        ConfigurationInvalid,
        /// False: two sites have one zone.
        ZoneUsedTwice,
        /// False: the address of a node reaches another one.
        WrongIdentity,
        /// False: a running node does not accept the connection.
        HandshakeFailed,
        /// False: a node of another site is not connected.
        SiteUnreachable,
        /// False: members wait for the Writer to give them roles.
        AwaitingWriter,
        /// False: another site's operator has stopped reporting.
        SiteSilent,
        /// False: there is no layout yet, or a new member has just started.
        WaitingForLayout,
        /// Unknown: the reports of the other sites could not be read.
        NotObserved,
        /// False: a storage node belongs to no site that reports.
        NotCoordinated,
        /// False: no site is the Writer.
        NoWriter,
        /// True.
        Coordinated,
        /// False: this site was declared lost, and has returned.
        SiteReplaced,
        /// False: new members wait for a confirmation that the earlier ones of their site are lost, or it cannot take effect.
        SiteLost,
        /// False: the new members of a lost site are getting their roles.
        ReplacingSite,
        /// False: half of all nodes with a role are down, or more.
        NoMajority,
    }
}

reasons! {
    /// Reasons of [`ConditionType::GatewaysReady`]. Of several problems, the first in this order is the reason.
    GatewayReason {
        /// False: a gateway may accept revoked keys.
        Behind,
        /// False: the storage nodes have another replication factor.
        FactorDiffers,
        /// False: a gateway's disk has another layout.
        ForeignLayout,
        /// False: the spec cannot be applied.
        ConfigurationInvalid,
        /// Unknown: the storage nodes do not answer.
        StorageNotObserved,
        /// False: Garage would refuse a gateway's zone.
        ZoneNotPossible,
        /// False: a connection cannot be made.
        NotConnected,
        /// False: a role cannot change now.
        WaitingForLayout,
        /// False: a gateway starts, restarts or leaves.
        Progressing,
        /// False: an earlier release ignored the gateways.
        Dormant,
        /// True: every gateway gets clients.
        Serving,
    }
}

reasons! {
    /// Reasons of [`ConditionType::FederationVerified`].
    FederationVerifiedReason {
        /// True.
        AllSitesVerified,
        /// False: a site has no valid proof of the current layout.
        SitesNotVerified,
        /// False: every site that reports is verified, but no site runs some storage nodes.
        UnmanagedNodes,
        /// Unknown: a report is missing or old.
        NotObserved,
    }
}

reasons! {
    /// Reasons of [`ConditionType::RpcSecretChanged`].
    RpcSecretReason {
        /// True: every member runs with the new secret.
        Completed,
        /// False: it has not begun, for a reason that may pass.
        Waiting,
        /// False: it has not begun, and an administrator must act.
        Refused,
        /// False: the Secret is replaced, or the members restart.
        Changing,
        /// False: it has begun, and an administrator must act.
        Blocked,
        /// False: the request has no effect.
        Spent,
    }
}

reasons! {
    /// Reasons of [`ConditionType::DiskReplaced`].
    ReplaceDiskReason {
        /// True: the disks are replaced, and redundancy was verified after that.
        Completed,
        /// False: the same, but no proof can show that the old disks are unnecessary.
        KeepOldDisks,
        /// False: the operator is taking a step.
        Replacing,
        /// False: it has not begun, and cannot begin now.
        Refused,
        /// False: the member would be stopped without a proof.
        ConfirmUnverified,
        /// False: the member's machine may still be running.
        ConfirmNodeIsOff,
        /// False: the new disks must be installed.
        ConfirmSwapped,
        /// False: the operator may not take the next step.
        NeedsPermission,
        /// False: an administrator must provide something.
        NeedsWork,
        /// False: something is wrong.
        Blocked,
        /// False: the operator does not continue it.
        Paused,
        /// False: it was cancelled.
        Cancelled,
        /// False: the request has no effect.
        Spent,
    }
}

reasons! {
    /// Reasons of the condition `Cycling` of a GarageNode.
    CycleReason {
        /// True: its successor gets its claims and starts.
        SiblingProvisioning,
        /// True: its data moves to its successor.
        SiblingSyncing,
        /// True: it is being stopped and removed.
        Draining,
        /// True: its successor is being removed again.
        Cancelling,
        /// False: its replacement needs an administrator.
        CycleBlocked,
        /// False: the cancellation needs an administrator.
        CancellationBlocked,
        /// False: the annotation `cycle` is not set.
        NotRequested,
        /// False: it is set, and the replacement has not begun.
        Requested,
        /// False: it is set, and has no effect.
        RequestIgnored,
    }
}

reasons! {
    /// Reasons of [`ConditionType::MemberRemoved`].
    RemovalReason {
        /// True: the member is gone and its disk is free.
        Removed,
        /// False: the site or the request does not allow it.
        Refused,
        /// False: the request is older than this operator's removals.
        RequestIgnored,
        /// False: another operation is in progress.
        WaitingForOtherOperation,
        /// False: another node is down or lacks data.
        WaitingForNodes,
        /// False: the layout is changing.
        WaitingForLayout,
        /// False: the blocks of an earlier layout change are still in transit.
        WaitingForData,
        /// False: the member is down, and its loss is not acknowledged.
        MemberDown,
        /// False: its role is being removed.
        Applying,
        /// False: the old layout version is still active.
        Settling,
        /// False: it hands over its data.
        MovingData,
        /// False: the remaining nodes are being proven.
        Verifying,
        /// False: it is being stopped.
        Stopping,
        /// False: its records are being removed.
        Cleaning,
        /// False: an administrator must act.
        Stalled,
        /// False: it has yet to get its role back.
        Withdrawn,
        /// False: Garage or the API server did not answer.
        NotObserved,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_is_cut_at_a_characters_edge() {
        let cut = cut_message("é".repeat(4000));
        assert!(cut.len() <= MESSAGE_MAX && cut.ends_with('…'), "{}", cut.len());
        assert_eq!(cut_message("short".to_owned()), "short");
    }

    #[test]
    fn reasons_are_words_that_kubernetes_takes() {
        let all = [FullyReplicatedReason::ALL.iter().map(|r| r.as_str()).collect::<Vec<_>>()]
            .concat()
            .into_iter()
            .chain(PoolsReason::ALL.iter().map(|r| r.as_str()))
            .chain(OutOfServiceReason::ALL.iter().map(|r| r.as_str()))
            .chain(IdentityReplacedReason::ALL.iter().map(|r| r.as_str()));
        for reason in all {
            assert!(reason.chars().all(|c| c.is_ascii_alphanumeric()) && reason.len() <= 128, "{reason}");
        }
    }
}
