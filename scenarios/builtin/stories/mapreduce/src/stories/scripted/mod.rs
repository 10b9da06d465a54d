//! Stories in which one real coordinator, store or worker talks to peers that the story plays. They check the
//! promises that a correct output does not show: exact limits, the kinds of errors, and waste.
//!
//! Each step starts a new process on an empty disk, so that any step can be left out.

mod apps;
mod attempts;
mod checkpoint;
mod complaints;
mod fake_coordinator;
mod fake_workers;
mod heartbeats;
mod jobs;
mod lost_messages;
mod resources;
mod retries;
mod scheduling;
mod store;
mod task_errors;

use std::cell::Cell;
use std::fmt::Debug;
use std::future::pending;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::fs::{Calm, Disk, Fault, FaultRule};
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

/// How the error of a failing disk appears in messages.
const EIO: &str = "os error 5";

/// More than the few messages take by which the story's times differ from the coordinator's.
const MARGIN: Duration = Duration::from_millis(300);

pub(super) fn stories() -> Vec<Story> {
    let stories = [
        retries::story(),
        scheduling::story(),
        scheduling::silence(),
        attempts::story(),
        complaints::story(),
        checkpoint::story(),
        store::story(),
        heartbeats::story(),
        heartbeats::patience(),
        task_errors::story(),
        resources::story(),
        apps::combiners(),
        jobs::story(),
    ];
    // The scripts wait for fixed times.
    stories.map(Story::requires_fair_schedule).into()
}

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Adds the node from which the story sends its requests.
fn add_caller(world: World) -> NodeId {
    world.node("script", pending::<()>)
}

/// Sends a request once. Returns `None` if there is no reply.
async fn call<R: Request>(world: World, from: NodeId, to: &'static str, request: R) -> Option<R::Reply> {
    let called = world.spawn_on(from, async move { rpc::call(to, &request, ms(1000)).await.ok() });
    called.await.ok().flatten()
}

fn expect<T: PartialEq + Debug>(stage: &Stage, claim: &str, found: T, expected: T) {
    stage.claim(found == expected, claim, || format!("{found:?}, but {expected:?} is expected"));
}

fn expect_in<T: PartialOrd + Debug>(stage: &Stage, claim: &str, found: T, expected: RangeInclusive<T>) {
    stage.claim(expected.contains(&found), claim, || format!("{found:?}, but {expected:?} is expected"));
}

/// Stops a node, and gives it an empty disk without faults.
fn clear(world: World, node: NodeId) {
    world.crash(node);
    world.disk(node, Disk::clear_faults);
    world.disk(node, Disk::wipe);
}

/// Ends the process of a node, starts another, and waits until it serves, even if its first start fails.
async fn restart(world: World, node: NodeId) {
    world.crash(node);
    world.restart(node);
    sleep(ms(100)).await;
}

/// Lets the `n`th operation to which a fault applies fail, counted from 1. Returns whether that has happened.
fn fail_nth(world: World, node: NodeId, fault: Fault, n: u64) -> impl Fn() -> bool {
    let count = Rc::new(Cell::new(0));
    let counted = count.clone();
    let rule = FaultRule::new(fault).when(move |_| counted.replace(counted.get() + 1) + 1 == n);
    world.disk(node, |disk| disk.fault(rule));
    move || count.get() >= n
}

/// Lets each read and write of a node handle fewer bytes than it could.
fn shorten(world: World, node: NodeId) {
    world.disk(node, |disk| [Fault::ShortRead, Fault::ShortWrite].map(|it| disk.fault(FaultRule::new(it))));
}

/// Returns the names in a directory.
fn files(world: World, node: NodeId, directory: &str) -> Vec<String> {
    let entries = world.disk(node, |disk| disk.read_dir(directory, &mut Calm));
    entries.into_iter().flatten().map(|entry| entry.name).collect()
}

/// Returns the number of requests of a type so far.
fn sent(world: World, kind: &str) -> u64 {
    world.counters().kinds.get(kind).map_or(0, |tally| tally.messages)
}
