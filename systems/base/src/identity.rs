//! Keeps a server that has the only copy of its data from beginning again without it.
//!
//! No other server can take the place of such a *keeper*, so its *peers* remember it by a random token. With an empty
//! directory it starts only when all of them have confirmed that they know no other keeper in its place:
//!
//! 1. It stores a new token, and introduces itself to each peer. If one objects, it refuses to start.
//! 2. When all have consented, it is *clear*, and asks again. Now the peers remember its token.
//! 3. If all peers are clear too, and are still the same ones, it stores their tokens, and is [admitted](crate::admission).
//!
//! A peer is either another keeper, which [answers](answer) from its directory, or a [witness] without a disk. Two keepers
//! that have both lost their directories consent to each other, which is why only a clear peer counts in step 3. What
//! witnesses know may move from one to another, so the two rounds must prove a moment at which none knew anything.
//!
//! Silence admits no one. A keeper that has its directory asks no one, so it restarts while its peers are down.

use std::cell::{Cell, OnceCell};
use std::future::ready;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use serde::{Deserialize, Serialize};
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::rand::random_u64;
use stormglass_sim::select;
use stormglass_sim::sync::{Mutex, Notify};
use stormglass_sim::time::{Instant, sleep, sleep_until};

use crate::admission::{self, Admission, Applicant, PATIENCE, PAUSE, REPLY, Record, Roster};
use crate::requests;
use crate::rsm::ServerId;
use crate::server_error::ServerError;

/// The key of a keeper's own token in its roster. The tokens of its peers are stored by their indices.
const OWN: ServerId = ServerId::MAX;

/// The token of a peer whose directory is older than tokens. No new keeper has it.
const OLDER: u64 = 0;

/// Keeper without data to peer: asks whether it may start.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Introduce {
    token: u64,
    index: Option<ServerId>,
    /// Whether all peers have consented before, so that they must now remember the token.
    is_clear: bool,
}

/// The reply of a peer that does not object.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Consent {
    /// The peer's own token.
    token: u64,
    /// Whether the keeper may rely on the peer to remember it.
    is_clear: bool,
}

/// Peer to keeper: the addresses of all its peers.
#[derive(Debug, Serialize, Deserialize)]
struct NamePeers(Vec<String>);

requests! {
    Introduce -> Option<Consent>;
    NamePeers -> ();
}

/// A server that has the only copy of its data.
#[derive(Debug, Clone, Copy)]
pub struct Keeper<'a> {
    /// The address at which it answers its peers while it waits.
    pub address: &'a str,
    /// The directory of its log.
    pub directory: &'a Path,
    /// Its index in the lists of its peers. Only a keeper that knows it can be added to peers that have data.
    pub index: Option<ServerId>,
    /// The addresses of its peers. With `None` it waits until one of them calls [`name_peers`].
    pub peers: Option<&'a [String]>,
}

/// Servers that may remember a keeper, but whose addresses it does not know.
#[derive(Debug, Clone, Copy)]
pub struct Callers {
    /// The time in which each of them calls, if it runs. A keeper without data waits at least this long.
    pub within: Duration,
    /// Sets the handlers of their requests, which call [`Notify::notify_one`] if a request shows that there was another keeper.
    pub listen: fn(&mut Server, Rc<Notify>),
}

impl<'a> Keeper<'a> {
    /// Waits until the keeper is admitted, and then runs `server`.
    ///
    /// # Errors
    /// [`ServerError::LostState`] if a peer knows that it had data, and those of the disk, the port and `server`.
    pub async fn run(self, server: impl Future<Output = Result<(), ServerError>>) -> Result<(), ServerError> {
        self.run_with(Callers { within: Duration::ZERO, listen: |_, _| () }, server).await
    }

    /// Like [`run`](Self::run), but a keeper without data also listens for `callers`, and refuses to start if one of
    /// them shows that there was an earlier keeper.
    ///
    /// # Errors
    /// As for [`run`](Self::run).
    pub async fn run_with(
        self,
        callers: Callers,
        server: impl Future<Output = Result<(), ServerError>>,
    ) -> Result<(), ServerError> {
        let applicant = self.applicant();
        let admission = match applicant.recall().await? {
            // The directory was written before tokens existed. Its data may depend on that of any peer, so all peers
            // are recorded as `OLDER`, and none of them may start empty.
            Some(known) if known.roster.is_empty() => {
                let peers = (0..).zip(self.peers.unwrap_or_default()).map(|(index, _)| (index, OLDER));
                applicant.admit(admission_of(random_u64(), peers.collect())).await?
            }
            Some(known) => known,
            None => self.apply(callers).await?,
        };
        applicant.run(&admission, server).await
    }

