//! The life of a node: its setup, its starts and ends, and the commands that run on it.

mod actions;
mod hang;
mod job;
mod probes;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::pending;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures::future::{LocalBoxFuture, join, join_all, select};
use stormglass_harness::internal::cluster::{InvariantMonitor, Server};
use stormglass_harness::internal::verdict::{COMPANION_STAYS, ProcessEnd, ProcessLog};
use stormglass_harness::weather::Kind;
use stormglass_sim::process::{Exit, Program, Stream};
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{NodeId, task};

use super::Run;
use super::process_logs::Logs;
use super::service::Service;
use crate::output;
use crate::story_file::member::{Command, Member};
use crate::story_file::schema::Condition;

/// The pause between two looks at a node, and between two tries of a command.
pub(super) const POLL: Duration = Duration::from_millis(20);
const RETRY: Duration = Duration::from_millis(500);

const SIGTERM: i32 = 15;

/// What a fault does to a node.
type Action = Box<dyn Fn(&Rc<Node>)>;

pub(super) struct Node {
    pub(super) run: Rc<Run>,
    pub(super) member: &'static Member,
    pub(super) id: NodeId,
    position: usize,
    is_set_up: Cell<bool>,
    is_upgraded: Cell<bool>,
    /// Whether the node has been started as a new member, and so uses the `run` of `membership`.
    has_joined: Cell<bool>,
    /// The environment variables that the `join` command has printed for this node.
    join_environment: RefCell<BTreeMap<String, String>>,
    /// Whether it was wiped and has not been ready since.
    is_wiped: Cell<bool>,
    /// What has happened since its latest start.
    start: Cell<Start>,
    /// Whether it is down because it has ended by itself.
    has_quit: Cell<bool>,
    pub(super) service: Service,
    turn: job::JobTurn,
    /// Whether the node's program has exited by itself and no supervisor will restart it.
    has_finished: Cell<bool>,
    logs: Logs,
    /// The monitors of the invariants, which all nodes share.
    pub(super) monitors: Rc<[InvariantMonitor]>,
    /// The reason why the node is not ready yet, while the story waits for the node.
    obstacle: RefCell<Option<String>>,
    /// The lines that it has printed since it was asked for its stacks, or `None` before that.
    dump: RefCell<Option<Vec<String>>>,
    /// For each command of its `failover` that has run, whether it has ever exited with 0.
    pub(super) commands: RefCell<BTreeMap<&'static str, bool>>,
}

#[derive(Clone, Copy, Default)]
struct Start {
    has_printed_ready: bool,
    printed_leader_at: Option<Duration>,
    has_run_started: bool,
}

impl Server for Node {
    fn id(&self) -> NodeId {
        self.id
    }

    fn group(&self) -> &str {
        &self.run.setup.replicas.groups[self.position]
    }

    fn is_group_guessed(&self) -> bool {
        self.run.setup.replicas.guessed.iter().any(|group| group == self.group())
    }

    fn ready(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(self.become_ready())
    }

    fn obstacle(&self) -> Option<String> {
        self.obstacle.borrow().clone()
    }

    fn has_finished(&self) -> bool {
        self.has_finished.get() && !self.run.world.is_up(self.id)
    }

    fn may_be_idle(&self) -> bool {
        // A copy gets requests only once a failover has moved the name to it.
        self.member.may_be_idle || self.member.failover.is_some()
    }

    fn is_spare(&self) -> bool {
        self.member.may_be_idle
    }

    fn describes_state(&self) -> bool {
        self.member.state.is_some()
    }

    fn has_static_state(&self) -> bool {
        self.member.has_static_state
    }

    fn state(&self) -> LocalBoxFuture<'_, Result<String, String>> {
        Box::pin(self.read_state())
    }

    /// Updates the recorded uptime of the node's running processes.
    fn observe(&self) {
        let world = self.run.world;
        if world.is_up(self.id) && world.exit_of(self.id).is_none() && !self.service.is_done.get() {
            self.log().runs_on(self.id);
            self.logs
                .started
                .iter()
                .filter(|_| self.logs.is_started_running.get())
                .for_each(|log| log.runs_on(self.id));
        }
    }
}

