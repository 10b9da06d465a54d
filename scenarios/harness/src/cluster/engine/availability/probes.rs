//! Chooses the operations that show whether a system has recovered, and decides when to give up.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use stormglass_checker::Sort;

use super::{Availability, Census};
use crate::outcome::Ability;

/// The pause between two rounds doubles from the first value to the second. Few attempts keep a history with
/// their unknown outcomes easy to check.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(4);

/// An outage that is only a warning is given up after this many rounds in which nothing began to work.
const ROUNDS_FOR_WARNING: u32 = 6;

/// Any other outage gets at least this many, however short the timeout is.
const MIN_ROUNDS: u32 = 8;

/// An operation that a front end is to perform, and to add to the [`Availability`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The client that performs it.
    pub client: String,
    /// The only server on which to try it. It is one that was named in [`Availability::add_request`].
    pub server: Option<String>,
    /// The operation.
    pub task: Task,
}

/// The operation of a [`Probe`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Any read.
    Read,
    /// Any write, preferably of a new key.
    Write,
    /// A write of this key.
    WriteKey(String),
    /// An operation of the [kind](OperationKind) with this name, on the key of the latest `Write`.
    Operation(String),
    /// Any write, with which a client that chooses its servers itself may reach one that has not answered yet.
    Reach {
        /// Whether to restart the client first, so that it forgets which servers have failed.
        is_fresh: bool,
    },
}

/// A kind of operation that a workload has besides plain reads and writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperationKind {
    /// The name that its [attempts](super::Attempt) have.
    pub name: String,
    /// What is known about its effect.
    pub nature: Nature,
}

/// What is known about the effect of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nature {
    /// It changes at most its own key.
    BuiltIn,
    /// It deletes all data.
    ErasesAll,
    /// It belongs to a user's model.
    Custom,
}

/// What a front end is to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// Perform an operation.
    Probe(Probe),
    /// Let this time pass.
    Pause(Duration),
}

/// Rounds of probes, which continue until everything works or the time is over.
pub struct Probes {
    clients: Vec<String>,
    timeout: Duration,
    give_up_at: Duration,
    may_write: bool,
    round: VecDeque<Probe>,
    /// The number of rounds since the last one in which something began to work.
    rounds: u32,
    /// The least number of probes that a round has begun with.
    fewest: usize,
    /// The keys of all probes so far, and the latest of this round.
    probed_keys: BTreeSet<String>,
    last_key: Option<String>,
    has_restarted_clients: bool,
}

impl Probes {
    /// Plans probes by these clients from the time `now` on.
    pub fn new(clients: Vec<String>, now: Duration, timeout: Duration) -> Probes {
        let (give_up_at, round) = (now + timeout, VecDeque::new());
        Probes {
            clients,
            timeout,
            give_up_at,
            may_write: true,
            round,
            rounds: 0,
            fewest: usize::MAX,
            probed_keys: BTreeSet::new(),
            last_key: None,
            has_restarted_clients: false,
        }
    }

    /// Leaves out all writes, so that the probes only wait until the servers answer.
    pub(crate) fn without_writes(self) -> Probes {
        Probes { may_write: false, ..self }
    }

    /// Returns `None` when [`Availability::outages`] has the result.
    pub fn next(&mut self, availability: &Availability, now: Duration) -> Option<Next> {
        while let Some(probe) = self.round.pop_front() {
            if !availability.needs(&probe) {
                continue;
            }
            if let Task::WriteKey(key) = &probe.task {
                // Each failure may cost a timeout, and one key is enough for a verdict.
                if self
                    .last_key
                    .as_ref()
                    .is_some_and(|last| last != key && availability.keys[last].is_suspect())
                {
                    break;
                }
                self.last_key = Some(key.clone());
                self.probed_keys.insert(key.clone());
            }
            return Some(Next::Probe(probe));
        }
        self.last_key = None;
        self.round = self.candidates(availability).filter(|probe| availability.needs(probe)).collect();
        if self.round.is_empty() && self.may_write {
            self.reach_other_servers(availability);
        }
        if self.round.len() < self.fewest {
            self.fewest = self.round.len();
            self.rounds = 0;
        }
        let is_hopeless = match availability.outages().iter().any(|outage| outage.prevents_pass) {
            true => self.rounds >= MIN_ROUNDS && now >= self.give_up_at,
            false => self.rounds >= ROUNDS_FOR_WARNING,
        };
        if self.round.is_empty() || is_hopeless {
            return None;
        }
        let pause = FIRST_PAUSE * ((1 << self.rounds.min(MIN_ROUNDS)) - 1);
        self.rounds += 1;
        Some(Next::Pause(pause.min(MAX_PAUSE).min(self.timeout / MIN_ROUNDS)))
    }

