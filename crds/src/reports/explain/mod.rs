//! The meaning and the next step of every condition reason. `kubectl holdfast` and the generated reference page both read
//! this table.

mod step;

use self::step::{Operands, Step, Words};
use crate::ids::MemberName;
use crate::operations::remedies::Remedy::{RemoveLost, ReplaceDisk, Rescue};
use crate::reports::conditions::ConditionType;

pub use step::Target;

/// Whether an administrator has to act on a condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Urgency {
    /// No action: this is the desired state.
    Good,
    /// No action: the operator is working.
    Working,
    /// No action yet: the operator waits for something that often resolves automatically. The message names it.
    Waiting,
    /// Action is required before the operator can continue.
    Act,
}

impl Urgency {
    /// In a word, as the reference shows it.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Working => "working",
            Self::Waiting => "waiting",
            Self::Act => "act",
        }
    }
}

/// One reason of one condition.
#[derive(Debug, Clone, Copy)]
pub struct Explanation {
    /// The condition.
    pub condition: ConditionType,
    /// The reason.
    pub reason: &'static str,
    /// The condition's status with this reason.
    pub status: &'static str,
    /// Whether an administrator has to act.
    pub urgency: Urgency,
    /// What it means, in a sentence.
    pub meaning: &'static str,
    /// What to do, in order.
    steps: &'static [Step],
    /// The steps for a member on claims, if `steps` fit only a member of a pool.
    steps_on_claims: &'static [Step],
}

impl Explanation {
    /// Whether there is any advice for this reason.
    pub const fn has_steps(&self) -> bool {
        !self.steps.is_empty()
    }

    /// The steps as the reference shows them: for any site, and for both kinds of member.
    pub fn next_for_both(&self) -> String {
        self.next(&[], None)
    }

    /// H41: the steps for these members. If they are unknown or of both kinds, it gives the steps for each kind.
    pub fn next(&self, members: &[MemberName], target: Option<&Target<'_>>) -> String {
        let text = |steps| step::render(steps, target);
        let on_claims = members.iter().filter(|member| member.garage_node().is_some()).count();
        match on_claims {
            _ if !self.has_steps() => "Nothing.".to_owned(),
            _ if self.steps_on_claims.is_empty() => text(self.steps),
            0 if !members.is_empty() => text(self.steps),
            1.. if on_claims == members.len() => text(self.steps_on_claims),
            _ => format!("On claims: {} In a pool: {}", text(self.steps_on_claims), text(self.steps)),
        }
    }
}

/// What the reason of a condition means; `None` for a reason of another operator or release.
pub fn explain(condition: &str, reason: &str) -> Option<&'static Explanation> {
    TABLE.iter().find(|e| e.condition.as_str() == condition && e.reason == reason)
}

/// Every condition that knows this reason, or every reason of the condition of this name; letters' case does not count.
pub fn find(word: &str) -> Vec<&'static Explanation> {
    TABLE
        .iter()
        .filter(|e| e.reason.eq_ignore_ascii_case(word) || e.condition.as_str().eq_ignore_ascii_case(word))
        .collect()
}

/// What a condition as a whole says.
pub const fn condition_meaning(condition: ConditionType) -> &'static str {
    match condition {
        ConditionType::FullyReplicated => {
            "Every block is on every node that should hold it. Only a completed proof sets this condition to True. It never affects `Ready`."
        }
        ConditionType::NodeLocalOutOfService => {
            "The state of the hold that `node-local-out-of-service` requests. Wipe the disk only while this condition is True. With the reasons `Stopped` and `NotProven`, you may install another disk if you keep the old one unchanged. With any other reason, do not touch the disk unless the message allows it."
        }
        ConditionType::NodeLocalIdentityReplaced => {
            "The state of the replacement that `node-local-replace-identity` authorizes. True means that the new identity has the old identity's role. The refill follows, and a proof shows when it is complete."
        }
        ConditionType::NodeLocalPoolsReady => {
            "Every member, on claims or in a pool, runs, is connected and is in the layout."
        }
        ConditionType::AnotherController => {
            "Whether another controller writes this operator's status fields."
        }
        ConditionType::UnsupportedFields => {
            "Names what the GarageCluster and its GarageNodes ask for and the operator does not run. It is present only if there is such a field."
        }
        ConditionType::MonitoringReady => {
            "Whether the ServiceMonitor that `spec.monitoring` asks for is up to date. It never affects `Ready`."
        }
        ConditionType::StatusPruned => {
            "Whether the installed CRD drops status fields that the operator writes."
        }
        ConditionType::Ready => {
            "The overall state of the object. It has the same meaning as with other operators of this API group."
        }
        ConditionType::Adopted => {
            "Whether this operator applies the spec of a GarageBucket or GarageKey. It changes nothing for an object that another operator left until Garage matches the spec or you accept the differences."
        }
        ConditionType::DeletionBlocked => {
            "True means that a deleted GarageBucket is waiting. The operator never empties a bucket."
        }
        ConditionType::LifecycleConfigured => {
            "Whether Garage has the lifecycle rules of a GarageBucket. It does not affect `Ready`."
        }
        ConditionType::QuotaPressure => {
            "True means that a GarageBucket is near a quota, or has reached it. The condition is not set without a quota, and does not affect `Ready`."
        }
        ConditionType::PermissionsConfigured => {
            "False means that a GarageKey asks for buckets that its namespace may not reach, or has a revoked permission again. The condition is not set otherwise."
        }
        ConditionType::RequestIgnored => {
            "True means that a field or an annotation of a GarageBucket or GarageKey has no effect. The condition is not set otherwise, and does not affect `Ready`."
        }
        ConditionType::UnownedKeys => {
            "Lists the keys that have evidence in Garage and still work, although no GarageKey manages them. The condition is present only if there is such a key, and does not affect `Ready`."
        }
        ConditionType::CredentialsCurrent => {
            "False means that the credentials of a GarageKey need attention, although they work. The condition is not set otherwise."
        }
        ConditionType::Recoverable => {
            "Whether Garage has the evidence by which a GarageBucket or GarageKey without a status finds its bucket or key. It does not affect `Ready`."
        }
        ConditionType::InUse => "Whether an object in another namespace uses this GarageReferenceGrant.",
        ConditionType::ManagementHandleReady => {
            "Whether the operator can manage buckets and keys through a GarageCluster that has only `spec.connectTo`."
        }
        ConditionType::CopiedOffSite => {
            "Whether the off-site copy is current, and its last rehearsal has passed. It is present only with `spec.offSiteCopy`, and never affects `Ready`."
        }
        ConditionType::DisksHealthy => {
            "Whether the volumes of every running member can be written and read, and still have Garage's files. It is absent if no member has a disk watcher and no fault is known."
        }
        ConditionType::QuorumAtRisk => {
            "True means that a partition has lost its write quorum, or that the keys and buckets of a federation have."
        }
        ConditionType::DisruptionAllowed => {
            "Whether one more storage node can be down temporarily, such as for a reboot, without failing client reads or writes. It returns to True automatically after each reboot. This condition does not verify redundancy. Do not wipe a disk based on it."
        }
        ConditionType::MemberRemoved => {
            "The state of the current or last removal of a member. Keep the member's disk unless this condition is True and its message names that member."
        }
        ConditionType::MembersRebuilt => {
            "The state of the rolling rebuild that `rebuild` requests. The condition is present while that annotation is set, or while the site is partly rebuilt. It never affects `Ready`."
        }
        ConditionType::FederationReady => {
            "Whether the sites of a federation are connected, agree on their layout and take turns. Its message says which site has the turn. It never affects `Ready`."
        }
        ConditionType::FederationVerified => {
            "Whether every site of the federation has a valid proof of the current layout. It never affects `Ready`."
        }
        ConditionType::GatewaysReady => {
            "Whether every gateway gives right answers, and no role of a former one is left. It affects `Ready` only for edge gateways."
        }
        ConditionType::RpcSecretChanged => {
            "The state of the change that `change-rpc-secret` requests. Its message names the token."
        }
        ConditionType::DiskReplaced => {
            "The state of the disk replacement that `replace-disk-request` requests, or of a member's turn in a rolling rebuild. Its message names the member. It never affects `Ready`."
        }
        ConditionType::StorageRolloutReady => {
            "Every member runs the image and the configuration in the spec. The operator rolls out a change to one member at a time."
        }
        ConditionType::ContentVerified => {
            "Every member has read and checked all of its blocks, and redundancy was verified after that. The condition is present while `verify-content` is set. It never affects `Ready` or the meaning of `FullyReplicated`."
        }
        ConditionType::ReplicationFactorRaised => {
            "The state of the change that `raise-replication-factor` requests. Until it is True, some objects may have only their old copies, although Garage reports a healthy cluster."
        }
        ConditionType::OldTokenAccepted => {
            "The admin token or the metrics token was changed, and the members in the message still accept the old one. The condition is present only until the last of them has restarted."
        }
    }
}

