#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
//! What lint decides from the whole input: blockers, grants, duplicates, and files that must be rendered first.

use std::fmt::Write as _;

use rstest::rstest;

use super::*;
use crate::text::manifest::read;

const ID: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";
const ADMIN: &str = "admin: {adminTokenSecretRef: {name: admin, key: token}}";
const SITE: &str = "clusterRef: {name: site, namespace: objects}";

/// `name` is `NAMESPACE/NAME`, or only a name.
fn object(kind: &str, name: &str, spec: &str) -> String {
    let version = if kind == "GarageCluster" { "v1beta2" } else { "v1beta1" };
    let metadata = match name.split_once('/') {
        Some((namespace, name)) => format!("{{name: '{name}', namespace: '{namespace}'}}"),
        None => format!("{{name: '{name}'}}"),
    };
    format!(
        "---\napiVersion: garage.rajsingh.info/{version}\nkind: {kind}\nmetadata: {metadata}\nspec: {{{spec}}}\n"
    )
}

fn site_with(storage: &str, more: &str) -> String {
    let spec = format!("{ADMIN}, storage: {{metadataAutoSnapshotInterval: 6h, {storage}}}, {more}");
    object("GarageCluster", "objects/site", &spec)
}

fn site(more: &str) -> String {
    site_with("", more)
}

fn bucket(name: &str, more: &str) -> String {
    object("GarageBucket", name, &format!("{SITE}, {more}"))
}

fn key(name: &str, more: &str) -> String {
    object("GarageKey", name, &format!("{SITE}, {more}"))
}

fn grant(name: &str, from: &str, to: &str) -> String {
    let spec = format!("from: [{{kind: GarageKey, {from}}}, {{kind: GarageBucket, {from}}}], to: [{to}]");
    object("GarageReferenceGrant", name, &spec)
}

fn node(name: &str, claim: &str, more: &str) -> String {
    let storage = format!("storage: {{data: {{existingClaim: '{claim}'}}}}");
    object(
        "GarageNode",
        name,
        &format!("clusterRef: {{name: site}}, zone: a, capacity: 1Ti, {storage}, {more}"),
    )
}

fn annotated(object: &str, annotation: &str) -> String {
    object.replace("metadata: {", &format!("metadata: {{annotations: {{{annotation}}}, "))
}

fn flux(spec: &str) -> String {
    format!(
        "{{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {{name: site}}, spec: {{{spec}}}}}"
    )
}

fn files(files: &[(&str, &str)], origin: Origin, live: &dyn Live) -> Outcome {
    let source = |(name, text): &(&str, &str)| Source {
        name: (*name).to_owned(),
        path: Some(format!("/repository/{name}").into()),
        text: (*text).to_owned(),
        origin,
    };
    lint_all(&files.iter().map(source).collect::<Vec<_>>(), live)
}

fn one(text: &str) -> Outcome {
    files(&[("f.yaml", text)], Origin::Named, &Offline)
}

/// `LEVEL RULE` of each finding, then `? RULES` of what is unchecked.
fn brief(outcome: &Outcome) -> Vec<String> {
    let findings = outcome.findings.iter().map(|it| format!("{} {}", it.level().word(), it.finding.rule));
    findings.chain(outcome.unchecked.iter().map(|it| format!("? {}", it.rules))).collect()
}

#[track_caller]
fn expect(outcome: &Outcome, expected: &[&str], words: &str) {
    let text = outcome.to_text();
    assert_eq!(brief(outcome), expected, "{text}");
    assert!(text.contains(words), "no {words:?} in\n{text}");
}

