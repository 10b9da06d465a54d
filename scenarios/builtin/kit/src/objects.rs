//! The clients of stories about replicated objects: those of `chain`, `grove`,
//! `pbft` and `vmft`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::objects::spec::Op;
use stormglass_base::objects::{self, Change};
use stormglass_base::probe::{Ghost, Probe};
use stormglass_base::retry::Retry;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

use crate::load::PlainClerk;
use crate::story::ClientHandle;

const KEYS: [&str; 5] = ["a", "b", "", "a longer key", "é"];

/// A client, which has one operation at a time.
pub struct Client<G: Ghost> {
    handle: ClientHandle,
    client: objects::Client<G>,
}

impl<G: Ghost<Op = Op, Outcome = Option<String>>> Client<G> {
    /// Creates a client of the servers at these addresses, which waits for an operation for `patience`, or without end.
    pub fn new(
        handle: ClientHandle,
        servers: Vec<String>,
        patience: Option<Duration>,
        probe: Probe<G>,
    ) -> Self {
        let retry = Retry { patience, ..Retry::default() };
        Client { handle, client: objects::Client::new(servers, retry, probe) }
    }

    /// Reads and changes objects, this many times.
    pub async fn work(mut self, keys: u64, count: u64) {
        work(&self.handle, &mut self.client, keys, count).await;
    }

    /// Reads an object.
    pub async fn get(&mut self, key: &str) {
        _ = self.handle.perform(format!("get of {key:?}"), self.client.get(key)).await;
    }

    /// Changes an object.
    pub async fn update(&mut self, key: &str, change: Change) {
        _ = self.handle.perform(format!("update of {key:?}"), self.client.update(key, change)).await;
    }
}

/// The longest time that an update has taken.
#[derive(Clone, Default)]
pub struct Slowest(Rc<Cell<Duration>>);

impl Slowest {
    /// Returns the time.
    pub fn time(&self) -> Duration {
        self.0.get()
    }

    /// Changes an object once, after a pause.
    pub async fn update<G>(self, mut client: Client<G>, pause: Duration)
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

/// The most updates of unknown outcome per client. After them it only reads.
pub const MAX_OPEN: u32 = 3;

/// Lets a client read and change objects, this many times.
pub async fn work(handle: &ClientHandle, client: &mut impl PlainClerk, keys: u64, count: u64) {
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

impl<G: Ghost<Op = Op, Outcome = Option<String>>> PlainClerk for objects::Client<G> {
    async fn value(&mut self, key: &str) -> Option<Option<String>> {
        self.get(key).await.ok()
    }

    async fn set(&mut self, key: &str, value: &str) -> bool {
        self.update(key, Change::Put(value.to_owned())).await.is_ok()
    }

    async fn add(&mut self, key: &str, value: &str) -> bool {
        self.update(key, Change::Append(value.to_owned())).await.is_ok()
    }
}
