//! The run of a story file: starts its programs, and hands them to the phases of a cluster test.
//!
//! ```text
//! nodes are set up and start ► ready ► setup clients ► clients and storm ► recovery ► final reads and clients
//! ```

mod adapter;
mod adapter_startup;
mod announcement;
mod clients;
mod composer;
mod diagnosis;
mod directed;
mod evidence;
mod failover;
mod flushing;
mod forming;
mod front_end;
mod hung_client;
mod last_lines;
mod missing_programs;
mod nodes;
mod other_builds;
mod process_logs;
mod quiet;
mod service;
mod start;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::internal::cluster::{
    OpMeter, OpWeights, Participants, PhasePlan, Phases, Server, SpikeLimits,
};
use stormglass_harness::internal::{Project, Remark, RunRequest, StoryKind};
use stormglass_harness::weather::Kind;
use stormglass_harness::{Stage, Story};
use stormglass_sim::World;
use stormglass_sim::process::Program;

use self::adapter::Workload;
use self::clients::Client;
use self::composer::Composer;
use self::diagnosis::Diagnosis;
use self::front_end::Started;
use self::last_lines::Output;
use self::missing_programs::MissingPrograms;
use self::nodes::Node;
use super::member::{Command, Member};
use super::operations::Log;
use super::replicas::Guess;
use super::schema::Phase;
use super::setup::Setup;
use crate::assertions::Listener;
use crate::output;

/// What all parts of a run share.
struct Run {
    stage: Stage,
    world: World,
    setup: &'static Setup,
    shows_logs: bool,
    diagnosis: Rc<Diagnosis>,
    /// The memory of a node whose table gives none.
    memory: Option<u64>,
    log: Option<Rc<Log>>,
    phases: Rc<Phases>,
    output: Rc<Output>,
    missing_programs: MissingPrograms,
    listeners: RefCell<BTreeMap<&'static str, Rc<Listener>>>,
    /// The saved standard output of the clients that `stdin-from` refers to, by client table name.
    outputs: RefCell<BTreeMap<&'static str, Vec<u8>>>,
}

fn project(setup: &Setup) -> Project {
    let file = std::fs::canonicalize(&setup.name).unwrap_or_default();
    let members = setup.nodes.iter().chain(&setup.clients);
    Project {
        folder: file.parent().unwrap_or(&file).to_owned(),
        programs: members.flat_map(Member::all_commands).filter_map(|it| it.executable.clone()).collect(),
    }
}

/// Creates the story of a file, with the options of a unit.
pub(super) fn story(setup: &'static Setup, request: &RunRequest) -> Story {
    let claim = match setup.check {
        Some(_) => "no node fails, every client exits with 0, and their history passes its check",
        None => "no node fails, and every client exits with 0",
    };
    let (shows_logs, memory) = (request.outputs.shows_logs, request.limits.memory);
    let project = project(setup);
    let run = move |stage: Stage| {
        stage.context().evidence.set_project(project.clone());
        let setup =
            setup.variants().find(|it| it.settings.fit(&stage)).expect("the file was read with all sizes");
        setup.file_system.inspect(|model| stage.world().set_file_system(*model));
        for condition in &setup.conditions {
            stage.context().conditions.fix(*condition);
        }
        if setup.storm.kinds.is_empty() {
            stage.without_faults();
        }
        let meter = Rc::new(OpMeter::new(&stage, setup.strictness.policy()));
        let log =
            setup.check.as_ref().map(|check| Rc::new(Log::new(&stage, check, &setup.weights, meter.clone())));
        let output = Rc::new(Output::new(&setup.nodes));
        let quoted = output.clone();
        let answers = log.as_ref().map(|log| log.history.answers.clone());
        let phases =
            Phases::new(&stage, plan(setup), answers, meter, Box::new(move |names| quoted.last_lines(names)));
        // A rehearsal repeats each command on each node, which a sequence may avoid on purpose.
        if !setup.storm.sequence.is_empty() && setup.storm.kinds.contains(&Kind::Commands) {
            stage.context().begin_rehearsal(false);
        }
        Rc::new(Run {
            world: stage.world(),
            diagnosis: Diagnosis::start(&stage, setup),
            missing_programs: MissingPrograms::warn_at_end(&stage),
            stage,
            setup,
            shows_logs,
            memory,
            log,
            phases,
            output,
            listeners: RefCell::default(),
            outputs: RefCell::default(),
        })
        .perform()
    };
    let storm = setup.storm.after + setup.storm.lasts + setup.storm.recovery;
    // The deadlines of the phases end a run earlier, with a better message.
    let most_nodes = setup.variants().map(|it| it.nodes.len()).max().unwrap_or(0);
    let recoveries = setup.storm.recovery * (most_nodes as u32 + 2);
    // A story may fix the time scale, however long its storm is.
    let limit = 200 * storm + 12 * setup.deadline + recoveries + Duration::from_secs(3600);
    let mut story = Story::new("file", claim, run).limit(limit).timeout(setup.timeout);
    story.name = &setup.name;
    story.kind = StoryKind::StoryFile;
    story.setup_faults = forming::setup_faults(setup);
    story.allows_early_faults = forming::allows_early_faults(setup);
    story.starts = Some(start::seeds(setup));
    let story = setup.date.into_iter().fold(story, Story::epoch);
    if setup.progress.is_none() { story } else { story.requires_fair_schedule() }
}