#[rstest]
#[case(site(""), &[], "0 errors, 0 warnings")]
#[case(site("gateway: {replicas: 2}"), &[], "0 errors, 0 warnings")]
#[case(site("gateway: {rpcPublicAddr: 'a:3901'}"), &["blocker V40"], "0 errors, 1 blocker, 0 warnings")]
#[case(site("logging: {journald: true}"), &["warning V40"], "journald")]
#[case::generated_token(site("").replace(ADMIN, "zone: a"), &[], "")]
#[case::misspelled_kind(object("GarageBuckett", "data", SITE), &["error unknown kind"], "did you mean GarageBucket?")]
#[case::invented_kind(object("GarageUser", "data", SITE), &["error unknown kind"], "GarageReferenceGrant")]
#[case::cycle(annotated(&node("objects/a", "a", ""), "garage.rajsingh.info/cycle: 'true'"), &["warning unsupported", "? V27"], "replace-disk")]
#[case::forced_by_flux(annotated(&site(""), "kustomize.toolkit.fluxcd.io/force: Enabled"), &["warning force"], "deletes")]
#[case::not_forced(annotated(&site(""), "kustomize.toolkit.fluxcd.io/force: disabled"), &[], "")]
#[case::forced_by_argo(annotated(&key("objects/a", ""), "argocd.argoproj.io/sync-options: 'Replace=true, Force=true'"), &["warning force"], "deletes")]
#[case::forced_kustomization(flux("force: true"), &["warning force"], "spec.force")]
#[case::plain_kustomization(flux("force: false"), &[], "")]
#[case(site("").replace(ADMIN, "admin: '${ADMIN}'"), &["? placeholder"], "")]
#[case(key("objects/", "secretTemplate: {name: s3}"), &["blocker name"], "metadata.name is missing")]
#[case(object("GarageReplication", "offsite", ""), &["blocker unsupported"], "backup")]
#[case(object("GarageAdminToken", "token", ""), &["warning unsupported"], "")]
#[case(bucket("objects/data", "").replace("name: 'data'", "name: data, labels: {garage.rajsingh.info/cosi-managed: 'true'}"), &["blocker unsupported"], "COSI")]
#[case(site("database: {engine: fjall}"), &["blocker engine"], "no proof")]
#[case(site("image: 'garage:v1.3.0'"), &["blocker Garage version"], "2.0.0")]
#[case(site("image: 'garage:v3.0.0-beta1'"), &["warning Garage version"], "not tested")]
#[case(site("image: '${IMAGE:=garage:v1.3.0}'"), &[], "")]
#[case(site("image: 'garage:v2.3.0'"), &[], "")]
#[case(site("image: 'garage:v2.3.0', discovery: {consul: {enabled: true}}"), &["blocker Garage version"], "crashes")]
#[case(site("image: 'garage:v2.4.0', discovery: {kubernetes: {enabled: true}}"), &["blocker Garage version"], "crashes")]
#[case(site("image: 'garage:v2.4.0', discovery: {kubernetes: {enabled: false}}"), &[], "")]
#[case(site("image: 'garage:v2.5.0', discovery: {kubernetes: {enabled: true}}"), &[], "")]
#[case(site("discovery: {consul: {enabled: true}}") + &node("objects/n", "c", "image: 'garage:v2.4.0'"), &["blocker Garage version", "? V27"], "crashes")]
fn a_blocker_is_told_from_a_warning(#[case] text: String, #[case] expected: &[&str], #[case] words: &str) {
    let outcome = one(&text);
    expect(&outcome, expected, words);
    assert_eq!(outcome.is_blocked(), expected.iter().any(|it| it.starts_with("blocker")));
    assert_eq!(outcome.failed(), expected.iter().any(|it| it.starts_with("error")));
}

#[test]
fn json_shows_a_blocker_as_a_warning_with_one_more_field() {
    let text = site("gateway: {replicas: 51}, logging: {journald: true}");
    let mut json: serde_json::Value = serde_json::from_str(&one(&text).to_json()).unwrap();
    let findings = json["findings"].as_array_mut().unwrap().iter_mut();
    let flags: Vec<_> = findings.map(|it| it.as_object_mut().unwrap().remove("blocker").unwrap()).collect();
    assert_eq!(flags, [true, false]);
    assert_eq!(json["findings"][0]["severity"], "warning");
    assert_eq!(json, serde_json::to_value(lint("f.yaml", &text, &Offline)).unwrap());
}

