//! The client of objects that converge. It never sees an older state than before, whichever replica answers.

use stormglass_base::retry::{Retry, Tries, Unanswered};
use stormglass_sim::net::rpc;
use stormglass_sim::rand::random_u64;

use crate::message::{Change, Identify, Read, RequestId, Update, Updated, Value, Version};
use crate::spec::{Observation, Probe};

/// A client, which has one operation at a time.
#[derive(Debug)]
pub struct Session {
    replicas: Vec<String>,
    /// The index of the replica that it asks first.
    nearest: usize,
    id: RequestId,
    seen: Version,
    retry: Retry,
    probe: Probe,
}

impl Session {
    /// Creates a client of the replicas at these addresses.
    ///
    /// # Panics
    /// If there are none.
    pub fn new(replicas: Vec<String>, retry: Retry, probe: Probe) -> Session {
        assert!(!replicas.is_empty(), "there must be replicas");
        let id = RequestId { client: random_u64(), number: 0 };
        Session { replicas, nearest: 0, id, seen: Version::default(), retry, probe }
    }

    /// Asks another replica from now on.
    pub fn move_on(&mut self) {
        self.nearest = (self.nearest + 1) % self.replicas.len();
    }

    /// Changes an object, once.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]), or the replica has lost its disk. The object may then be changed or
    /// not, also later.
    pub async fn update(&mut self, object: &str, change: Change) -> Result<(), Unanswered> {
        self.id.number += 1;
        let mut tries = Tries::start(self.retry);
        let mut replica = None;
        // Another replica would not know whether this one has executed the request.
        loop {
            if replica.is_none() {
                replica = rpc::call(&self.replicas[self.nearest], &Identify, tries.reply()).await.ok();
            }
            if let Some(replica) = replica {
                let (object, seen) = (object.to_owned(), self.seen.clone());
                let update = Update { replica, id: self.id, object, change: change.clone(), seen };
                match rpc::call(&self.replicas[self.nearest], &update, tries.reply()).await {
                    Ok(Updated::Done(version)) => {
                        self.sees(version);
                        return Ok(());
                    }
                    Ok(Updated::Another) => return Err(Unanswered),
                    Ok(Updated::Behind) | Err(_) => {}
                }
            }
            let goes_on = tries.pause().await;
            // While the replica is unknown, nothing was sent that it could execute.
            if replica.is_none() || !goes_on {
                self.move_on();
            }
            if !goes_on {
                return Err(Unanswered);
            }
        }
    }

    /// Returns the value of an object. It has all that this client has changed or read before.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]).
    pub async fn read(&mut self, object: &str) -> Result<Value, Unanswered> {
        let mut tries = Tries::start(self.retry);
        loop {
            let read = Read { object: object.to_owned(), seen: self.seen.clone() };
            if let Ok(Some((value, version))) =
                rpc::call(&self.replicas[self.nearest], &read, tries.reply()).await
            {
                self.sees(version);
                return Ok(value);
            }
            self.move_on();
            if !tries.pause().await {
                return Err(Unanswered);
            }
        }
    }

    fn sees(&mut self, version: Version) {
        self.probe.observe(|| Observation::Seen { client: self.id.client, version: version.clone() });
        self.seen = version;
    }
}
