//! Runs the `commands` of the nodes, and those with which they leave and join.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::time::Duration;

use stormglass_harness::internal::Remark;
use stormglass_harness::internal::cluster::{
    Action, ActionEnd, MemberChange, MembershipHooks, PerformAction, reads_like_error,
};
use stormglass_harness::weather::Kind;
use stormglass_sim::NodeId;
use stormglass_sim::process::{Exit, Program, Stream};
use stormglass_sim::time::timeout;

use super::{Node, Run};
use crate::story_file::member::Command;

/// The nodes, which the stage must not own, since they own it.
#[derive(Clone)]
struct Nodes(Weak<[Rc<Node>]>);

impl Nodes {
    fn get(&self, id: NodeId) -> Rc<Node> {
        let node = self.0.upgrade().and_then(|all| all.iter().find(|node| node.id == id).cloned());
        node.expect("the nodes outlive their actions")
    }
}

/// A command that has ended.
pub(super) struct Finished {
    /// It is `None` if the command was killed at its timeout.
    pub(super) exit: Option<Exit>,
    pub(super) output: Vec<u8>,
    /// The last line of its standard error, or else of its output.
    pub(super) last_line: String,
}

impl Finished {
    fn outcome(&self) -> ActionEnd {
        match self.exit {
            None => ActionEnd::TimedOut,
            Some(Exit::Stopped) => ActionEnd::Unknown,
            Some(exit) if exit.is_success() => ActionEnd::Done,
            Some(exit) if self.last_line.is_empty() => ActionEnd::Failed(format!("ended with {exit}")),
            Some(exit) => ActionEnd::Failed(format!("ended with {exit}: {}", self.last_line)),
        }
    }

    /// Returns the outcome in a strict test, where a command also fails if its stdout starts with an error message.
    ///
    /// The exit code is not enough: `redis-cli` and `curl` exit with 0 even if the server returns an error.
    fn strict_outcome(&self) -> ActionEnd {
        let output = String::from_utf8_lossy(&self.output);
        match (self.outcome(), output.trim().lines().next()) {
            (ActionEnd::Done, Some(line)) if reads_like_error(line) => {
                ActionEnd::Failed(format!("printed an error, despite exit code 0: {line}"))
            }
            (outcome, _) => outcome,
        }
    }
}

impl Node {
    /// Lets the invariants read what a command prints. Its lines do not show that the node is ready or leads.
    pub(super) fn watched_by_invariants(&self, program: Program) -> Program {
        let (monitors, node) = (self.monitors.clone(), self.id);
        program.on_line(move |_, line| {
            monitors
                .iter()
                .for_each(|monitor| monitor.observe(node, String::from_utf8_lossy(line).trim_end()))
        })
    }

    /// Runs a command on this node, and collects what it prints.
    pub(super) async fn execute(&self, command: &Command, limit: Option<Duration>) -> Finished {
        let is_action = self.member.state.as_ref().is_none_or(|state| !std::ptr::eq(state, command));
        let [output, errors]: [Rc<RefCell<Vec<u8>>>; 2] = Default::default();
        let (stdout, stderr) = (output.clone(), errors.clone());
        let program = self.run.program(self.member, command).on_output(move |stream, bytes| {
            let buffer = if stream == Stream::Stdout { &stdout } else { &stderr };
            buffer.borrow_mut().extend_from_slice(bytes);
        });
        let program = if is_action { self.watched_by_invariants(program) } else { program };
        let job = self.run.world.run_on(self.id, program);
        let exit = match limit {
            Some(limit) => timeout(limit, job.wait()).await.inspect_err(|_| job.kill()).ok(),
            None => Some(job.wait().await),
        };
        let (output, errors) = (output.take(), errors.take());
        let last = |bytes| String::from_utf8_lossy(bytes).trim().lines().next_back().map(str::to_owned);
        let last_line = last(&errors).or_else(|| last(&output)).unwrap_or_default();
        self.run
            .stage
            .context()
            .faults
            .keep_action_output(&String::from_utf8_lossy(&[output.trim_ascii(), &errors].join(&b'\n')));
        Finished { exit, output, last_line }
    }
}

