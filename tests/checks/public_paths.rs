//! Compiles only while every public path of an earlier release resolves. Re-export what you move, in the crate's `compat.rs`.
#![allow(deprecated, unused_imports, missing_docs)]

mod alone {
    use holdfast_alone::{Failure, may_stop, status, verify};
}
mod alone_access {
    use holdfast_alone::access::{Access, Address, Flags};
}
mod alone_backlog {
    use holdfast_alone::backlog::Backlog;
}
mod alone_cli {
    use holdfast_alone::cli::{MayStop, Output, Status, Verify, duration};
}
mod alone_code {
    use holdfast_alone::code::{ACT, ERROR, INTERRUPTED, NOTHING, TIMEOUT, UNASKED, USAGE};
}
mod alone_evidence {
    use holdfast_alone::evidence::{Record, Said, Store, place};
}
mod alone_look {
    use holdfast_alone::look::{Look, Met, Nobody, look, whole_look};
}
mod alone_may_stop {
    use holdfast_alone::may_stop::{Answer, run};
}
mod alone_nodes {
    use holdfast_alone::nodes::{Member, Node, State, node_table, nodes, or_dash};
}
mod alone_run {
    use holdfast_alone::run::{Run, mark, remember, replication_factor};
}
mod alone_screen {
    use holdfast_alone::screen::{Screen, picture};
}
mod alone_session {
    use holdfast_alone::session::{
        Passed, Session, doubt, has_launched, is_unfinished, is_young, remember, site,
    };
}
mod alone_status {
    use holdfast_alone::status::{Check, Node, Overview, Proof, run};
}
mod alone_style {
    use holdfast_alone::style::{Cell, Style, columns, span};
}
mod alone_verify {
    use holdfast_alone::verify::{Outcome, answered, names, operated, run, table};
}
mod certs {
    use holdfast_certs::Error;
}
mod certs_authority {
    use holdfast_certs::authority::{Authority, Leaf, not_after};
}
mod certs_inject {
    use holdfast_certs::inject::{
        FIELD_MANAGER, Found, Places, Wanted, crd_patch, ensure, has_bundle, webhook_patch,
    };
}
mod certs_manage {
    use holdfast_certs::manage::{CALL_DEADLINE, Expiry, Files, SelfSigned, Trust};
}
mod certs_phase {
    use holdfast_certs::phase::{Facts, Policy, Step, decide};
}
mod certs_serving {
    use holdfast_certs::serving::{Slot, certified_key, read_files};
}
mod certs_state {
    use holdfast_certs::state::{ROTATE_ANNOTATION, State};
}
mod crds_cluster_status {
    use holdfast_crds::cluster_status::{
        BlockError, BlockErrorDetails, BuildInfo, EndpointsStatus, GarageClusterStatus, HealthStatus,
        LayoutHistoryStatus, LayoutHistoryVersion, StorageStats,
    };
}
mod crds_conditions {
    use holdfast_crds::conditions::{
        AnotherControllerReason, Condition, ConditionStatus, ConditionType, DisruptionReason,
        FullyReplicatedReason, IdentityReplacedReason, MESSAGE_MAX, NodeReadyReason, OF_THE_FULL_OPERATOR,
        OutOfServiceReason, PeerReason, PoolsReason, QuorumReason, ReadyReason, RolloutReason,
        StatusPrunedReason, cut, cut_message,
    };
}
mod crds_convert {
    use holdfast_crds::convert::{
        CARRIED_ANNOTATION, ConvertError, Converter, GATEWAY_ANNOTATION, GATEWAY_WORD, GROUP,
        MARKER_ANNOTATION, MAX_OBJECT, POOLS_ANNOTATION, POOLS_WORD, Problem, RESERVED, Version, convert_raw,
        convert_value,
    };
}
mod crds_convert_review {
    use holdfast_crds::convert::review::{
        Answered, Failure, ReviewError, answer, answer_within, write_failed,
    };
}
mod crds_convert_scan {
    use holdfast_crds::convert::scan::{Key, MAX_DEPTH, ScanError, Scanner};
}
mod crds_convert_stream {
    use holdfast_crds::convert::stream::{Converted, StreamError, convert_stream};
}
mod crds_crd {
    use holdfast_crds::crd::{
        CONVERT_PATH, ConversionService, CrdError, all, garage_cluster, garage_node, to_yaml,
    };
}
mod crds_databases {
    use holdfast_crds::databases::{DatabaseRecord, DatabaseState, LossSign, SuspectedLoss};
}
mod crds_disks {
    use holdfast_crds::disks::{DiskMove, moves, retired};
}
mod crds_disruption {
    use holdfast_crds::disruption::{Disruption, DisruptionPhase, run_hash};
}
mod crds_explain {
    use holdfast_crds::explain::{Explanation, TABLE, Urgency, condition_meaning, explain, find};
}
mod crds_extras {
    use holdfast_crds::extras::check;
}
mod crds_ids {
    use holdfast_crds::ids::{
        HoldRequest, InvalidId, InvalidRequest, LayoutVersion, NodeId, Pair, Quoted, ReplaceRequest,
        RequestToken, Whole, is_dns_label, is_dns_subdomain, is_named_in,
    };
}
mod crds_json {
    use holdfast_crds::json::{Error, Raw, Text, from_str, write_string};
}
mod crds_lenient {
    use holdfast_crds::lenient::empty_as_none;
}
mod crds_lint {
    use holdfast_crds::lint::{Finding, Live, Offline, Report, Severity, Unchecked, lint};
}
mod crds_manifest {
    use holdfast_crds::manifest::{
        Data, Document, Format, Name, Node, Position, SyntaxError, comments, has_placeholder, objects, read,
        read_yaml, to_yaml,
    };
}
mod crds_merge {
    use holdfast_crds::merge::{MergeError, merge};
}
mod crds_names {
    use holdfast_crds::names::{
        ClaimError, ClusterId, DiskLayout, DiskLayoutPath, FIELD_MANAGER, GROUP, HAND_FIELD_MANAGER,
        HostPathClaim, ONE_SHOT, PREFIX, SCHEDULING_GATE, StaticCredential, clean_path, config_hash,
        config_hash_with_token, daemon_set_name, garage_node_name, h16, h32, is_fence, is_taken_over_by_flux,
        kubernetes_node_label_value, meant_kind, membership_token, overlap, parse_rpc_secret,
        pool_config_base_name, pool_config_name, rpc_fingerprint, sha256_hex, shared_config_name,
        static_credentials_name, static_credentials_revision, workload_token,
    };
}
mod crds_names_annotation_authority {
    use holdfast_crds::names::annotation::authority::{ALL, ROTATE_WEBHOOK_CA};
}
mod crds_names_annotation_cluster {
    use holdfast_crds::names::annotation::cluster::{
        ACCEPT_METADATA_LOSS, ACKNOWLEDGE_UNVERIFIED, ALL, GATEWAY_TIER_PRESENT, HOLDFAST_CARRIED,
        NODE_LOCAL_POOLS_PRESENT, OUT_OF_SERVICE, PURGE_CLUSTER_LAYOUT, REPLACE_IDENTITY,
        RPC_IDENTITY_SHA256, RPC_IDENTITY_SOURCE, STATIC_CREDENTIALS_REVISION, STATIC_CREDENTIALS_SECRET,
        STATIC_CREDENTIALS_SOURCES, UPGRADE_WITHOUT_SNAPSHOT, V1BETA2_GATEWAY_TIER, V1BETA2_NODE_LOCAL_POOLS,
        V1BETA2_ONLY, VERIFY_REDUNDANCY,
    };
}
mod crds_names_annotation_node {
    use holdfast_crds::names::annotation::node::{
        ACKNOWLEDGE_LOST_SOURCE, ALL, DRAIN, KUBERNETES_NODE, OPERATOR_SUSPENDED, RECOVERY_PIN,
    };
}
mod crds_names_annotation_workload {
    use holdfast_crds::names::annotation::workload::{
        ACTIVATION_LABEL, ACTIVATION_VALUE, ALL, CONFIG_BASE_NAME, CONFIG_HASH, DISK_LAYOUT,
        MEMBERSHIP_FENCE, POD_EXTRAS_HASH, POD_METADATA_HASH, POD_SPEC_HASH, ROLLOUT_ADOPTION_FENCE,
        SENSITIVE_CONFIG,
    };
}
mod crds_names_fence {
    use holdfast_crds::names::fence::{ADOPTION_FENCED, ADOPTION_QUARANTINE, OLD_TOKEN};
}
mod crds_names_finalizer {
    use holdfast_crds::names::finalizer::{GARAGE_CLUSTER, GARAGE_NODE};
}
mod crds_names_flux {
    use holdfast_crds::names::flux::{HELM_CONTROLLER, KUSTOMIZATION, KUSTOMIZE_CONTROLLER, SSA};
}
mod crds_names_kubernetes {
    use holdfast_crds::names::kubernetes::OUT_OF_SERVICE_TAINT;
}
mod crds_names_label {
    use holdfast_crds::names::label::{
        ALL, API_SERVING, APP_COMPONENT, APP_INSTANCE, APP_MANAGED_BY, APP_NAME, APP_NAME_GARAGE,
        APP_NAME_HOLDFAST, CLUSTER, KUBERNETES_NODE, MANAGED_BY_NODE, MANAGED_BY_WORKLOAD, NODE,
        NODE_LOCAL_POOL, SCALE_TARGET, STATIC_CREDENTIALS_SNAPSHOT, STORAGE_GROUP, STORAGE_GROUP_NODE_LOCAL,
        TIER, TIER_GATEWAY, TIER_STORAGE,
    };
}
mod crds_names_lease {
    use holdfast_crds::names::lease::{FULL_OPERATOR, HOLDFAST};
}
mod crds_names_tag {
    use holdfast_crds::names::tag::{
        CLUSTER, CLUSTER_UID, KUBERNETES_NODE, NODE_LOCAL_POOL, RESERVED, RPC_ADDRESS, TIER, is_reserved,
    };
}
mod crds_node {
    use holdfast_crds::node::{
        Backing, ChangedVariable, ClusterRef, ExternalNode, GarageNodeSpec, GarageNodeStatus, NodeNetwork,
        PartitionStatus, Refill, says_suspended,
    };
}
mod crds_reference {
    use holdfast_crds::reference::page;
}
mod crds_requests {
    use holdfast_crds::requests::{
        Acknowledgement, HoldRequest, InvalidRequest, REQUEST_TOKEN_MAX, ReplaceRequest, RequestToken,
    };
}
mod crds_rollout {
    use holdfast_crds::rollout::{MemberRollout, MemberSnapshot, RenewalPhase, RenewedMember};
}
mod crds_running {
    use holdfast_crds::running::{Difference, RunningConfig, Setting};
}
mod crds_schema {
    use holdfast_crds::schema::{
        conditions, containers, core, counters, int_or_string, label_selector, map_of, object, volumes,
    };
}
mod crds_spec {
    use holdfast_crds::spec::{
        AdminSpec, BlocksSpec, ConnectTo, ConnectToClusterRef, ConsistencyMode, ConsulDiscovery,
        DatabaseEngine, DatabaseSpec, DeletionPolicy, DiscoverySpec, DrainSpec, ExtraVolume, HostPathType,
        K2vApiSpec, KubernetesDiscovery, LayoutManagement, LayoutPolicy, LocalSecretRef, LoggingSpec,
        MaintenanceSpec, NetworkSpec, PodDisruptionBudgetSpec, PodFields, PvcRetention, PvcRetentionPolicy,
        RedundancyVerification, RefillSpeed, RemoteCluster, RemoteConnection, ReplicationSpec, S3ApiSpec,
        SecretKeyRef, SecuritySpec, ServiceSpec, SiteRole, TlsSpec, UnverifiedPeersPolicy, UpdateStrategy,
        UpdateStrategyType, VolumeSpec, VolumeType, WebApiSpec, WorkersSpec, ZoneFrom, ZoneRedundancyMode,
    };
}
mod crds_status {
    use holdfast_crds::status::{
        Coordination, DeferReason, DeferredNode, Evidence, GarageClusterStatus, Incarnation,
        NodeLocalService, NodeRedundancy, NodeStage, Phase, Redundancy, Replacement, Scope, ServiceOperation,
        ServicePhase, SpentRequests, StorageNodes, Time, Trigger, Verification,
    };
}
mod crds_units {
    use holdfast_crds::units::{DurationText, InvalidUnit, Quantity, amount, count};
}
mod crds_v1beta1 {
    use holdfast_crds::v1beta1::{GarageClusterSpec, GarageClusterStatus, StorageSpec};
}
mod crds_v1beta2 {
    use holdfast_crds::v1beta2::{
        GarageClusterSpec, GarageClusterStatus, GatewayTier, HostPathSpec, NodeLocalPool, PoolDataPath,
        PoolNetwork, PoolPodTemplate, StorageTier,
    };
}
mod crds_validate {
    use holdfast_crds::validate::{
        Annotations, Change, ClusterView, Fact, Kind, Lookup, MAX_MESSAGE, Member, Needs, NodeView,
        Operation, Parent, RawCluster, Refusal, Request, Rule, Sent, SentCluster, SentNode, Service, Subject,
        Unreadable, Verdict, Version, needs, standing, takes_back, validate,
    };
}
mod crds_version {
    use holdfast_crds::version::{Version, repository, tag};
}
mod reconciler {
    use holdfast_reconciler::SPANS;
}
mod reconciler_act {
    use holdfast_reconciler::act::{
        Action, Answer, CallFailure, Clients, DEADLINE, Endpoints, Event, FIELD_MANAGER, GarageCalls, Kind,
        Object, Outcome, PatchBuilder, Peer, Refusal, RepairKind, Target, is_exactly_staged, perform,
        pointer, roles_hold, same_change, same_role,
    };
}
mod reconciler_caches {
    use holdfast_reconciler::caches::{
        ClusterMeta, Index, Objects, Stores, Wake, Wakes, Watched, filled, ready_condition, start,
        watch_garage_nodes, watched,
    };
}
mod reconciler_caches_ended {
    use holdfast_reconciler::caches::ended::{Ended, has_ended};
}
mod reconciler_client {
    use holdfast_reconciler::client::{Api, Error, ErrorKind, Inventory, Site};
}
mod reconciler_client_advice {
    use holdfast_reconciler::client::advice::{message, step};
}
mod reconciler_client_api {
    use holdfast_reconciler::client::api::{Api, DEADLINE, ELSEWHERE, Namespaced, Permission, all, one_line};
}
mod reconciler_client_backend {
    use holdfast_reconciler::client::backend::{has_claims, is_pod_of, next_step, node_of};
}
mod reconciler_client_content {
    use holdfast_reconciler::client::content::{is_pending, is_running, obstacle, request, token, verdict};
}
mod reconciler_client_machines {
    use holdfast_reconciler::client::machines::{
        Machine, Machines, PERMISSIONS, down_by_status, has_other_identity, node_of,
    };
}
mod reconciler_client_notice {
    use holdfast_reconciler::client::notice::{Notice, Reason};
}
mod reconciler_client_pending {
    use holdfast_reconciler::client::pending::{
        Asked, Pending, is_hold_requested, is_spent, pending, proof_is_pending,
    };
}
mod reconciler_client_request {
    use holdfast_reconciler::client::request::{
        Also, Change, Plan, find, hold, hold_unverified, is_completed, member_named, patch, plan, release,
        replace, requested_replacement, running_proof, short, verify, withdraw,
    };
}
mod reconciler_client_verdict {
    use holdfast_reconciler::client::verdict::{
        Verdict, barred, condition, hold, not_requested, not_yet, redundancy, release, replacement, words,
    };
}
mod reconciler_client_writers {
    use holdfast_reconciler::client::writers::{applied_by, manages_spec};
}
mod reconciler_clock {
    use holdfast_reconciler::clock::{Clock, TOLERANCE};
}
mod reconciler_controller {
    use holdfast_reconciler::controller::{Error, Metrics, Settings, run};
}
mod reconciler_controller_simulation {
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::controller::Passes;
}
mod reconciler_disruption {
    use holdfast_reconciler::disruption::{
        Condition, Input, Machine, Progress, Step, is_judged, machines, no_spare, progress, step,
    };
}
mod reconciler_disruption_faults {
    use holdfast_reconciler::disruption::faults::{Fault, all};
}
mod reconciler_garage {
    use holdfast_reconciler::garage::{
        BlockError, BlockErrors, Client, Connected, Database, Deadlines, Endpoint, Error, FailedCalls,
        FailedSyncs, Health, History, HistoryStatus, HistoryVersion, Http, Layout, LayoutParameters, Multi,
        NodeInfo, NodeState, Nodes, Partition, Preview, PreviewRefusal, RepairKind, Requests, Role, Secret,
        Silence, SkippedDeadNodes, StagedChange, StatusKind, TableSizes, Tracker, Version, Worker,
        WorkerState, ZoneRedundancy, same_role, silence_phrase,
    };
}
mod reconciler_garage_version {
    use holdfast_reconciler::garage::version::{Version, repository, tag};
}
mod reconciler_hold {
    use holdfast_reconciler::hold::{
        Condition, Facts, HoldStep, Judged, NodeFacts, Others, PairPod, Request, Said, begin, in_service,
        no_node, step,
    };
}
mod reconciler_last_check {
    use holdfast_reconciler::last_check::may_launch;
}
mod reconciler_lease {
    use holdfast_reconciler::lease::{Decision, Election, Leadership, Lost, Seen, Timing, decide};
}
mod reconciler_observe {
    use holdfast_reconciler::observe::{
        Ask, BlockError, BlockErrors, Core, Database, Endpoint, GarageView, Health, History, HistoryStatus,
        HistoryVersion, KubernetesView, Layout, LayoutParameters, Limits, Locality, NodeState, NotObserved,
        Observation, Partition, PeerView, Requests, Role, Silence, StagedChange, TableSizes, Tracker, Worker,
        WorkerState, ZoneRedundancy, observe_garage, worker_variables,
    };
}
mod reconciler_observe_databases {
    use holdfast_reconciler::observe::databases::read_one;
}
mod reconciler_observe_fetch {
    use holdfast_reconciler::observe::fetch::{Ask, Endpoint, Limits, observe_garage, worker_variables};
}
mod reconciler_observe_garage {
    use holdfast_reconciler::observe::garage::{
        BlockError, BlockErrors, Core, Database, GarageView, Health, History, HistoryStatus, HistoryVersion,
        Layout, LayoutParameters, NodeState, NotObserved, Partition, PeerView, Requests, Role, Silence,
        StagedChange, TableSizes, Tracker, Worker, WorkerState, ZoneRedundancy,
    };
}
mod reconciler_observe_judge {
    use holdfast_reconciler::observe::judge::{
        DatabaseFault, Disk, Lacking, Missed, MissedHow, Room, SILENT_AFTER, Unsettled, all_healthy,
        counted_errors, database_fault, effective_changes, has_room, is_clearly_smaller, is_healthy,
        is_heard, is_seen_up, is_up, lacking, missed_writes, notices_failed_writes, peers_missed, reporting,
        room, settled, settled_but_for, storage_nodes, way_to_settle,
    };
}
mod reconciler_observe_kubernetes {
    use holdfast_reconciler::observe::kubernetes::{
        KubernetesView, Stores, admin_address, admin_token, endpoints, load, read_identities,
        ready_condition, started_at,
    };
}
mod reconciler_observe_locality {
    use holdfast_reconciler::observe::locality::{Locality, Member, Site, among, locality};
}
mod reconciler_pace {
    use holdfast_reconciler::pace::{ACTIVE, AFTER_ACTION, AT_ONCE};
}
mod reconciler_pool {
    use holdfast_reconciler::pool::{
        Incarnation, Input, Memory, PoolStep, Settings, keep, secrets_to_read, step,
    };
}
mod reconciler_pool_clients {
    use holdfast_reconciler::pool::clients::{
        SERVES, Seen, Selection, Streak, can_leave, is_sent_to, is_unsure, plan, selection,
        wrong_with_database,
    };
}
mod reconciler_pool_compare {
    use holdfast_reconciler::pool::compare::{bytes, covers, has_texts, same_amount, same_map};
}
mod reconciler_pool_condition {
    use holdfast_reconciler::pool::condition::{
        Condition, PoolsCondition, Problem, from_problems, hindrance, is_failure, note_apart, note_ignored,
        note_outdated, note_small, other_hands, waiting,
    };
}
mod reconciler_pool_connect {
    use holdfast_reconciler::pool::connect::{Apart, apart, plan};
}
mod reconciler_pool_disks {
    use holdfast_reconciler::pool::disks::keep;
}
mod reconciler_pool_gate {
    use holdfast_reconciler::pool::gate::{is_from_template, is_gated, is_owned_by, plan, target_node};
}
mod reconciler_pool_identity {
    use holdfast_reconciler::pool::identity::{
        forget, has_a_past, incarnation, known, of_role, plan_record, public_address, replacement,
        succession, to_record, unread, zone,
    };
}
mod reconciler_pool_image {
    use holdfast_reconciler::pool::image::{is_before, keep, of_garage, started, was_started};
}
mod reconciler_pool_layout {
    use holdfast_reconciler::pool::layout::{desired, plan, unsettled};
}
mod reconciler_pool_lifecycle {
    use holdfast_reconciler::pool::lifecycle::{FILE, LONGEST, Note, put_off};
}
mod reconciler_pool_membership {
    use holdfast_reconciler::pool::membership::{
        MEMBER_LIMIT, Member, Members, POOL_LIMIT, Process, is_pool_pod, token_of,
    };
}
mod reconciler_pool_node_status {
    use holdfast_reconciler::pool::node_status::plan;
}
mod reconciler_pool_record {
    use holdfast_reconciler::pool::record::{Record, read_all};
}
mod reconciler_pool_render_config {
    use holdfast_reconciler::pool::render::config::{KEY, PoolConfig, pool, shared};
}
mod reconciler_pool_render_garage_toml {
    use holdfast_reconciler::pool::render::garage_toml::render;
}
mod reconciler_pool_render_labels {
    use holdfast_reconciler::pool::render::labels::{
        cluster, is_reserved, owner, pool, pool_selector, with_user,
    };
}
mod reconciler_pool_render_services {
    use holdfast_reconciler::pool::render::services::{api, disruption_budget, headless};
}
mod reconciler_pool_render_toml {
    use holdfast_reconciler::pool::render::toml::{Document, quoted};
}
mod reconciler_pool_render_workload {
    use holdfast_reconciler::pool::render::workload::{
        MARKERS, POSTPONE_LIFECYCLE, RESERVED_ENV, daemon_set,
    };
}
mod reconciler_pool_rolling {
    use holdfast_reconciler::pool::rolling::read;
}
mod reconciler_pool_secrets {
    use holdfast_reconciler::pool::secrets::{Mounted, Plan, Ready, SecretFile, plan, to_read};
}
mod reconciler_pool_site {
    use holdfast_reconciler::pool::site::{
        AskedImage, Logging, PodTemplate, Pool, Ports, SecretKey, SecretSources, ServiceInput, Settings,
        Site, TomlInput, Volume,
    };
}
mod reconciler_pool_spec {
    use holdfast_reconciler::pool::spec::{ClusterView, read};
}
mod reconciler_pool_speed {
    use holdfast_reconciler::pool::speed::{is_refilling, needs_variables, plan};
}
mod reconciler_pool_status {
    use holdfast_reconciler::pool::status::{ClusterPart, fill, is_ready, seconds, whole};
}
mod reconciler_pool_workers {
    use holdfast_reconciler::pool::workers::plan;
}
mod reconciler_pool_workloads {
    use holdfast_reconciler::pool::workloads::{budget, plan, pool_config, shared_config};
}
mod reconciler_proof {
    use holdfast_reconciler::proof::{
        Busy, Condition, Difference, EXPIRES_AFTER, Facts, GARAGE_START_SYNC_SECONDS, LaunchOutcome, Member,
        Merged, NodeFacts, PodFacts, PreviousCondition, REPAIRED_TABLES, Repair, Resync, Settings, Site,
        SiteRole, Spent, Step, Tables, Timings, Workers, after_launch, difference, has_expired, hold_down,
        is_same_database, merge, needs_block_errors, needs_databases, needs_metrics, needs_peer_views,
        next_look, step, topology_hash,
    };
}
mod reconciler_reading {
    use holdfast_reconciler::reading::{admin_address, admin_token, endpoints, load, read_identities};
}
mod reconciler_refill {
    use holdfast_reconciler::refill::{
        Condition, Facts, Judged, NewProcess, Pins, RefillStep, Said, Successor, Waits, Write, completed,
        is_answered, read, step,
    };
}
mod reconciler_replace_disk {
    use holdfast_reconciler::replace_disk::{Action, Decision, Work, decide};
}
mod reconciler_replace_disk_backend {
    use holdfast_reconciler::replace_disk::backend::{Disk, Disks, Objects, Preview, image, permissions};
}
mod reconciler_replace_disk_backend_claims {
    use holdfast_reconciler::replace_disk::backend::claims::Member;
}
mod reconciler_replace_disk_backend_claims_fresh {
    use holdfast_reconciler::replace_disk::backend::claims::fresh::{nodes, refusal};
}
mod reconciler_replace_disk_backend_claims_helper {
    use holdfast_reconciler::replace_disk::backend::claims::helper::{Nodes, check, spec};
}
mod reconciler_replace_disk_backend_claims_kept {
    use holdfast_reconciler::replace_disk::backend::claims::kept::{
        KeptVolume, ONE_COPY, State, are_set_aside, awaits_role, has_one_copy, is_on_a_host, is_retained,
        listed, mark_of, of_site, patch, record, record_of, reuse_warning, valid_proof,
    };
}
mod reconciler_replace_disk_backend_claims_plan {
    use holdfast_reconciler::replace_disk::backend::claims::plan::{
        ClaimAction, Found, Mounted, Stopped, bound_claim, mounted, not_created, step, volume_name,
    };
}
mod reconciler_replace_disk_backend_claims_supply {
    use holdfast_reconciler::replace_disk::backend::claims::supply::Supply;
}
mod reconciler_replace_disk_backend_disk {
    use holdfast_reconciler::replace_disk::backend::disk::{
        New, access, helper, is_out, on_metadata, require_unused, text,
    };
}
mod reconciler_replace_disk_backend_disk_aside {
    use holdfast_reconciler::replace_disk::backend::disk::aside::{Direction, directory, pod, task};
}
mod reconciler_replace_disk_backend_disk_swap {
    use holdfast_reconciler::replace_disk::backend::disk::swap::check;
}
mod reconciler_replace_disk_begin {
    use holdfast_reconciler::replace_disk::begin::{
        cancellation, check_nodes, first_write, has_another_identity, held_from_git, is_same_hold, plan,
        swapped_too_early, with_content,
    };
}
mod reconciler_replace_disk_case {
    use holdfast_reconciler::replace_disk::case::{
        Fault, hold_of, is_connected, is_off, node_of, other_down,
    };
}
mod reconciler_replace_disk_check {
    use holdfast_reconciler::replace_disk::check::{CONTAINER, name, pod, state};
}
mod reconciler_replace_disk_helper_pod {
    use holdfast_reconciler::replace_disk::helper_pod::{
        DEADLINE_SECONDS, Helper, State, assign, name, names,
    };
}
mod reconciler_replace_disk_helper_pod_script {
    use holdfast_reconciler::replace_disk::helper_pod::script::{command, prepare};
}
mod reconciler_replace_disk_helper_pod_spec {
    use holdfast_reconciler::replace_disk::helper_pod::spec::{CONTAINER, Helper, assign, copy, job, pod};
}
mod reconciler_replace_disk_helper_pod_state {
    use holdfast_reconciler::replace_disk::helper_pod::state::{State, container, no_image, trouble};
}
mod reconciler_replace_disk_helper_pod_task {
    use holdfast_reconciler::replace_disk::helper_pod::task::{Aside, COMMAND, REFUSAL, Restore, Step, Task};
}
mod reconciler_replace_disk_next {
    use holdfast_reconciler::replace_disk::next::{Consent, Next, answer, has_succeeded};
}
mod reconciler_replace_disk_requests {
    use holdfast_reconciler::replace_disk::requests::{
        content, hold, is_held, release, replace, store, verify, withdraw,
    };
}
mod reconciler_replace_disk_text {
    use holdfast_reconciler::replace_disk::text::{DETAIL, position, reason_of, subject, title};
}
mod reconciler_replace_disk_trial {
    use holdfast_reconciler::replace_disk::trial::{Trial, Tried, name};
}
mod reconciler_rollout {
    use holdfast_reconciler::rollout::{
        Condition, Copied, Facts, First, Member, NamedPod, Pending, PodName, Pools, Space, Step, Upgrade,
        is_overdue, step,
    };
}
mod reconciler_service {
    use holdfast_reconciler::service::{
        Input, Pairs, Said, ServiceStep, absent, held, keep, left_alone, live, looked_at, pair_of, step,
        subject, with_members,
    };
}
mod reconciler_service_live {
    use holdfast_reconciler::service::live::{Pairs, fetch};
}
mod reconciler_serviced {
    use holdfast_reconciler::serviced::{Input, Pairs, absent, is_gone, left_alone, with_members};
}
mod reconciler_serviced_live {
    use holdfast_reconciler::serviced::live::{Pairs, fetch};
}
mod reconciler_sim {
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::sim::{
        Alive, Event, FaultKind, Garage, GarageVersion, LaunchFault, Mutation, PassFault, Schedule,
        Violation, World, WriteFault, run, shrink,
    };
}
mod reconciler_sim_garage {
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::sim::garage::{
        Alive, FIRST_REPAIR, Fault, FaultKind, Garage, GarageVersion, ITEMS, Layout, Node, RepairRun, Set,
        identity,
    };
}
mod reconciler_sim_invariants {
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::sim::invariants::{Broken, check_garage, check_launch, check_step};
}
mod reconciler_sim_mutation {
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::sim::mutation::Mutation;
}
mod reconciler_sim_observe {
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::sim::observe::{ReadFault, observe, spare_lists};
}
mod reconciler_sim_pools {
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::sim::pools::{
        DAEMON_SET_UID, Disk, NAME, NAMESPACE, UID, World, cluster, id, now,
    };
}
mod reconciler_sim_rng {
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::sim::rng::Rng;
}
mod reconciler_sim_schedule {
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::sim::schedule::{Event, Schedule, Violation, run, shrink};
}
mod reconciler_sim_timed {
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::sim::timed::Looks;
}
mod reconciler_sim_world {
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::sim::world::{Launch, LaunchFault, PassFault, World, WriteFault, time};
}
mod reconciler_status {
    use holdfast_reconciler::status::{
        AfterConflict, NODES_INTERVAL, Parts, StatusWrite, after_conflict, merge_conditions, plan,
        was_changed_by_another,
    };
}
mod terminal_shell {
    use holdfast_terminal::shell::quote;
}
mod webhook {
    use holdfast_webhook::{
        CLUSTER_PATH, CONVERT_PATH, CertSlot, Config, Error, KubeLookups, Lookups, NODE_PATH, NoLookups,
        Place, Places, Readiness, SPANS, Server, listen, member, serve,
    };
}

