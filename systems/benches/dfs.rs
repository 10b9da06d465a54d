//! Measures how many reads of files are stale, and what they cost, by the way in which clients keep their
//! copies right. Run by `cargo xtask figure dfs`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::dfs::bugs::Bugs;
use stormglass_systems::dfs::client::{Caching, Client};
use stormglass_systems::dfs::server;
use stormglass_systems::dfs::spec::Probe;
use stormglass_systems::retry::Retry;

const READERS: u64 = 20;

/// Prints for each scheme the share of stale reads, and the requests for each read.
fn main() {
    let seconds = |seconds| Caching::AsksAfter(Duration::from_secs(seconds));
    figure::table("<a client | stale reads | requests for each read");
    for (name, caching) in [
        ("is told by the server", Caching::Promises),
        ("asks whenever it opens the file", Caching::Asks),
        ("asks at most every 3 s", seconds(3)),
        ("asks at most every 10 s", seconds(10)),
        ("asks at most every 60 s", seconds(60)),
    ] {
        let (stale, cost) = Sim::new(Seed(1)).run(move |world| measure(world, caching)).unwrap();
        println!("| {name} | {:.1} % | {cost:.2} |", stale * 100.0);
    }
}

/// Lets clients read a file about once a second for an hour, while another one writes it every 30 seconds.
async fn measure(world: World, caching: Caching) -> (f64, f64) {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_micros(200))));
    world.node("server", || server::run(server::Config::default()));
    let client = move |caching| {
        Client::new("server:7000".into(), caching, Retry::default(), Bugs::NONE, Probe::disabled())
    };
    let (written, reads, stale) =
        (Rc::new(Cell::new(0_u64)), Rc::new(Cell::new(0_u64)), Rc::new(Cell::new(0_u64)));
    for number in 0..READERS {
        let (written, reads, stale) = (written.clone(), reads.clone(), stale.clone());
        let node = world.node(&format!("reader{number}"), std::future::pending::<()>);
        drop(world.spawn_on(node, async move {
            let client = client(caching);
            loop {
                sleep(Duration::from_millis(500 + below(1000))).await;
                let last = written.get();
                let found = client.read("file").await.unwrap().map_or(0, |content| content.parse().unwrap());
                reads.set(reads.get() + 1);
                stale.set(stale.get() + u64::from(found < last));
            }
        }));
    }
    let mut writer = client(Caching::Asks);
    for number in 1..=120 {
        writer.write("file", &number.to_string()).await.unwrap();
        written.set(number);
        sleep(Duration::from_secs(30)).await;
    }
    let kinds = world.counters().kinds;
    let sent = |kind: &str| kinds.get(kind).map_or(0, |tally| tally.messages);
    let asked = sent("ReadFile") + sent("GetAttributes") + sent("BreakPromise");
    (stale.get() as f64 / reads.get() as f64, asked as f64 / reads.get() as f64)
}