/// Each step is `[RULES] "text" ("subcommand" OPERANDS "options") "text"`. Only the first text is required.
macro_rules! steps {
    ($($([$($rules:tt)*])? $text:literal $(($verb:literal $operands:ident $($options:literal)?) $more:literal)*)*) => {
        &[$(Step::new(&[
            Words::Text($text),
            $(Words::Command($verb, Operands::$operands, concat!($(" ", $options)?)), Words::Text($more),)*
        ])$(.$($rules)*)?,)*]
    };
}

macro_rules! table {
    ($($condition:ident { $(
        $reason:ident $status:ident $urgency:ident $meaning:literal
        $($([$($rules:tt)*])? $text:literal $(($($command:tt)*) $more:literal)*)*
        $(on claims { $($on_claims:tt)* })?;
    )* })*) => {
        /// Every reason of every condition, in the order of their declaration.
        pub const TABLE: &[Explanation] = &[$($(Explanation {
            condition: ConditionType::$condition,
            reason: stringify!($reason),
            status: stringify!($status),
            urgency: Urgency::$urgency,
            meaning: $meaning,
            steps: steps!($($([$($rules)*])? $text $(($($command)*) $more)*)*),
            steps_on_claims: steps!($($($on_claims)*)?),
        },)*)*];
    };
}

