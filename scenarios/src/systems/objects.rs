//! The clients of stories about replicated objects: those of [`chain`](super::chain), [`grove`](super::grove),
//! [`pbft`](super::pbft) and [`vmft`](super::vmft).

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_systems::chain::client;
use stormglass_systems::chain::message::Change;
use stormglass_systems::chain::spec::Op;
use stormglass_systems::probe::{Ghost, Probe};
use stormglass_systems::retry::Retry;

use super::load::PlainClerk;
use crate::harness::ClientHandle;

const KEYS: [&str; 5] = ["a", "b", "", "a longer key", "é"];

/// A client, which has one operation at a time.
pub(crate) struct Client<G: Ghost> {
    handle: ClientHandle,
    client: client::Client<G>,
}

impl<G: Ghost<Op = Op, Outcome = Option<String>>> Client<G> {
    /// Creates a client of the servers at these addresses, which waits for an operation for `patience`, or without end.
    pub(crate) fn new(
        handle: ClientHandle,
        servers: Vec<String>,
        patience: Option<Duration>,
        probe: Probe<G>,
    ) -> Self {
        let retry = Retry { patience, ..Retry::default() };
        Client { handle, client: client::Client::new(servers, retry, probe) }
    }

    /// Reads and changes objects, this many times.
    pub(crate) async fn work(mut self, keys: u64, count: u64) {
        work(&self.handle, &mut self.client, keys, count).await;
    }

    /// Reads an object.
    pub(crate) async fn get(&mut self, key: &str) {
        _ = self.handle.perform(format!("get of {key:?}"), self.client.get(key)).await;
    }

    /// Changes an object.
    pub(crate) async fn update(&mut self, key: &str, change: Change) {
        _ = self.handle.perform(format!("update of {key:?}"), self.client.update(key, change)).await;
    }
}

/// The longest time that an update has taken.
#[derive(Clone, Default)]
pub(crate) struct Slowest(Rc<Cell<Duration>>);

impl Slowest {
    /// Returns the time.
    pub(crate) fn time(&self) -> Duration {
        self.0.get()
    }

    /// Changes an object once, after a pause.
    pub(crate) async fn update<G>(self, mut client: Client<G>, pause: Duration)
    where
        G: Ghost<Op = Op, Outcome = Option<String>>,
    {
        let world = client.handle.world();
        sleep(pause).await;
        let start = world.now();
        client.update("a", Change::Append("x".to_owned())).await;
        self.0.set(self.0.get().max(world.now() - start));
    }
}

/// The most updates of unknown outcome per client. The checker tries every order of them, so more could exceed its budget.
pub(crate) const MAX_OPEN: u32 = 3;

/// Lets a client read and change objects, this many times.
pub(crate) async fn work(handle: &ClientHandle, client: &mut impl PlainClerk, keys: u64, count: u64) {
    let mut open = 0;
    for _ in handle.steps(0..count) {
        sleep(Duration::from_millis(below(50))).await;
        let key = KEYS[below(keys) as usize];
        let operation = below(8);
        if operation < 4 || open == MAX_OPEN {
            _ = handle.perform(format!("get of {key:?}"), client.value(key)).await;
            continue;
        }
        let (description, value) = (format!("update of {key:?}"), value(handle));
        let update = async {
            if operation == 4 { client.set(key, &value).await } else { client.add(key, &value).await }
        };
        open += u32::from(!handle.perform(description, update).await);
    }
}

/// Returns a value. Most are unique; some are empty, repeated or large.
fn value(handle: &ClientHandle) -> String {
    let number = handle.next_number();
    match below(20) {
        0 => String::new(),
        1 => "again,".to_owned(),
        2 => "x".repeat(1000),
        _ => format!("{}.{number},", handle.name()),
    }
}
