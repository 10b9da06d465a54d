//! The same server, client and lock in a simulated world and on the real machine. The code of the nodes is
//! the same.

use std::path::PathBuf;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use stormglass::sim::task::{JoinHandle, spawn};
use stormglass::sim::time::{Instant, sleep, timeout};
use stormglass::sim::{Seed, Sim, World, node, real};
use stormglass_systems::kv::bugs::{Bug, Bugs};
use stormglass_systems::kv::client::{self, Clerk};
use stormglass_systems::kv::lock::{self, Lock};
use stormglass_systems::kv::log;
use stormglass_systems::kv::server::{self, Storage};
use stormglass_systems::kv::spec::{self, Budget, Probe};

use crate::processes::free_address;

const CLIENTS: u64 = 3;
const ROUNDS: u64 = 4;
/// The limit for a run on the machine, whose clients never give up.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The result of a run.
#[derive(Debug, PartialEq, Eq)]
struct Summary {
    /// Whether the run was simulated.
    simulated: bool,
    /// Number of clients that created the key `created`; all of them tried.
    created: u64,
    /// Final value of the counter that all clients incremented under the lock.
    counted: u64,
    /// Whether all properties held and the history is linearizable.
    holds: bool,
}

/// Runs the server's node.
async fn serve(address: String, directory: PathBuf, bugs: Bugs, probe: Probe) -> Result<(), server::Error> {
    let storage = Storage::Durable(log::Config { directory, ..log::Config::default() });
    server::run(server::Config { address, storage, bugs, probe, ..server::Config::default() }).await
}

/// Runs a client's node: it tries to create a key, then increments a counter under the lock so many times. Returns whether it
/// created the key.
async fn count(address: String, probe: Probe, number: u64, rounds: u64) -> bool {
    let clerk =
        Rc::new(Clerk::new(address, client::Config { probe: probe.clone(), ..client::Config::default() }));
    let created = clerk.put("created", &format!("by {number}"), 0).await.is_ok();
    let lock = Lock::new(clerk.clone(), "lock", lock::Config { probe, ..lock::Config::default() });
    for _ in 0..rounds {
        let grant = lock.acquire().await;
        let counted = counter(&clerk).await;
        // No other client writes the counter now, so the next get shows the outcome of an unanswered put.
        while counter(&clerk).await == counted {
            _ = clerk.put("counter", &(counted + 1).to_string(), counted).await;
        }
        lock.release(grant).await;
    }
    created
}

/// Returns the version of the counter, which is the number of increments.
async fn counter(clerk: &Clerk) -> u64 {
    let found = clerk.get("counter").await.expect("a clerk that never gives up");
    found.map_or(0, |found| found.version)
}

/// Waits for all clients, and returns the result.
async fn summarize(address: String, clients: Vec<JoinHandle<bool>>, probe: &Probe) -> Summary {
    let mut created = 0;
    for client in clients {
        created += u64::from(client.await.expect("a client's end"));
    }
    let counted = counter(&Clerk::new(address, client::Config::default())).await;
    let holds = probe.verdict().is_ok() && spec::linearizable(probe, Budget::default()).is_linearizable();
    Summary { simulated: node::is_simulated(), created, counted, holds }
}

/// Runs three clients and a server in a simulated world. The server crashes and restarts meanwhile.
fn simulated(bugs: Bugs, rounds: u64) -> Summary {
    let run = |world: World| async move {
        let probe = Probe::new(move || world.now());
        let watched = probe.clone();
        let server =
            world.node("server", move || serve("0.0.0.0:7000".into(), "kv".into(), bugs, watched.clone()));
        let clients = (0..CLIENTS).map(|number| {
            let node = world.node(&format!("client-{number}"), || async {});
            world.spawn_on(node, count("server:7000".into(), probe.clone(), number, rounds))
        });
        let clients = clients.collect();
        sleep(Duration::from_millis(300)).await;
        world.crash(server);
        world.restart(server);
        summarize("server:7000".into(), clients, &probe).await
    };
    Sim::new(Seed(7)).run(run).unwrap()
}

/// Runs the same on the loopback interface and a real disk. The server's task is aborted and restarted
/// meanwhile.
fn real(bugs: Bugs, rounds: u64) -> Summary {
    let folder = tempfile::tempdir().unwrap();
    let address = free_address();
    let run = async {
        let start = Instant::now();
        let probe = Probe::new(move || Instant::now() - start);
        let serve = || spawn(serve(address.clone(), folder.path().join("kv"), bugs, probe.clone()));
        let server = serve();
        let client = |number| spawn(count(address.clone(), probe.clone(), number, rounds));
        let clients = (0..CLIENTS).map(client).collect();
        sleep(Duration::from_millis(300)).await;
        server.abort();
        assert!(server.await.is_err(), "it ended by itself");
        // The port may still be in use: a child of another test has copies of all open files until it executes its program.
        let mut server = serve();
        let mut summary = pin!(summarize(address.clone(), clients, &probe));
        let mut failures = Vec::new();
        loop {
            if let Ok(summary) = timeout(Duration::from_millis(100), summary.as_mut()).await {
                assert!(!server.is_finished(), "the server has failed, earlier with {failures:?}");
                return summary;
            }
            assert!(Instant::now() - start < TIMEOUT, "timed out; starts of the server: {failures:?}");
            if server.is_finished() {
                failures.push(server.await);
                server = serve();
            }
        }
    };
    real::block_on(run).unwrap()
}

#[test]
fn both_worlds_keep_the_same_promises() {
    let holds = |simulated| Summary { simulated, created: 1, counted: CLIENTS * ROUNDS, holds: true };
    assert_eq!(simulated(Bugs::NONE, ROUNDS), holds(true));
    assert_eq!(real(Bugs::NONE, ROUNDS), holds(false));
}

/// A planted bug has the same effect in both worlds, and the same checks find it. No client uses the lock: with this bug it can be
/// lost, and then all wait indefinitely.
#[test]
fn both_worlds_have_the_same_bug() {
    let bugs = Bugs::only(Bug::ZeroOverwrites);
    for summary in [simulated(bugs, 0), real(bugs, 0)] {
        assert!(summary.created > 1 && !summary.holds, "{summary:?}");
    }
}
