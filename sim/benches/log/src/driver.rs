//! Five servers of a replicated log, omnipaxos, under constant load. They run the same code on every simulator; what
//! differs is in [`Network`].

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::{Either, select};
use omnipaxos::macros::Entry;
use omnipaxos::messages::Message;
use omnipaxos::{ClusterConfig, OmniPaxosConfig, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;
use serde::{Deserialize, Serialize};

/// The servers are numbered from 1.
pub const SERVERS: u64 = 5;
/// The largest message, in bytes.
pub const LARGEST: usize = 4096;
const TICK: Duration = Duration::from_millis(10);
/// The number of entries that the leader appends in each tick.
const LOAD: u64 = 10;

/// The most entries that a server has seen committed.
static COMMITTED: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Debug, Entry, Serialize, Deserialize)]
struct Command {
    number: u64,
    data: [u8; 32],
}

/// What the servers need of a simulator.
pub trait Network {
    /// Sends each message to the server with this number.
    fn send(&self, messages: Vec<(u64, Vec<u8>)>) -> impl Future<Output = ()>;
    /// Returns the next message.
    fn receive(&self) -> impl Future<Output = Vec<u8>>;
    fn sleep(time: Duration) -> impl Future<Output = ()>;
}

/// Runs a server indefinitely.
pub async fn serve<N: Network>(me: u64, network: N) {
    let config = OmniPaxosConfig {
        cluster_config: ClusterConfig {
            configuration_id: 1,
            nodes: (1..=SERVERS).collect(),
            ..ClusterConfig::default()
        },
        server_config: ServerConfig { pid: me, election_tick_timeout: 5, ..ServerConfig::default() },
    };
    let mut log = config.build(MemoryStorage::<Command>::default()).expect("the configuration is valid");
    let (mut number, mut outgoing) = (0, Vec::<Message<Command>>::new());
    // Messages can overtake each other, which omnipaxos does not allow. So each has a number, by server.
    let (mut sent, mut handled) = ([0_u64; SERVERS as usize + 1], [0_u64; SERVERS as usize + 1]);
    let mut early = BTreeMap::<(u64, u64), Message<Command>>::new();
    let (mut receiving, mut ticking) = (Box::pin(network.receive()), Box::pin(N::sleep(TICK)));
    loop {
        match select(receiving, ticking).await {
            Either::Left((message, rest)) => {
                let (from, place, message) = postcard::from_bytes(&message).expect("a message of a server");
                early.insert((from, place), message);
                while let Some(message) = early.remove(&(from, handled[from as usize])) {
                    handled[from as usize] += 1;
                    log.handle_incoming(message);
                }
                (receiving, ticking) = (Box::pin(network.receive()), rest);
            }
            Either::Right(((), rest)) => {
                log.tick();
                if log.get_current_leader() == Some((me, true)) {
                    for _ in 0..LOAD {
                        number += 1;
                        log.append(Command { number, data: [7; 32] }).expect("the leader accepts entries");
                    }
                }
                (receiving, ticking) = (rest, Box::pin(N::sleep(TICK)));
            }
        }
        COMMITTED.fetch_max(log.get_decided_idx() as u64, Relaxed);
        log.take_outgoing_messages(&mut outgoing);
        let encoded = outgoing.drain(..).map(|message| {
            let to = message.get_receiver();
            let place = sent[to as usize];
            sent[to as usize] += 1;
            (to, postcard::to_stdvec(&(me, place, message)).expect("messages have a serialized form"))
        });
        network.send(encoded.collect()).await;
    }
}

/// Runs `simulate` for a number of virtual seconds, which is the argument of the program, and prints the speed.
pub fn measure(simulate: impl FnOnce(Duration)) {
    let seconds = std::env::args().nth(1).map_or(100, |text| text.parse().expect("a number of virtual seconds"));
    let before = processor_time();
    simulate(Duration::from_secs(seconds));
    let time = processor_time() - before;
    println!("RESULT virtual={seconds} cpu={time:.6} committed={}", COMMITTED.load(Relaxed));
}

/// Returns the seconds that this process has used, which Linux counts in hundredths. Real time would depend on what
/// else the machine does.
fn processor_time() -> f64 {
    let text = std::fs::read_to_string("/proc/self/stat").expect("this is Linux");
    let (_, fields) = text.rsplit_once(')').expect("the name is in parentheses");
    let field = |number| fields.split_whitespace().nth(number).and_then(|ticks| ticks.parse::<f64>().ok());
    (field(11).expect("user time") + field(12).expect("system time")) / 100.0
}