impl Node {
    /// Starts the nodes, and tells the storm about their commands.
    pub(super) fn start_all(run: &Rc<Run>) -> Rc<[Rc<Node>]> {
        let monitors = Rc::from_iter(
            run.setup.invariants.iter().map(|it| InvariantMonitor::new(&run.stage, it.clone())),
        );
        let nodes: Rc<[Rc<Node>]> =
            (0..run.setup.nodes.len()).map(|position| Node::start(run, position, &monitors)).collect();
        nodes.iter().for_each(|node| drop(task::spawn(node.clone().supervise(nodes.clone()))));
        // The stage must not own the nodes, which own it.
        let all = Rc::downgrade(&nodes);
        let hook = |act: Action| {
            let all = all.clone();
            move |id| {
                all.upgrade().iter().flat_map(|all| all.iter()).filter(|node| node.id == id).for_each(&act)
            }
        };
        run.stage.on_upgrade(hook(Box::new(|node| {
            node.is_upgraded.set(true);
            node.install();
        })));
        run.stage.on_wipe(hook(Box::new(|node| {
            node.is_wiped.set(true);
            node.is_set_up.set(node.member.setup.is_none());
            node.install();
        })));
        actions::declare(run, &nodes);
        hang::ask_on_stall(&nodes);
        run.stage.find_leader_by(move || {
            let all = all.upgrade().unwrap_or_default();
            async move {
                let since = join_all(all.iter().map(|node| node.leads_since())).await;
                all.iter()
                    .zip(since)
                    .filter(|(_, since)| since.is_some())
                    .max_by_key(|(_, since)| *since)
                    .map(|(node, _)| node.id)
            }
        });
        nodes
    }

    fn start(run: &Rc<Run>, position: usize, monitors: &Rc<[InvariantMonitor]>) -> Rc<Node> {
        let member = &run.setup.nodes[position];
        let logs = Logs::new(run, member);
        let node = Rc::new_cyclic(|me| Node {
            id: run.world.exec_later(
                &member.host.name,
                main_program(
                    run,
                    position,
                    member.setup.as_ref().unwrap_or(&member.run),
                    logs.setup.as_ref().unwrap_or(&logs.main),
                    me.clone(),
                ),
            ),
            run: run.clone(),
            member,
            position,
            is_set_up: member.setup.is_none().into(),
            is_upgraded: Cell::default(),
            has_joined: Cell::default(),
            join_environment: RefCell::default(),
            is_wiped: Cell::default(),
            start: Cell::default(),
            has_quit: Cell::default(),
            has_finished: Cell::default(),
            logs,
            monitors: monitors.clone(),
            service: Service::default(),
            turn: job::JobTurn::default(),
            obstacle: RefCell::default(),
            dump: RefCell::default(),
            commands: RefCell::default(),
        });
        member.stop_timeout.inspect(|timeout| run.stage.context().faults.set_stop_timeout(node.id, *timeout));
        if member.setup.is_none() {
            node.begin_sweep();
        }
        if !member.host.is_spare && member.base.as_ref().is_none_or(|base| base.needs.is_empty()) {
            run.world.restart(node.id);
        }
        node
    }

