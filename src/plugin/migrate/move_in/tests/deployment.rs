//! A Garage that a Deployment runs.

use super::*;

const POD: &str = "garage-5d9c-x7k2p";

/// One healthy Pod that has both directories on one claim, and its secrets in the file.
fn deployment() -> Facts {
    let mut facts = chart();
    let labels = json!({label::APP_NAME: "garage", label::APP_INSTANCE: "garage"});
    let mounts = [
        ("store", "/mnt/meta", "meta"),
        ("store", "/mnt/data", "data"),
        ("config", "/etc/garage.toml", "garage.toml"),
    ]
    .map(|(name, path, below)| json!({"name": name, "mountPath": path, "subPath": below}));
    let pod = json!({
        "containers": [{"name": "app", "image": "dxflrs/garage:v2.1.0", "volumeMounts": mounts}],
        "volumes": [{"name": "config", "configMap": {"name": "config"}}, {"name": "store", "persistentVolumeClaim": {"claimName": "store"}}],
    });
    let template = json!({"metadata": {"labels": labels}, "spec": pod});
    let spec = json!({"replicas": 1, "strategy": {"type": "Recreate"}, "selector": {"matchLabels": labels}, "template": template});
    (facts.kind, facts.object) =
        (Controller::Deployment, Some(object("Deployment", "garage", json!({"spec": spec}))));
    let mut answer = facts.answers["garage-0"].clone().unwrap();
    answer.layout.roles.truncate(1);
    facts.answers = [(POD.to_owned(), Ok(answer))].into();
    facts.objects.retain(|it| it["kind"] != "Pod");
    let metadata = json!({"labels": {"pod-template-hash": "5d9c"}, "ownerReferences": [{"kind": "ReplicaSet", "name": "garage-5d9c"}]});
    let status = json!({"containerStatuses": [{"name": "app", "state": {"running": {}}}]});
    facts.objects.extend([
        object("Pod", POD, json!({"metadata": metadata, "spec": pod, "status": status})),
        object("ReplicaSet", "garage-5d9c", json!({"spec": {"template": template}})),
        object("PersistentVolumeClaim", "store", json!({})),
    ]);
    let toml = TOML.replace("= 3", "= 1").replace("__RPC_SECRET_REPLACE__", "7c");
    edit(&mut facts, "ConfigMap", "config", &json!({"data": {"garage.toml": toml}}));
    facts
}

/// Adds a copy of the Pod with these changes.
fn add_pod(facts: &mut Facts, changes: &Value) {
    facts.objects.push(object("Pod", "second", facts.get("Pod", POD).unwrap().clone()));
    edit(facts, "Pod", "second", changes);
}

fn moved() -> Facts {
    let mut facts = apply(deployment());
    let answer = stop(&mut facts, POD).unwrap();
    facts.objects.push(object(
        "Pod",
        "garage-node-0-0",
        json!({"metadata": {"labels": {label::API_SERVING: "true"}}}),
    ));
    facts.answers.insert("garage-node-0-0".to_owned(), answer);
    spec(&mut facts)["replicas"] = 0.into();
    facts
}

#[rstest]
#[case::sub_paths(json!([["/mnt/meta", "meta"], ["/mnt/data", "data"]]), ["meta", "data"])]
#[case::below_one_mount(json!([["/mnt/", null]]), ["meta", "data"])]
#[case::below_a_sub_path(json!([["/mnt", "apps/garage/"]]), ["apps/garage/meta", "apps/garage/data"])]
fn each_directory_keeps_its_place_on_the_claim(#[case] mounts: Value, #[case] expected: [&str; 2]) {
    let mut facts = deployment();
    let list = spec(&mut facts)["template"]["spec"]["containers"][0]["volumeMounts"].as_array_mut().unwrap();
    list.retain(|it| it["name"] != "store");
    list.extend(
        mounts
            .as_array()
            .unwrap()
            .iter()
            .map(|it| json!({"name": "store", "mountPath": it[0], "subPath": it[1]})),
    );
    let [metadata, data] = expected.map(|path| json!({"existingClaim": "store", "subPath": path}));
    let all = documents(&facts);
    assert_eq!((all.len(), &all[1]["spec"]["storage"]), (2, &json!({"metadata": metadata, "data": data})));
}

