//! Asks a Python client for its stack traces when a run stalls, and adds them to the report.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use stormglass_harness::Stage;
use stormglass_sim::NodeId;
use stormglass_sim::process::Program;
use stormglass_sim::time::sleep;

use super::Run;
use crate::output::shown;
use crate::stack::python::{self, Interrupt};
use crate::story_file::member::Member;

/// The virtual time that a client gets to print its stacks.
const ANSWER_TIME: Duration = Duration::from_millis(200);
/// The maximum number of lines that are read from a stack dump.
const MAX_LINES: usize = 5000;

pub(super) struct HungClient {
    stage: Stage,
    name: &'static str,
    interrupt: Interrupt,
    /// Whether the client runs on a server's node.
    is_guest: bool,
    output: Rc<Output>,
}

#[derive(Default)]
struct Output {
    has_ended: Cell<bool>,
    /// The lines printed since the client was asked for its stack traces, or `None` before that.
    answer: RefCell<Option<Vec<String>>>,
}

impl HungClient {
    /// Enables Python's `faulthandler` in a client's `program`, and watches its output and exit.
    pub(super) fn listen(run: &Run, member: &'static Member, program: Program) -> (Program, HungClient) {
        let program = program.env(python::FAULT_HANDLER, "1");
        let output = Rc::<Output>::default();
        let of_lines = output.clone();
        let of_exit = output.clone();
        let program = program.on_exit(move |_| of_exit.has_ended.set(true)).on_line(move |_, line| {
            if let Some(lines) = of_lines.answer.borrow_mut().as_mut().filter(|it| it.len() < MAX_LINES) {
                lines.push(shown(line));
            }
        });
        let client = HungClient {
            stage: run.stage.clone(),
            name: &member.host.name,
            // Do not interrupt a client whose history is checked. Its exception handler might
            // report a pending operation as failed, although it can still take effect.
            interrupt: if run.log.is_some() { Interrupt::Forbidden } else { Interrupt::Allowed },
            is_guest: member.on.is_some(),
            output,
        };
        (program, client)
    }

    pub(super) fn ask_on_stall(self, host: NodeId) {
        let HungClient { stage, name, interrupt, is_guest, output } = self;
        let world = stage.world();
        let inquiry = async move {
            let mut threads = if output.has_ended.get() { Vec::new() } else { world.threads_of(host) };
            // If the client shares a server's node, leave out the server's threads. They are in the
            // Unix session of the node's first process, while the client has its own session.
            let first = threads.iter().min_by_key(|thread| thread.pid).map(|thread| thread.session);
            threads.retain(|thread| !is_guest || Some(thread.session) != first);
            if python::ask_for_stacks(world, host, &threads, interrupt).is_empty() {
                return String::new();
            }
            output.answer.replace(Some(Vec::new()));
            sleep(ANSWER_TIME).await;
            python::describe(name, &output.answer.take().unwrap_or_default())
        };
        stage.context().evidence.on_stall(inquiry.boxed_local());
    }
}
