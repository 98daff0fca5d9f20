//! Derives the next steps from how far the move is. Pure.

use holdfast_crds::names::{ClusterId, GROUP, HAND_FIELD_MANAGER, label};
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::text::units::count;
use serde_json::Value;

use super::checks::{self, Uncopied};
use super::config::Config;
use super::facts::Facts;
use super::members::{self, Member};
use super::workload::{SECRETS, Source, Workload};
use super::{manifests, services};
use crate::migrate::checks::Findings;
use crate::migrate::installation::{GitOps, Installation, release};
use crate::migrate::inventory::{annotation, condition, is_deleted, label_of, name, namespace, text, title};
use crate::migrate::steps::{Instruction, Tools, step, word, words};
use crate::migrate::{Direction, Verdict, image};

/// The result of one run.
pub struct Report {
    pub verdict: Verdict,
    pub found: Findings,
    pub conclusion: String,
    pub steps: Vec<Instruction>,
    /// The manifests of the site, if they are known.
    pub manifests: Option<String>,
}

type Outcome = (Verdict, String, Vec<Instruction>);

fn blocked() -> Outcome {
    (Verdict::Blocked, "Do not continue yet. This command has changed nothing.".to_owned(), Vec::new())
}

fn waiting(steps: Vec<Instruction>) -> Outcome {
    (Verdict::Adopting, "Stop no other Pod yet. Run this command again in a minute.".to_owned(), steps)
}

fn next(steps: Vec<Instruction>) -> Outcome {
    (
        Verdict::Ready,
        "This command has changed nothing. Run these steps, and then run it again:".to_owned(),
        steps,
    )
}

pub fn report(facts: &Facts, tools: &Tools, direction: Direction) -> Report {
    let (mut found, mut manifests) = (Findings::default(), None);
    let outcome = match &facts.set {
        None => after_removal(facts, tools, direction),
        Some(set) => Workload::new(facts, set).and_then(|workload| {
            let config = workload.config();
            checks::version(&workload, config.as_ref().ok())?;
            let config = config?;
            // On the way back, a member can have neither a Pod nor a GarageNode.
            let roles =
                facts.garage().filter(|_| direction == Direction::Back).map_or(0, |it| it.layout.roles.len());
            let plan = Plan {
                facts,
                workload,
                config: &config,
                members: members::read(&workload, &config, roles)?,
                tools,
            };
            found.sites.push(plan.summary());
            Ok(if direction == Direction::Back {
                plan.back(&mut found)
            } else {
                plan.forward(&mut found, &mut manifests)
            })
        }),
    };
    let (verdict, conclusion, steps) = outcome.unwrap_or_else(|why| {
        found.blockers.push(format!("StatefulSet {}: {why}", facts.name));
        blocked()
    });
    Report { verdict, found, conclusion, steps, manifests }
}

fn delete_fence(facts: &Facts, tools: &Tools) -> Vec<String> {
    let delete = |it: &Value| {
        format!("{} delete {} {}", tools.kubectl(), text(&it["kind"]).to_lowercase(), word(name(it)))
    };
    facts.fence.iter().rev().map(delete).collect()
}

fn after_removal(facts: &Facts, tools: &Tools, direction: Direction) -> Result<Outcome, String> {
    let cluster = facts.cluster().ok_or_else(|| {
        format!(
            "it is gone, and so is GarageCluster {}; apply the manifests of one of them again",
            facts.site
        )
    })?;
    if direction == Direction::Back {
        return Err("it is gone, so there is no way back by this command".to_owned());
    }
    let is_proven =
        condition(cluster, ConditionType::FullyReplicated.as_str()).is_some_and(|it| it["status"] == "True");
    let verify = tools.plugin(&format!("verify -n {} {}", word(&facts.namespace), word(&facts.site)));
    let steps = [
        step(
            "Request a first proof. It also gives each node what it has missed during its restart.",
            Vec::from_iter((!is_proven).then_some(verify)),
        ),
        step(
            "Once no tool can create the StatefulSet again, remove the policy that refuses its Pods, also from Git.",
            delete_fence(facts, tools),
        ),
    ];
    Ok((
        Verdict::Complete,
        "The move is complete.".to_owned(),
        steps.into_iter().filter(|it| !it.commands.is_empty()).collect(),
    ))
}

struct Plan<'a> {
    facts: &'a Facts,
    workload: Workload<'a>,
    config: &'a Config,
    members: Vec<Member<'a>>,
    tools: &'a Tools,
}