    pub(super) fn name(&self) -> &'static str {
        &self.member.host.name
    }

    /// Returns the setup process's record until setup succeeds, then the main process's record.
    fn log(&self) -> &ProcessLog {
        self.logs.setup.as_ref().filter(|_| !self.is_set_up.get()).unwrap_or(&self.logs.main)
    }

    /// Sets the program of its next start.
    fn install(self: &Rc<Node>) {
        if self.service.is_done.get() {
            return;
        }
        let setup = self.member.setup.as_ref().filter(|_| !self.is_set_up.get());
        let command = setup
            .or(self.member.upgrade.as_ref().filter(|_| self.is_upgraded.get()))
            .or(self
                .member
                .membership
                .as_ref()
                .filter(|_| self.has_joined.get())
                .and_then(|it| it.run.as_ref()))
            .unwrap_or(&self.member.run);
        let mut program = main_program(&self.run, self.position, command, self.log(), Rc::downgrade(self));
        for (name, value) in self.join_environment.borrow().iter() {
            program = program.env(name, value);
        }
        self.run.world.replace_program(self.id, program);
    }

    /// Follows each start: runs `started`, and starts the node again after its setup or if it has `restart`.
    async fn supervise(self: Rc<Node>, all: Rc<[Rc<Node>]>) {
        while self.run.stage.context().faults.is_kept_down(self.id) {
            sleep(POLL).await;
        }
        self.start_after(all).await;
        let (world, id) = (self.run.world, self.id);
        while !self.service.is_done.get() {
            let (starts, since) = (world.starts(id), world.now());
            self.observe();
            select(pin!(world.wait(id)), pin!(join(self.run_started(), self.rejoin()))).await;
            let may_restart =
                || world.starts(id) == starts && !self.run.stage.context().faults.is_kept_down(id);
            if self.has_quit.take() && may_restart() {
                if !self.is_set_up.get() && world.exit_of(id).is_some_and(Exit::is_success) {
                    // A failing disk is a fault, which the server must cope with.
                    _ = world.sync_disk(id);
                    self.is_set_up.set(true);
                    self.install();
                    world.restart(id);
                    if !self.is_wiped.get() {
                        self.begin_sweep();
                    }
                } else if world.exit_of(id).is_some_and(|exit| self.restarts_after(exit)) {
                    sleep(self.next_pause(world.now() - since)).await;
                    // The end of the storm starts all nodes.
                    if may_restart() {
                        world.activity(|activity| activity.restarts += 1);
                        world.restart(id);
                    }
                }
            }
            while world.starts(id) == starts && !self.service.is_done.get() {
                sleep(POLL).await;
            }
        }
    }

    /// Repeats `started` until it exits with 0. Never returns.
    async fn run_started(self: &Rc<Node>) {
        while let Some(command) = self.member.started.as_ref().filter(|_| self.is_set_up.get())
            && let Some(log) = &self.logs.started
        {
            let me = Rc::downgrade(self);
            let program = output::on_end(
                heard_by(me.clone(), self.run.program(self.member, command)),
                log,
                move |end| {
                    if let Some(node) = me.upgrade().filter(|node| node.logs.is_started_running.take()) {
                        node.logs.started.iter().for_each(|log| log.ended(node.end(end.clone())));
                    }
                },
            );
            self.logs.is_started_running.set(true);
            let job = self.run.world.run_on(self.id, program);
            self.observe();
            if timeout(COMPANION_STAYS, job.wait()).await.ok().is_none_or(Exit::is_success) {
                self.start.update(|start| Start { has_run_started: true, ..start });
            }
            if job.wait().await.is_success() {
                break;
            }
            sleep(RETRY).await;
        }
        pending().await
    }

    pub(super) fn start_command(self: &Rc<Node>, name: &'static str, command: &Command) {
        let me = Rc::downgrade(self);
        let observer = move |exit: Exit| {
            if let Some(node) = me.upgrade().filter(|_| exit != Exit::Stopped) {
                *node.commands.borrow_mut().entry(name).or_default() |= exit.is_success();
            }
        };
        let program = self.watched_by_invariants(self.run.program(self.member, command));
        self.run.world.run_on(self.id, program.on_exit(observer));
    }

    fn printed(&self, stream: Stream, line: &[u8]) {
        if let Some(dump) = self.dump.borrow_mut().as_mut() {
            return dump.extend((dump.len() < hang::MAX_LINES).then(|| output::shown(line)));
        }
        self.run.diagnosis.read(self.id, stream, line);
        self.monitors
            .iter()
            .for_each(|monitor| monitor.observe(self.id, String::from_utf8_lossy(line).trim_end()));
        let has = |condition: &Option<Condition<Command>>| matches!(condition, Some(Condition::Text(text)) if String::from_utf8_lossy(line).contains(text));
        let mut start = self.start.get();
        start.has_printed_ready |= has(&self.member.ready);
        if has(&self.member.leader) {
            self.run.stage.context().evidence.show_leader(self.id);
            start.printed_leader_at = Some(self.run.world.now());
        }
        self.start.set(start);
    }

    /// Adds to a process's exit record whether a fault asked it to stop and whether it is restarted
    /// automatically. After a requested stop, the node's `stop-code` counts as exit code 0.
    fn end(&self, end: ProcessEnd) -> ProcessEnd {
        let was_asked = matches!(
            self.run.stage.context().faults.fault_of(self.id),
            Some(Kind::Restarts | Kind::Upgrades)
        );
        let signal = self.member.base.as_ref().map_or(SIGTERM, |base| base.container.stop_signal);
        let has_stop_code = self.member.stop_code.is_some_and(|code| end.exit == Exit::Code(code as i32));
        ProcessEnd {
            exit: if was_asked && has_stop_code { Exit::Code(0) } else { end.exit },
            stop_signal: was_asked.then_some(signal),
            is_supervised: self.restarts_after(end.exit) && self.is_set_up.get()
                || self.run.stage.context().faults.is_repaired(self.id),
            is_programming_error: (!self.run.setup.application.is_empty()
                || self.run.stage.context().faults.is_leaving(self.id) && !self.restarts_after(end.exit))
                && end.symptoms.origin.is_programming_error()
                && !self
                    .member
                    .expected_errors
                    .iter()
                    .any(|part| end.symptoms.origin.message.iter().any(|it| it.contains(part))),
            output: end.output + self.run.output.advice(),
            ..end
        }
    }

    fn ended(&self, end: ProcessEnd) {
        let exit = end.exit;
        let end = self.end(end);
        // A requested stop never counts as quitting, because the storm restarts the node
        // afterwards.
        let has_quit = exit != Exit::Stopped && end.stop_signal.is_none();
        self.has_quit.set(has_quit);
        self.has_finished.set(
            has_quit
                && self.is_set_up.get()
                && !end.is_supervised
                && !self.run.stage.context().faults.is_leaving(self.id),
        );
        if (self.member.is_service || self.member.is_job) && self.has_finished.get() && exit.is_success() {
            self.service.is_done.set(true);
            self.run.world.retire(self.id);
        }
        self.log().runs_on(self.id);
        if self.start.take().has_printed_ready {
            self.log().became_ready();
        }
        self.run.diagnosis.program_ended(self.id, &end);
        self.log().ended(end);
    }
}

/// Returns the first program of a node, with the files of all that may run there.
fn main_program(
    run: &Run,
    position: usize,
    command: &Command,
    log: &ProcessLog,
    node: Weak<Node>,
) -> Program {
    let member = &run.setup.nodes[position];
    let guests = run
        .setup
        .clients
        .iter()
        .filter(|client| client.on == Some(position))
        .map(|client| client.program(&client.run, &run.stage, &run.setup.settings));
    let others = member
        .all_commands()
        .filter(|other| !std::ptr::eq(*other, command))
        .map(|other| member.program(other, &run.stage, &run.setup.settings));
    let program = others
        .chain(guests)
        .fold(run.program(member, command), |program, other| program.with_files_of(&other));
    output::on_end(heard_by(node.clone(), program), log, move |end| {
        _ = node.upgrade().inspect(|node| node.ended(end))
    })
}

/// Searches the lines of a program for the texts of `ready` and `leader`.
fn heard_by(node: Weak<Node>, program: Program) -> Program {
    program.on_line(move |stream, line| _ = node.upgrade().inspect(|node| node.printed(stream, line)))
}
