//! The run of a story file, phase by phase.
//!
//! ```text
//! nodes are set up and start ► ready ► setup clients ► clients and storm ► recovery ► final reads and clients
//! ```

pub(super) mod adapter;
mod announcement;
mod clients;
mod composer;
mod evidence;
mod hung_client;
mod nodes;
mod process_logs;
mod progress;
mod recovery;
mod service;
mod start;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{Either, join_all, select};
use stormglass_harness::internal::{Profile, Unit, span};
use stormglass_harness::{Stage, Story};
use stormglass_sim::process::Program;
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{NodeId, World, activity};

use self::adapter::Workload;
use self::clients::Client;
use self::composer::Composer;
use self::nodes::Node;
use super::faults::STORM;
use super::member::{Command, Member};
use super::operations::Log;
use super::schema::{Condition, Phase};
use super::setup::Setup;
use crate::assertions::Listener;
use crate::output::{self, Recent};

/// The most programs whose last lines a witness has.
const MAX_QUOTED: usize = 7;

const UNBUFFERED: &str = "PYTHONUNBUFFERED";

/// What all parts of a run share.
struct Run {
    stage: Stage,
    world: World,
    setup: &'static Setup,
    shows_logs: bool,
    /// The memory of a node whose table gives none.
    memory: Option<u64>,
    log: Option<Rc<Log>>,
    /// The last lines of each node and client.
    recent: RefCell<BTreeMap<&'static str, Recent>>,
    listeners: RefCell<BTreeMap<&'static str, Rc<Listener>>>,
    /// The saved standard output of the clients that `stdin-from` refers to, by client table name.
    outputs: RefCell<BTreeMap<&'static str, Vec<u8>>>,
    storm_ended_at: Cell<Option<Duration>>,
    /// Whether the history has its final reads.
    is_complete: Rc<Cell<bool>>,
}

/// Creates the story of a file, with the options of a unit.
pub(super) fn story(setup: &'static Setup, unit: &Unit) -> Story {
    let claim = match setup.check {
        Some(_) => "no node fails, every client exits with 0, and their history passes its check",
        None => "no node fails, and every client exits with 0",
    };
    let (shows_logs, memory) = (unit.shows_logs, unit.memory);
    let run = move |stage: Stage| {
        stage.world().set_file_system(setup.file_system);
        let is_complete = Rc::new(Cell::new(false));
        let log = setup.check.as_ref().map(|check| Rc::new(Log::new(&stage, check, is_complete.clone())));
        Rc::new(Run {
            world: stage.world(),
            stage,
            setup,
            shows_logs,
            memory,
            log,
            recent: RefCell::default(),
            listeners: RefCell::default(),
            outputs: RefCell::default(),
            storm_ended_at: Cell::default(),
            is_complete,
        })
        .phases()
    };
    let storm = setup.storm.as_ref().map_or(STORM, |storm| storm.after + storm.lasts + storm.recovery);
    // The deadlines of the phases end a run earlier, with a better message.
    let limit = 2 * storm + 12 * setup.deadline + Duration::from_secs(3600);
    let story = Story::new("file", claim, run)
        .named(&setup.name)
        .with_profile(Profile::Cluster)
        .limit(limit)
        .timeout(setup.timeout);
    let story = setup.date.into_iter().fold(story, Story::epoch).branches(start::seeds(setup));
    if setup.storm.is_some() && setup.progress.is_none() { story } else { story.requires_fair_schedule() }
}

