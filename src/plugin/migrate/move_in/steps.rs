//! Derives the next steps from how far the move is. Pure.

use holdfast_crds::names::HAND_FIELD_MANAGER;
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::text::units::count;
use serde_json::Value;

use super::checks::{self, Uncopied};
use super::config::Config;
use super::facts::Facts;
use super::garage::Answer;
use super::members::{self, Member};
use super::removal::after_removal;
use super::workload::Workload;
use super::{controller, fence, manifests, services};
use crate::migrate::checks::Findings;
use crate::migrate::installation::{GitOps, Installation};
use crate::migrate::inventory::{annotation, condition, items, name, text};
use crate::migrate::steps::{Instruction, Tools, step, word, words};
use crate::migrate::{Direction, Report, Verdict, image};

pub(crate) type Outcome = (Verdict, String, Vec<Instruction>);

pub(crate) fn blocked() -> Outcome {
    (Verdict::Blocked, "Do not continue yet. This command has changed nothing.".to_owned(), Vec::new())
}

pub(crate) fn waiting(steps: Vec<Instruction>) -> Outcome {
    (Verdict::Adopting, "Stop no other Pod yet. Run this command again with --wait.".to_owned(), steps)
}

pub(crate) fn next(steps: Vec<Instruction>) -> Outcome {
    (
        Verdict::Ready,
        "This command has changed nothing. Run these steps, and then run it again with --wait:".to_owned(),
        steps,
    )
}

/// The report, and the manifests of the site if they are known.
pub(super) fn report(facts: &Facts, tools: &Tools, direction: Direction) -> (Report, Option<String>) {
    let (mut found, mut manifests) = (Findings::default(), None);
    let outcome = match &facts.object {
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
        found.blockers.push(format!("{} {}: {why}", facts.kind, facts.name));
        blocked()
    });
    (Report { found, ..Report::new(verdict, &conclusion, steps) }, manifests)
}

/// A StatefulSet or a Deployment that can be read, and where its nodes run.
pub(crate) struct Plan<'a> {
    pub facts: &'a Facts,
    pub workload: Workload<'a>,
    pub config: &'a Config,
    pub members: Vec<Member<'a>>,
    pub tools: &'a Tools,
}