impl Plan<'_> {
    fn kubectl(&self) -> String {
        self.tools.kubectl_in(&self.facts.namespace)
    }

    fn installation(&self) -> Installation<'_> {
        Installation::new(&self.facts.inventory, "garage", self.workload.set)
    }

    fn factor(&self) -> u64 {
        self.config.get("replication_factor").as_u64().unwrap_or_default()
    }

    fn summary(&self) -> String {
        let Facts { namespace, name, site, .. } = self.facts;
        let moved = self.members.iter().filter(|it| it.new.is_some()).count();
        let nodes = count(self.members.len(), "node");
        format!(
            "StatefulSet {namespace}/{name} has {nodes} and factor {}; GarageCluster {site} runs {moved} of them",
            self.factor()
        )
    }

    /// A command of Garage in the Pod of a member.
    fn garage(&self, member: &Member<'_>, arguments: &str) -> Option<String> {
        let process =
            self.facts.processes().into_iter().find(|it| Some(it.pod.as_str()) == member.pod().map(name))?;
        let command = words(
            ["exec", process.pod.as_str(), "-c", process.container.as_str(), "--", "/garage"]
                .into_iter()
                .chain(process.flags()),
        );
        Some(format!("{} {command} {arguments}", self.kubectl()))
    }

    fn forward(&self, found: &mut Findings, manifests: &mut Option<String>) -> Outcome {
        let Self { facts, workload, config, members, .. } = self;
        let mut spec = config.spec(found);
        workload.fill(&mut spec, found);
        let uncopied = checks::secrets(workload, config, &mut spec, found);
        services::check(workload, config, &mut spec, found);
        checks::objects(workload, config, members, found);
        checks::needs(workload, config, &spec, found);
        let waits = checks::garage(workload, members, found);
        *manifests = manifests::site(facts, &spec, members);
        manifests.iter().for_each(|text| checks::manifests(text, found));

        if members.iter().all(|it| it.node.is_none()) {
            found
                .blockers
                .extend(waits.iter().map(|why| format!("{why}; the move begins only with a healthy Garage")));
        }
        if !found.blockers.is_empty() {
            return blocked();
        }
        let is_applied =
            facts.fence.len() == 2 && facts.cluster().is_some() && members.iter().all(|it| it.node.is_some());
        let is_prepared = is_applied && uncopied.is_empty() && !facts.inventory.ours.is_empty();
        if !is_prepared && (manifests.is_some() || is_applied) {
            return next(self.prepare(&spec, &uncopied, is_applied, found));
        }
        found.pending.extend(waits);
        found.pending.extend(self.operator_lacks());
        if !found.pending.is_empty() {
            let ready =
                facts.cluster().and_then(|it| condition(it, ConditionType::NodeLocalPoolsReady.as_str()));
            found.pending.extend(
                ready
                    .filter(|it| it["status"] != "True")
                    .map(|it| format!("the operator says: {}", text(&it["message"]))),
            );
            return waiting(self.connect().into_iter().collect());
        }
        members
            .iter()
            .rfind(|it| it.old.is_some())
            .map_or_else(|| self.finish(found), |member| next(vec![self.stop(member)]))
    }

    /// Why the operator would not start the next member.
    fn operator_lacks(&self) -> Option<String> {
        if !self.facts.inventory.ours.iter().any(|it| it["status"]["availableReplicas"].as_i64() > Some(0)) {
            return Some("the operator does not run, and only it starts a member; start it".to_owned());
        }
        let unprepared =
            self.members.iter().find(|it| self.facts.get("StatefulSet", &it.node_name()).is_none());
        unprepared.map(|it| format!("the operator has not prepared member {} yet", it.node_name()))
    }

    /// An old and a new Pod do not find each other if both have a new address.
    fn connect(&self) -> Option<Instruction> {
        let running = || self.members.iter().filter_map(|it| Some((it, it.answer().ok()?)));
        let port = self.config.ports().find(|(name, _)| *name == "rpc")?.1;
        let (first, view) = running().next()?;
        let dial = |(member, answer): (&Member<'_>, &super::garage::Answer)| {
            let address =
                std::net::SocketAddr::new(text(&member.pod()?["status"]["podIP"]).parse().ok()?, port);
            self.garage(first, &format!("node connect {}", word(&format!("{}@{address}", answer.id))))
        };
        let commands: Vec<String> = running().filter(|(_, it)| !view.sees(it.id)).filter_map(dial).collect();
        (!commands.is_empty()).then(|| step("If the nodes stay apart, connect them.", commands))
    }

    fn prepare(
        &self,
        spec: &Value,
        uncopied: &[Uncopied<'_>],
        is_applied: bool,
        found: &mut Findings,
    ) -> Vec<Instruction> {
        let (facts, kubectl, mut steps) = (self.facts, self.kubectl(), Vec::new());
        if facts.inventory.ours.is_empty() {
            let install = format!(
                "{} install garage-holdfast CHART --namespace garage-holdfast --create-namespace --wait",
                self.tools.helm()
            );
            return vec![step(
                "Install garage-holdfast. Replace CHART with the chart's location, and add your values.",
                vec![install],
            )];
        }
        steps.extend(self.suspend());
        for Uncopied { kind, source } in uncopied {
            let create = format!(
                "{kubectl} create secret generic {} --from-file={}=/dev/stdin",
                word(&kind.copy(&facts.site)),
                kind.key
            );
            steps.push(match source {
                Source::Entry(of, name, key) => {
                    let decode = if *of == "Secret" { " | base64decode" } else { "" };
                    let template =
                        word(&format!("go-template={{{{index .data {}{decode}}}}}", Value::from(*key)));
                    let read = format!("{kubectl} get {} {} -o {template}", of.to_lowercase(), word(name));
                    step(
                        &format!("Copy the {}, so that it outlasts the old installation.", kind.key),
                        vec![format!("{read} | {create}")],
                    )
                }
                Source::Literal(_) => step(
                    &format!("Give the {} of the old configuration to this command as its input.", kind.key),
                    vec![create],
                ),
            });
        }
        if is_applied {
            return steps;
        }
        if self.members.iter().all(|it| it.node.is_none()) {
            let trials = image::trials(
                &checks::as_moved(&self.workload, self.config),
                &manifests::cluster(facts, spec),
                self.tools,
            );
            steps.extend((!trials.is_empty()).then(|| {
                step(
                    "Test that each Node can pull the operator's image. Each command must print a version.",
                    trials,
                )
            }));
            steps.extend(self.snapshot(found));
        }
        let print = format!(
            "migrate -n {} --statefulset {} --name {} --print site",
            word(&facts.namespace),
            word(&facts.name),
            word(&facts.site)
        );
        let file = word(&format!("{}.yaml", facts.site));
        steps.push(step(
            "Apply the manifests, and keep the file for Git. No member starts while its old Pod exists, but from now on, that Pod moves as soon as it is deleted.",
            vec![format!("{} > {file}", self.tools.plugin(&print)), format!("{} apply -f {file}", self.tools.kubectl())],
        ));
        steps
    }

    /// Keeps a GitOps tool from restoring the replicas, and from pruning what the site keeps.
    fn suspend(&self) -> Option<Instruction> {
        let GitOps { name: tool, protection: (key, value) } = self.installation().gitops?;
        let claims = self
            .members
            .iter()
            .flat_map(|it| &it.claims)
            .filter_map(|it| self.facts.get("PersistentVolumeClaim", it));
        let kept = services::of_old_pods(&self.workload)
            .into_iter()
            .chain(claims)
            .filter(|it| annotation(it, key) != Some(value));
        let kept: Vec<String> =
            kept.map(|it| word(&format!("{}/{}", text(&it["kind"]).to_lowercase(), name(it)))).collect();
        let annotate = format!(
            "{} annotate {} --overwrite --field-manager={HAND_FIELD_MANAGER} {key}={value}",
            self.kubectl(),
            kept.join(" ")
        );
        let what = format!(
            "Suspend the StatefulSet in {tool} until the move is complete, and keep {tool} from pruning its Services and claims."
        );
        Some(step(&what, Vec::from_iter((!kept.is_empty()).then_some(annotate))))
    }

    /// A snapshot is at most as large as all that its disk holds.
    fn snapshot(&self, found: &mut Findings) -> Option<Instruction> {
        let mut disks =
            self.facts.garage()?.peers.iter().filter(|it| it.is_up).map(|it| it.metadata_partition);
        if !disks.all(|disk| disk.is_some_and(|it| it.available > it.total / 2)) {
            found.warnings.push(
                "a metadata disk is more than half full, so the steps take no snapshot; have a backup"
                    .to_owned(),
            );
            return None;
        }
        Some(step(
            "Take a snapshot of the metadata.",
            vec![self.garage(self.members.first()?, "meta snapshot --all")?],
        ))
    }

    fn stop(&self, member: &Member<'_>) -> Instruction {
        let clients = match (self.factor(), self.config.get("consistency_mode").as_str()) {
            (1, _) => " Clients fail until it runs.",
            (2, None | Some("consistent" | "degraded")) => " Writes fail until it runs.",
            _ => "",
        };
        let (kubectl, pod) = (self.kubectl(), member.old_name());
        // A StatefulSet whose other Pods are refused deletes none itself.
        let commands = vec![
            format!("{kubectl} scale statefulset {} --replicas={}", word(&self.facts.name), member.ordinal),
            format!("{kubectl} delete pod {} --ignore-not-found", word(&pod)),
        ];
        step(
            &format!(
                "Stop Pod {pod}. The operator then starts member {} on its claims.{clients}",
                member.node_name()
            ),
            commands,
        )
    }

    /// The StatefulSet goes last, so that these steps are printed until all have run.
    fn finish(&self, found: &mut Findings) -> Outcome {
        let (facts, kubectl) = (self.facts, self.kubectl());
        let tag = ClusterId::new(facts.namespace.clone(), facts.site.clone(), "").cluster_tag();
        if self.members.iter().any(|it| it.role().is_none_or(|role| !role.tags.contains(&tag))) {
            found
                .pending
                .push("the operator has not added its tags to the roles yet, which moves no data".to_owned());
            return waiting(Vec::new());
        }
        let installation = self.installation();
        let hand_over = services::hand_over(&self.workload, self.config, &kubectl);
        let mut steps = Vec::from_iter(self.suspend().filter(|it| !it.commands.is_empty()));
        steps.extend((!hand_over.is_empty()).then(|| step("Keep the Services, and let them select only members that serve. There is no way back from here.", hand_over)));
        let mut commands = Vec::new();
        let what = match (installation.release, self.bystander()) {
            (Some((_, own)), Some(other)) => format!(
                "Remove the StatefulSet. Its Helm release {own} also contains {}, so take Garage out of that chart. Before that, set \
                 helm.sh/resource-policy: keep on its Services and claims there.",
                title(other)
            ),
            (Some(_), None) => {
                commands.extend(installation.delete_records(self.tools));
                let delete = |it: &Value| {
                    let tool = if namespace(it).is_empty() {
                        self.tools.kubectl()
                    } else {
                        self.tools.kubectl_in(namespace(it))
                    };
                    format!("{tool} delete {} {}", text(&it["kind"]).to_lowercase(), word(name(it)))
                };
                commands.extend(facts.permissions.iter().map(delete));
                "Remove the release. Never run helm uninstall, which would delete its Services. They, its claims and any Ingress are now yours.".to_owned()
            }
            (None, _) => {
                "Remove the StatefulSet. Do not delete its Services or claims with its manifests.".to_owned()
            }
        };
        let sources = self.own_sources().filter(|_| self.bystander().is_none());
        let sources = sources.map(|it| format!("{}/{}", text(&it["kind"]).to_lowercase(), name(it)));
        let last: Vec<String> = [format!("statefulset/{}", facts.name)].into_iter().chain(sources).collect();
        commands.push(format!("{kubectl} delete {}", words(last.iter().map(String::as_str))));
        steps.push(step(&what, commands));
        steps.extend(installation.gitops.map(|GitOps { name: tool, .. }| {
            let what = format!("In Git, replace the old installation with the manifests, the copied Secrets and the Services that you keep. Only then resume {tool}.");
            step(&what, Vec::new())
        }));
        next(steps)
    }

    /// The configuration and the RPC secret, if they are part of the Helm release. Applications may use its tokens.
    fn own_sources(&self) -> impl Iterator<Item = &Value> {
        let rpc = self.workload.secret(&SECRETS[0], self.config).ok().flatten();
        let object = |source: Source<'_>| match source {
            Source::Entry(kind, name, _) => self.facts.get(kind, name),
            Source::Literal(_) => None,
        };
        let is_only_ours = |it: &&Value| {
            release(it).is_some()
                && release(it) == release(self.workload.set)
                && it["data"].as_object().is_some_and(|data| data.len() == 1)
        };
        self.workload.config_source().into_iter().chain(rpc).filter_map(object).filter(is_only_ours)
    }

    /// Another workload of the Helm release.
    fn bystander(&self) -> Option<&Value> {
        let (set, all) =
            (self.workload.set, self.facts.inventory.bystanders.iter().chain(&self.facts.objects));
        let mut workloads =
            all.filter(|it| ["Deployment", "StatefulSet"].contains(&text(&it["kind"])) && *it != set);
        workloads.find(|it| release(it).is_some() && release(it) == release(set))
    }

    /// The lowest ordinal returns first, because a StatefulSet starts its Pods in order.
    fn back(&self, found: &mut Findings) -> Outcome {
        let (facts, kubectl, set) = (self.facts, self.kubectl(), word(&self.facts.name));
        if let Some(service) = facts.all("Service").find(|it| {
            let is_taken = label_of(it, label::CLUSTER) == Some(&facts.site)
                && self.workload.set["spec"]["serviceName"] == name(it);
            is_taken
                || label_of(it, label::CLUSTER).is_none()
                    && !it["spec"]["selector"][label::API_SERVING].is_null()
        }) {
            found.blockers.push(format!("Service {} was handed over, and would not reach the old Pods; restore its selector, or finish the move", name(service)));
            return blocked();
        }
        let waits = checks::garage(&self.workload, &self.members, found);
        let delete = |nodes: &[&Value]| {
            format!(
                "{kubectl} delete garagenodes.{GROUP} {} --cascade=foreground",
                words(nodes.iter().map(|it| name(it)))
            )
        };
        // A member that does not run is the one to bring back, whatever else is wrong.
        let moved = || self.members.iter().filter(|it| it.old.is_none_or(is_deleted));
        let is_down = |member: &&Member<'_>| member.answer().is_err();
        let Some(member) = moved().find(is_down).or_else(|| moved().next().filter(|_| waits.is_empty()))
        else {
            found.pending = waits;
            return if found.pending.is_empty() {
                self.clean_up()
            } else {
                waiting(self.connect().into_iter().collect())
            };
        };
        // The StatefulSet starts no Pod while one with a lower ordinal is refused.
        if moved().any(|it| it.ordinal < member.ordinal)
            && self.workload.set["spec"]["podManagementPolicy"] != "Parallel"
        {
            found.blockers.push(format!("member {} is down, and its Pod can return only after those before it, which would stop a second node; start that member first", member.node_name()));
        }
        if !found.blockers.is_empty() {
            return blocked();
        }
        let waiting = self.members.iter().filter(|it| it.ordinal <= member.ordinal);
        let nodes: Vec<&Value> = waiting
            .filter(|it| it.old.is_some() || it.ordinal == member.ordinal)
            .filter_map(|it| it.node)
            .collect();
        let replicas = self
            .members
            .iter()
            .filter(|it| it.old.is_some())
            .map(|it| it.ordinal)
            .chain([member.ordinal])
            .max()
            .unwrap_or_default()
            + 1;
        let mut commands = Vec::from_iter((!nodes.is_empty()).then(|| delete(&nodes)));
        commands.push(format!("{kubectl} scale statefulset {set} --replicas={replicas}"));
        // After refused Pods, the StatefulSet would try again only after minutes, unless it changes.
        if self.workload.set["spec"]["replicas"] == replicas {
            commands.push(format!(
                "{kubectl} annotate --overwrite statefulset {set} {GROUP}/returning={}",
                member.ordinal
            ));
        }
        next(vec![step(
            &format!(
                "Give the claims of {} back to Pod {}. Its role stays.",
                member.node_name(),
                member.old_name()
            ),
            commands,
        )])
    }

    fn clean_up(&self) -> Outcome {
        let (facts, kubectl) = (self.facts, self.kubectl());
        let nodes = self
            .members
            .iter()
            .filter_map(|it| it.node)
            .map(|it| format!("garagenodes.{GROUP}/{}", name(it)));
        let cluster = facts.cluster().map(|it| format!("garageclusters.{GROUP}/{}", name(it)));
        let objects: Vec<String> = nodes.chain(cluster).collect();
        let delete = (!objects.is_empty()).then(|| {
            format!("{kubectl} delete {} --cascade=foreground", words(objects.iter().map(String::as_str)))
        });
        let commands: Vec<String> = delete.into_iter().chain(delete_fence(facts, self.tools)).collect();
        if commands.is_empty() {
            return (Verdict::Complete, "The StatefulSet runs every node.".to_owned(), Vec::new());
        }
        next(vec![step("Remove the manifests, also from Git. The claims stay.", commands)])
    }
}
