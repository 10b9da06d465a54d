//! Starts a client, either on its own node or on a server's node.

use std::cell::Cell;
use std::rc::Rc;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use stormglass_check::printed::{Line, Role};
use stormglass_harness::internal::Remark;
use stormglass_harness::internal::cluster::{self, OpSource};
use stormglass_harness::internal::verdict::{
    Expectation, MissingEvidence, Process, ProcessEnd, ProcessKind, ProcessLog,
};
use stormglass_sim::process::{Exit, Job, Program, Stream};
use stormglass_sim::{NodeId, World, task};

use super::Run;
use super::adapter::{Adapter, Workload};
use super::hung_client::HungClient;
use super::nodes::Node;
use crate::output;
use crate::story_file::member::Member;
use crate::story_file::operations::object_of;
use crate::story_file::schema::Phase;

#[derive(Clone)]
pub(super) struct Client {
    pub(super) member: &'static Member,
    pub(super) started: cluster::StartedClient,
    /// Whether the client was stopped because its node went down.
    pub(super) was_stopped: Rc<Cell<bool>>,
    pub(super) has_succeeded: Rc<Cell<bool>>,
    /// The handle to the client's process if it runs on a server's node, or else `None`.
    job: Option<Job>,
}

impl Client {
    pub(super) fn start(
        run: &Rc<Run>,
        member: &'static Member,
        nodes: &[Rc<Node>],
        workload: Option<&Rc<Workload>>,
    ) -> Client {
        Client::launch(run, member, nodes, workload, false)
    }

    /// Starts a setup client that may fail, because faults strike the cluster while it forms.
    pub(super) fn start_attempt(run: &Rc<Run>, member: &'static Member, nodes: &[Rc<Node>]) -> Client {
        Client::launch(run, member, nodes, None, true)
    }

    fn launch(
        run: &Rc<Run>,
        member: &'static Member,
        nodes: &[Rc<Node>],
        workload: Option<&Rc<Workload>>,
        may_fail: bool,
    ) -> Client {
        let (world, server) = (run.world, member.on.map(|at| nodes[at].id));
        let (was_stopped, has_succeeded) = (Rc::new(Cell::new(false)), Rc::new(Cell::new(false)));
        let client = |host, end: LocalBoxFuture<'static, ()>| Client {
            member,
            started: cluster::StartedClient {
                name: member.host.name.clone(),
                host,
                is_guest: server.is_some(),
                work: if member.adapter.is_some() { OpSource::Generated } else { OpSource::Own },
                end: end.shared(),
            },
            was_stopped: was_stopped.clone(),
            has_succeeded: has_succeeded.clone(),
            job: None,
        };
        if let Some((pace, workload)) = member.adapter.zip(workload) {
            let adapter = Adapter::start(run, workload, member, server);
            return client(adapter.host, task::spawn(adapter.work(pace)).map(drop).boxed_local());
        }
        let (program, hung) = HungClient::listen(run, member, observed_program(run, member));
        let expectation = expectation_of(member, may_fail);
        let log = ProcessLog::new(
            &run.stage,
            Process::new(&member.host.name, &member.host.group, ProcessKind::Client, expectation)
                .expecting(&member.expected_errors),
        );
        server.inspect(|server| log.runs_on(*server));
        let input = input_of(run, member);
        let (run, stopped, succeeded) = (run.clone(), was_stopped.clone(), has_succeeded.clone());
        let program = output::on_end(program, &log.clone(), move |mut end| {
            succeeded.set(end.exit.is_success());
            if may_fail && !succeeded.get()
                || member.is_workload && end.exit == Exit::Stopped && run.phases.is_calm()
            {
                return;
            }
            // A client on a server shares its disk, so it may fail while that does.
            let context = run.stage.context();
            if !succeeded.get()
                && end.exit != Exit::Stopped
                && !end.symptoms.is_bug
                && server.is_some_and(|it| context.faults.has_failing_disk(it))
            {
                end.is_supervised = true;
                context.evidence.note(Remark::ClientSharesFailedDisk { client: &member.host.group });
            }
            run.diagnosis.identify_stop(&mut end);
            stopped.set(end.exit == Exit::Stopped);
            log.ended(ProcessEnd { output: end.output + run.output.advice(), ..end });
        });
        // The node of a job goes down with it, so a client that comes later has to start the node again.
        let job = member
            .on
            .map(|at| &nodes[at])
            .filter(|node| node.service.is_done.get() || node.member.is_job && member.phase == Phase::Final);
        let client = match (server, job) {
            (_, Some(node)) => {
                client(node.id, task::spawn(node.clone().run_after_job(program)).map(drop).boxed_local())
            }
            (Some(server), None) => {
                let job = world.run_on(server, program);
                Client { job: Some(job.clone()), ..client(server, job.wait().map(drop).boxed_local()) }
            }
            (None, None) => {
                let host = start_host(world, &member.host.name, program, input);
                client(host, world.wait(host).map(drop).boxed_local())
            }
        };
        hung.ask_on_stall(client.started.host);
        client
    }

    /// Kills the client if it is still running. Used for `workload` clients when the storm ends.
    pub(super) fn stop(&self, world: World) {
        match &self.job {
            _ if self.started.has_ended() => {}
            Some(job) => job.kill(),
            None => world.stop(self.started.host),
        }
    }
}

