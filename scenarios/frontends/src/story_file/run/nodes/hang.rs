//! Adds the stacks of a server that is not ready to the report of a stall.

use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use stormglass_sim::guard;
use stormglass_sim::time::sleep;

use super::Node;
use crate::stack::python::{self, Interrupt};
use crate::stack::threads::{describe_goroutines, describe_java_main, describe_threads};

/// Go and the JVM print their stacks at this signal.
const SIGQUIT: i32 = 3;

/// The virtual time that a runtime gets to print its stacks, and the most lines of them that are read.
const ANSWER_TIME: Duration = Duration::from_millis(200);
pub(super) const MAX_LINES: usize = 5000;

const SHOWN_LINES: usize = 24;

/// Registers the question for the first node that is not ready. Its replicas are probably in the same place.
pub(super) fn ask_on_stall(nodes: &Rc<[Rc<Node>]>) {
    let (all, Some(first)) = (Rc::downgrade(nodes), nodes.first()) else { return };
    let inquiry = async move {
        let nodes = all.upgrade().unwrap_or_default();
        match nodes.iter().find(|node| node.obstacle.borrow().is_some() && node.run.world.is_up(node.id)) {
            Some(node) => node.describe_stacks().await,
            None => String::new(),
        }
    };
    first.run.stage.context().evidence.on_stall(inquiry.boxed_local());
}

impl Node {
    /// Returns the lines about the stacks of its program, each after a line break.
    async fn describe_stacks(&self) -> String {
        let world = self.run.world;
        let mut threads = world.threads_of(self.id);
        // Commands and clients on this node have sessions of their own.
        let first = threads.iter().min_by_key(|thread| thread.pid).map(|thread| thread.session);
        threads.retain(|thread| Some(thread.session) == first);
        let native = guard::suspend(|| describe_threads(&threads));
        let pythons = python::ask_for_stacks(world, self.id, &threads, Interrupt::Allowed);
        // Those two runtimes always have several threads. Other servers may take the signal as an order to stop.
        let is_second_thread = |tid, pid| tid != pid && !pythons.contains(&pid);
        let runtime = threads.iter().find(|thread| is_second_thread(thread.tid, thread.pid));
        let is_asked = runtime.is_some_and(|thread| world.call_handler(self.id, thread.pid, SIGQUIT));
        if is_asked || !pythons.is_empty() {
            self.dump.replace(Some(Vec::new()));
            sleep(ANSWER_TIME).await;
        }
        let dump = self.dump.take().unwrap_or_default();
        let of_python = python::describe(self.name(), &dump);
        let all = [describe_goroutines(&dump), describe_java_main(&dump), native];
        match all.into_iter().find(|lines| !lines.is_empty()).filter(|_| of_python.is_empty()) {
            Some(lines) => {
                let quoted =
                    String::from_iter(lines.iter().take(SHOWN_LINES).map(|line| format!("\n| {line}")));
                format!("\n{} is here, innermost call first:{quoted}", self.name())
            }
            None => of_python,
        }
    }
}