fn plan(setup: &Setup) -> PhasePlan {
    let storm = &setup.storm;
    PhasePlan {
        storm: storm.after + storm.lasts,
        expects_faults: !storm.kinds.is_empty(),
        recovery: setup.storm.recovery,
        deadline: setup.deadline,
        progress: setup.progress,
        strictness: setup.strictness,
        weights: OpWeights { read_percent: setup.weights.read_percent, is_steady: setup.weights.is_steady },
        spikes: Some(SpikeLimits::DEFAULT.for_servers(setup.nodes.len())),
        reads_once_per_server: false,
    }
}

impl Run {
    async fn perform(self: Rc<Run>) {
        self.world.shorten_delays();
        self.world.set_timing(self.setup.timing);
        if self.setup.progress.is_some() {
            for guess in &self.setup.replicas.guesses {
                self.stage.context().evidence.note(match guess {
                    Guess::Replicas(nodes) => Remark::GuessedReplicas { nodes },
                    Guess::Unsure(nodes) => Remark::UnknownReplicas { nodes },
                });
            }
        }
        other_builds::warn_at_end(&self.stage, self.setup);
        if self.shows_logs {
            let world = self.world;
            self.stage.context().faults.show_with(move |fault| output::show_event(world, fault));
        }
        let nodes = Node::start_all(&self);
        failover::prepare(&self, &nodes);
        let servers = Vec::from_iter(nodes.iter().map(|node| node.clone() as Rc<dyn Server>));
        self.form_cluster(&nodes, &servers).await;
        self.show_phase("the cluster is ready");

        let workload = Workload::new(&self);
        // Clients that only add to a history do not need each other, so `shrink` may leave some out.
        let takes_part = |client: &&Member| {
            self.log.is_none() || client.host.index == 1 || self.stage.step_enabled("clients")
        };
        let start = |client| Client::start(&self, client, &nodes, workload.as_ref());
        let clients =
            self.start_clients(self.clients_of(Phase::Storm).into_iter().filter(takes_part), start).await;
        let composer = Composer::start(&self, &nodes).await;
        let has_endless_work =
            workload.is_some() || composer.is_some() || clients.iter().any(|it| it.member.is_workload);
        let driver = workload.as_ref().map(|workload| workload.driver.clone());
        let participants = Participants { servers, clients: clients::started(&clients), driver };
        let started = Started {
            run: self.clone(),
            nodes,
            clients,
            workload,
            composer,
            has_endless_work,
            overtime: Cell::default(),
        };
        self.phases.run(&participants, &started).await;
    }

    fn show_phase(&self, text: &str) {
        if self.shows_logs {
            output::show_event(self.world, text);
        }
    }

    fn clients_of(&self, phase: Phase) -> Vec<&'static Member> {
        self.setup.clients.iter().filter(|client| client.phase == phase).collect()
    }

    /// Returns the program of one of a member's commands.
    fn program(&self, member: &'static Member, command: &Command) -> Program {
        let mut program =
            member.program(command, &self.stage, &self.setup.settings).strict(self.setup.is_strict);
        if self.can_stop_faults() {
            program = quiet::with_script(program);
        }
        // An invariant cannot see a line that stays in a buffer. Clients are not watched.
        if !self.setup.invariants.is_empty() && self.setup.nodes.iter().any(|node| std::ptr::eq(node, member))
        {
            program = self.flushing_lines(member, program);
        }
        program = member.memory.or(self.memory).into_iter().fold(program, Program::memory);
        program = output::sanitizers::watch(program, &self.stage, &member.host.name, &member.host.group);
        program = self.output.listen(&member.host.name, program);
        // A container has only the programs of its image.
        if member.base.is_none() {
            program = self.missing_programs.listen(program);
        }
        let listener = || Listener::new(&self.stage, &member.host.name);
        program =
            self.listeners.borrow_mut().entry(&member.host.name).or_insert_with(listener).listen(program);
        if self.shows_logs { output::with_logs(program, self.world, &member.host.name) } else { program }
    }
}
