//! The next steps that differ for a member on claims.

use crate::reports::conditions::ConditionType::{
    self, NodeLocalIdentityReplaced, NodeLocalOutOfService, NodeLocalPoolsReady,
};

/// The condition, the reason and the step.
pub(super) const NEXT: &[(ConditionType, &str, &str)] = &[
    (
        NodeLocalOutOfService,
        "SafeToService",
        "Do the maintenance. For new volumes, run `kubectl holdfast replace-claims CLUSTER MEMBER --new all` (or --new data). Then run `kubectl holdfast release CLUSTER`. Only if the reason then becomes DifferentIdentity, run `kubectl holdfast replace CLUSTER MEMBER`.",
    ),
    (
        NodeLocalOutOfService,
        "NotProven",
        "Do not delete or wipe any of its volumes. To return to earlier ones, see 'Go back to an old volume' in the manual. Run `kubectl holdfast release CLUSTER`, and request a proof before the next hold.",
    ),
    (
        NodeLocalOutOfService,
        "Stopped",
        "Run `kubectl holdfast replace-claims CLUSTER MEMBER --new all` (or --new data), which keeps the old volumes. If the claims are already the right ones, see 'Keep the claims' in the manual instead. Then run `kubectl holdfast release CLUSTER`. `kubectl holdfast replace-disk CLUSTER MEMBER` takes all remaining steps instead.",
    ),
    (
        NodeLocalOutOfService,
        "TerminationUnconfirmed",
        "Do not wipe its volumes. If its Node still exists, follow the message, and remove an out-of-service taint when the machine returns. If the Node was deleted, make sure that the machine is off, and run `kubectl holdfast replace-claims CLUSTER MEMBER --new all` when the member's Pod is gone.",
    ),
    (
        NodeLocalOutOfService,
        "ActivationContested",
        "Do not touch the volumes. Find and stop the client that scales the StatefulSet up, such as a script or another operator, or release the hold.",
    ),
    (
        NodeLocalOutOfService,
        "Restoring",
        "Wait until every node has seen the member up for 30 seconds. If the message names an obstacle, such as a claim without a volume, fix it. To work on the volumes again, hold the member again.",
    ),
    (
        NodeLocalOutOfService,
        "DifferentIdentity",
        "If you replaced its metadata claim, run `kubectl holdfast replace CLUSTER MEMBER`. Otherwise the claim is bound to the wrong volume: run `kubectl holdfast hold CLUSTER MEMBER`, and follow 'Go back to an old volume' in the manual.",
    ),
    (
        NodeLocalIdentityReplaced,
        "WaitingForNewProcess",
        "Check the member's Pod and claims. If only a data claim is new, the member keeps its identity: run `kubectl holdfast hold CLUSTER MEMBER --unverified`, which withdraws this request, and follow 'A data claim was replaced manually' in the manual.",
    ),
    (
        NodeLocalIdentityReplaced,
        "IdentityInUse",
        "Never run two processes on copies of one metadata directory. Do not wipe it: the two volumes may use the same storage. Run `kubectl holdfast hold CLUSTER MEMBER --unverified`, then `kubectl holdfast replace-claims CLUSTER MEMBER --new metadata`.",
    ),
    (
        NodeLocalIdentityReplaced,
        "WaitingForRoom",
        "Enlarge the new volumes or free some space. To use other volumes, run `kubectl holdfast hold CLUSTER MEMBER --unverified`, then `kubectl holdfast replace-claims CLUSTER MEMBER --new all`.",
    ),
    (
        NodeLocalPoolsReady,
        "WaitingForReplacement",
        "If a hold or a replacement is in progress, follow its condition. If the member's disk is only unmounted, attach it again. If it is dead, run `kubectl holdfast replace-disk CLUSTER MEMBER`, with --swapped if you have already replaced the metadata claim. If the claim is bound to the wrong volume, run `kubectl holdfast hold CLUSTER MEMBER --unverified`, and follow 'Go back to an old volume' in the manual.",
    ),
    (NodeLocalPoolsReady, "MemberLimitExceeded", "Lower spec.storage.replicas to the limit in the message."),
    (
        NodeLocalPoolsReady,
        "RemovalNotManaged",
        "Follow the message: restore the member in the spec, request its removal, or clear the claims of a removed member. Before you delete a claim, check that no other volume uses the same storage.",
    ),
];
