//! Simulates an operator who replaces a server when it refuses to start because it has lost all or part of its state.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::rc::Rc;

use stormglass_raft::message::{Configuration, ServerId};
use stormglass_raft::protocol::Change;
use stormglass_raft::server::{Config, Error, ProposalQueue};
use stormglass_raft::storage::StorageError;
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{fs, rand, reachable, select};

use super::accidents::Accident;
use super::background::millis;

/// The operator of one cluster. Clones are the same operator.
#[derive(Clone, Default)]
pub struct Replacements {
    queues: Rc<RefCell<BTreeMap<ServerId, ProposalQueue>>>,
    /// The servers that are being replaced. A power loss may undo their damage, but not their removal.
    leaving: Rc<RefCell<BTreeSet<ServerId>>>,
    accident: Option<Rc<Accident>>,
    /// The servers that have been replaced, and so are started as new members from then on.
    replaced: Rc<RefCell<BTreeSet<ServerId>>>,
}

impl Replacements {
    /// Creates the operator. With an `accident`, the operator may also damage one server's log before that server starts.
    pub fn new(accident: Option<Accident>) -> Replacements {
        Replacements { accident: accident.map(Rc::new), ..Replacements::default() }
    }

    /// Runs a server, and starts it again after each error. If it has lost its state, the operator removes it from the
    /// cluster, starts it as a new member, and makes it a voter again.
    pub fn supervise<S, F, R>(&self, config: Config<S>, run: R) -> impl Future<Output = ()> + use<S, F, R>
    where
        R: Fn(Config<S>) -> F,
        F: Future<Output = Result<(), Error>>,
    {
        let (operator, id) = (self.clone(), config.protocol.id);
        self.queues.borrow_mut().insert(id, config.door.clone());
        async move {
            operator.accident.iter().for_each(|accident| accident.before_start(&config));
            loop {
                if operator.leaving.borrow().contains(&id) {
                    operator.remove(id, &config.storage.directory).await;
                }
                let ended = if operator.replaced.borrow().contains(&id) {
                    select! {
                        ended = run(Config { initial: Configuration::default(), ..config.clone() }) => ended,
                        () = operator.keep_voter(id) => Ok(()),
                    }
                } else {
                    run(config.clone()).await
                };
                match ended {
                    Ok(()) => return,
                    Err(Error::LostState { .. }) => _ = operator.leaving.borrow_mut().insert(id),
                    Err(Error::Storage(StorageError::Damaged { .. })) if operator.has_damaged(id) => {
                        reachable!("raft: a server refuses to start with a part of its log");
                        operator.leaving.borrow_mut().insert(id);
                    }
                    Err(_) => sleep(millis(50)).await,
                }
            }
        }
    }

    fn has_damaged(&self, id: ServerId) -> bool {
        self.accident.as_ref().is_some_and(|accident| accident.has_hit(id))
    }

    async fn remove(&self, id: ServerId, directory: &Path) {
        reachable!("raft: a server refuses to start without its state");
        let is_member =
            |members: &Configuration| members.voters.contains(&id) || members.learners.contains(&id);
        while !self.reach(|members| is_member(members).then_some(Change::Remove(id))).await {}
        while self.has_damaged(id) && move_aside(directory).await.is_err() {
            sleep(millis(50)).await;
        }
        self.leaving.borrow_mut().remove(&id);
        self.replaced.borrow_mut().insert(id);
    }

    /// Makes the server a voter whenever it is none, because a change that was seen may still be overwritten. It begins
    /// at once, so that the changes race with the server's admission.
    async fn keep_voter(&self, id: ServerId) {
        let next = |members: &Configuration| match members {
            _ if members.voters.contains(&id) => None,
            _ if members.learners.contains(&id) => Some(Change::Promote(id)),
            _ => Some(Change::AddLearner(id)),
        };
        loop {
            if self.reach(next).await {
                sleep(millis(2000)).await;
            }
        }
    }

    /// Asks the leader for the change that `next` returns for its members. Returns true if there is none to make.
    async fn reach(&self, next: impl Fn(&Configuration) -> Option<Change>) -> bool {
        sleep(millis(50)).await;
        let queues: Vec<ProposalQueue> = self.queues.borrow().values().cloned().collect();
        let leaders =
            queues.into_iter().filter_map(|queue| Some((queue.status().filter(|it| it.leads)?, queue)));
        let Some((status, queue)) = leaders.max_by_key(|(status, _)| status.term) else { return false };
        let Some(change) = next(&status.configuration) else { return true };
        // The next attempt finds out whether it has happened.
        _ = timeout(millis(1000), queue.change(change)).await;
        false
    }
}

/// Renames a directory durably, if it exists.
async fn move_aside(directory: &Path) -> io::Result<()> {
    if fs::try_exists(directory).await? {
        fs::rename(directory, format!("damaged-{}", rand::random_u64())).await?;
    }
    fs::sync_dir(".").await
}