#[test]
fn every_request_for_garage_operator_is_named() {
    let with = |key: &str| {
        one(&site("")
            .replace("name: 'site'", &format!("name: site, annotations: {{garage.rajsingh.info/{key}: x}}")))
    };
    for request in crate::names::ONE_SHOT {
        expect(&with(request), &["warning unsupported"], request);
    }
    expect(&with("purge-cluster-layout"), &["blocker unsupported"], "starts no operation");
}

#[test]
fn a_gateway_is_not_told_to_remove_its_peers() {
    let with = |more: &str| {
        one(&object("GarageCluster", "edge", &format!("connectTo: {{bootstrapPeers: ['a@b:3901']}}, {more}")))
    };
    expect(&with("gateway: {replicas: 2}"), &["blocker V40"; 3], "spec.connectTo.adminApiEndpoint");
    expect(&with(""), &["warning V40"], "only gateways");
}

#[test]
fn v1alpha1_gets_every_change_at_once() {
    let old = |text: String| one(&text.replace("v1beta1", "v1alpha1").replace("v1beta2", "v1alpha1"));
    let outcome = old(key("objects/app", "bucketPermissions: [{bucketRef: data, read: true}]"));
    expect(&outcome, &["error version", "error schema"], "write {name: \"data\"}");
    assert!(outcome.to_text().contains("0.7.5 or newer"));
    let outcome = old(site("").replace("admin: {admin", "admin: {enabled: true, admin"));
    expect(&outcome, &["error version", "warning unknown field"], "always on; remove the field");
}

#[rstest]
#[case(site("replication: {factor: 5}"), &["blocker members"])]
#[case(site_with("replicas: 5", "replication: {factor: 5}"), &[])]
#[case(site_with("replicas: '${COUNT}'", "replication: {factor: 5}"), &["? placeholder"])]
#[case(site_with("replicas: 1", "replication: {factor: '${FACTOR}'}"), &["? placeholder"])]
#[case(site_with("replicas: 1", "layoutManagement: {siteRole: Follower}"), &[])]
#[case(site_with("replicas: 1", "remoteClusters: [{name: b, zone: b, connection: {adminApiEndpoint: 'http://b'}}]"), &[])]
#[case(site_with("replicas: 1", "network: {bootstrapPeers: ['a@b:3901']}"), &["warning members"])]
#[case(site_with("replicas: 2", "") + &node("objects/extra", "c", ""), &["? V27"])]
#[case(site_with("replicas: 2", "") + &node("objects/site-storage-1", "c", ""), &["blocker members", "? V27"])]
#[case(site_with("replicas: 2", "") + &node("other/extra", "c", ""), &["blocker members", "? V27"])]
#[case(site("layoutPolicy: Manual"), &[])]
#[case(site("layoutPolicy: Manual") + &node("objects/only", "c", ""), &["warning members", "? V27"])]
fn a_factor_needs_as_many_members(#[case] text: String, #[case] expected: &[&str]) {
    expect(&one(&text), expected, "");
}

#[test]
fn a_site_without_a_snapshot_interval_is_named() {
    let without = |more| one(&site(more).replace("metadataAutoSnapshotInterval: 6h, ", ""));
    expect(&without(""), &["? snapshots"], "set spec.storage.metadataAutoSnapshotInterval to 6h");
    expect(&without("replication: {factor: 1}"), &["warning snapshots"], "loses every object");
}

#[test]
fn buckets_and_keys_are_compared_with_their_cluster() {
    let expiring = bucket("objects/data", "lifecycle: {rules: [{id: old, expirationDays: 7}]}");
    expect(&one(&(site("image: 'garage:v2.2.0'") + &expiring)), &["warning Garage version"], "2.3.0");
    expect(&one(&(site("image: 'garage:v2.3.0'") + &expiring)), &[], "");

    let handle = |more: &str| {
        object(
            "GarageCluster",
            "objects/site",
            &format!("connectTo: {{adminApiEndpoint: 'http://nas:3903', {more}}}"),
        )
    };
    let (derived, imported) =
        (key("objects/app", ""), key("objects/app", "importKey: {secretRef: {name: old}}"));
    expect(&one(&(handle("") + &derived)), &["blocker derived key"], "rpcSecretRef");
    expect(&one(&(handle("") + &imported)), &[], "");
    expect(&one(&(handle("rpcSecretRef: {name: rpc, key: rpc}") + &derived)), &[], "");
    // A site finds its keys again by the evidence in Garage.
    expect(&one(&(site("") + &derived)), &[], "");
}