/// The other released modules. `tests/public-api.sh` compares their items, which it cannot do for a `#[doc(hidden)]` module or for a
/// re-export from another crate.
mod modules {
    use holdfast_alone::{observation as _, replace as _};
    use holdfast_crds::buckets::names as _;
    use holdfast_crds::factor::fit as _;
    use holdfast_crds::names::annotation::volume as _;
    use holdfast_crds::names::{buckets as _, previous as _};
    use holdfast_crds::rebuild::check as _;
    use holdfast_crds::removal::fit as _;
    use holdfast_crds::{
        claims as _, content as _, destructive as _, federation as _, gateways as _, health as _,
        operation as _, placement as _, replace_disk as _, rpc_secret as _, schedule as _, shell as _,
        snapshots as _, start as _, support as _,
    };
    use holdfast_reconciler::controllers::{buckets as _, cluster as _};
    use holdfast_reconciler::garage::{ledger as _, missing_blocks as _};
    use holdfast_reconciler::maintenance::member::live as _;
    use holdfast_reconciler::maintenance::refill::swap as _;
    use holdfast_reconciler::maintenance::{hold as _, live as _};
    use holdfast_reconciler::observe::evaluate as _;
    use holdfast_reconciler::pool::render::{engine as _, pod as _};
    use holdfast_reconciler::pool::speed::single as _;
    use holdfast_reconciler::refill::swap as _;
    use holdfast_reconciler::service::hold as _;
    use holdfast_reconciler::service::member::live as _;
    use holdfast_reconciler::service::refill::swap as _;
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::sim::claims as _;
    use holdfast_reconciler::site::render::{
        config as _, engine as _, garage_toml as _, labels as _, pod as _, services as _, toml as _,
    };
    use holdfast_reconciler::site::speed::single as _;
    use holdfast_reconciler::site::{
        clients as _, compare as _, condition as _, eviction as _, identity as _, image as _, layout as _,
        lifecycle as _, model as _, record as _, recovery as _, secrets as _, spec as _, status as _,
    };
    #[cfg(feature = "simulation")]
    use holdfast_reconciler::testing::sim::{
        claims as _, garage as _, invariants as _, mutation as _, observe as _, pools as _, rng as _,
        schedule as _, timed as _, world as _,
    };
    use holdfast_reconciler::{
        admission as _, content as _, health as _, load as _, operate as _, requeue as _, site_plan as _,
    };
    use holdfast_terminal::{
        buckets as _, code as _, disks as _, nodes as _, progress as _, screen as _, style as _,
    };
}