    fn applicant(self) -> Applicant<'a> {
        Applicant { id: OWN, address: self.address, directory: self.directory }
    }

    async fn apply(self, callers: Callers) -> Result<Admission, ServerError> {
        let (is_clear, peers) = (Rc::new(Cell::new(false)), Rc::new(OnceCell::new()));
        if let Some(listed) = self.peers {
            peers.get_or_init(|| listed.to_vec());
        }
        let objection = Rc::new(Notify::new());
        let answer = |server: &mut Server, token| {
            let (is_clear, peers) = (is_clear.clone(), peers.clone());
            server.on(move |_, _: Introduce| ready(Some(Consent { token, is_clear: is_clear.get() })));
            server.on(move |_, NamePeers(named)| {
                peers.get_or_init(|| named);
                ready(())
            });
            (callers.listen)(server, objection.clone());
        };
        let decide = async |token| {
            select! {
                () = objection.notified() => None,
                decision = self.agree(token, &peers, &is_clear, Instant::now() + callers.within) => decision,
            }
        };
        self.applicant().wait_answering(answer, decide).await
    }

    /// Returns the admission when all peers have consented twice, or `None` if one objects.
    async fn agree(
        self,
        token: u64,
        peers: &OnceCell<Vec<String>>,
        is_clear: &Cell<bool>,
        clear_from: Instant,
    ) -> Option<Admission> {
        let (mut previous, mut current) = (None, Roster::new());
        let mut warn_at = Some(Instant::now() + PATIENCE);
        loop {
            let mut awaited = vec!["its peers"];
            if let Some(peers) = peers.get() {
                let question = Introduce { token, index: self.index, is_clear: is_clear.get() };
                let ask = async |(index, address): (ServerId, &String)| {
                    (index, rpc::call(address, &question, REPLY).await)
                };
                let missing = (0..).zip(peers).filter(|(index, _)| !current.contains_key(index));
                let mut replies: FuturesUnordered<_> = missing.map(ask).collect();
                while let Some((index, reply)) = replies.next().await {
                    let Ok(consent) = reply else { continue };
                    let consent = consent?;
                    if consent.is_clear || !question.is_clear {
                        current.insert(index, consent.token);
                    }
                }
                let missing = (0..).zip(peers).filter(|(index, _)| !current.contains_key(index));
                awaited = missing.map(|(_, address)| address.as_str()).collect();
            }
            if awaited.is_empty() {
                if previous.as_ref() == Some(&current) {
                    return Some(admission_of(token, current));
                }
                previous = Some(std::mem::take(&mut current));
                sleep_until(clear_from).await;
                is_clear.set(true);
                continue;
            }
            if warn_at.take_if(|at| *at <= Instant::now()).is_some() {
                tracing::warn!(
                    "{} has no data, so this server waits for {} to confirm that it is new; if it is not, start it with \
                     the directory that it had",
                    self.directory.display(),
                    awaited.join(", ")
                );
            }
            sleep(PAUSE).await;
        }
    }
}

fn admission_of(token: u64, mut roster: Roster) -> Admission {
    roster.insert(OWN, token);
    Admission { roster, entry: (0, 0) }
}

/// Tells the keeper at this address who its peers are, in case it waits for that.
pub async fn name_peers(keeper: String, peers: Vec<String>) {
    // A keeper that runs does not know this request.
    _ = rpc::call(keeper, &NamePeers(peers), REPLY).await;
}

/// Lets a running keeper, whose log is in `directory`, answer the keepers that have no data.
pub fn answer(server: &mut Server, directory: &Path) {
    // The lock lets one handler at a time replace the record.
    let directory = Rc::new(Mutex::new(directory.to_owned()));
    server.on_maybe(move |_, question: Introduce| {
        let directory = directory.clone();
        async move {
            let directory = directory.lock().await;
            let record = admission::read(&directory).await.ok()?;
            let Some(Record::Admitted { mut admission, has_log }) = record else { return Some(None) };
            let Some(mut consent) = consent(&admission.roster, question) else { return Some(None) };
            if let Some(index) = question.index.filter(|_| question.is_clear) {
                // Do not write the record before `Applicant::run` has noted the log in it, or the two writes could race.
                consent.is_clear = has_log;
                if has_log {
                    admission.roster.insert(index, question.token);
                    admission::write(&directory, Record::Admitted { admission, has_log }).await.ok()?;
                }
            }
            Some(Some(consent))
        }
    });
}

/// Returns the consent of a keeper with this roster, unless the roster has another keeper in the place of the one that asks.
fn consent(roster: &Roster, Introduce { token, index, .. }: Introduce) -> Option<Consent> {
    let fits = match index {
        Some(index) => roster.get(&index).is_none_or(|known| *known == token),
        None => roster.values().any(|known| *known == token),
    };
    let own = *roster.get(&OWN)?;
    fits.then_some(Consent { token: own, is_clear: true })
}

/// Lets a server without a disk answer its one keeper. It objects if it remembers another token, or if `knows_keeper`
/// says that it has seen anything that stems from a running keeper.
pub fn witness(server: &mut Server, knows_keeper: impl Fn() -> bool + 'static) {
    let (process, remembered) = (OnceCell::new(), Cell::new(None));
    server.on(move |_, Introduce { token, is_clear, .. }| {
        let fits = !knows_keeper() && remembered.get().is_none_or(|known| known == token);
        if fits && is_clear {
            remembered.set(Some(token));
        }
        ready(fits.then(|| Consent { token: *process.get_or_init(random_u64), is_clear: true }))
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::decode;

    #[test]
    fn a_stored_roster_admits_only_its_own_peers_and_new_indices() {
        // Format 1, with the token 7 of peer 0, an older peer 1, and the own token 9.
        let bytes = [1, 3, 0, 7, 1, 0, 255, 255, 255, 255, 255, 255, 255, 255, 255, 1, 9, 0, 0, 1];
        let Ok(Record::Admitted { admission, .. }) = decode(&bytes) else {
            panic!("the record does not open")
        };
        let own = |token, index| {
            consent(&admission.roster, Introduce { token, index, is_clear: false })
                .map(|consent| consent.token)
        };
        assert_eq!([own(7, Some(0)), own(7, None), own(8, Some(2))], [Some(9); 3]);
        assert_eq!([own(8, Some(0)), own(8, Some(1)), own(8, None)], [None; 3]);
    }
}