impl Plan<'_> {
    pub(crate) fn kubectl(&self) -> String {
        self.tools.kubectl_in(&self.facts.namespace)
    }

    pub(crate) fn installation(&self) -> Installation<'_> {
        Installation::new(&self.facts.inventory, "garage", self.workload.object)
    }

    fn factor(&self) -> u64 {
        self.config.get("replication_factor").as_u64().unwrap_or_default()
    }

    fn summary(&self) -> String {
        let Facts { namespace, kind, name, site, .. } = self.facts;
        let moved = self.members.iter().filter(|it| it.new.is_some()).count();
        let nodes = count(self.members.len(), "node");
        format!(
            "{kind} {namespace}/{name} has {nodes} and factor {}; GarageCluster {site} runs {moved} of them",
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
        members::allow_shared_nodes(members, &mut spec, found);
        let uncopied = checks::secrets(workload, config, &mut spec, found);
        services::check(workload, config, &mut spec, found);
        checks::objects(workload, config, members, found);
        checks::needs(workload, config, &spec, found);
        let waits = checks::garage(workload, members, found);
        *manifests = manifests::site(facts, &spec, members);
        if let Some(text) = manifests {
            checks::manifests(text, found);
        }

        if members.iter().all(|it| it.node.is_none()) {
            found
                .blockers
                .extend(waits.iter().map(|why| format!("{why}; the move begins only with a healthy Garage")));
        }
        if !found.blockers.is_empty() {
            return blocked();
        }
        let is_applied = facts.cluster().is_some() && members.iter().all(|it| it.node.is_some());
        let is_prepared = is_applied
            && fence::is_complete(facts)
            && uncopied.is_empty()
            && self.adjust().is_empty()
            && !facts.inventory.ours.is_empty();
        if !is_prepared && (manifests.is_some() || is_applied) {
            return next(self.prepare(&spec, &uncopied, is_applied, found));
        }
        found.pending.extend(waits);
        found.pending.extend(self.operator_lacks());
        if !found.pending.is_empty() {
            found.pending.extend(self.operator_says());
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
        self.members.iter().find_map(|member| {
            let node = member.node_name();
            let Some(set) = self.facts.get("StatefulSet", &node) else {
                return Some(format!("the operator has not prepared member {node} yet"));
            };
            let mounts = || items(&set["spec"]["template"]["spec"]["containers"][0]["volumeMounts"]);
            let lost = member.sub_paths.iter().flatten().find(|path| mounts().all(|it| it["subPath"] != **path))?;
            Some(format!("StatefulSet {node} does not mount the directory {lost}, which an earlier operator cannot; upgrade the operator"))
        })
    }

    /// What the operator reports while its members are not ready.
    fn operator_says(&self) -> Option<String> {
        let ready = condition(self.facts.cluster()?, ConditionType::NodeLocalPoolsReady.as_str())?;
        (ready["status"] != "True").then(|| format!("the operator says: {}", text(&ready["message"])))
    }

    /// An old and a new Pod do not find each other if both have a new address. Otherwise, each node first tries every earlier address of the
    /// other, which can take two minutes each.
    pub(crate) fn connect(&self) -> Option<Instruction> {
        let running = || self.members.iter().filter_map(|it| Some((it, it.answer().ok()?)));
        let port = self.config.ports().find(|(name, _)| *name == "rpc")?.1;
        let dial = |from: &Member<'_>, (member, answer): (&Member<'_>, &Answer)| {
            let address =
                std::net::SocketAddr::new(text(&member.pod()?["status"]["podIP"]).parse().ok()?, port);
            self.garage(from, &format!("node connect {}", word(&format!("{}@{address}", answer.id))))
        };
        let commands = running().flat_map(|(from, view)| {
            running().filter(|(_, it)| !view.sees(it.id)).filter_map(move |to| dial(from, to))
        });
        let commands: Vec<String> = commands.collect();
        (!commands.is_empty()).then(|| step("If the nodes stay apart, connect them.", commands))
    }

    /// The changes that the old objects need before a Pod is stopped. None of them restarts Garage or affects a client.
    fn adjust(&self) -> Vec<Instruction> {
        let (kubectl, services) =
            (self.kubectl(), services::adjust(&self.workload, self.config, &self.kubectl()));
        let strategy = controller::stop_overlap(self.facts, self.workload.object, &kubectl).map(|command| {
            step("Keep the Deployment from running two Pods at once. Make the same change in its manifest or values.", vec![command])
        });
        let services = (!services.is_empty()).then(|| {
            step("Let the Services reach both the old Pods and the members. Make the same change in those that you keep in Git.", services)
        });
        strategy.into_iter().chain(services).collect()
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
        steps.extend(self.adjust());
        for Uncopied { kind, source } in uncopied {
            let create = format!(
                "{kubectl} create secret generic {} --from-file={}=/dev/stdin",
                word(&kind.copy(&facts.site)),
                kind.key
            );
            steps.push(match self.workload.read_command(kind, source, &kubectl) {
                Some(read) => step(
                    &format!("Copy the {}, so that it outlasts the old installation.", kind.key),
                    vec![format!("{read} | {create}")],
                ),
                None => step(
                    &format!("Give the {} of the old configuration to this command as its input.", kind.key),
                    vec![create],
                ),
            });
        }
        let print = |what: &str| {
            let (namespace, set, site) = (word(&facts.namespace), word(&facts.name), word(&facts.site));
            let flag = facts.kind.word();
            self.tools.plugin(&format!("migrate -n {namespace} --{flag} {set} --name {site} --print {what}"))
        };
        steps.extend((!fence::is_complete(facts)).then(|| {
            step(
                "Create the policies that keep an old Pod from running beside its member. Keep them out of Git, so that they outlast a revert.",
                vec![format!("{} | {} apply -f -", print("policies"), self.tools.kubectl())],
            )
        }));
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
        let file = word(&format!("{}.yaml", facts.site));
        steps.push(step(
            "Apply the manifests, and keep the file for Git. No member starts while its old Pod exists, but from now on, that Pod moves as soon as it is deleted. To undo this, use --back.",
            vec![format!("{} > {file}", print("site")), format!("{} apply -f {file}", self.tools.kubectl())],
        ));
        steps
    }

    /// Keeps a GitOps tool from restoring the replicas, and from pruning what the site keeps.
    pub(crate) fn suspend(&self) -> Option<Instruction> {
        let GitOps { name: tool, protection: (key, value) } = self.installation().gitops?;
        let claims = self
            .members
            .iter()
            .flat_map(Member::distinct_claims)
            .filter_map(|it| self.facts.get("PersistentVolumeClaim", it));
        let kept = services::of_old_pods(&self.workload)
            .into_iter()
            .chain(claims)
            .chain(self.facts.inventory.namespaces.iter().filter(|it| name(it) == self.facts.namespace))
            .filter(|it| annotation(it, key) != Some(value));
        let kept: Vec<String> =
            kept.map(|it| word(&format!("{}/{}", text(&it["kind"]).to_lowercase(), name(it)))).collect();
        let annotate = format!(
            "{} annotate {} --overwrite --field-manager={HAND_FIELD_MANAGER} {key}={value}",
            self.kubectl(),
            kept.join(" ")
        );
        let what = format!(
            "Suspend the {} in {tool} until the move is complete, and keep {tool} from pruning its namespace, Services and claims.",
            self.facts.kind
        );
        Some(step(&what, Vec::from_iter((!kept.is_empty()).then_some(annotate))))
    }

    /// A snapshot is at most as large as all that its disk holds.
    fn snapshot(&self, found: &mut Findings) -> Option<Instruction> {
        let mut disks =
            self.facts.garage()?.peers.iter().filter(|it| it.is_up).map(|it| it.metadata_partition);
        if !disks.all(|disk| disk.is_some_and(|it| it.available > it.total / 2)) {
            found.warnings.push(
                "a metadata disk is not known to be half empty, so the steps take no snapshot; have a backup"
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
            (1, _) => {
                " Clients fail until it runs. Stop those that write first, or a proof can report the blocks of an interrupted upload as missing."
            }
            (2, None | Some("consistent" | "degraded")) => " Writes fail until it runs.",
            _ => "",
        };
        let (kubectl, pod) = (self.kubectl(), member.old_name());
        // A StatefulSet whose other Pods are refused deletes none itself.
        let commands = vec![
            format!(
                "{kubectl} scale {} {} --replicas={}",
                self.facts.kind.word(),
                word(&self.facts.name),
                member.ordinal
            ),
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
}