#[rstest]
#[case::ready(|_: &mut Facts| (), "scale deployment garage --replicas=0")]
#[case::evicted_earlier(|it: &mut Facts| add_pod(it, &json!({"status": {"phase": "Failed"}})), "--replicas=0")]
#[case::longer_name(|it: &mut Facts| {
    add_pod(it, &json!({"metadata": {"ownerReferences": [{"kind": "ReplicaSet", "name": "garage-ui-5d9c"}]}, "spec": {"volumes": null}}));
}, "--replicas=0")]
#[case::two_pods(|it: &mut Facts| add_pod(it, &json!({})), "has several Pods")]
#[case::other_user(|it: &mut Facts| add_pod(it, &json!({"metadata": {"ownerReferences": null}})), "uses claim store too")]
#[case::earlier_operator(|it: &mut Facts| edit(it, "StatefulSet", "garage-node-0", &json!({"spec": null})), "upgrade the operator")]
#[case::two_replicas(|it: &mut Facts| spec(it)["replicas"] = 2.into(), "has several Pods")]
#[case::rolling_update(|it: &mut Facts| spec(it)["strategy"]["type"] = "RollingUpdate".into(), "patch deployment garage")]
#[case::rollout(|it: &mut Facts| spec(it)["template"]["spec"]["priorityClassName"] = "new".into(), "finish or revert that rollout")]
#[case::other_directory(|it: &mut Facts| it.inventory.nodes[0]["spec"]["storage"]["data"]["subPath"] = "new".into(), "does not have the subPath")]
#[case::policy_deleted(|it: &mut Facts| drop(it.fence.pop()), "--deployment garage --name garage --print policies")]
fn its_pod_is_stopped_only_if_no_other_can_have_its_identity(
    #[case] change: fn(&mut Facts),
    #[case] words: &str,
) {
    let mut facts = apply(deployment());
    change(&mut facts);
    let (_, text) = run(&facts, Direction::Here);
    assert!(
        text.contains(words) && text.contains(&format!("Stop Pod {POD}")) == words.contains("--replicas"),
        "{text}"
    );
}

#[test]
fn it_is_removed_with_its_release_or_gets_its_pod_back() {
    let mut facts = moved();
    answers(&mut facts, add_tags);
    let release = json!({"meta.helm.sh/release-name": "garage", "meta.helm.sh/release-namespace": "objects"});
    facts.object.as_mut().unwrap()["metadata"]["annotations"] = release;
    // The list of all Deployments is read at another time.
    facts.inventory.bystanders.extend(facts.object.clone());
    spec(&mut facts)["strategy"]["type"] = "RollingUpdate".into();
    let (_, back) = run(&facts, Direction::Back);
    let order =
        ["patch deployment garage", "garage-node-0 --cascade", "scale deployment garage --replicas=1"]
            .map(|it| back.find(it));
    assert!(order[0].is_some() && order.is_sorted(), "{back}");

    spec(&mut facts)["strategy"] = json!({"type": "Recreate", "rollingUpdate": null});
    let (_, text) = run(&facts, Direction::Here);
    assert!(text.contains("Remove the release") && text.contains("delete deployment/garage"), "{text}");
}

#[test]
fn the_flag_for_the_other_kind_gets_the_right_one_as_its_answer() {
    let mut facts = deployment();
    facts.objects.extend(facts.object.take());
    facts.objects.push(object("StatefulSet", "postgres", json!({})));
    facts.kind = Controller::StatefulSet;
    assert_eq!(
        facts.has_other_kind().unwrap(),
        "garage is a Deployment, not a StatefulSet; use --deployment garage"
    );
    facts.name = "typo".to_owned();
    assert!(facts.has_other_kind().is_none() && facts.alternatives().starts_with("use --deployment garage."));
}

#[rstest]
#[case::own_line("admin_token = \"a-literal-token\" # new\r", true)]
#[case::after_a_comment("# admin_token = \"old\"\n  admin_token=\"a-literal-token\"", true)]
#[case::other_quotes("admin_token = 'a-literal-token'", false)]
#[case::escaped(r#"admin_token = "a-literal-tok\u0065n""#, false)]
fn a_secret_in_the_file_is_copied_by_a_command_if_that_finds_it(#[case] lines: &str, #[case] is_found: bool) {
    let mut facts = deployment();
    let (head, _) = TOML.split_once("admin =").unwrap();
    let toml = format!(
        "{}[admin]\napi_bind_addr = \"[::]:3903\"\n{lines}\n",
        head.replace("__RPC_SECRET_REPLACE__", "7c")
    );
    edit(&mut facts, "ConfigMap", "config", &json!({"data": {"garage.toml": toml}}));
    let (_, text) = run(&facts, Direction::Here);
    let command = text.lines().find(|it| it.contains("generic garage-own-admin-token")).unwrap();
    assert_eq!(command.contains("get configmap"), is_found, "{text}");
    if is_found {
        let script =
            format!(r#"kubectl() {{ if [ "$3" = get ]; then printf %s "$FILE"; else cat; fi; }}; {command}"#);
        let output =
            std::process::Command::new("sh").args(["-c", &script]).env("FILE", toml).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap(), "a-literal-token");
    }
}
