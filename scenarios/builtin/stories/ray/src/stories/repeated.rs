//! What a failure costs: exactly the tasks whose values it took are executed again.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use stormglass_harness::{Stage, Story};
use stormglass_ray::object::{Content, Context, Functions, Input, Lost, Object};
use stormglass_ray::worker;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule, RuleId};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

/// The kinds of tasks. The value of a large one stays where it was computed. That of a parent refers to objects of its worker, which
/// are computed by other tasks: a child, and one that never ends.
const KINDS: [&str; 4] = ["large", "small", "parent", "slow"];

/// The time of a slow task: longer than it takes until all know of a failure.
const SLOW: Duration = Duration::from_secs(2);

/// The time after which all know of a failure: the patience of the control store, its next check and the next heartbeat. If it has
/// started again, another heartbeat must tell it of the worker first.
const KNOWN: Duration = Duration::from_millis(1600);

/// The time for a few messages, and for a pause after an error.
const SOON: Duration = Duration::from_millis(100);

/// What happens while all values exist, and the slow tasks run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// The first messages of each type are lost.
    Messages,
    /// A worker starts again at once.
    Restart,
    /// A worker does not return.
    Crash,
    /// The same, while the control store starts again and knows no worker.
    CrashWithControl,
    /// The control store does not reach a worker, and takes it for failed.
    CutOff,
}

/// The addresses of the workers that have executed each task.
type Calls = Rc<RefCell<BTreeMap<String, Vec<String>>>>;

/// Each function that is executed has a clone.
type Running = Rc<()>;

/// Objects with the names of their tasks.
type Tasks = Vec<(Object, String)>;

pub(super) fn story() -> Story {
    Story::new(
        "ray/repeated",
        "After a failure, exactly the tasks whose values were lost are re-executed",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (calls, running, draw) = (Calls::default(), Running::default(), stage.world().stream("failure"));
    let functions = functions(&calls, &running);
    let cluster = Rc::new(Cluster::with(&stage, 3, 100, Duration::ZERO, functions));
    let idle = Rc::strong_count(&running);
    stage.world().links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    let shared = cluster.clone();
    cluster.drivers.start_named("driver", async move |_| {
        let config = worker::Config { slots: 0, ..shared.config("driver") };
        let Ok(context) = worker::start(config).await else { return };
        // It learns of the workers.
        sleep(Duration::from_millis(500)).await;
        let mut faults =
            [Fault::Messages, Fault::Restart, Fault::Crash, Fault::CrashWithControl, Fault::CutOff];
        draw.shuffle(&mut faults);
        for fault in faults.into_iter().take(3) {
            let round = Round { cluster: &shared, context: &context, calls: &calls, fault };
            round.run(draw.below(3) as usize).await;
            let left = Rc::strong_count(&running) - idle;
            shared.stage.claim(left == 0, "functions end when their values are not needed", || {
                format!("after {fault:?}, {left} are still executed")
            });
        }
    });
    stage.clients_finish(Duration::from_secs(100)).await;
}

fn functions(calls: &Calls, running: &Running) -> Functions {
    let (calls, running) = (calls.clone(), running.clone());
    Functions::new(move |context, name, arguments| {
        calls.borrow_mut().entry(name.clone()).or_default().push(context.worker().address.clone());
        let running = running.clone();
        async move {
            let result = execute(context, name, arguments).await;
            drop(running);
            result
        }
    })
}

async fn execute(context: Context, name: String, mut arguments: Vec<Content>) -> Result<Content, Lost> {
    let (kind, rest) = name.split_once(' ').unwrap_or_default();
    match kind {
        "pass" => return arguments.pop().ok_or(Lost),
        "slow" => sleep(SLOW).await,
        "endless" => pending().await,
        _ => {}
    }
    // The arguments exist as long as the task.
    try_join_all(arguments.iter().flat_map(|argument| &argument.objects).map(Object::get)).await?;
    let children = if kind == "parent" { &["child", "endless"][..] } else { &[] };
    let submit = |kind: &&str| context.submit(&format!("{kind} {rest}"), Vec::new());
    Ok(Content { data: data(&name).into(), objects: children.iter().map(submit).collect() })
}

/// Returns the data in the value of a task: 100 bytes, which are sent to the owner, or one more.
fn data(name: &str) -> String {
    let length = if name.starts_with("large") || name.starts_with("child") { 101 } else { 100 };
    format!("{name:length$}")
}

/// Reads a value, and the first one to which it refers.
async fn try_read(object: &Object) -> Result<Vec<String>, Lost> {
    let content = object.get().await?;
    let mut found = vec![content.data];
    if let Some(object) = content.objects.first() {
        found.push(object.get().await?.data);
    }
    Ok(found.iter().map(|data| String::from_utf8_lossy(data).into_owned()).collect())
}

/// Some tasks, during which one fault happens.
struct Round<'a> {
    cluster: &'a Cluster,
    context: &'a Context,
    calls: &'a Calls,
    fault: Fault,
}

