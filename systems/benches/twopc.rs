//! Counts the messages and forced writes of two-phase commit, and measures its time in round trips. Run by
//! `cargo xtask figure twopc`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{CrashPoint, Seed, Sim, World};
use stormglass_systems::retry::Retry;
use stormglass_systems::twopc::client::Client;
use stormglass_systems::twopc::message::{Ending, Op};
use stormglass_systems::twopc::protocol::participant_of;
use stormglass_systems::twopc::spec::Probe;
use stormglass_systems::twopc::{coordinator, participant};

/// The latency of a message.
const ONE_WAY: Duration = Duration::from_millis(5);

/// How the measured transaction ends.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Case {
    Commit,
    ReadOnly,
    /// One participant votes no, because it has restarted.
    Abort,
}

/// Prints for each case and number of participants the messages, the forced writes, and the time in round trips.
fn main() {
    figure::table("<transaction | N | messages | formula | forced writes | formula | round trips");
    for case in [Case::Commit, Case::ReadOnly, Case::Abort] {
        let [name, messages_formula, forced_formula] = match case {
            Case::Commit => ["all append, commit", "4N", "2N + 1"],
            Case::ReadOnly => ["all only read", "2N", "0"],
            Case::Abort => ["one votes no, abort", "3N − 1", "N − 1"],
        };
        for count in [2, 3, 5] {
            let ran = Sim::new(Seed(1)).run(move |world| measure(world, case, count));
            let (messages, forced, round_trips) = ran.unwrap();
            print!("| {name} | {count} | {messages} | {messages_formula} ");
            println!("| {forced} | {forced_formula} | {round_trips:.1} |");
        }
    }
}

/// Runs one transaction with a step at each of `count` participants.
async fn measure(world: World, case: Case, count: u32) -> (u64, u64, f64) {
    world.links(LinkConfig::with_latency(Latency::Constant(ONE_WAY)));
    start(world, count);
    let forced = Rc::new(Cell::new(0));
    let counted = forced.clone();
    let restarted = world.id("participant0").filter(|_| case == Case::Abort);
    world.set_crash_points(move |node, point| {
        // A restarted participant writes its log, which is no cost of the transaction.
        let counts = point == CrashPoint::Synced && Some(node) != restarted;
        counted.set(counted.get() + u64::from(counts));
        false
    });
    sleep(Duration::from_secs(1)).await;
    let mut client = Client::new("coordinator:7000", Retry::default(), Probe::disabled());
    // From its first transaction the client learns the epoch of the coordinator.
    _ = client.transact(&[Op::Read { key: "first".into() }]).await;
    let keys = (0..count).map(|index| {
        let mut keys = (0..).map(|number| format!("k{number}"));
        keys.find(|key| participant_of(key, count as usize) == index).unwrap_or_default()
    });
    let op = |key| if case == Case::ReadOnly { Op::Read { key } } else { Op::Append { key, value: 1 } };
    let ops: Vec<Op> = keys.map(op).collect();

    if case == Case::Abort {
        // While the last step is on its way.
        let moment = ONE_WAY + 2 * ONE_WAY * (count - 1) + ONE_WAY / 2;
        drop(spawn(async move {
            sleep(moment).await;
            if let Some(node) = restarted {
                world.crash(node);
                world.restart(node);
            }
        }));
    }
    let (messages, begun, writes) = (commit_messages(world), world.now(), forced.get());
    let ending = client.transact(&ops).await;
    let round_trips = (world.now() - begun).as_secs_f64() / (2 * ONE_WAY).as_secs_f64();
    assert_eq!(matches!(ending, Ok(Ending::Committed { .. })), case != Case::Abort, "{ending:?}");
    sleep(Duration::from_millis(400)).await;
    (commit_messages(world) - messages, forced.get() - writes, round_trips)
}

/// Returns the number of messages for votes and decisions so far.
fn commit_messages(world: World) -> u64 {
    let counters = world.counters();
    let kinds = ["Prepare", "Prepare reply", "Decide", "Decide reply"];
    kinds.iter().filter_map(|kind| counters.kinds.get(*kind)).map(|tally| tally.messages).sum()
}

fn start(world: World, count: u32) {
    let participants = (0..count).map(|index| format!("participant{index}:7000")).collect();
    let config = coordinator::Config { participants, ..Default::default() };
    world.node("coordinator", move || coordinator::run(config.clone()));
    for index in 0..count {
        let coordinators = vec!["coordinator:7000".to_owned()];
        let config = participant::Config { index, coordinators, ..Default::default() };
        world.node(&format!("participant{index}"), move || participant::run(config.clone()));
    }
}
