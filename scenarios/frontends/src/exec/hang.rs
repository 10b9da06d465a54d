//! A program that does not end: whether it is in a deadlock, and where its threads are.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::internal::verdict::{Hang, HangCause};
use stormglass_sim::process::{Program, ThreadState};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World, guard};

use crate::output::{Recent, shown};
use crate::stack::python::{self, Interrupt};
use crate::stack::{self, threads::describe_threads};

const FIRST_LOOK: Duration = Duration::from_millis(10);
/// A JVM has timers, and so is never at rest. After this time without output it is asked for its deadlocks.
const SILENCE: Duration = Duration::from_secs(30);
const JAVA_DEADLOCK: &str = "Found one Java-level deadlock";
/// The time that a runtime gets to print its stacks, and the most lines of them.
const ANSWER: Duration = Duration::from_secs(2);
const LINES: usize = 5000;
/// The lines that are shown of a runtime's answer.
const SHOWN_LINES: usize = 100;
/// Go and the JVM print their stacks at the first, Python's `faulthandler` at the second.
const SIGQUIT: i32 = 3;
const SIGABRT: i32 = 6;

/// Watches a program and its output.
#[derive(Default)]
pub(super) struct Watch {
    pub(super) recent: Recent,
    last_output: Cell<Duration>,
    /// The output since a runtime was asked for its stacks.
    answer: RefCell<Option<Vec<String>>>,
}

impl Watch {
    pub(super) fn listen(self: &Rc<Watch>, program: Program, world: World) -> Program {
        let watch = self.clone();
        self.recent.listen(program).on_line(move |_, line| {
            watch.last_output.set(world.now());
            if let Some(lines) =
                watch.answer.borrow_mut().as_mut().filter(|it| it.len() < LINES && !line.is_empty())
            {
                lines.push(shown(line));
            }
        })
    }

    /// Waits until the program cannot continue, or its time is over. No timer but this one's may belong to the test.
    pub(super) async fn until_hang(&self, world: World, node: NodeId, deadline: Duration) -> HangCause {
        let (began, deadline) = (world.now(), world.now().saturating_add(deadline));
        self.last_output.set(began);
        while world.now() < deadline {
            sleep(((world.now() - began) / 2).max(FIRST_LOOK).min(deadline - world.now())).await;
            if world.is_at_rest() {
                return HangCause::Deadlock;
            }
            if world.now() >= self.last_output.get() + SILENCE {
                let threads = suspect_jvms(world.threads_of(node));
                if self
                    .ask(world, node, &threads, &[SIGQUIT])
                    .await
                    .first()
                    .is_some_and(|it| it.contains(JAVA_DEADLOCK))
                {
                    return HangCause::Deadlock;
                }
            }
        }
        HangCause::Deadline
    }

    /// Sends the processes of some threads the first signal that they handle, and returns what they print.
    async fn ask(&self, world: World, node: NodeId, threads: &[ThreadState], signals: &[i32]) -> Vec<String> {
        let mut pids = BTreeSet::from_iter(threads.iter().map(|thread| thread.pid));
        let pythons = python::ask_for_stacks(world, node, threads, Interrupt::Allowed);
        pids.retain(|pid| {
            pythons.contains(pid) || signals.iter().any(|signal| world.call_handler(node, *pid, *signal))
        });
        if !pids.is_empty() {
            self.answer.replace(Some(Vec::new()));
            sleep(ANSWER).await;
        }
        let mut lines = self.answer.take().unwrap_or_default();
        lines.split_off(lines.iter().position(|line| line.contains(JAVA_DEADLOCK)).unwrap_or(0))
    }

    pub(super) async fn report(&self, world: World, node: NodeId, cause: HangCause) -> Hang {
        let at = world.now();
        let recent = self.recent.text("host");
        let threads = world.threads_of(node);
        let answer = self.ask(world, node, &threads, &[SIGQUIT, SIGABRT]).await;
        let is_explained = answer.first().is_some_and(|line| line.contains(JAVA_DEADLOCK));
        let stacks = if is_explained { Vec::new() } else { guard::suspend(|| describe_threads(&threads)) };
        let mut output = if is_explained { String::new() } else { recent };
        output.extend(answer.iter().take(SHOWN_LINES).chain(&stacks).map(|line| format!("\n| {line}")));
        Hang { cause, at, output }
    }
}

/// Returns one thread of each JVM that may be asked for its deadlocks. The answer would spoil an output that a test reads.
/// So a JVM other than the first process is asked only if several of its threads wait for monitors.
fn suspect_jvms(threads: Vec<ThreadState>) -> Vec<ThreadState> {
    let first = threads.iter().map(|thread| thread.pid).min();
    let (mut jvms, others): (Vec<_>, Vec<_>) = threads.into_iter().partition(|it| it.name == "VM Thread");
    let is_blocked = |thread| {
        let frames = guard::suspend(|| stack::frames(thread));
        frames.iter().any(|frame| frame.to_string().starts_with("ObjectMonitor::enter"))
    };
    let blocked = |pid| others.iter().filter(|it| it.pid == pid && is_blocked(*it)).count();
    jvms.retain(|jvm| Some(jvm.pid) == first || blocked(jvm.pid) > 1);
    jvms
}
