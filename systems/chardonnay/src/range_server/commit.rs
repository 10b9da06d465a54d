//! Two-phase commit at a range, which takes part in it.

use std::rc::Rc;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_base::rsm::{self, Log, decode, encode};
use stormglass_sim::reachable;

use super::Server;
use crate::bugs::Bug;
use crate::message::{Decide, Decision, Epoch, Finish, Prepare, Tid};
use crate::protocol::{Command, Vote};

/// For how long a server asks for a decision. If it has none then, it asks again later.
const PATIENCE: Duration = Duration::from_secs(5);

impl Server {
    /// Replicates a command. Returns whether it had an effect. Without an answer the leader does not know that, so it gives up its
    /// lease; the next one will see it.
    async fn replicate(&self, command: Command) -> Option<bool> {
        let result = self.log.submit(encode(&command)).await;
        if result.is_err() {
            self.replica.resign();
        }
        decode(&result.ok()?).ok()
    }

    /// Promises that a transaction can commit. Returns the end of the lease; `None` if it has lost its locks.
    pub(super) async fn prepare(self: &Rc<Self>, request: Prepare) -> Option<Option<Epoch>> {
        let (term, tid) = (self.term()?, request.tid);
        let (vote, until) =
            self.during(term, |leader, range| Some((leader.prepare(&request)?, range.lease().until))).await?;
        match vote {
            Vote::No => return Some(None),
            Vote::Yes => {}
            Vote::Replicate => {
                if !self.replicate(Command::Prepare { term, tid, part: request.part }).await? {
                    return None;
                }
                self.during(term, |leader, _| {
                    leader.prepared(tid);
                    Some(())
                })
                .await?;
            }
        }
        Some(Some(until))
    }

    /// Ends a transaction: appends what it writes if it commits, and releases its locks.
    pub(super) async fn finish(self: &Rc<Self>, Finish { tid, decision }: Finish) -> Option<()> {
        let term = self.term()?;
        // A later leader has prepared it. If this one answered, the client would let the store forget the commit.
        let until = self.replica.state.borrow().range.lease().until;
        let is_later = matches!(decision, Decision::Commit(epoch) if epoch >= until);
        if is_later && !self.replica.config.bugs.has(Bug::ConfirmsWhenDeposed) {
            return None;
        }
        if self.during(term, |leader, _| leader.finish(tid)).await? {
            self.replicate(Command::Finish { tid, decision }).await?;
            self.during(term, |leader, _| {
                leader.end(tid);
                Some(())
            })
            .await?;
        }
        Some(())
    }

    /// Ends a prepared transaction whose client says no more. It is aborted, unless the client has recorded that it commits.
    pub(super) async fn resolve(self: Rc<Self>, tid: Tid) -> Option<()> {
        reachable!("chardonnay: a range asks for a decision");
        let config = &self.replica.config;
        let decide = Decide { tid, decision: Decision::Abort, ended: Vec::new() };
        let retry = Retry { patience: Some(PATIENCE), ..Retry::default() };
        let decision = match config.bugs.has(Bug::AbortsAlone) {
            true => Decision::Abort,
            false => rsm::Client::new(config.store.clone()).read(&decide, retry).await?,
        };
        self.finish(Finish { tid, decision }).await
    }
}