/// Tells the storm about the commands and the membership of the nodes.
pub(super) fn declare(run: &Run, nodes: &Rc<[Rc<Node>]>) {
    let all = Nodes(Rc::downgrade(nodes));
    let members = Vec::from_iter(nodes.iter().filter(|it| it.member.membership.is_some()).map(|it| it.id));
    if let Some(membership) = run.setup.nodes.iter().find_map(|node| node.membership.as_ref()) {
        run.stage.context().faults.set_membership(membership.rules, &members, changes(all.clone()));
    }
    let storm = &run.setup.storm;
    run.stage.context().faults.set_max_actions(storm.max_actions);
    let targets = || storm.nodes.iter().map(|at| &nodes[*at]);
    let names = BTreeSet::from_iter(targets().flat_map(|node| node.member.commands.keys()));
    for (kind, is_declared) in [(Kind::Commands, !names.is_empty()), (Kind::Membership, !members.is_empty())]
    {
        if is_declared && !storm.kinds.contains(&kind) && storm.sequence.is_empty() {
            run.stage
                .context()
                .evidence
                .note(Remark::KindNotListed { kind: &serde_json::json!(kind).to_string() });
        }
    }
    for name in nodes.iter().flat_map(|node| node.member.commands.keys()).filter(|it| !names.contains(it)) {
        run.stage.context().evidence.note(Remark::ActionOfExemptNodes { name });
    }
    for name in names {
        let all = all.clone();
        // Killing a command could leave its work half done, so it has no timeout.
        let perform: PerformAction = Rc::new(move |id, _| {
            let node = all.get(id);
            Box::pin(async move {
                let finished = node.execute(&node.member.commands[name], None).await;
                if node.run.setup.strictness.is_strict {
                    finished.strict_outcome()
                } else {
                    finished.outcome()
                }
            })
        });
        let servers =
            targets().filter(|node| node.member.commands.contains_key(name)).map(|node| node.id).collect();
        let action = Action {
            may_remove_members: members.is_empty(),
            is_endless: targets().any(|node| node.member.endless.contains(name)),
            moves_on: targets().any(|node| node.member.try_others.contains(name)),
            ignores_timeout: true,
            ..Action::new(servers, perform)
        };
        run.stage.context().faults.add_action(name, action);
    }
}

fn changes(all: Nodes) -> MembershipHooks {
    let nodes = all.clone();
    let request = Rc::new(move |direction, id| -> PerformAction {
        let nodes = nodes.clone();
        Rc::new(move |asked, limit| Box::pin(change(nodes.get(id), direction, nodes.get(asked), limit)))
    });
    let prepare = Rc::new(move |id| {
        let node = all.get(id);
        node.has_joined.set(true);
        node.install();
    });
    MembershipHooks { request, prepare }
}

async fn change(node: Rc<Node>, direction: MemberChange, asked: Rc<Node>, limit: Duration) -> ActionEnd {
    let commands = node.member.membership.as_ref().expect("only nodes with `membership` change");
    let command = if direction == MemberChange::Join { &commands.join } else { &commands.leave };
    let finished = asked.execute(command, Some(limit)).await;
    if direction == MemberChange::Join && node.run.stage.context().faults.is_kept_down(node.id) {
        node.join_environment.replace(assignments(&String::from_utf8_lossy(&finished.output)));
    }
    finished.outcome()
}

/// Returns the variables of the lines `NAME=value`. A value may be quoted.
fn assignments(output: &str) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    for (name, value) in
        output.lines().filter_map(|line| line.trim().trim_start_matches("export ").split_once('='))
    {
        if !name.is_empty()
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
            && !value.contains('\0')
        {
            let unquoted =
                ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote));
            variables.insert(name.to_owned(), unquoted.unwrap_or(value).to_owned());
        }
    }
    variables
}