const APPS: &str = "namespace: apps";
const TEAM: &str = "namespaceSelector: {matchLabels: {team: a}}";
const CLUSTER: &str = "{kind: GarageCluster}";
const ALL_BUCKETS: &str = "allBuckets: {read: true}";
const UNDECIDED: &[&str] = &["? B3, B4, B5"];

#[rstest]
#[case(key("apps/app", ""), UNDECIDED)]
#[case(key("apps/app", "") + &grant("objects/g", APPS, CLUSTER), &[])]
#[case(key("apps/app", "") + &grant("other/g", APPS, CLUSTER), UNDECIDED)]
#[case(key("apps/app", "") + &grant("g", APPS, CLUSTER), UNDECIDED)]
#[case(key("app", "") + &grant("objects/g", APPS, CLUSTER), UNDECIDED)]
#[case(key("web/app", "") + &grant("objects/g", APPS, CLUSTER), &["warning B3"])]
#[case(key("web/app", "") + &grant("objects/g", "namespace: '${APP}'", CLUSTER), &["? B3, B4, B5", "? placeholder"])]
#[case(grant("objects/g", "namespace: '${APP}'", CLUSTER), &["? placeholder"])]
#[case(key("apps/app", "") + &grant("objects/g", TEAM, CLUSTER), UNDECIDED)]
#[case(key("apps/app", "") + &grant("objects/g", TEAM, CLUSTER) + "---\n{apiVersion: v1, kind: Namespace, metadata: {name: apps, labels: {team: a}}}", &[])]
#[case(key("apps/app", ALL_BUCKETS) + &grant("objects/g", APPS, CLUSTER), &["blocker B4"])]
#[case(key("apps/app", ALL_BUCKETS) + &grant("objects/g", APPS, "{kind: GarageCluster, bucketScope: Cluster}"), &[])]
#[case(key("apps/app", ALL_BUCKETS) + &grant("objects/g", APPS, "{kind: GarageCluster, bucketScope: '${SCOPE}'}"), &["? B3, B4, B5", "? placeholder"])]
#[case(key("apps/app", ALL_BUCKETS) + &grant("g", APPS, CLUSTER), &["warning B4"])]
#[case(key("app", ALL_BUCKETS) + &grant("objects/g", APPS, CLUSTER), &["warning B4"])]
#[case(bucket("apps/data", &format!("bucketId: {ID}")) + &grant("objects/g", APPS, ""), &["blocker B4"])]
#[case(bucket("apps/data", &format!("bucketId: {ID}")) + &grant("objects/g", APPS, &format!("{{kind: GarageCluster, bucketIds: [{ID}]}}")), &["? B5"])]
#[case(key("apps/app", "bucketPermissions: [{globalAlias: data, read: true}]") + &grant("objects/g", APPS, ""), &["warning B4"])]
#[case(key("apps/app", "bucketPermissions: [{globalAlias: data, read: true}]") + &grant("objects/g", APPS, "") + &bucket("objects/data", ""), &[])]
fn the_grants_of_the_input_decide_what_they_can(#[case] text: String, #[case] expected: &[&str]) {
    let outcome = one(&text);
    expect(&outcome, expected, "");
    // Neither the order nor the file matters.
    let mut documents: Vec<_> = text.split("---\n").map(|document| ("f.yaml", document)).collect();
    documents.reverse();
    let (mut apart, mut together) =
        (brief(&files(&documents, Origin::InDirectory, &Offline)), brief(&outcome));
    apart.sort();
    together.sort();
    assert_eq!(apart, together);
}

/// A cluster that has these grants, and this key.
struct Granting(String, Option<String>);