/// Being killed is acceptable for a `workload` client, and for a client that runs on a server's node during the storm.
/// All other clients must run to completion.
fn expectation_of(member: &Member, may_fail: bool) -> Expectation {
    match member.phase {
        _ if may_fail || member.is_workload => Expectation::Workload,
        Phase::Storm if member.on.is_some() => Expectation::Workload,
        Phase::Setup => Expectation::Prerequisite,
        _ => Expectation::Job,
    }
}

/// Returns what the client that `stdin-from` names has printed.
fn input_of(run: &Run, member: &Member) -> Option<Vec<u8>> {
    let source = member.stdin_from.clone()?;
    let input = run.outputs.borrow().get(source.as_str()).cloned().unwrap_or_default();
    if input.iter().all(u8::is_ascii_whitespace) {
        run.stage
            .context()
            .evidence
            .add_gap(MissingEvidence::EmptyInput { name: member.host.group.clone(), source });
    }
    Some(input)
}

/// Starts a program on a node of its own. That node exists already if a setup client runs again.
fn start_host(world: World, name: &str, program: Program, input: Option<Vec<u8>>) -> NodeId {
    let program = if input.is_some() { program.piped_stdin() } else { program };
    let host = match world.id(name) {
        Some(host) => {
            world.replace_program(host, program);
            world.restart(host);
            host
        }
        None => world.exec(name, program),
    };
    if let Some(input) = input {
        world.write_stdin(host, input);
        world.close_stdin(host);
    }
    host
}

/// Builds a client's program, with callbacks that watch its output for operations and skipped
/// tests, and that save the output for `stdin-from`.
fn observed_program(run: &Rc<Run>, member: &'static Member) -> Program {
    let mut program = notice_skip(run, member, run.program(member, &member.run));
    let is_audited =
        run.setup.clients.iter().any(|other| other.stdin_from.as_ref() == Some(&member.host.group));
    if is_audited {
        program = keep_output(run, member, program);
    }
    if let Some(log) = &run.log {
        program = log.clone().listen(&member.host.name, member.phase == Phase::Final, program);
    } else {
        // Another client may check what this one prints.
        let (stage, is_unchecked) = (run.stage.clone(), Cell::new(!is_audited));
        program = program.on_line(move |stream, line| {
            let operation = || object_of(line).and_then(|line| Line::parse("", line, Role::Call).ok());
            if is_unchecked.get()
                && stream == Stream::Stdout
                && operation().is_some_and(|line| line.fields.contains_key("op"))
            {
                is_unchecked.set(false);
                stage.context().evidence.add_gap(MissingEvidence::OperationsUnchecked);
            }
        });
    }
    program
}

/// Saves a client's standard output for `stdin-from`. Whole lines are saved, so that the output of
/// several copies of the client is not mixed within a line.
fn keep_output(run: &Rc<Run>, member: &'static Member, program: Program) -> Program {
    let run = run.clone();
    program.on_line(move |stream, line| {
        if stream == Stream::Stdout {
            run.outputs.borrow_mut().entry(&member.host.group).or_default().extend([line, b"\n"].concat());
        }
    })
}

/// Records that a client has tested nothing if it prints the TAP line that means "all tests
/// skipped".
fn notice_skip(run: &Run, member: &'static Member, program: Program) -> Program {
    let stage = run.stage.clone();
    program.on_line(move |_, line| {
        if let Some(reason) = line.strip_prefix(b"1..0 # SKIP") {
            let reason = format!("{:.300}", output::shown(reason.trim_ascii()));
            stage
                .context()
                .evidence
                .add_gap(MissingEvidence::ClientSkipped { name: member.host.group.clone(), reason });
        }
    })
}

/// Returns what the phases need to know about these clients.
pub(super) fn started(clients: &[Client]) -> Vec<cluster::StartedClient> {
    clients.iter().map(|client| client.started.clone()).collect()
}