impl Run {
    async fn phases(self: Rc<Run>) {
        self.world.shorten_delays();
        self.world.set_timing(self.setup.timing);
        let nodes = Node::start_all(&self);
        self.wait_until_ready(&nodes, "the nodes become ready").await;
        self.wait_for_announcement(&self.setup.nodes).await;
        for table in self.clients_of(Phase::Setup).chunk_by(|one, next| one.host.group == next.host.group) {
            let clients =
                Vec::from_iter(table.iter().map(|client| Client::start(&self, client, &nodes, None)));
            self.within_deadline(
                "the setup clients finish",
                clients::all_end(&clients),
                || self.describe_unfinished(&clients),
                || clients::unfinished(&clients),
            )
            .await;
        }

        let workload = Workload::new(self.setup);
        // Clients that only add to a history do not need each other, so `shrink` may leave some out.
        let takes_part = |client: &&Member| {
            self.log.is_none() || client.host.index == 1 || self.stage.step_enabled("clients")
        };
        let start = |client| Client::start(&self, client, &nodes, workload.as_ref());
        let clients =
            self.start_clients(self.clients_of(Phase::Storm).into_iter().filter(takes_part), start).await;
        let last = self.clients_of(Phase::Final);
        let composer = Composer::start(&self, &nodes).await;
        let has_endless_work =
            workload.is_some() || composer.is_some() || clients.iter().any(|it| it.member.is_workload);

        if has_endless_work || !last.is_empty() {
            self.storm(&nodes, &clients, has_endless_work).await;
            clients.iter().filter(|it| it.member.is_workload).for_each(|it| it.stop(self.world));
            join_all(composer.iter().map(|it| it.end_storm())).await;
            if let Some(workload) = &workload {
                self.wait_for_write(&nodes).await;
                workload.pause();
            }
            let others = Vec::from_iter(clients.iter().filter(|it| it.member.adapter.is_none()).cloned());
            self.clients_finish(&others).await;
            self.recover_for_final_phase(&nodes).await;
            if self.stage.has_failed_node() {
                return self.record_end(&nodes, &clients);
            }
            let has_read = match &workload {
                Some(workload) => self.read_finally(&nodes, &clients, workload).await,
                None => true,
            };
            self.stage.evidence(|evidence| evidence.clients_finished_at = Some(self.world.now()));
            // The history has its final reads, even if a final client ends the run.
            self.is_complete.set(has_read && workload.is_some());
            self.clients_finish(&Vec::from_iter(last.into_iter().map(start))).await;
            join_all(composer.iter().map(|it| it.conclude())).await;
            self.is_complete.set(has_read);
        } else if clients.is_empty() {
            self.storm(&nodes, &clients, false).await;
            self.recover_without_clients(&nodes).await;
            self.is_complete.set(true);
        } else {
            self.storm_until_clients_finish(&nodes, &clients).await;
            self.is_complete.set(true);
            self.recover_after_clients(&nodes).await;
        }
        self.settle(&nodes).await;
        self.record_end(&nodes, &clients);
    }

    /// Runs the storm of a story without a final phase. It ends early if the clients finish first.
    async fn storm_until_clients_finish(&self, nodes: &[Rc<Node>], clients: &[Client]) {
        let awaited = clients.to_vec();
        let finished = async move { clients::all_end(&awaited).await }.boxed_local().shared();
        self.stage.end_storm_at(finished.clone().boxed_local());
        let storm = pin!(self.storm(nodes, clients, false));
        let Either::Left((_, rest)) = select(finished, storm).await else {
            self.clients_finish(clients).await;
            return self.record_end_of_clients();
        };
        self.record_end_of_clients();
        if self.world.activity(|activity| activity.phase) == activity::Phase::Storm {
            // Keep finished nodes down permanently, or the end of the storm would restart them.
            nodes.iter().filter(|node| node.has_finished()).for_each(|node| self.world.retire(node.id));
            rest.await;
        }
    }