impl Round<'_> {
    async fn run(&self, victim: usize) {
        let (world, context, fault) = (self.cluster.stage.world(), self.context, self.fault);
        let rules = if fault == Fault::Messages { self.lose_messages() } else { Vec::new() };
        // Some workers then only learn of the failure because they ask for a value.
        let kinds = if fault == Fault::Crash { ["large"; 4] } else { KINDS };
        let names = (0..12).map(|n| format!("{} {fault:?} {n}", kinds[n / 3]));
        let submit = |name: String| {
            // Only the task refers to it.
            let argument = context.put(Content::data(name.clone()));
            (context.submit(&name, vec![Input::Reference(&argument)]), name)
        };
        let tasks: Tasks = names.map(submit).collect();
        let mut kept = Tasks::new();
        let (start, sent) = (world.now(), world.counters().total().messages);
        for (object, name) in tasks.iter().filter(|(_, name)| !name.starts_with("slow")) {
            self.read(object, name).await;
            if let Ok(content) = object.get().await {
                kept.push((context.put(content), name.clone()));
            }
        }
        // Twelve messages, which a task waits for, may be lost one after the other. Each is sent again after 1.55 s.
        let (took, most) =
            (world.now() - start, if rules.is_empty() { SOON } else { Duration::from_secs(19) });
        self.cluster.stage.claim(took <= most, "values exist soon", || {
            format!("{fault:?}: it took {took:?}, and at most {most:?} are expected")
        });
        let known = world.now() + KNOWN;
        self.strike(victim).await;

        join_all(
            tasks.iter().enumerate().map(|(index, (object, name))| self.read_again(index, object, name)),
        )
        .await;
        let victim_name = world.name(self.cluster.workers[victim]);
        self.check_calls(&victim_name);
        self.check_kept(&kept, &victim_name, known).await;

        drop((tasks, kept));
        rules.into_iter().for_each(|rule| world.remove_rule(rule));
        // A lost message is sent again after 1.5 s.
        let within = if fault == Fault::Messages { Duration::from_secs(2) } else { SOON };
        self.cluster.free_all("what is not used any more is freed at once", within).await;
        // The tasks need 500. Some are begun again and again until the failure is known.
        let (sent, most) = (world.counters().total().messages - sent, 1500);
        self.cluster.stage.claim(sent <= most, "a failure costs few messages", || {
            format!("{fault:?}: {sent} were sent, and at most {most} are expected")
        });
        world.heal();
        world.restart(self.cluster.workers[victim]);
        // A worker that was cut off learns that it has failed, after a heartbeat without an answer.
        sleep(Duration::from_secs(1)).await;
    }

    /// Loses the first requests and replies of each type.
    fn lose_messages(&self) -> Vec<RuleId> {
        let kinds = ["Execute", "Finish", "Borrow", "Locate", "Fetch", "Free"];
        let kinds = kinds.iter().flat_map(|kind| [(*kind).to_owned(), format!("{kind} reply")]);
        kinds.map(|kind| self.cluster.stage.world().rule(Rule::new(Fate::Drop).kind(kind).first(2))).collect()
    }

    async fn strike(&self, victim: usize) {
        let (world, control, victim) =
            (self.cluster.stage.world(), self.cluster.control, self.cluster.workers[victim]);
        match self.fault {
            Fault::Messages => {}
            Fault::Restart => {
                world.crash(victim);
                world.restart(victim);
            }
            Fault::Crash => world.crash(victim),
            Fault::CrashWithControl => {
                world.crash(victim);
                world.crash(control);
                world.restart(control);
            }
            Fault::CutOff => {
                world.partition(&[victim], &[control]);
                // All others learn that it has failed. It does not, and goes on.
                sleep(Duration::from_secs(2)).await;
            }
        }
    }

    /// Reads the value of a task until that succeeds, and checks it.
    async fn read(&self, object: &Object, name: &str) {
        let found = loop {
            match try_read(object).await {
                Ok(found) => break found,
                Err(Lost) => sleep(Duration::from_millis(50)).await,
            }
        };
        let child = name.strip_prefix("parent").map(|rest| format!("child{rest}"));
        let expected: Vec<String> = [name].into_iter().chain(child.as_deref()).map(data).collect();
        self.cluster.stage.claim(found == expected, "values are right", || {
            format!("{name} has the value {found:?}, and {expected:?} is expected")
        });
    }

    /// Reads a value. For every second one, another worker does so.
    async fn read_again(&self, index: usize, object: &Object, name: &str) {
        let (world, is_passed) = (self.cluster.stage.world(), index % 2 == 1);
        let start = world.now();
        if is_passed {
            let passed = self.context.submit(&format!("pass {name}"), vec![Input::Value(object)]);
            self.read(&passed, name).await;
        } else {
            self.read(object, name).await;
        }
        // A worker that has started again says that it does not have a value. All else waits until the failure is known.
        let is_here = name.starts_with("small") || self.fault == Fault::Restart && name.starts_with("large");
        let most = match self.fault {
            Fault::Messages => SOON,
            _ if is_here && !is_passed => SOON,
            _ if name.starts_with("slow") => KNOWN + SLOW,
            _ => KNOWN,
        };
        let took = world.now() - start;
        self.cluster.stage.claim(took <= most, "a failure delays a value only until it is known", || {
            format!(
                "after {:?} it took {took:?} to read {name}, and at most {most:?} are expected",
                self.fault
            )
        });
    }

    /// Returns whether a task was first executed by the worker that has failed.
    fn is_lost(&self, name: &str, victim: &str) -> bool {
        let first = self.calls.borrow().get(name).and_then(|calls| calls.first().cloned());
        self.fault != Fault::Messages && first.is_some_and(|first| first == format!("{victim}:7000"))
    }

    fn check_calls(&self, victim: &str) {
        for (name, calls) in self.calls.borrow().iter() {
            let (kind, rest) = name.split_once(' ').unwrap_or_default();
            let is_repeated = match kind {
                "small" | "pass" => false,
                // A new parent has new children.
                "child" | "endless" => {
                    self.is_lost(name, victim) || self.is_lost(&format!("parent {rest}"), victim)
                }
                _ => self.is_lost(name, victim),
            };
            let expected = 1 + usize::from(is_repeated);
            self.cluster.stage.claim(calls.len() == expected, "what is lost is computed once more", || {
                format!("{victim} has failed; {calls:?} have executed {name}, and {expected} are expected")
            });
        }
    }

    /// Checks that values without a task are lost if they refer to objects of the worker that has failed. A read may be slow until
    /// the time `known`, when all know of the failure: before, a task may still be sent to that worker.
    async fn check_kept(&self, kept: &Tasks, victim: &str, known: Duration) {
        let world = self.cluster.stage.world();
        for (object, name) in kept {
            let start = world.now();
            let passed = self.context.submit(&format!("pass kept {name}"), vec![Input::Value(object)]);
            let is_lost = try_read(&passed).await.is_err();
            let (expected, took) =
                (name.starts_with("parent") && self.is_lost(name, victim), world.now() - start);
            let is_right = is_lost == expected && (took <= SOON || world.now() <= known);
            self.cluster.stage.claim(is_right, "a value is lost with the owner of its objects", || {
                format!("{victim} has failed; after {took:?} {name} is lost: {is_lost}; expected: {expected}")
            });
        }
        self.calls.take();
    }
}