impl Live for Granting {
    fn cluster(&self, _: &str, _: &str) -> Fact<Option<String>> {
        Fact::Known(None)
    }
    fn node(&self, _: &str, _: &str) -> Fact<Option<String>> {
        Fact::Known(None)
    }
    fn members(&self, _: &str, _: &str) -> Fact<Vec<StoredMember>> {
        Fact::Unknown("the cluster does not permit reading it".into())
    }
    fn stored(&self, kind: &str, _: &str, _: &str) -> Fact<Option<String>> {
        let json = |text: &String| read(text).1.remove(0).content.unwrap().to_value().to_string();
        Fact::Known(self.1.as_ref().filter(|_| kind == "GarageKey").map(json))
    }
    fn list(&self, kind: &str, _: Option<&str>) -> Fact<Vec<String>> {
        let all = read(&self.0).1.into_iter().map(|document| document.content.unwrap().to_value());
        Fact::Known(all.filter(|object| object["kind"] == kind).map(|object| object.to_string()).collect())
    }
}

#[test]
fn with_a_cluster_the_grants_of_the_input_replace_the_stored_ones() {
    let app = key("apps/app", ALL_BUCKETS);
    let (narrow, wide) = (
        grant("objects/g", APPS, CLUSTER),
        grant("objects/g", APPS, "{kind: GarageCluster, bucketScope: Cluster}"),
    );
    let against = |stored: &str, has_key: bool, grant: &str| {
        let live = Granting(stored.to_owned(), has_key.then(|| app.clone()));
        files(&[("f.yaml", &format!("{grant}{app}"))], Origin::Named, &live)
    };
    expect(&against(&wide, true, &wide), &[], "");
    expect(&against(&wide, true, &narrow), &["blocker B4"], "bucketScope");
    // Admission accepts a problem that the stored object has too.
    expect(&against(&narrow, true, ""), &["blocker B4"], "bucketScope");
    expect(&against(&narrow, true, &wide), &[], "");
    expect(&against("", false, &wide), &[], "");
    let selecting =
        wide.replace(APPS, TEAM) + "---\n{kind: Namespace, metadata: {name: apps, labels: {team: a}}}";
    expect(&against(&selecting, false, ""), &[], "");
    expect(&against(&selecting.replace("name: apps", "name: web"), false, ""), &["blocker B3"], "");
    expect(&against("", false, ""), &["blocker B3"], "name: site}]\n");
}

#[test]
fn an_open_question_is_one_line_and_never_asks_to_apply_again() {
    let outcome = one(&(node("objects/a", "a", "") + &node("objects/b", "b", "")));
    expect(
        &outcome,
        &["? V27", "? V27"],
        "objects/a and 1 more: V27 needs live state: whether a claim belongs to one member\n",
    );
    assert_eq!(outcome.to_text().lines().count(), 2);
    let outcome =
        files(&[("f.yaml", &node("objects/a", "a", ""))], Origin::Named, &Granting(String::new(), None));
    expect(&outcome, &["? V27"], "one member (the cluster does not permit reading it)\n");
}