    fn clients_of(&self, phase: Phase) -> Vec<&'static Member> {
        self.setup.clients.iter().filter(|client| client.phase == phase).collect()
    }

    async fn storm(&self, nodes: &[Rc<Node>], clients: &[Client], has_endless_work: bool) {
        let mut hosts: Vec<NodeId> =
            clients.iter().filter(|client| client.member.on.is_none()).map(|client| client.host).collect();
        hosts.extend(nodes.iter().filter(|node| node.service.acts_as_client.get()).map(|node| node.id));
        let faults = async {
            let Some(storm) = &self.setup.storm else {
                return sleep(if has_endless_work { STORM } else { Duration::ZERO }).await;
            };
            self.wait_for_announcement(clients.iter().map(|client| client.member)).await;
            sleep(storm.after).await;
            let running = storm.nodes.iter().map(|at| &nodes[*at]).filter(|node| !node.service.is_done.get());
            let servers = Vec::from_iter(running.map(|node| node.id).filter(|id| !hosts.contains(id)));
            if !self.stage.rules().is_before_format_6() {
                let peers = nodes.iter().filter(|node| !node.service.is_done.get()).map(|node| node.id);
                self.stage.set_exempt_peers(
                    peers.filter(|id| !servers.contains(id) && !hosts.contains(id)).collect(),
                );
            }
            match &storm.sequence[..] {
                [] => {
                    let weather =
                        storm.weather().may_outlast_clients(!has_endless_work && !clients.is_empty());
                    let leader_line = self.setup.nodes.iter().find_map(|node| match &node.leader {
                        Some(Condition::Text(text)) => Some(text.as_str()),
                        _ => None,
                    });
                    self.stage.storm(weather.leader_line(leader_line), &servers, &hosts).await
                }
                sequence => {
                    self.stage
                        .inject(
                            sequence.iter().map(|fault| fault.strike(self.world)).collect(),
                            &servers,
                            &hosts,
                        )
                        .await
                }
            }
        };
        if let Some(limit) = self.setup.progress {
            drop(stormglass_sim::task::spawn(progress::watch(nodes.to_vec(), clients.to_vec(), limit)));
        }
        faults.await;
        self.storm_ended_at.set(Some(self.world.now()));
    }

    /// Waits for all nodes but those whose data the storm has destroyed.
    async fn wait_until_ready(&self, nodes: &[Rc<Node>], claim: &str) {
        let nodes = Vec::from_iter(nodes.iter().filter(|node| !self.stage.is_damaged(node.id)));
        let describe = || {
            format!(
                "{} (`deadline` gives more time){}",
                nodes::describe_obstacles(&nodes),
                self.last_lines(&[])
            )
        };
        self.within_deadline(claim, join_all(nodes.iter().map(|node| node.ready())), describe, || {
            nodes::unready(&nodes)
        })
        .await;
    }

    /// Waits for `work`, and ends the run if the deadline passes first. `stuck` names who is to blame then.
    async fn within_deadline(
        &self,
        claim: &str,
        work: impl Future,
        describe: impl Fn() -> String,
        stuck: impl Fn() -> Vec<String>,
    ) {
        let mut work = pin!(work);
        while timeout(self.setup.deadline, &mut work).await.is_err() {
            if !self.stage.use_fair_schedule() {
                let witness = format!("after {}: {}", span(self.setup.deadline), describe());
                self.stage.stall(claim, witness, &stuck()).await;
            }
        }
    }

    async fn clients_finish(&self, clients: &[Client]) {
        self.wait_for_clients(clients, &|| clients.iter().all(Client::has_ended)).await;
    }

    /// Waits until `condition` holds. At the deadline, the unfinished clients fail the run.
    async fn wait_for_clients(&self, clients: &[Client], condition: &dyn Fn() -> bool) {
        let describe = || self.describe_unfinished(clients);
        let stuck = || clients::unfinished(clients);
        self.stage
            .wait_until(self.setup.deadline, "every client finishes", condition, &describe, &stuck)
            .await;
    }

    fn describe_unfinished(&self, clients: &[Client]) -> String {
        let names = clients::unfinished(clients);
        format!(
            "{} (`deadline` gives more time){}",
            self.stage.describe_waits(&names),
            self.last_lines(&names)
        )
    }

    /// Returns what two of these clients and the nodes have last printed. Each line follows a line break.
    fn last_lines(&self, clients: &[String]) -> String {
        let recent = self.recent.borrow();
        let names = clients.iter().take(2).chain(self.setup.nodes.iter().map(|node| &node.host.name));
        let quoted = names.take(MAX_QUOTED).filter_map(|name| Some(recent.get(name.as_str())?.text(name)));
        quoted.collect::<String>() + self.advice()
    }

    /// Returns a line of advice on a failure, if the output calls for one.
    fn advice(&self) -> &'static str {
        match self.recent.borrow().values().any(Recent::doubts_certificate) {
            true => {
                "\na certificate is not valid at the time of the nodes: set that at the top of the file, as in date = \"2026-01-31\""
            }
            false => "",
        }
    }

    /// Returns the program of one of a member's commands.
    fn program(&self, member: &'static Member, command: &Command) -> Program {
        let mut program = member.program(command).strict(self.setup.is_strict);
        // An invariant cannot see a line that stays in a buffer. Clients are not watched.
        if !self.setup.invariants.is_empty()
            && self.setup.nodes.iter().any(|node| std::ptr::eq(node, member))
            && member.environment.iter().all(|(name, _)| name != UNBUFFERED)
            && !self.stage.rules().is_before_format_6()
        {
            program = program.env(UNBUFFERED, "1");
        }
        program = member.memory.or(self.memory).into_iter().fold(program, Program::memory);
        program = self.recent.borrow_mut().entry(&member.host.name).or_default().listen(program);
        let listener = || Listener::new(&self.stage, &member.host.name);
        program =
            self.listeners.borrow_mut().entry(&member.host.name).or_insert_with(listener).listen(program);
        if self.shows_logs { output::with_logs(program, self.world, &member.host.name) } else { program }
    }
}
