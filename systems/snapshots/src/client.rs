//! The client: sends money, writes on the notice board, and takes snapshots.

use stormglass_base::retry::{self, Retry, Unanswered};
use stormglass_sim::rand::random_u64;

use crate::message::{Board, Part, Post, Send, Snapshot, Take, Write, WriteId};
use crate::spec::{Op, Probe};

/// A client, which has one request at a time.
#[derive(Debug)]
pub struct Client {
    branches: Vec<String>,
    last: WriteId,
    retry: Retry,
    probe: Probe,
}

impl Client {
    /// Creates a client of the branches at these addresses, "name:port".
    pub fn new(branches: Vec<String>, retry: Retry, probe: Probe) -> Client {
        Client { branches, last: WriteId { session: random_u64(), number: 0 }, retry, probe }
    }

    /// Sends money from one branch to another. Returns whether there was enough.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The money may then be sent or not, also later.
    ///
    /// # Panics
    /// Panics if there is no branch `from`, as all methods do.
    pub async fn send(&mut self, from: usize, to: u32, amount: u64) -> Result<bool, Unanswered> {
        let send = Send { id: self.next(), to, amount };
        retry::call(&self.branches[from], send, self.retry, |_| ()).await
    }

    /// Writes on the notice board of a branch, which passes the text to all others.
    ///
    /// # Errors
    /// When the time limit ends. The text may then be written or not, also later.
    pub async fn write(&mut self, branch: usize, text: String) -> Result<(), Unanswered> {
        let write = Write { id: self.next(), text };
        retry::call(&self.branches[branch], write, self.retry, |_| ()).await
    }

    /// Returns the posts that a branch shows, in its order, except for the first ones.
    ///
    /// # Errors
    /// When the time limit ends.
    pub async fn board(&self, branch: usize, after: u64) -> Result<Vec<Post>, Unanswered> {
        retry::call(&self.branches[branch], Board { after }, self.retry, |_| ()).await
    }

    /// Takes a snapshot, which a branch begins.
    ///
    /// # Errors
    /// When the time limit ends.
    pub async fn snapshot(&mut self, branch: usize) -> Result<Snapshot, Unanswered> {
        let ticket = self.probe.call(self.last.session, || Op::Get(TOTAL.to_owned()));
        let take = Take { id: self.next() };
        let snapshot = retry::call(&self.branches[branch], take, self.retry, |_| ()).await?;
        self.probe.ret(ticket, || Some(total(&snapshot).to_string()));
        Ok(snapshot)
    }

    fn next(&mut self) -> WriteId {
        self.last.number += 1;
        self.last
    }
}

/// The key of a client's history under which snapshots read the money of the bank.
pub const TOTAL: &str = "total";

/// Returns the money in a snapshot.
pub fn total(snapshot: &Snapshot) -> u64 {
    snapshot.values().map(Part::total).sum()
}