#[rstest]
#[case(bucket("objects/data", ""), bucket("objects/other", "globalAlias: data"), true)]
#[case(bucket("objects/data", ""), bucket("objects/other", "globalAlias: data").replace("site", "nas"), false)]
#[case(bucket("objects/data", ""), bucket("objects/data", ""), false)]
#[case(
    bucket("objects/one", "globalAlias: '${NAME}'"),
    bucket("objects/two", "globalAlias: '${NAME}'"),
    false
)]
#[case(bucket("objects/one", &format!("bucketId: {ID}")), bucket("objects/two", &format!("bucketId: {ID}")), true)]
#[case(key("objects/app", ""), key("objects/other", "secretTemplate: {name: app}"), true)]
#[case(key("objects/app", ""), key("apps/other", "secretTemplate: {name: app}"), false)]
#[case(key("app", ""), key("other", "secretTemplate: {name: app}"), true)]
#[case(
    key("objects/a", "importKey: {secretRef: {name: s}}"),
    key("objects/b", "importKey: {secretRef: {name: s}}"),
    true
)]
#[case(
    key("objects/a", "importKey: {secretRef: {name: s}}"),
    key("objects/b", "importKey: {secretRef: {name: s}, accessKeyIdKey: b}"),
    false
)]
#[case(node("objects/a", "disk", ""), node("objects/b", "disk", ""), true)]
#[case(node("objects/a", "disk", ""), node("objects/b", "metadata-a-0", ""), true)]
#[case(node("objects/a", "disk", ""), node("other/b", "disk", ""), false)]
fn two_objects_cannot_share_a_name_a_key_or_a_claim(
    #[case] first: String,
    #[case] second: String,
    #[case] is_shared: bool,
) {
    let outcome = files(&[("a.yaml", &first), ("b.yaml", &second)], Origin::Named, &Offline);
    let found: Vec<_> =
        outcome.findings.iter().map(|it| (it.level().word(), &*it.finding.rule, &*it.finding.file)).collect();
    assert_eq!(
        found,
        Vec::from_iter(is_shared.then_some(("blocker", "duplicate", "b.yaml"))),
        "{}",
        outcome.to_text()
    );
    assert_eq!(outcome.to_text().contains("at a.yaml:2 also uses"), is_shared);
}

#[test]
fn objects_without_a_namespace_share_one_only_within_a_directory() {
    let apart = |first: &str, second: &str| {
        let outcome = files(&[("a/f.yaml", first), ("b/f.yaml", second)], Origin::InDirectory, &Offline);
        outcome.findings.iter().map(|it| it.level().word()).collect::<Vec<_>>()
    };
    assert_eq!(
        apart(&key("a", "secretTemplate: {name: s3}"), &key("b", "secretTemplate: {name: s3}")),
        [""; 0]
    );
    assert_eq!(apart(&bucket("one", "globalAlias: data"), &bucket("two", "globalAlias: data")), ["warning"]);
}

#[test]
fn a_reference_to_nothing_in_the_input_is_named() {
    let app = |name: &str| {
        key("objects/app", &format!("bucketPermissions: [{{bucketRef: {{name: '{name}'}}, read: true}}]"))
    };
    let photos = bucket("objects/photos", "");
    expect(&one(&(app("photos") + &photos)), &[], "");
    expect(&one(&(app("${APP}") + &photos)), &["? placeholder"], "");
    expect(&one(&(app("photso") + &photos)), &["warning reference"], "did you mean \"photos\"?");
    expect(&one(&app("photos")), &["? reference"], "");
    let shared = bucket("objects/photos", "keyPermissions: [{keyRef: {name: ap}, read: true}]");
    expect(
        &one(&(shared + &key("objects/app", ""))),
        &["warning reference"],
        "spec.keyPermissions names GarageKey",
    );
    let live = files(&[("f.yaml", &app("photos"))], Origin::Named, &Granting(String::new(), None));
    expect(&live, &["warning reference"], "neither in the input nor in the cluster");
}

#[rstest]
#[case("patches: [{path: ./patch.yaml}]")]
#[case("patchesStrategicMerge: [../overlay/patch.yaml]")]
fn a_base_and_its_patch_are_not_taken_for_whole_objects(#[case] kustomization: &str) {
    let base = object("GarageCluster", "objects/site", "storage: {replicas: 1}")
        + &node("objects/extra", "disk", "").replace("existingClaim: 'disk'", "size: 1Ti");
    let patch =
        object("GarageNode", "objects/extra", "tags: null, storage: {data: {storageClassName: fast}}")
            + &object("GarageCluster", "objects/site", &format!("{ADMIN}, storage: {{replicas: 3}}"));
    let with = |patch: &str, kustomization: &str| {
        let all = [
            ("base/site.yaml", &*base),
            ("overlay/kustomization.yaml", kustomization),
            ("overlay/patch.yaml", patch),
        ];
        files(&all, Origin::InDirectory, &Offline)
    };
    expect(&with(&patch, kustomization), &["warning render"; 4], "kustomize build");
    assert!(with(&patch, "resources: [patch.yaml]").failed());
    // What a patch sets is still checked.
    assert!(with(&patch.replace("replicas: 3", "replicas: three"), kustomization).failed());
}

