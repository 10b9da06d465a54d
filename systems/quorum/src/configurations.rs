//! The configuration of the registers, which a versioned store keeps, and its replacement.
//!
//! The next configuration is decided by one conditional put, so there is only one. Then any client can hand the registers
//! over: it ends the former epoch at a majority, and begins the next one with what these have. Done twice, this changes
//! nothing.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_base::retry::Retry;
use stormglass_kv::client::{Clerk, Config};
use stormglass_sim::net::rpc;
use stormglass_sim::sometimes;

use crate::client::ask;
use crate::message::{Configuration, Fetch, Identify, Install, Registers, Seal};
use crate::protocol::majority;
use crate::protocol::registers::merge;

/// The key of the configuration in the store.
const KEY: &str = "configuration";

/// What the store keeps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Stored {
    current: Configuration,
    /// The former configuration, until the current one has its registers.
    former: Option<Configuration>,
}

/// The configurations in a store of [`kv`](stormglass_kv).
#[derive(Debug)]
pub struct Configurations {
    store: String,
}

impl Configurations {
    /// Creates a client of the store at this address.
    pub fn new(store: impl Into<String>) -> Configurations {
        Configurations { store: store.into() }
    }

    fn clerk(&self, patience: Duration) -> Clerk {
        let retry = Retry { patience: Some(patience), ..Retry::default() };
        Clerk::new(self.store.clone(), Config { retry, ..Config::default() })
    }

    /// Returns the configuration and its version in the store.
    async fn read(&self, patience: Duration) -> Option<(Stored, u64)> {
        let found = self.clerk(patience).get(KEY).await.ok()?;
        match found {
            Some(found) => Some((serde_json::from_str(&found.value).ok()?, found.version)),
            None => Some((Stored::default(), 0)),
        }
    }

    /// Returns the present configuration; `None` if there is none, or no answer in time. If the client that replaces the
    /// former one has not completed that, this does.
    pub async fn current(&self, patience: Duration) -> Option<Configuration> {
        let (stored, version) = self.read(patience).await?;
        if stored.former.is_some() {
            sometimes!(true, "quorum: a client completed a change of the configuration");
            self.hand_over(&stored, version, patience).await?;
        }
        (stored.current.epoch > 0).then_some(stored.current)
    }

    /// Replaces the replicas by those at these addresses. Returns whether they serve the registers; if not, they may later.
    /// An empty list is refused: the registers would be lost.
    pub async fn replace(&self, replicas: &[String], patience: Duration) -> bool {
        !replicas.is_empty() && self.try_replace(replicas, patience).await.is_some()
    }

    async fn try_replace(&self, replicas: &[String], patience: Duration) -> Option<()> {
        let mut next = Vec::new();
        for address in replicas {
            next.push((address.clone(), rpc::call(address, &Identify, patience).await.ok()?));
        }
        let (stored, version) = self.read(patience).await?;
        let version = if stored.former.is_some() {
            self.hand_over(&stored, version, patience).await?;
            version + 1
        } else {
            version
        };
        if stored.current.replicas == next {
            return Some(());
        }
        let current = Configuration { epoch: stored.current.epoch + 1, replicas: next };
        let stored = Stored { former: Some(stored.current), current };
        self.write(&stored, version, patience).await?;
        self.hand_over(&stored, version + 1, patience).await
    }

    /// Gives the current replicas the registers of the former ones.
    async fn hand_over(&self, stored: &Stored, version: u64, patience: Duration) -> Option<()> {
        let Stored { current, former } = stored;
        let former @ Configuration { epoch, replicas } = former.as_ref()?;
        // Before the first configuration there are no registers.
        let wanted = if replicas.is_empty() { 0 } else { majority(replicas.len()) };
        let seal = Seal { epoch: *epoch };
        let Some(sealed) = ask(to_all(former, seal), wanted, |registers| registers, patience).await else {
            catch_up(former, patience).await;
            return None;
        };
        let mut registers = Registers::new();
        sealed.into_iter().for_each(|found| merge(&mut registers, found));
        install(current, &registers, patience).await?;
        self.write(&Stored { former: None, current: current.clone() }, version, patience).await
    }

    /// Replaces what the store keeps, if it has this version. Returns whether it has the new value.
    async fn write(&self, stored: &Stored, version: u64, patience: Duration) -> Option<()> {
        let text = serde_json::to_string(stored).ok()?;
        // Another client may write the same, or the reply may be lost.
        _ = self.clerk(patience).put(KEY, &text, version).await;
        let (found, _) = self.read(patience).await?;
        (found == *stored).then_some(())
    }
}

/// Begins an epoch at the replicas that have missed its beginning. Any other one has all that they need: each write since then is
/// at a majority without them.
pub(super) async fn catch_up(configuration: &Configuration, patience: Duration) {
    let fetch = Fetch { epoch: configuration.epoch };
    let found = ask(to_all(configuration, fetch), 1, |registers| registers, patience).await;
    if let Some(registers) = found.and_then(|mut found| found.pop()) {
        install(configuration, &registers, patience).await;
    }
}

/// Begins an epoch with these registers, at a majority of its replicas at least.
async fn install(configuration: &Configuration, registers: &Registers, patience: Duration) -> Option<()> {
    let Configuration { epoch, replicas } = configuration;
    let request = |replica: &u64| Install { epoch: *epoch, replica: *replica, registers: registers.clone() };
    let targets = replicas.iter().map(|(address, replica)| (&**address, request(replica))).collect();
    ask(targets, majority(replicas.len()), |is_done| is_done.then_some(()), patience).await.map(drop)
}

/// Returns the address of each replica with this request.
fn to_all<R: Copy>(configuration: &Configuration, request: R) -> Vec<(&str, R)> {
    configuration.replicas.iter().map(|(address, _)| (&**address, request)).collect()
}
