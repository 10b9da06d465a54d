//! Measures how many requests a table refuses for lack of throughput, with and without global admission
//! control. Run by `cargo xtask figure dynamodb`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::rpc;
use stormglass_sim::rand::below;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::dynamodb::message::{GetItem, Refusal};
use stormglass_systems::dynamodb::protocol::{Rate, initial};
use stormglass_systems::dynamodb::{admission_control, metadata, router, storage};
use stormglass_systems::raft;

/// The number of partitions.
const PARTITIONS: u32 = 4;

/// The number of items, which are spread over the partitions.
const ITEMS: usize = 1000;

/// Requests per second on average: 70 % of the provisioned throughput.
const REQUESTS: u64 = 140;

/// Consistent reads per second that are provisioned for the table.
const PROVISIONED: u64 = 200;

/// The time that is measured.
const SECONDS: u64 = 120;

/// What limits the throughput.
#[derive(Clone, Copy)]
enum Limit {
    /// Each partition, which has a fourth of the table's throughput. What it leaves is kept for this many seconds.
    Partition(u64),
    /// Global admission control.
    Table,
}

/// Prints for each skew, in hundredths, the requests in a million that are refused: with limits of the partitions, with
/// bursts, and with global admission control.
fn main() {
    figure::table("s | limits of partitions | with bursts | global admission control");
    for skew in [0, 80, 99, 120, 150] {
        let measured = [Limit::Partition(1), Limit::Partition(300), Limit::Table].map(|limit| {
            let run = Sim::new(Seed(1)).run(move |world| measure(world, skew, limit));
            format!("{:.1} %", run.unwrap() as f64 / 10_000.0)
        });
        println!("| {:.2} | {} |", f64::from(skew) / 100.0, measured.join(" | "));
    }
}

/// Returns how many requests in a million are refused. The item with rank n is asked for with a probability proportional to
/// n to the power of -`skew` / 100 (Zipf).
async fn measure(world: World, skew: u32, limit: Limit) -> u64 {
    let split_at: Vec<String> = (1..PARTITIONS).map(|index| index.to_string()).collect();
    let alone = |name: &str| [(1, format!("{name}:7000"))].into();
    let config = metadata::Config { split_at: split_at.clone(), ..metadata::Config::new(PARTITIONS) };
    let server = config.server(raft::protocol::Config::new(1), alone("metadata"));
    world.node("metadata", move || raft::server::run(server.clone()));
    for index in 0..PARTITIONS {
        let provisioned = match limit {
            Limit::Partition(burst) => Some(Rate { tokens: 2 * PROVISIONED, burst }),
            Limit::Table => None,
        };
        let config =
            storage::Config { provisioned, ..storage::Config::new(index, initial(&split_at, index)) };
        let name = format!("storage{index}");
        let server = config.server(raft::protocol::Config::new(1), alone(&name));
        world.node(&name, move || raft::server::run(server.clone()));
    }
    let provisioned = Rate { tokens: 2 * PROVISIONED, burst: 1 };
    let config = admission_control::Config { provisioned, ..Default::default() };
    world.node("admission", move || admission_control::run(config.clone()));
    let config = router::Config {
        metadata: vec!["metadata:7000".to_owned()],
        storage: (0..PARTITIONS).map(|index| vec![format!("storage{index}:7000")]).collect(),
        admission: matches!(limit, Limit::Table).then(|| "admission:7000".to_owned()),
        ..Default::default()
    };
    world.node("router", move || router::run(config.clone()));
    sleep(Duration::from_secs(2)).await;

    let weights: Vec<f64> = (1..=ITEMS).map(|rank| (rank as f64).powf(f64::from(skew) / -100.0)).collect();
    let total: f64 = weights.iter().sum();
    let uniform = || (1 + below(1 << 40)) as f64 / (1_u64 << 40) as f64;
    let refused = Rc::new(Cell::new(0));
    let count = REQUESTS * SECONDS;
    for _ in 0..count {
        // Requests arrive independently of each other.
        sleep(Duration::from_secs_f64(-uniform().ln() / REQUESTS as f64)).await;
        let mut left = uniform() * total;
        let is_chosen = |weight: &f64| {
            left -= weight;
            left <= 0.0
        };
        let item = weights.iter().position(is_chosen).unwrap_or_default();
        let refused = refused.clone();
        drop(spawn(async move {
            let key = format!("{}-{item}", item % PARTITIONS as usize);
            let request = GetItem { key, is_consistent: true };
            match rpc::call("router:7000", &request, Duration::from_secs(5)).await {
                Ok(Err(Refusal::Throttled)) => refused.set(refused.get() + 1),
                answer => assert_eq!(answer.ok(), Some(Ok(Vec::new()))),
            }
        }));
    }
    sleep(Duration::from_secs(1)).await;
    refused.get() * 1_000_000 / count
}