    /// Plans a round for the servers that the clients have left. It comes last, since a restart also repairs a client.
    fn reach_other_servers(&mut self, availability: &Availability) {
        let Some(servers) = availability.missing_servers() else { return };
        if !std::mem::replace(&mut self.has_restarted_clients, true) {
            self.fewest = usize::MAX;
        } else if !servers.has_suspect() {
            return;
        }
        for client in &self.clients {
            let probe = |nth| Probe {
                client: client.clone(),
                server: None,
                task: Task::Reach { is_fresh: nth == 0 },
            };
            self.round.extend((0..servers.members.len()).map(probe));
        }
    }

    fn candidates(&self, availability: &Availability) -> impl Iterator<Item = Probe> {
        let mut all = Vec::new();
        if let Some(client) = self.clients.iter().cycle().nth(self.rounds as usize) {
            for task in [Task::Read, Task::Write] {
                let on = |server: &String| Probe {
                    client: client.clone(),
                    server: Some(server.clone()),
                    task: task.clone(),
                };
                all.extend(availability.outcomes.keys().filter(|_| availability.chooses_servers()).map(on));
            }
        }
        // A workload may be unable to draw a write of a given key.
        let is_possible =
            |key: &&String| !self.probed_keys.contains(*key) || availability.keys[*key].tries > 0;
        let keys = availability.due_keys.iter().filter(is_possible);
        // The clients that have written last come first, since the others may wait for a follower.
        let writers = availability.censuses.get(&Ability::ClientWrites);
        let mut clients = self.clients.clone();
        clients
            .order_by_key(|name| !writers.and_then(|it| it.members.get(name)).is_some_and(|it| it.works()));
        for task in [Task::Write].into_iter().chain(keys.cloned().map(Task::WriteKey)) {
            all.extend(clients.iter().map(|it| Probe {
                client: it.clone(),
                server: None,
                task: task.clone(),
            }));
        }
        all.into_iter().filter(|probe| self.may_write || probe.task == Task::Read)
    }
}

impl Availability {
    fn chooses_servers(&self) -> bool {
        [Ability::ServerReads, Ability::ServerWrites]
            .iter()
            .any(|ability| self.censuses.contains_key(ability))
    }

    /// Returns the servers, if the clients choose among them and too few have answered since the recovery.
    fn missing_servers(&self) -> Option<&Census> {
        self.censuses.get(&Ability::ServerAnswers).filter(|it| !self.chooses_servers() && !it.has_recovered())
    }

    /// Returns whether a probe could show something that is not known yet.
    fn needs(&self, probe: &Probe) -> bool {
        let lacks = |ability, name: &String| {
            self.censuses.get(&ability).is_some_and(|census| {
                census.members.get(name).is_none_or(|it| !it.has_recovered) && !census.has_recovered()
            })
        };
        match (&probe.task, &probe.server) {
            (Task::WriteKey(key), _) => self.writes.successes > 0 && !self.keys[key].has_recovered,
            (Task::Read, Some(server)) => {
                lacks(Ability::ServerAnswers, server) || lacks(Ability::ServerReads, server)
            }
            (Task::Write, Some(server)) => lacks(Ability::ServerWrites, server),
            (Task::Operation(_), _) => false,
            (Task::Reach { .. }, _) => self.missing_servers().is_some(),
            (_, None) => self.lacks_write() || lacks(Ability::ClientWrites, &probe.client),
        }
    }
}