#[rstest]
#[case("patches: [{target: {kind: GarageCluster}, patch: '[]'}]", "warning render")]
#[case("patches: [{patch: '{kind: GarageCluster, metadata: {name: site}}'}]", "warning render")]
#[case("replacements: [{targets: [{select: {kind: GarageCluster, name: site}}]}]", "warning render")]
#[case("patches: [{target: {kind: GarageCluster, name: other}, patch: '[]'}]", "blocker V40")]
#[case("patches: [{target: {kind: Deployment}, patch: '[]'}]", "blocker V40")]
fn only_the_target_of_a_patch_is_a_base(#[case] kustomization: &str, #[case] expected: &str) {
    // Edge gateways without their admin token.
    let base = object(
        "GarageCluster",
        "objects/site",
        "gateway: {replicas: 1}, connectTo: {clusterRef: {name: store}}",
    );
    let all = [("site.yaml", &*base), ("kustomization.yaml", kustomization)];
    expect(&files(&all, Origin::InDirectory, &Offline), &[expected], "");
}

#[rstest]
#[case("{{- if .Values.enabled }}\napiVersion: v1\nkind: Secret\n{{- end }}\n---\nname: {{ .Release.Name }}\n", &["error render"], "helm template")]
#[case("apiVersion: v1\nkind: Secret\nmetadata:\n  name: {{ name }}\n", &["error render"], "template")]
#[case(&site("zone: '{{ .Values.zone }}'"), &["warning render"], "helm template")]
#[case(&(site("zone: '{{ $labels.zone }}'") + "---\na: b\n  c: d\n"), &["error syntax"], "")]
#[case(&site("$patch: merge"), &["warning render"], "Kustomize patch")]
#[case("- {op: remove, path: /spec/zone}\n", &["blocker render"], "kustomize build")]
#[case("apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n", &["blocker render"], "kustomize build")]
#[case("metadata_dir = \"/meta\"\n\n[s3_api]\ns3_region = \"garage\"\n", &["error no manifest"], "TOML")]
#[case("[admin]\napi_bind_addr = \"[::]:3903\"\n", &["error no manifest"], "TOML")]
#[case("services:\n  garage: {image: garage}\n", &["error no manifest"], "apiVersion and kind")]
#[case("# nothing\n", &["blocker no manifest"], "no Kubernetes object")]
#[case("{apiVersion: v1, kind: List, items: []}", &[], "")]
fn a_file_that_is_not_yet_a_manifest_says_so(
    #[case] text: &str,
    #[case] expected: &[&str],
    #[case] words: &str,
) {
    expect(&one(text), expected, words);
}

#[test]
fn a_directory_may_contain_other_files() {
    let all = [("site.yaml", &*site("")), ("values.yaml", "replicas: 3\n"), ("empty.yaml", "")];
    expect(&files(&all, Origin::InDirectory, &Offline), &[], "");
    expect(&files(&all[1..], Origin::InDirectory, &Offline), &["blocker no manifest"], "");
    let pasted = bucket("objects/data", "").replace(": ", ":\u{a0}");
    expect(
        &files(&[all[0], ("b.yaml", &pasted)], Origin::InDirectory, &Offline),
        &["error syntax"],
        "one string",
    );
}

#[test]
fn a_large_input_has_exactly_its_own_findings() {
    let mut text = site("");
    for index in 0..300 {
        let permissions = format!("bucketPermissions: [{{globalAlias: data-{index}, read: true}}]");
        let _ = write!(
            text,
            "{}{}{}",
            grant(&format!("objects/g-{index}"), &format!("namespace: app-{index}"), CLUSTER),
            bucket(&format!("app-{index}/data"), &format!("globalAlias: data-{index}")),
            key(&format!("app-{index}/app"), &permissions)
        );
    }
    text += &bucket("objects/data-7", "");
    expect(&one(&text), &["blocker duplicate"], "GarageBucket app-7/data");
}
