//! Findings of the executor: deadlock, livelock, exceeded limits.

use std::fmt::Write as _;
use std::io::Write as _;

use crate::NodeId;
use crate::engine::executor::TaskInfo;
use crate::engine::lifecycle;
use crate::engine::property::found;
use crate::engine::waits::{self, describe, what};
use crate::engine::{CONTEXT, ThreadContext, wait_sites};
use crate::outcome::FindingKind;

/// The maximum number of tasks that a report names.
const NAMED: usize = 12;

/// Records a deadlock: no task can run and no event is pending. The message says what each task waits for.
#[cold]
pub(crate) fn deadlock() {
    let who = CONTEXT.with(|context| {
        context.node.set(NodeId::WORLD);
        waiting(context)
    });
    found(FindingKind::Deadlock, format!("nothing can run and nothing is pending; {who}"), None);
}

/// Records that a task does not yield: its step causes events or reads the clock endlessly.
#[cold]
pub(crate) fn never_yields() {
    let message =
        format!("{} does not yield: one step exceeds the limit of events or clock readings", running());
    found(FindingKind::Livelock, message, None);
}

/// Aborts the process because a task calls libc endlessly within one step, where it cannot be stopped. Names
/// the task.
#[cold]
pub(crate) fn never_returns() -> ! {
    let message = format!("{} does not yield: one step calls libc without end\n", running());
    // If stderr is closed, the message is lost.
    let _ = std::io::stderr().write_all(message.as_bytes());
    std::process::abort();
}

/// Describes the running task or watcher, which blocks the thread of the world, and what the others wait for.
#[cold]
pub(crate) fn blocks() -> String {
    if let Some(site) = crate::guard::running_watcher() {
        return format!(
            "the invariant at {site} is blocked: it waits for a lock or a channel\nNo node runs during its check, so none can \
             release it. Use `try_lock`, and skip the check if that fails"
        );
    }
    let backtrace = crate::guard::without_forks(|| std::backtrace::Backtrace::force_capture().to_string());
    let wait = wait_sites::of_thread(&backtrace)
        .map_or("for a lock, a channel or a thread of std", |wait| wait.text);
    let place =
        wait_sites::place(&backtrace).map_or_else(String::new, |place| format!(", in {}", place.text));
    let mut text = format!(
        "{} is blocked: it waits {wait}{place}\nOnly another task could release it, but all share one thread. Use the locks \
         and channels of `sim::sync`, and `.await`",
        running()
    );
    let others = CONTEXT.with(|context| waits::all(context, &[], None, Some(context.task.get())));
    text.extend(others.iter().take(NAMED / 2).flat_map(|other| ["\n", &other.text]));
    text
}

/// Records that tasks ran for longer than the limit at one instant. Names the last one.
#[cold]
pub(crate) fn livelock(steps: u64) {
    let message = format!("{steps} steps without virtual time passing; the last was of {}", running());
    found(FindingKind::Livelock, message, None);
}

/// Describes the task that is running or ran last.
fn running() -> String {
    CONTEXT.with(|context| {
        let (world, exec) = (context.world.borrow(), context.executor.borrow());
        match exec.info(context.task.get()) {
            Some(task) if task.site.is_some() => describe(&world, &task),
            _ => "the test itself".to_owned(),
        }
    })
}

/// Calls `f` with the number of events so far, whether the running step is the test's own, and its
/// description. Does nothing if no world runs here or its state is in use. Allocates nothing, because a
/// signal handler calls this.
pub(crate) fn with_running_step(f: &mut dyn FnMut(u64, bool, std::fmt::Arguments<'_>)) {
    let _ = CONTEXT.try_with(|context| {
        let (Ok(world), Ok(exec)) = (context.world.try_borrow(), context.executor.try_borrow()) else {
            return;
        };
        match exec.info(context.task.get()) {
            _ if !context.running.get() => {}
            Some(TaskInfo { node, serial, site: Some(site), .. }) => {
                let name = world.node_name(node);
                f(world.events, false, format_args!("task {serial} of node '{name}' (spawned at {site})"));
            }
            _ => f(world.events, true, format_args!("the test itself")),
        }
    });
}

/// Records that the limit of time or events is reached.
#[cold]
pub(crate) fn limit() {
    let message = CONTEXT.with(|context| {
        context.node.set(NodeId::WORLD);
        let (now, events) = {
            let world = context.world.borrow();
            (std::time::Duration::from_nanos(world.now), world.events)
        };
        format!("the limit is reached: {now:?} of virtual time, {events} events; {}", waiting(context))
    });
    found(FindingKind::Limit, message, None);
}

/// Reports that the run has used up its CPU time.
pub(crate) fn out_of_time(limit: std::time::Duration) {
    let message = CONTEXT.with(|context| {
        context.node.set(NodeId::WORLD);
        let world = &mut *context.world.borrow_mut();
        world.executables.report.exceeded = Some(super::executables::Resource::Time);
        let (now, events) = (std::time::Duration::from_nanos(world.now), world.events);
        format!("{limit:?} of CPU time took the run to {now:.2?} of virtual time, in {events} events")
    });
    found(FindingKind::Limit, message, None);
}

fn waiting(context: &ThreadContext) -> String {
    let (world, exec) = (context.world.borrow(), context.executor.borrow());
    let tasks = exec.unfinished();
    let mut text = format!("the test itself waits {}", what(&world, context, exec.main_wait()));
    for task in tasks.iter().take(NAMED) {
        write!(text, "; {} waits {}", describe(&world, task), what(&world, context, task.wait))
            .expect("writing to memory cannot fail");
    }
    if tasks.len() > NAMED {
        write!(text, "; and {} more tasks", tasks.len() - NAMED).expect("writing to memory cannot fail");
    }
    for error in lifecycle::errors(&world) {
        write!(text, "; {error}").expect("writing to memory cannot fail");
    }
    text
}
