// The guide's `tests/numbers.rs`, which has no `#[ignore]`. It is included by modules that define `numbers`.

use std::time::Duration;

use stormglass::checker::{Model, Next, Phrase};
use stormglass::sim::net::Latency;
use stormglass::sim::{NodeId, rand, time};
use stormglass::{Stage, Weather};

/// Each draw returns the next number. The state is the last number that was given.
struct Dispenser;

#[derive(Debug)]
struct Draw;

impl Model for Dispenser {
    type State = u64;
    type Input = Draw;
    type Output = u64;

    fn init(&self) -> u64 {
        0
    }

    fn step(&self, last: &u64, _: &Draw, number: Option<&u64>) -> Next<u64> {
        let next = last + 1;
        Next::when(number.is_none_or(|number| *number == next), || next)
    }

    fn describe(&self, _: &Draw, number: Option<&u64>) -> Phrase {
        let rest = number.map_or("of a number".to_owned(), |number| format!("number {number}"));
        Phrase { verb: "draw", past: "drew", rest }
    }

    fn show(&self, _: Option<&str>, last: &u64) -> String {
        format!("the last number was {last}")
    }
}

/// Three clients with twenty tickets each.
fn clients(stage: &Stage) -> Vec<NodeId> {
    let history = stage.history(Dispenser);
    stage.clients(3, 20, async move |mut me| {
        while me.next_step().await.is_some() {
            let drawn = async { Some(numbers::draw("dispenser:7000", rand::random_u64()).await) };
            history.record(me.name(), Draw, drawn).await;
        }
    })
}

/// A slow disk: a long sync can be interrupted.
fn slow_disk(stage: &Stage, node: NodeId) {
    let sync = Latency::Uniform(Duration::from_millis(5), Duration::from_millis(50));
    stage.world().disk(node, |disk| disk.configure(|config| config.sync = sync));
}

#[stormglass::story(native = true)]
#[ignore = "the commands of the guide run it"]
async fn no_number_twice(stage: Stage) {
    let dispenser = stage.world().node("dispenser", numbers::dispenser);
    slow_disk(&stage, dispenser);
    let clients = clients(&stage);
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(5));
    stage.storm(weather.every_kind().links().power_losses(), &[dispenser], &clients).await;
}

/// Restarts a server whose disk failed, as a new process that reads what is on the disk.
async fn keep_running() {
    while numbers::dispenser().await.is_err() {
        time::sleep(Duration::from_millis(50)).await;
    }
}

#[stormglass::story(native = true)]
#[ignore = "the commands of the guide run it"]
async fn bad_disks(stage: Stage) {
    let dispenser = stage.world().node("dispenser", keep_running);
    slow_disk(&stage, dispenser);
    let clients = clients(&stage);
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(5));
    stage.storm(weather.every_kind().links().power_losses().disks(), &[dispenser], &clients).await;
}