table! {
    FullyReplicated {
        NotObserved Unknown Waiting
            "Garage's Admin API did not respond, so redundancy is unknown. The counters in the status are the last observed values."
            "Check the Garage Pods, and fix the cause that the message names. The operator starts no repair until Garage responds.";
        SiteRoleUnset Unknown Act
            "The layout has storage roles of other sites, and this site has no site role."
            "Set spec.layoutManagement.siteRole: Writer on exactly one site, Follower on all others.";
        WaitingForOtherSite Unknown Waiting
            "Another site ran a repair recently. Two concurrent repairs would invalidate each other's results."
            "Wait. The message names the node that ran the repair and says when this site starts. A manual repair on another site has the same effect.";
        PreconditionsNotMet Unknown Waiting
            "A proof is requested, but something must be fixed or finished first. The message names the first obstacle and its node."
            "Fix what the message names: a node without free space, staged layout changes, a drain, a suspended cluster or clock skew. The proof then continues automatically. For free space, see 'A disk is full' in the troubleshooting guide.";
        MetadataMayBeLost False Act
            "A storage node's metadata database is empty, is far smaller than recorded or than its disk suggests, or uses another engine. A blocks repair would delete every block that the database does not reference, so the operator starts none."
            "Do not wipe a disk or run `garage repair blocks`. First check whether all objects can be read. Then follow the message: bring back the right database, or accept the current one with the code. See 'Metadata may be lost' in the troubleshooting guide.";
        Stalled False Act
            "The proof is stuck: it made no progress for 30 minutes, a repair reports errors, or block errors are increasing."
            "Check the Pod log, the disk and the network of the node in the message. The proof continues automatically when the work progresses. A new verify-redundancy token restarts it.";
        BlockErrors False Waiting
            "Nodes report blocks that they could not fetch. The number is not increasing."
            "Wait: Garage retries automatically, at intervals of up to an hour. If the errors persist, list the blocks with `garage block list-errors` and see 'A block missing on every replica'. After a node failed during uploads, they often belong to an incomplete upload. An empty list right after a retry proves nothing.";
        Verifying False Working
            "A proof is running. The message shows the phase and the node."
            "Do not start maintenance on any node. Wait with " ("wait" ImpliedSite) ".";
        Partial False Waiting
            "All other nodes are verified, but some are deferred because they are down, do not respond, or failed their repair three times."
            "Bring the named nodes back. The operator retries them automatically after 10 minutes. To retry a node with RepairFailed, set a new verify-redundancy token.";
        Verified True Good
            "A proof of every storage node in the layout completed and is still valid."
            "Nothing. You can now hold one member for maintenance.";
        VerifiedLocal True Good
            "A proof of this site's storage nodes completed. It did not check the data on other sites."
            "Nothing on this site. FederationVerified says whether the other sites need a proof.";
        NotVerified Unknown Act
            "There is no valid proof. Either none was requested, or a change or an outage invalidated it. The message says which."
            "If a member is down or broken, fix that first: see NodeLocalPoolsReady."
            [after_first_layout()] "Request a proof with " ("verify" Site) ", or set the annotation that the message names.";
    }
    NodeLocalOutOfService {
        SafeToService True Good
            "You may touch the disk. The member's Pod has terminated, Garage reports its identity as down, and nothing can start it."
            "Do the maintenance. If you install a new disk, prepare it with " ("disk" Member "--new all") " (or --new data). Then run " ("release" Site) ". Only if the reason then becomes DifferentIdentity, run " ("replace" Member) "."
            on claims { "Do the maintenance. For new volumes, run " ("replace-claims" Member "--new all") " (or --new data). Then run " ("release" Site) ". Only if the reason then becomes DifferentIdentity, run " ("replace" Member) "." };
        WaitingForProof False Waiting
            "FullyReplicated is not True for the current layout, so the other copies may be incomplete."
            "Wait for FullyReplicated. The hold then continues automatically. Run " ("verify" Site) " only if no proof is running, because a new request restarts a running proof.";
        NotProven False Act
            "The member is out of service without a valid proof: it ran on the wrong disk, or served requests while another member was down. Its disks may hold the only copy of some data."
            "Do not wipe any of its disks. If the correct disk was missing, put it back. Release the hold, and request a proof before the next hold. If a disk is lost, release the hold and replace the identity."
            on claims { "Do not delete or wipe any of its volumes. To return to earlier ones, see 'Go back to an old volume' in the manual. Run " ("release" Site) ", and request a proof before the next hold." };
        Stopped False Act
            "The member was stopped without a proof, as you acknowledged. Its process has ended and stays stopped, even after a reboot. Its disk may hold the only copy of some data."
            "Mount the new disk and prepare it with " ("disk" Member "--new all") " (or --new data), then run " ("release" Site) ". Keep the old disk unchanged."
            [needs(Rescue)] "" ("replace-disk" Member) " takes all remaining steps instead."
            on claims { "Run " ("replace-claims" Member "--new all") " (or --new data), which keeps the old volumes. If the claims are already the right ones, see 'Keep the claims' in the manual instead. Then run " ("release" Site) "."
                [needs(Rescue)] "" ("replace-disk" Member) " takes all remaining steps instead." };
        WaitingForCopies False Waiting
            "The member is out of service, and another member missed writes or cannot confirm that it has them all. This disk may hold one of the last copies."
            "Do not touch the disk. Fix the node that the message names. Garage then copies the missing data, and the message says when that is certain to be complete. If you cannot fix that node, release the hold to bring this member back.";
        WaitingForHealth False Waiting
            "At least one node reports the site as unhealthy: a node is down, a node cannot reach another, or a partition lacks a replica."
            "Fix what the message names. Stopping another member now could stop writes.";
        WaitingForLayout False Waiting
            "A layout version is still draining, changes are staged, the site or a member is suspended, or another operation is in progress."
            "End the suspension that the message names, or wait for the operation or the layout. Only if it names staged changes, apply them with `garage layout apply`, or revert them with `garage layout revert --yes`.";
        WaitingForMembers False Waiting
            "This member or another one is inactive or down."
            "Follow the message, which names the member.";
        WaitingForRoom False Waiting
            "Another storage node has no free space, so it would miss new writes."
            "Free or add space on the node in the message. See 'A disk is full' in the troubleshooting guide. Garage does not report a full disk as unhealthy.";
        Refused False Act
            "The request is not allowed on this site. The message names the rule."
            "Nothing was changed. Correct the annotation as the message says, or withdraw it with " ("release" Site) ".";
        Deactivating False Working
            "All preconditions are met, and the operator is stopping the member."
            "Do not touch the disk yet. Wait.";
        Terminating False Working
            "The member's Pod is terminating, or Garage still reports its identity as up."
            "Do not touch the disk yet. Wait.";
        TerminationUnconfirmed False Act
            "The operator has not seen the member's process exit, for example because its Node is not Ready or was deleted. The process may still be running and writing to the disk."
            "Do not touch the disk. Follow the message. If the machine is lost, make sure that it is off and taint its Node with node.kubernetes.io/out-of-service. Remove the taint if the machine returns."
            on claims { "Do not wipe its volumes. If its Node still exists, follow the message, and remove an out-of-service taint when the machine returns. If the Node was deleted, make sure that the machine is off, and run " ("replace-claims" Member "--new all") " when the member's Pod is gone." };
        ActivationContested False Act
            "Another client keeps starting the member during the hold."
            "Do not touch the disk. Find and stop the client that sets the label, such as a script or another operator, or release the hold."
            on claims { "Do not touch the volumes. Find and stop the client that scales the StatefulSet up, such as a script or another operator, or release the hold." };
        QuorumLost False Act
            "During the hold, another member went down or the remaining members lost their quorum. The operator does not release the hold automatically."
            "If another member is down, bring it back, or release the hold to bring this one back, whichever is quicker. If it has only answered late, this passes.";
        Restoring False Working
            "The hold is released, and the member is starting."
            "Wait until every node has seen the member up for 30 seconds. If the message names an obstacle, fix it: for example a missing marker file, a Node that the pool no longer selects, or a damaged record. To work on the disk again, hold the member again."
            on claims { "Wait until every node has seen the member up for 30 seconds. If the message names an obstacle, such as a claim without a volume, fix it. To work on the volumes again, hold the member again." };
        InService False Good
            "The member is back with its own identity."
            "The downtime invalidated the proof before it. Unless FullyReplicated is True again, request a new one before the next maintenance.";
        DifferentIdentity False Act
            "The member came back with a different identity, because its metadata disk is new or was wiped. It does not get a role automatically."
            "If you replaced or wiped the disk, run " ("replace" Member) "."
            [needs(Rescue)] "Otherwise the wrong disk is mounted: hold the member again with " ("hold" Member) ", and put the correct disk back when the hold says that it is safe."
            on claims { "If you replaced its metadata claim, run " ("replace" Member) "."
                [needs(Rescue)] "Otherwise the claim is bound to the wrong volume: run " ("hold" Member) ", and follow 'Go back to an old volume' in the manual." };
        Spent False Act
            "The annotation was in the manifest that created the cluster, so it has no effect. The member is running and is not held."
            "Remove the annotation with " ("release" Site) ", and from the manifest in Git. To hold the member now, request the hold again afterwards.";
        NotObserved Unknown Act
            "Garage's Admin API or the API server did not respond, so it is unknown whether the disk is safe to touch."
            "Do not touch the disk. Fix the component that the message names. The condition then updates automatically.";
        WaitingForTurn False Waiting
            "The site is federated, and waits until the other sites have given it the turn."
            "Wait. If the site in the message is gone, see FederationReady.";
    }
    NodeLocalIdentityReplaced {
        Replaced True Good
            "The new identity has the old identity's role. Its data is still being copied."
            "Do not touch another node unless FullyReplicated is True. If it is not, request a proof with " ("verify" Site) ". You can remove the annotation.";
        Refused False Act
            "The request is not allowed, or does not name the member's current identity. The message names the rule."
            "Nothing was changed. Correct the annotation as the message says, or withdraw it with " ("withdraw" Site "node-local-replace-identity") ".";
        WaitingForService False Waiting
            "A hold or another replacement is not finished."
            "Wait until the member that the message names is back. NodeLocalOutOfService shows what it is waiting for.";
        WaitingForLayoutRoles False Waiting
            "The layout has fewer storage roles than the replication factor, or another client removed the role of the member."
            "Follow the message. A replacement requires at least as many storage nodes as the replication factor.";
        WaitingForOldIdentity False Waiting
            "The identity to replace is still up, or does not have this member's role."
            "If it runs on a healthy disk, there is nothing to replace: run " ("replace" Member "--withdraw") ". If it still runs on a dead or removed disk, delete its Pod. Otherwise wait. Garage detects a stopped node within seconds, and a lost network link within 90 seconds.";
        WaitingForQuorum False Waiting
            "A running node reports a partition without quorum, or a gateway is down and would keep the new layout from settling."
            "Bring the other nodes back and fix the network between them. If a gateway is permanently gone, see 'A gateway is down' in the manual.";
        WaitingForLayout False Waiting
            "The layout is not settled."
            "Wait for the layout to settle. If a member died just after a fourth one was added, see 'A member dies while the site grows' in the manual.";
        BothIdentitiesInLayout False Act
            "An external change put both the old and the new identity in the layout. The layout cannot settle while the old identity is down."
            "Remove the old identity's role manually. See 'Both identities are in the layout' in the manual. The replacement then continues.";
        ForeignStagedChanges False Act
            "Another client has staged layout changes. Applying the replacement would apply them too."
            "Revert them with `garage layout revert --yes`. If they are applied while a node is down, the layout may never settle. The operator never reverts them.";
        WaitingForOtherOperation False Waiting
            "A drain, a migration, a suspension or another client blocks layout changes."
            "Let the operation that the message names finish, or end it.";
        NoSuccessor False Act
            "The member's Kubernetes Node is gone, and its pool does not have exactly one member without a role. Or there is nothing left to replace."
            "Follow the message. The pool needs exactly one member without a role, which takes over from the missing member.";
        WaitingForNewProcess False Waiting
            "The operator has not yet confirmed a process with a new identity for the member. No Pod is running, its Admin API does not respond, it has the old or a retired identity, or it runs on the Node of another member."
            "Check the member's Pod. With hostPathType Directory, a new file system needs the marker file, whose path NodeLocalPoolsReady shows. If you kept the metadata disk, there is nothing to replace: run " ("replace" Member "--withdraw") "."
            on claims { "Check the member's Pod and claims."
                [needs(Rescue)] "If only a data claim is new, the member keeps its identity: run " ("hold" Member "--unverified") ", which withdraws this request, and follow 'A data claim was replaced manually' in the manual." };
        WaitingForPeers False Waiting
            "The other nodes do not see the new identity, or it already has a role."
            "Fix the network between the nodes. If the identity already has a role, it was assigned manually: check `garage layout show`.";
        IdentityInUse False Act
            "The new identity belongs to another GarageNode: a metadata disk was copied or moved."
            "Never run two processes on copies of one metadata directory. Check that the two members do not use the same storage. Only then wipe the copy, so that the member starts with its own identity."
            on claims { "Never run two processes on copies of one metadata directory. Do not wipe it: the two volumes may use the same storage."
                [needs(Rescue)] "Run " ("hold" Member "--unverified") ", then " ("replace-claims" Member "--new metadata") "." };
        WaitingForRoom False Waiting
            "The new process's file systems have no free space, or its data file system is much smaller than both the old one and the role's capacity."
            "Mount the correct file systems at the declared paths, or free some space."
            on claims { "Enlarge the new volumes or free some space."
                [needs(Rescue)] "To use other volumes, run " ("hold" Member "--unverified") ", then " ("replace-claims" Member "--new all") "." };
        PinWriteRefused False Act
            "A dry run shows that another admission webhook would refuse to update the pins, which would leave the replacement half done."
            "Fix the webhook or policy that the message names, or exempt the operator from it.";
        Applying False Working
            "The operator is applying the layout version that swaps the identities."
            "Keep every other node up, and wait. Until the layout settles, one more failure stops the site.";
        Settling False Working
            "The new layout version is applied. The operator is skipping the dead identity, so that Garage can retire the old version."
            "Keep every other node up, and wait. If a member died just after a fourth one was added, see 'A member dies while the site grows' in the manual.";
        SettlingBlocked False Act
            "Another node is down, so skipping the dead identity would risk data. The old layout version stays active."
            "Bring the named node back immediately. Until then, one more failure stops reads and writes. If it is the new node and its disk is lost too, see 'The new disk dies as well' in the manual.";
        RepairingPins False Working
            "The operator is updating the member's records to the new identity."
            "Wait.";
        IdentityReappeared False Act
            "Another client put the old identity back into the layout after the replacement."
            "Find that client. The operator does not undo its change. Clean up the layout, then make a new request.";
        Spent False Act
            "The annotation was in the manifest that created the cluster, so it has no effect. Nothing is replaced."
            "Remove the annotation with " ("withdraw" Site "node-local-replace-identity") ", and from the manifest in Git. If a disk has been wiped since then, request the replacement again.";
        WaitingForTurn False Waiting
            "The site is federated, and waits until the other sites have given it the turn."
            "Wait. If the site in the message is gone, see FederationReady.";
    }
    NodeLocalPoolsReady {
        Converged True Good
            "Every member runs, is connected and is in the layout.";
        WaitingForMembers False Waiting
            "Some members are not yet scheduled, started, connected or assigned a role."
            "Wait. If this persists, check the Pod and the Node that the message names."
            [after_first_layout()] "During a change of the factor, follow `ReplicationFactorRaised`."
            [after_first_layout().needs(Rescue)] "Otherwise, if the member's disk has failed, run " ("replace-disk" Member) ".";
        WaitingForReplacement False Waiting
            "A member started with an identity other than the recorded one, or a replacement is not finished."
            "If a hold or a replacement is in progress, follow its condition. If the member's disk is only unmounted, mount it."
            [after_first_layout().needs(Rescue)] "If it is dead, run " ("replace-disk" Member) ", with --swapped if the new disk is already in place."
            on claims { "If a hold or a replacement is in progress, follow its condition. If the member's disk is only unmounted, attach it again."
                [after_first_layout().needs(Rescue)] "If it is dead, run " ("replace-disk" Member) ", with --swapped if you have already replaced the metadata claim. If the claim is bound to the wrong volume, run " ("hold" Member "--unverified") ", and follow 'Go back to an old volume' in the manual." };
        WaitingForLayoutSync False Waiting
            "The layout is still changing, or something else controls it: another client's staged changes, a drain or a Manual layout policy."
            "If the message names staged changes, apply them with `garage layout apply` while every node is up, or revert them with `garage layout revert --yes`. With a Manual policy, apply the layout manually. Other causes resolve automatically.";
        WaitingForData False Waiting
            "A change of the layout waits, because it could destroy blocks that the last one is still moving."
            "Keep every member running. The change follows automatically; see 'A layout change waits' in the manual.";
        WaitingForPreviousNodeLocalPoolPod False Waiting
            "An older Pod of the pool still uses the directory on that Node."
            "Wait for the Pod to terminate. A Pod on a dead Node remains until the Node is removed.";
        IdentityCollision False Act
            "Two records of a member's identity differ, or two members have the same identity."
            "Keep every disk. Compare the identities in the message with `garage layout show`, and correct the record that is wrong. If two members have one identity, give the one with the copied disk its own disk back. No replacement begins until then.";
        SelectorConflict False Act
            "A Node is selected by two pools."
            "Change the selectors or the Node's labels so that each Node is in one pool.";
        HostPathConflict False Act
            "Pool directories on one Node are the same, or one contains another."
            "Give each pool its own directories.";
        MemberLimitExceeded False Act
            "There are more members, pools or selected Nodes than the limits allow."
            "Narrow the selectors, or use fewer pools."
            on claims { "Lower spec.storage.replicas to the limit in the message." };
        MarkerMissing False Act
            "The marker file is missing, so the operator treats the disk as not mounted and the Pod does not start."
            "Mount the disk. Create the marker file that the message names only if the disk is mounted and new."
            [after_first_layout().needs(Rescue)] "If the disk has failed, run " ("replace-disk" Member) ".";
        DiskRefused False Act
            "A member does not start, because its disk belongs to a replaced or removed identity, may be a copy of another site's, is in use, or cannot be checked."
            "Follow the message: mount the right disk, or stop the other Pod, and delete the member's Pod. Override the refusal with the annotation allow-start only if the message's condition holds.";
        BlocksWithoutMetadata False Act
            "Data disks hold blocks, but the metadata beside them was empty. The site gets no first layout and no proof, which would delete those blocks."
            "Give the members their old metadata disks. Only if the blocks may be deleted, set the annotation accept-metadata-loss to the code in the message.";
        VolumeUnavailable False Waiting
            "A member cannot start because one of its claims has no volume, has lost its volume, is being deleted, or is used by another Pod."
            "If a provisioner is creating the volume, wait. Otherwise follow the message: add a volume, or correct the StorageClass."
            [after_first_layout().needs(Rescue)] "If a volume is lost, run " ("replace-disk" Member) ".";
        MovingIn False Working
            "The site is moving in from another StatefulSet or a Deployment, whose Pods still run some of its nodes."
            "Continue with 'Move in from a StatefulSet or a Deployment' in the manual.";
        PodRefused False Act
            "Kubernetes does not create a member's Pod, because of a Node taint, a Pod Security level that forbids HostPath, a quota or another admission rule."
            "Follow the message. Kubernetes then creates the Pod within a few minutes.";
        NotManaged False Act
            "A site that ran only pools has not opted in to its members on claims. The other members are unaffected."
            "Follow the message: opt in, or set storage.replicas to 0.";
        RemovalNotManaged False Act
            "A Node is gone, is no longer selected, or came back after its role moved to another Node. Or the spec leaves out a member whose removal is not requested, or the claims of a removed member are in the way."
            "Follow the message: select the Node again, give its role to the machine that replaces it, or request the removal of the member."
            on claims { "Follow the message: restore the member in the spec, request its removal, or clear the claims of a removed member. Before you delete a claim, check that no other volume uses the same storage." };
        NoNodesSelected False Act
            "No Node matches a pool's selector."
            "Label the Nodes, or correct the selector.";
        ConfigurationInvalid False Act
            "A Secret or a setting that the members need is missing or damaged."
            "Fix what the message names.";
        RecordDamaged False Act
            "A record on a Node (the HostPath claim or the identity) cannot be read."
            "Check the annotation that the message names. The operator does not overwrite it, because it may be the only record of the identity on that disk.";
        UnsafeChange False Act
            "The spec contains a change that would harm running members: other disks, an older Garage, another database engine or replication factor, or scheduling rules that exclude their Nodes. The operator does not apply it."
            "Revert the change, or follow the message to make it deliberately.";
        MemberFails False Act
            "A member is running but returns errors to its clients."
            "Follow the message, which names the member."
            [after_first_layout().needs(ReplaceDisk)] "If its disk has failed, run " ("replace-disk" Member) "."
            [after_first_layout()] "Otherwise see 'Only the database is damaged' in the manual.";
        NodeNotReady False Act
            "A member is down, and its Node is not Ready."
            "Do not stop another member. Start the machine, unless it is rebooting."
            [after_first_layout().needs(Rescue)] "If it or its disk is lost, run " ("replace-disk" Member) ".";
        Stopping False Working
            "A member is being taken out of service. Its process may still be running."
            "Do not touch the disk yet. NodeLocalOutOfService shows what the hold is waiting for.";
        OutOfService False Waiting
            "A member is out of service. Its process has ended and stays stopped until you release the hold."
            "Check NodeLocalOutOfService before you touch its disk. When you are done, run " ("release" Site) ".";
        Suspended False Waiting
            "maintenance.suspended is set on the cluster or on a member."
            "Remove it when the maintenance is over.";
        NotObserved Unknown Waiting
            "The operator could not read the state of Kubernetes or Garage."
            "Check the Pods and the operator's log. The operator retries automatically.";
    }
    AnotherController {
        StatusContested True Act
            "Another controller changed status.redundancy or status.nodeLocalService. The operator has stopped acting on this cluster."
            "Stop one of the two operators. Setting members.manage to false is not enough, because this operator writes these fields in that mode too. To replace garage-operator, see 'Migrate from garage-operator'.";
    }
    UnsupportedFields {
        FeatureNotRun True Act
            "The spec asks for something that the site may depend on, such as a kind of volume or of public endpoint, and the operator does not provide it."
            "Provide it as the message describes, or remove the field. See 'Supported fields' in the reference.";
        FieldsIgnored True Good
            "The operator ignores the fields in the message. The site runs without them."
            "Correct or remove the fields to clear the condition.";
    }
    MonitoringReady {
        ServiceMonitorReady True Good
            "The ServiceMonitor matches spec.monitoring.";
        ServiceMonitorPending False Working
            "The operator is creating, updating or deleting the ServiceMonitor."
            "Wait.";
        ServiceMonitorCrdMissing False Act
            "The cluster has no ServiceMonitor CRD, so nothing scrapes Garage's metrics."
            "Install the Prometheus Operator, or set spec.monitoring.enabled to false. The operator notices a new CRD within two minutes.";
        ServiceMonitorFailed False Act
            "The ServiceMonitor cannot be read or written, or another object has its name."
            "Fix the cause in the message. The operator retries automatically.";
    }
    StatusPruned {
        FieldNotStored True Act
            "The API server dropped one of the operator's status fields, because the installed CRD is older than this release. The operator starts no operation."
            "Install the CRDs of this release, or add the operator's fields to the installed CRDs with `garage-holdfast crds merge`.";
    }
    Ready {
        ClusterReady True Good
            "Every member is ready, and the layout exists and is settled. For a handle, the Admin API answers.";
        NotAllReplicasReady False Waiting
            "Some of the cluster's Pods are not ready."
            "Check the Pods. For edge gateways, see GatewaysReady.";
        NodeLocalPoolsNotReady False Waiting
            "The members, on claims or in pools, are not converged."
            "See NodeLocalPoolsReady.";
        ReconcileFailed False Act
            "The operator could not reconcile this object. The message shows the error."
            "Fix what the message names.";
        Pending Unknown Waiting
            "The operator has not reconciled this bucket, key or grant yet."
            "If this lasts, check that the operator runs, watches this namespace and has buckets.manage enabled.";
        BucketReady True Good
            "The bucket matches its GarageBucket.";
        KeyReady True Good
            "The key matches its GarageKey, and its Secret is up to date.";
        GrantPresent True Good
            "The GarageReferenceGrant is valid.";
        ClusterNotReady False Waiting
            "The GarageCluster of this bucket or key does not exist, or its Admin API gave no reliable answer. Existing buckets and keys keep working."
            "Check the GarageCluster that the message names. The operator retries automatically.";
        ClusterDeleting False Waiting
            "The GarageCluster of this bucket or key is being deleted."
            "Delete this object too. Garage is not called.";
        ImportKeyRejected False Act
            "Garage does not accept the imported credentials."
            "Create another GarageKey with other credentials.";
        AdoptionPending False Act
            "Another operator left this object, and its spec has changes that are not applied yet."
            "See the Adopted condition.";
        WaitingForHandover False Waiting
            "Another object still manages the bucket or key that this one takes over. Applications keep their access."
            "Delete the previous object. If it is in another namespace, add the grant that the message names first.";
        EvidenceMissing False Act
            "Garage has a bucket or key of this name, but no evidence that it belongs to this object. It may be that of an earlier namespace, or of another GarageCluster. Nothing was changed."
            "Run the command in the message to adopt it, or ask for a new one as the message says.";
        LossUnconfirmed False Act
            "Known buckets or keys have vanished, so this Garage may be empty, outdated or another one. Nothing is created."
            "Restore Garage's metadata or correct the handle's address. To start over, run the command in the message.";
        KeyExpired False Act
            "The key has expired, and Garage refuses it."
            "If that is intended, delete the GarageKey. Otherwise, renew or rotate the key as the message says.";
        KeyShared False Act
            "This GarageKey is being deleted, but Garage's ledger also gives its key to another GarageCluster. The key still works."
            "Set spec.deletionPolicy: Retain to leave the key, or run the command in the message to delete it for both.";
        DeletionPending False Waiting
            "This bucket or key is being deleted. The operator first waits briefly for an object that takes over from it.";
        NodeReady True Good
            "This GarageNode has a role, and Garage reports it as up.";
        NotInLayout False Waiting
            "This GarageNode has no role in the layout."
            "See NodeLocalPoolsReady on its GarageCluster.";
        NodeDisconnected False Waiting
            "Garage does not report this GarageNode as up."
            "Check its Pod, its Node and the network.";
    }
    Adopted {
        Managed True Good
            "The operator applies the spec and repairs drift.";
        DriftFound False Act
            "Another operator left this object, and Garage or the Secret differs from its spec. The message lists the changes that the operator would make."
            "Change the spec to match, or set the annotation garage.rajsingh.info/accept-drift=true.";
    }
    DeletionBlocked {
        BucketNotEmpty True Act
            "The bucket contains objects or unfinished uploads. It stays available through S3."
            "Set spec.deletionPolicy: Retain to release the object and keep the bucket. A GarageBucket with the same alias takes it up again.";
    }
    LifecycleConfigured {
        Applied True Good
            "Garage has the rules in the spec.";
        ApplyFailed False Act
            "Garage did not store the rules."
            "Upgrade Garage to 2.3.0 or newer, or correct the rules.";
    }
    QuotaPressure {
        BelowQuota False Good
            "The bucket uses less than 90% of each quota.";
        QuotaNearlyReached True Act
            "The bucket uses at least 90% of a quota."
            "Raise spec.quotas, or delete objects, before Garage refuses writes.";
        QuotaReached True Act
            "The bucket has as many objects as its quota allows, or the rest of its size quota is at most 1% or less than its average object. Garage refuses each write that would exceed a quota."
            "Raise spec.quotas, or delete objects. Then check that the failed writes, such as backups, are repeated.";
    }
    PermissionsConfigured {
        BucketScopeDenied False Act
            "No grant allows a bucket that the key names. The key has no permissions on that bucket."
            "Remove the entry, or extend the GarageReferenceGrant as the message says.";
        RevokedPermissionReturned False Act
            "The key has permissions again that it had lost, and no object declares them. Garage may have been restored from a snapshot."
            "Revoke them with the command in the message, or declare them in spec.bucketPermissions.";
    }
    RequestIgnored {
        NoEffect True Act
            "The fields or annotations in the message have no effect. The rest of the spec is applied."
            "Correct or remove them as the message says.";
    }
    UnownedKeys {
        Retained True Good
            "The keys in the message were deleted with deletionPolicy: Retain, and still work."
            "Nothing, if an application still needs them.";
        Unexpected True Act
            "A key in the message still works, although it was not retained or its namespace is gone. A restore from a snapshot brings back revoked keys."
            "After a rebuild, apply the missing GarageKeys. Delete each other key in Garage; see 'Keys without an object' in the manual.";
    }
    CredentialsCurrent {
        ImportDisclosed False Act
            "An entry of a Secret that may be confidential was shown as the access key ID. The status now shows a hash."
            "If the entry is confidential, change its value and delete the GarageKey. Otherwise, allow the import as the message says.";
        ImportSourceChanged False Act
            "The imported Secret has other credentials than the key, and those do not work yet."
            "Raise spec.rotation.revision to switch to them, or restore the Secret.";
        PreviousKeyValid False Waiting
            "A rotation has replaced the key, and the previous credentials still work."
            "Restart the applications before the time in the message.";
    }
    Recoverable {
        EvidenceStored True Good
            "Garage's ledger says that the bucket or key belongs to this namespace and name.";
        EvidenceNotAllowed False Act
            "The admin token may not list or create admin tokens. The object works, but needs a confirmation after a rebuild."
            "Add ListAdminTokens, CreateAdminToken and DeleteAdminToken to the token's scope, or accept that.";
        EvidenceNotStored False Waiting
            "The evidence is missing or out of date, and the message says why. The object works."
            "Resolve what the message says. The operator retries automatically.";
        Vanished False Act
            "Garage has lost buckets or keys that it had."
            "Restore Garage's metadata or correct the handle's address. To start over, run the command in the message.";
        NotInGarage False Waiting
            "Garage does not have the recorded bucket or key, and the operator may replace it."
            "See the Ready condition.";
    }
    InUse {
        ActiveReferences True Good
            "The objects in status.inUseBy have references that this grant allows.";
        NoReferences False Good
            "No object uses this grant.";
    }
    ManagementHandleReady {
        ReconcileSuccess True Good
            "The Admin API responds and Garage has a quorum.";
        AdminTokenMissing False Act
            "spec.connectTo is incomplete, or its admin token cannot be read."
            "Fix the field or the Secret that the message names.";
        AdminUnreachable False Waiting
            "The Admin API does not respond, rejects the token, or reports no quorum."
            "Check the URL, the token and the Garage cluster.";
    }
    QuorumAtRisk {
        PartitionsBelowQuorum True Act
            "Some partitions have fewer running nodes than a write needs, so client writes fail."
            "Bring the storage nodes back immediately.";
        DisksRefuseWrites True Act
            "Uploads fail, because too many members have a full or failed disk."
            "If disks are full, delete objects, or move to larger claims with the plugin's `rebuild --data-size`; see \
             'Fix a full disk' in the manual. Otherwise follow DisksHealthy.";
        NoMajority True Act
            "Half of all storage nodes and gateways are down, or more. Objects can be read and written, but keys and buckets cannot be changed, and websites and ListBuckets can fail."
            "Bring the nodes that are down back.";
        AllPartitionsQuorate False Good
            "Every partition has its quorum.";
        NotObserved Unknown Waiting
            "Garage's Admin API did not respond, so it is unknown whether writes succeed."
            "Check the Garage Pods. The other conditions show what did not respond.";
    }
    DisruptionAllowed {
        AllCaughtUp True Good
            "Every storage node is up, reaches the others and has caught up on missed writes. You may reboot the next machine. Do not wipe a disk: that requires a proof and a hold.";
        QuorumIntact True Good
            "Every storage node is up, and has the objects that were written during the last outage. You may reboot the next machine. Do not wipe a disk: that requires a proof and a hold.";
        NoSpareNode False Good
            "Some reads or writes fail whenever a node is down, because of replication.factor and consistencyMode, or because several members run on one Node. With gateways, the message may name a Node without which keys and buckets cannot be changed."
            "Stop the clients before a reboot. Editing the factor in the spec does not help: the running members keep theirs.";
        PreconditionsNotMet False Waiting
            "A hold, a replacement or a rollout is in progress, another operator is working on the site, the layout is changing, a gateway is down, or a node has no free space. The message says which."
            "Wait, unless the message names something to finish or fix. The condition updates automatically. If a node has no free space, see 'A disk is full' in the troubleshooting guide.";
        NodeAway False Waiting
            "A storage node is down or has just started, or two storage nodes cannot reach each other."
            "If a machine is rebooting, wait for it. Otherwise, NodeLocalPoolsReady shows what is wrong with the member.";
        BlocksMissing False Waiting
            "A storage node reports blocks that it needs and could not fetch."
            "Wait: Garage retries automatically, at intervals of up to an hour. If the errors persist, see 'A block missing on every replica'.";
        CatchingUp False Working
            "A storage node is new or was down, and a table sync is delivering any writes that it missed. Every new site starts in this state."
            "Clients are served; only a reboot or a drain has to wait. This takes about three minutes, unless the message says that one table sync is not enough. In a federation or with spec.catchUp: Timers, it takes at least 23 minutes. A completed proof also ends the wait.";
        NotObserved Unknown Waiting
            "Garage's Admin API or the API server did not respond, so it is unknown whether a node can be stopped."
            "Do not reboot or drain any machine. Check the Garage Pods and the component that the message names.";
        TurnNotRequested False Good
            "The members have caught up, but this site is federated, and nothing has asked for the turn."
            "Nothing. Before a reboot, drain the Node, run " ("wait" ImpliedSite "--for next") ", or set request-turn.";
        WaitingForTurn False Waiting
            "Another site has the turn, has not caught up, or has not voted yet."
            "Wait. If the site in the message is gone, see FederationReady.";
        BudgetConflict False Act
            "Another PodDisruptionBudget selects Pods of the site. Kubernetes evicts no Pod that has two, so a drain fails."
            "Delete the budget that the message names. The operator's own makes drains wait for the site.";
    }
    MembersRebuilt {
        Completed True Good
            "Every member has the engine and the volumes of the spec, and a proof verified the site after the last one was rebuilt.";
        Rebuilding False Working
            "A member has its turn, or the last proof is running."
            "Keep the other members running. To follow it, run " ("rebuild" ImpliedSite) ".";
        Waiting False Waiting
            "The operator does not continue on its own, because a turn was cancelled or an earlier release began the rebuild."
            "To continue, run " ("rebuild" ImpliedSite) ".";
        Blocked False Waiting
            "No turn can begin or continue now, for example because a member is down or another operation has not ended."
            "Resolve what the message names. The rebuild then continues.";
        Paused False Waiting
            "The annotation `rebuild-paused` is set. The site is partly rebuilt, works normally, and allows other operations."
            "To continue, run " ("rebuild" ImpliedSite "--resume") ", or remove the annotation in Git.";
        Stalled False Act
            "The rebuild has made no progress for an hour. A member may be out of service."
            "Run " ("rebuild" ImpliedSite) ", which resumes it or says what it is waiting for. To stop between two members, run " ("rebuild" ImpliedSite "--pause") ".";
        Refused False Act
            "The site cannot be rebuilt as the spec asks. The message has the reason and the numbers."
            "Follow the message, or revert the spec and run " ("withdraw" Site "rebuild") ".";
        Incomplete False Act
            "Some members do not have the engine, the storage class or the size of the spec, and no rebuild is requested. They keep running with what they have."
            "To rebuild them, run " ("rebuild" ImpliedSite) ". To go back, revert the spec first.";
        Spent False Good
            "The token was used before, or was in the manifest that created the cluster, so it has no effect. No member differs from the spec.";
    }
    FederationReady {
        SiteReplaced False Act
            "A member of this site has an identity that was declared lost. It gets no role, and this site changes no layout and gets no turn."
            "Delete this GarageCluster, and erase its disks. See 'A site is lost' in the manual.";
        SplitLayout False Act
            "Two sites have different layouts with the same version, so clients can get a wrong 404. No operator changes the layout or takes a member down."
            "Keep all nodes running, and follow 'The layout is split' in the manual.";
        TwoWriters False Act
            "Several sites have the role Writer, and could split the layout. No operator changes the layout."
            "Set spec.layoutManagement.siteRole to Follower on all sites but one.";
        UnrelatedLayout False Act
            "Another site has a layout that shares no node with this one. Connecting them would discard one of the layouts, so the operator does not."
            "Correct the adminApiEndpoint, or see 'Two sites that each have a layout' in the manual.";
        FactorDiffers False Act
            "Another site has a different replication factor. Connecting them would make the nodes with the lower one exit, so the operator does not."
            "Create the new site again with the factor of the federation.";
        ConfigurationInvalid False Act
            "An entry of spec.remoteClusters, an external GarageNode or an annotation cannot be used."
            "Correct what the message names.";
        ZoneUsedTwice False Act
            "Two sites use one zone, so Garage may keep several copies in one site, and the sites may not dial each other."
            "Give each site its own spec.zone.";
        SiteLost False Act
            "Every storage node of a zone is down, and new members wait for their place. That needs a confirmation on the Writer."
            "Bring the old site back, or follow the message. See 'A site is lost' in the manual.";
        ReplacingSite False Waiting
            "The new members of a lost site are getting their roles, or that layout version is settling."
            "Keep every node running.";
        WrongIdentity False Act
            "The address of a node reaches another node."
            "Give each node an address of its own. After a disk was replaced, finish that replacement.";
        HandshakeFailed False Act
            "A node of another site runs, but ends the connection. It has another RPC secret, or the address reaches another node."
            "Compare the Secrets in spec.network.rpcSecretRef of both sites, and check the address.";
        NoMajority False Act
            "Half of all storage nodes and gateways are down, or more. Keys and buckets cannot be changed, no site can report, and none gets the turn."
            "Bring the nodes back, for example by uncordoning their Nodes. Do not skip a site. If the disks of one are gone, see 'A site is lost' in the manual.";
        SiteUnreachable False Waiting
            "A node of another site is not connected. The operator keeps dialing it, and removes no role."
            "Check that site, and the addresses in the message. If its disks are gone, see 'A site is lost' in the manual.";
        AwaitingWriter False Act
            "Members of this site have no role, which only the Writer can give them."
            "Apply the objects in the message in the namespace of the Writer.";
        SiteSilent False Act
            "Another site has not reported for 15 minutes. No site gets the turn without its vote."
            "Start that site's operator, or end its suspension. If the site is gone, set skip-site as the message says.";
        WaitingForLayout False Waiting
            "The federation has no layout yet, or a new member of this site has run for less than a minute."
            "If it lasts, see NodeLocalPoolsReady on the Writer.";
        NotObserved Unknown Waiting
            "The reports of the other sites could not be read from Garage."
            "Check the Garage Pods and their connections to the other sites.";
        NotCoordinated False Waiting
            "A storage node belongs to no site that reports. Holds are refused. Unless the sites have taken turns before, each may allow a disruption at the same time."
            "Run this release on every site. List nodes that no site runs, such as a NAS, in the annotation unmanaged-nodes.";
        NoWriter False Act
            "No site has the role Writer, so no role is assigned and no identity is replaced."
            "Set spec.layoutManagement.siteRole: Writer on exactly one site, Follower on all others.";
        Coordinated True Good
            "The sites are connected, and only the one that has the turn takes a member down.";
    }
    GatewaysReady {
        Behind False Act
            "A gateway has keys and receives no changes to them, so it may accept revoked keys and admin tokens. It has left the Service."
            "Follow the message. Usually, the storage nodes cannot dial the gateway: check its address, and the firewall or NetworkPolicy for its RPC port.";
        FactorDiffers False Act
            "The gateways would have another replication factor than the storage nodes. The nodes with the lower one would exit, so the operator does not apply it."
            "Set spec.replication.factor to the value in the message.";
        ForeignLayout False Act
            "The disk of a gateway has a layout that could replace that of the storage nodes, so the operator does not connect it."
            "Check spec.connectTo. If it is right, delete the gateway's claim and Pod.";
        ConfigurationInvalid False Act
            "The spec of the gateways cannot be applied, or a Secret is missing. Running gateways stay as they are."
            "Correct what the message names.";
        StorageNotObserved Unknown Waiting
            "The Admin API of the storage nodes does not answer, or they have no layout. No gateway starts or joins the Service, and one that falls behind is not noticed."
            "For an edge gateway, check spec.connectTo. Otherwise, see NodeLocalPoolsReady.";
        ZoneNotPossible False Act
            "Garage would refuse a layout with this gateway, because it counts the zones of gateways for zone redundancy."
            "Give the gateway the zone of a storage node.";
        NotConnected False Act
            "A gateway and a storage node have not been able to connect for some time."
            "Check the addresses in the message, the RPC secret and the firewall.";
        WaitingForLayout False Waiting
            "The role of a gateway has to change, and that is not possible now. Clients of the other gateways are unaffected."
            "The message says what the change waits for.";
        Progressing False Waiting
            "A gateway is starting, restarting or leaving."
            "Wait, unless the message names a mistake. If a Pod does not start, see its Events and those of its claim.";
        Dormant False Act
            "An earlier release ignored these gateways. Starting them changes the layout, which an upgrade must not do."
            "Change the spec to let the operator run them, or remove them from it.";
        Serving True Good
            "Every gateway has a role, is reached by a storage node, and has the keys.";
    }
    FederationVerified {
        AllSitesVerified True Good
            "Every storage node of the layout is covered by a valid proof of its site.";
        SitesNotVerified False Waiting
            "A site has no valid proof of the current layout."
            "Request a proof on each site in the message, unless one is running there.";
        UnmanagedNodes False Waiting
            "Every site that reports is verified, but no proof covers the storage nodes in the message."
            "Keep the old disk after a replacement, until you have verified those nodes by other means.";
        NotObserved Unknown Waiting
            "The report of a site is missing or more than 15 minutes old."
            "See FederationReady.";
    }
    RpcSecretChanged {
        Completed True Good
            "Every member runs with the new RPC secret, and no member accepts the old one.";
        Waiting False Working
            "The change has not begun. It begins, with its downtime, as soon as what the message names has passed."
            "Follow the message, or end it with " ("cancel" ImpliedSite) ".";
        Refused False Act
            "The change has not begun. It begins, with its downtime, as soon as what the message names is resolved."
            "Follow the message, or end it with " ("cancel" ImpliedSite) ".";
        Changing False Working
            "The Secret gets its new value, and all members restart together."
            "Wait. If a member does not start, see `NodeLocalPoolsReady`.";
        Blocked False Act
            "The change has begun and cannot continue. A member that restarts meanwhile cannot reach those that have not."
            "Follow the message now.";
        Spent False Good
            "The token was used before, or was in the manifest that created the cluster, so it changes nothing.";
    }
    DiskReplaced {
        Completed True Good
            "The disks of the member in the message are replaced, and redundancy was verified after that. `kubectl holdfast status --view long` says whether the old volumes may be deleted now.";
        KeepOldDisks False Act
            "The disks are replaced, but the site acknowledged writes after one copy, so no proof can find an object that only the old disks have."
            "Keep the old disks until you have checked that no object is missing. Then run " ("withdraw" Site "replace-disk-request") ".";
        Replacing False Working
            "The operator is taking the step in the message."
            "Keep the other members running. To follow it, run " ("wait" ImpliedSite "--for replace-disk") ".";
        Refused False Act
            "The replacement has not begun, and nothing was changed. It begins when what the message names is resolved."
            "Follow the message; a flag that it names is an option of the request. Or end it with " ("cancel" ImpliedSite) ".";
        ConfirmUnverified False Act
            "No proof can complete, so the member would be stopped without one."
            "If its disk has failed, set the annotation in the message. If it is only restarting, wait for it.";
        ConfirmNodeIsOff False Act
            "The member's Node is not Ready, so Garage may still be running there."
            "Make sure that the machine is powered off, and then set the annotation in the message.";
        ConfirmSwapped False Act
            "The member is out of service, and the replacement waits for its new disks."
            "Follow the message, and then set the annotation that it names.";
        NeedsPermission False Act
            "The next step changes a PersistentVolume or a Node, or creates a Pod, and the chart does not allow the operator to do that."
            "Run the command in the message, which uses your credentials, or set the chart value that it names.";
        NeedsWork False Act
            "The replacement waits for something that only an administrator can provide, such as a volume or a Node."
            "Follow the message. The replacement then continues.";
        Blocked False Act
            "Something is wrong, and the replacement waits until that is resolved."
            "Follow the message, or end the replacement with " ("cancel" ImpliedSite) ".";
        Paused False Act
            "The operator does not continue it, because an earlier release began it or another client has changed what it relies on. Its member may be out of service."
            "Follow the message.";
        Cancelled False Good
            "The replacement was cancelled. Its request has no effect until it is removed or gets another token.";
        Spent False Good
            "The request was completed before, or was in the manifest that created the cluster, so it replaces nothing.";
    }
    MemberRemoved {
        Removed True Good
            "The member was stopped after a proof found all data on the remaining nodes, and its records are gone."
            "Check that the message names the member that you mean and says that its disk is free. You may then wipe its directories or delete its claims, unless another member or volume uses the same storage.";
        Refused False Act
            "The removal cannot begin: too few nodes, zones or free space would remain, the member is down or damaged, another removal is requested too, or the site is federated. Nothing was changed."
            "Follow the message, or withdraw the request with " ("remove" Member "--withdraw") ".";
        RequestIgnored False Waiting
            "A request was already present when this operator began to remove members, so it has no effect. An ignored drain annotation means that another operator has the member."
            "If you want the member removed, follow the message.";
        WaitingForOtherOperation False Waiting
            "A hold, a replacement, a rollout, a suspension or another operator keeps the removal waiting."
            "Finish or end what the message names.";
        WaitingForNodes False Waiting
            "Another node is down, unreachable or missing data."
            "Bring the node back, or wait until it has its blocks. To replace its disk, withdraw the removal first.";
        WaitingForLayout False Waiting
            "The layout is still changing, or another client has staged changes."
            "Wait, or apply or revert the staged changes. If a member died just after a fourth one was added, see 'A member dies while the site grows' in the manual.";
        WaitingForData False Waiting
            "The removal waits, because it could destroy blocks that the last layout change is still moving."
            "Keep every member running. The removal begins automatically; see 'A layout change waits' in the manual.";
        MemberDown False Waiting
            "The member is down and may still have data to hand over."
            "Start it again."
            [needs(RemoveLost)] "Only if its disk is lost, acknowledge that with " ("remove" Member "--lost") ".";
        Applying False Working
            "The operator is removing the member's role in one layout version."
            "Wait.";
        Settling False Working
            "The old layout version is still active."
            "Wait, and do not stop another node. If a member died just after a fourth one was added, see 'A member dies while the site grows' in the manual.";
        MovingData False Working
            "The member has no role, but still has metadata or blocks that the other nodes may need."
            "Keep it running. This takes at least ten minutes.";
        Verifying False Working
            "The operator is proving the remaining nodes."
            "Keep the member's disk. FullyReplicated shows the progress.";
        Stopping False Working
            "The remaining nodes are proven, and the member is being stopped."
            "Wait. If its machine has died, acknowledge that with " ("remove" Member "--lost") ".";
        Cleaning False Working
            "The member is stopped, and its records are being removed. The request can no longer be withdrawn."
            "Wait.";
        Stalled False Act
            "The removal has made no progress for 30 minutes, its proof cannot finish, or another client gave the member a role again."
            "Keep the member's disk. Fix what the message names, or withdraw the request with " ("remove" Member "--withdraw") ".";
        Withdrawn False Waiting
            "The request was withdrawn after the member had lost its role. Its disk may still hold the only copy of some data."
            "Keep the member running until it has its role back, then request a proof.";
        NotObserved False Waiting
            "Garage's Admin API or the API server did not respond."
            "Keep the member's disk, and check the Garage Pods.";
    }
    StorageRolloutReady {
        Converged True Good
            "Every member runs the configuration in the spec.";
        Initializing False Working
            "The operator is creating the members' workloads, or updating them after a spec change."
            "Wait a few seconds. If this persists, NodeLocalPoolsReady shows what is missing.";
        RollingOut False Working
            "A member is restarting or catching up on missed writes. The next member waits for it, with no time limit."
            "Wait, unless the message names something to fix. If the member does not come back, NodeLocalPoolsReady shows what is missing. Reverting the change restarts the member again.";
        Waiting False Waiting
            "Some members run an older configuration or have yet to restart, and the next one cannot restart yet. The message says why."
            "Wait, unless the message names something to finish or fix. The rollout continues automatically.";
        OnDelete False Waiting
            "Some members run an older configuration or have yet to restart, and you must delete their Pods manually. Either spec.updateStrategy says so, or no member can restart without failing requests."
            "Delete the Pods one at a time, as the message says.";
        Refused False Act
            "The spec contains a change that would harm running members, such as another disk, an older Garage or another database engine. The operator does not roll it out, and the running members are unchanged."
            "Follow the message.";
    }
    OldTokenAccepted {
        RollingOut True Waiting
            "The old token still works on the members in the message. The operator restarts them one at a time."
            "Wait. StorageRolloutReady shows the progress, and what the rollout waits for.";
        ManualActionNeeded True Act
            "The old token still works on the members in the message, and the operator does not restart them automatically."
            "Take the step that the message names.";
        NotObserved Unknown Waiting
            "An old token was in use and may still work. The operator cannot read the current tokens."
            "Check the Secrets that spec.admin names. NodeLocalPoolsReady shows what is missing.";
    }
    ReplicationFactorRaised {
        Completed True Good
            "The site runs with the new factor, and a proof has found every new copy."
            "Nothing. You can remove the annotation.";
        Refused False Act
            "The request cannot be carried out as it is. Nothing was stopped. The message has the numbers."
            "Correct what the message names, or withdraw the request with " ("raise-factor" ImpliedSite "--roll-back") ".";
        Waiting False Waiting
            "The change waits for a member or for another operation. Nothing was stopped."
            "Bring back the member or finish the operation that the message names. The change then starts automatically.";
        Preparing False Working
            "The site is proven with its old factor, and each member takes a metadata snapshot. Clients are served."
            "Wait: " ("wait" ImpliedSite "--for factor") " shows the progress. The downtime begins after this step.";
        ClosedToClients False Working
            "The members run with the new factor and copy their metadata. They refuse connections, because clients could get wrong answers."
            "Wait: " ("wait" ImpliedSite "--for factor") " shows the progress. Do not restart members or delete the GarageCluster.";
        Verifying False Working
            "Clients are served. Garage copies the blocks, and a proof checks the new copies."
            "Wait, and treat the site as if it had its old factor. FullyReplicated shows the progress.";
        Stalled False Act
            "A step has made no progress for a long time. The message says whether clients are served, and what the step waits for."
            "Fix what the message names; see 'The change has stalled' in the manual. The change then continues automatically.";
        RollingBack False Working
            "The request was withdrawn. The members restart with the old factor and their old layout."
            "Wait: " ("wait" ImpliedSite "--for factor") " shows the progress.";
        RolledBack False Good
            "The request was withdrawn, and the site has its old factor. The condition is removed after a day.";
    }
    CopiedOffSite {
        Current True Good
            "The last run has copied every bucket, and the next one is not overdue.";
        FirstCopy Unknown Working
            "The first copy has not ended yet, or the site has no bucket."
            "Wait: " ("copy run" ImpliedSite) " follows the run, or starts one.";
        Restoring Unknown Working
            "A restore is running, or the run that follows it. No copy runs during a restore."
            "Wait. To follow the restore, repeat its command.";
        Refused False Act
            "The last run would have deleted or overwritten too much, or has found a mistake in the setup, or a damaged object."
            "Follow the message, and then run " ("copy run" ImpliedSite) ". See 'When a run fails' in the manual.";
        Restorable False Act
            "The site has none of the content of its copy, so it is new, or another site writes to the same place. The copy is unchanged."
            "To bring the objects back, run " ("copy restore" ImpliedSite "--all") ". If this is another site, give it another directory in rclone.conf.";
        Failed False Act
            "The last run has failed three times. The next one continues it."
            "Fix the cause that the message names, and run " ("copy run" ImpliedSite) ".";
        Old False Act
            "A scheduled run is more than two hours late."
            "Follow the message, or run " ("copy run" ImpliedSite) ", which shows what the run waits for.";
        NotRun False Act
            "The operator cannot create the CronJob, the key or a Job, or a Job cannot start."
            "Fix the cause that the message names.";
        RehearsalFailed False Act
            "Objects could not be read from the copy, or differ from what was recorded. A restore may fail too."
            "See 'When a rehearsal fails' in the manual, and then run " ("copy rehearse" ImpliedSite) ".";
        RehearsalOld False Act
            "No rehearsal has passed for 35 days."
            "Run " ("copy rehearse" ImpliedSite) ".";
        RestoreFailed False Act
            "The last restore has not brought every object back. This is reported until a restore or a copy succeeds."
            "Fix the cause that the message names, and repeat the restore, which continues where it ended.";
    }
    DisksHealthy {
        Tested True Good
            "No volume of a running member has failed.";
        DiskFailed False Act
            "A volume fails reads or writes, is read-only, does not answer, or was emptied. Its member misses writes."
            "Run the command in the message, which replaces that volume. If you can repair the disk instead, request a proof afterwards.";
        NotTested Unknown Waiting
            "The volumes of a running member are not tested, so a failure would be noticed only under writes."
            "If that lasts, follow the message. See 'The disk watcher' in the manual.";
    }
    ContentVerified {
        Verified True Good
            "Every block was read in the period that the message names. Garage has fetched the corrupt ones again from other members.";
        Scrubbing False Working
            "A member is reading its blocks. The message has the progress and an estimate."
            "Wait: " ("wait" ImpliedSite "--for content") " shows the progress. To cancel the proof, run " ("withdraw" ImpliedSite "verify-content") ".";
        Waiting False Waiting
            "The next scrub cannot start or continue yet. The message says what it waits for."
            "Bring back the member or finish the operation that the message names. The proof then continues automatically.";
        Verifying False Working
            "Every member has finished its scrub. A proof of redundancy now checks that each corrupt block was replaced."
            "Wait. FullyReplicated shows the progress, and what to do if it cannot complete.";
        Interrupted False Act
            "The scrubs are complete, but the proof of redundancy after them has stopped."
            "Run " ("verify" ImpliedSite) ". The scrubs are not repeated.";
        ScrubFailed False Act
            "A member did not read all of its blocks. The message names it and the cause. No other member is held while the request is set."
            [needs(ReplaceDisk)] "After a read error, replace that member's disk with " ("replace-disk" ImpliedMember) "."
            "Otherwise fix the cause. Then run " ("verify" ImpliedSite "--content") " again, or " ("withdraw" ImpliedSite "verify-content") ".";
        Outdated False Waiting
            "The last proof of content no longer describes the site. The message says why."
            "Before you wipe a working disk, run " ("verify" ImpliedSite "--content") " again.";
        NotObserved Unknown Waiting
            "The operator does not follow the site, so the last result may be outdated."
            "Fix the cause that the message names.";
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::panic)]
    use super::*;
    use crate::reports::conditions::{
        AccessReason, AdoptionReason, CopyReason, CredentialsReason, DeletionReason, DisksReason,
        HandleReason, IgnoredReason, InUseReason, LifecycleReason, PendingReason, PermissionsReason,
        QuotaReason, RecoveryReason, UnownedKeysReason,
    };
    use crate::reports::conditions::{
        AnotherControllerReason, ContentReason, DisruptionReason, FactorReason, FederationReason,
        FederationVerifiedReason, FullyReplicatedReason, GatewayReason, IdentityReplacedReason,
        MonitoringReason, NodeReadyReason, OldTokenReason, OutOfServiceReason, PoolsReason, QuorumReason,
        ReadyReason, RebuildReason, RemovalReason, ReplaceDiskReason, RolloutReason, RpcSecretReason,
        StatusPrunedReason, UnsupportedReason,
    };

    fn all() -> Vec<(ConditionType, &'static str)> {
        let mut all = Vec::new();
        macro_rules! add {
            ($($condition:ident: $($reasons:ident),+;)*) => {
                $($(all.extend($reasons::ALL.iter().map(|r| (ConditionType::$condition, r.as_str())));)+)*
            };
        }
        add! {
            FullyReplicated: FullyReplicatedReason;
            NodeLocalOutOfService: OutOfServiceReason;
            NodeLocalIdentityReplaced: IdentityReplacedReason;
            NodeLocalPoolsReady: PoolsReason;
            AnotherController: AnotherControllerReason;
            StatusPruned: StatusPrunedReason;
            UnsupportedFields: UnsupportedReason;
            MonitoringReady: MonitoringReason;
            Ready: ReadyReason, NodeReadyReason, AccessReason, PendingReason;
            Adopted: AdoptionReason;
            DeletionBlocked: DeletionReason;
            LifecycleConfigured: LifecycleReason;
            QuotaPressure: QuotaReason;
            PermissionsConfigured: PermissionsReason;
            CredentialsCurrent: CredentialsReason;
            Recoverable: RecoveryReason;
            RequestIgnored: IgnoredReason;
            UnownedKeys: UnownedKeysReason;
            InUse: InUseReason;
            ManagementHandleReady: HandleReason;
            QuorumAtRisk: QuorumReason;
            DisruptionAllowed: DisruptionReason;
            StorageRolloutReady: RolloutReason;
            MemberRemoved: RemovalReason;
            MembersRebuilt: RebuildReason;
            DiskReplaced: ReplaceDiskReason;
            RpcSecretChanged: RpcSecretReason;
            FederationReady: FederationReason;
            FederationVerified: FederationVerifiedReason;
            GatewaysReady: GatewayReason;
            OldTokenAccepted: OldTokenReason;
            ContentVerified: ContentReason;
            DisksHealthy: DisksReason;
            CopiedOffSite: CopyReason;
            ReplicationFactorRaised: FactorReason;
        }
        all
    }

    #[test]
    fn every_reason_of_every_condition_is_explained() {
        for (condition, reason) in all() {
            assert!(explain(condition.as_str(), reason).is_some(), "{condition}/{reason} has no explanation");
        }
        for condition in ConditionType::ALL {
            assert!(!find(condition.as_str()).is_empty(), "{condition} has no reasons");
            assert!(!condition_meaning(*condition).is_empty());
        }
    }

    #[test]
    fn every_explanation_is_unique_and_belongs_to_an_existing_reason() {
        let known = all();
        for (index, e) in TABLE.iter().enumerate() {
            assert!(
                known.contains(&(e.condition, e.reason)),
                "{}/{} is set by nothing",
                e.condition,
                e.reason
            );
            let again =
                TABLE.iter().skip(index + 1).any(|o| o.condition == e.condition && o.reason == e.reason);
            assert!(!again, "{}/{} stands twice", e.condition, e.reason);
        }
    }

    #[test]
    fn explanations_are_whole_sentences_that_name_a_next_step() {
        for e in TABLE {
            for text in [e.meaning, &e.next_for_both()] {
                assert!(text.ends_with('.') && !text.contains('|'), "{}/{}: {text}", e.condition, e.reason);
            }
            if e.urgency == Urgency::Act {
                assert!(e.has_steps(), "{}/{}", e.condition, e.reason);
            }
        }
    }

    /// The macro takes any word; a status is one of three.
    #[test]
    fn statuses_are_those_of_kubernetes_and_good_ones_are_never_unknown() {
        for e in TABLE {
            match e.status {
                "True" | "False" => {}
                "Unknown" => assert_ne!(e.urgency, Urgency::Good, "{}/{}", e.condition, e.reason),
                other => panic!("{}/{}: {other}", e.condition, e.reason),
            }
        }
    }

    #[test]
    fn a_word_finds_a_reason_in_every_condition_that_has_it_or_all_of_a_condition() {
        assert_eq!(find("refused").len(), 9);
        assert!(find("fullyreplicated").len() > 10);
        assert!(find("nonsense").is_empty());
    }
}
