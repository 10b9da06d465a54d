//! How users talk to each other: the only way to notice that the server has told them different histories.

use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::net::rpc;
use stormglass_sim::rand::below;
use stormglass_sim::task::JoinSet;
use stormglass_sim::time::sleep;

use crate::memory::Memory;
use crate::message::Exchange;

/// The time limit for the answer of another user.
const ANSWER: Duration = Duration::from_secs(1);

/// In each of so many parts of the interval, a user begins to talk with the same probability.
const PARTS: u64 = 20;

/// How a client talks to those of other users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exchanges {
    /// The address at which it listens.
    pub address: String,
    /// The addresses of the others.
    pub others: Rc<[String]>,
    /// The mean time between two talks. Each is with a random other user.
    pub interval: Duration,
}

impl Exchanges {
    /// Starts the tasks that listen and ask.
    pub(super) fn start(self, memory: &Memory, tasks: &mut JoinSet<()>) {
        let (address, answers) = (self.address.clone(), memory.clone());
        tasks.spawn(async move {
            loop {
                serve(&address, &answers).await;
                // The port is taken, perhaps by a former process.
                sleep(ANSWER).await;
            }
        });
        let memory = memory.clone();
        tasks.spawn(async move { match self.ask(memory).await {} });
    }

    /// Draws the time until the next talk. It does not depend on that of the last one, so that the server cannot predict it.
    fn pause(&self) -> Duration {
        let part = self.interval.as_nanos() as u64 / PARTS;
        let parts = (1..).take_while(|_| below(PARTS) > 0).count() as u64;
        Duration::from_nanos(parts * part)
    }

    async fn ask(&self, memory: Memory) -> Infallible {
        loop {
            sleep(self.pause()).await;
            if self.others.is_empty() {
                continue;
            }
            let other = &self.others[below(self.others.len() as u64) as usize];
            let last = memory.last();
            if let Ok(Some(shown)) = rpc::call(other, &Exchange(last), ANSWER).await {
                memory.hear(shown).await;
            }
        }
    }
}

/// Answers other users until the port is closed.
async fn serve(address: &str, memory: &Memory) {
    let Ok(mut server) = rpc::Server::bind(address).await else { return };
    let memory = memory.clone();
    server.on(move |_, Exchange(shown)| {
        let memory = memory.clone();
        async move {
            if let Some(shown) = shown {
                memory.hear(shown).await;
            }
            memory.last()
        }
    });
    // Ends when the port is closed, and is then repeated.
    _ = server.serve().await;
}
