//! Chooses the probes, extra operations that test whether each client, server and key works, and decides when to give
//! up. Each round has one probe for each *question* that is still open, such as "can this server write?".

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::time::Duration;

use stormglass_checker::Sort;

use super::attempts::{AttemptCounts, MIN_TRIES};
use super::{Availability, Participant, WantedOp};
use crate::outcome::{Capability, RequestKind};

/// The pause between two rounds grows exponentially from this value to `MAX_PAUSE`. That keeps the number of probes
/// with unknown outcomes small, which make a history expensive to check.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(4);

/// An outage that is only a warning is given up after this many rounds in which nothing began to work.
const ROUNDS_FOR_WARNING: u32 = 6;

/// An outage that prevents a pass is probed for at least this many rounds, however short the timeout is.
const MIN_ROUNDS: u32 = 8;

/// An operation that a front end is to perform, and to add to the [`Availability`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The client that performs it.
    pub client: String,
    /// The only server on which to try it.
    pub server: Option<String>,
    /// The operation.
    pub task: ProbeOp,
    /// Whether a short timeout is enough, because as many clients or servers already work as in the rehearsal.
    pub is_brief: bool,
}

impl Probe {
    /// Returns a probe for which the client chooses the server.
    pub(crate) fn new(client: String, task: ProbeOp) -> Probe {
        Probe { client, server: None, task, is_brief: false }
    }
}

/// The operation of a [`Probe`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeOp {
    /// Any read.
    Read,
    /// Any write, preferably of a new key.
    Write,
    /// A write of this key.
    WriteKey(String),
    /// An operation with this name, such as `cas`, on the key of the latest `Write`.
    Operation(String),
    /// An ordinary operation of the workload, at its ordinary pace.
    Drawn(WantedOp),
}

/// What a front end is to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeStep {
    /// Perform an operation.
    Probe(Probe),
    /// Let this time pass.
    Pause(Duration),
}

/// A question for probes to answer: whether a client or server can perform a kind of request, or write a key.
struct ProbeQuestion {
    topic: ProbeTopic,
    participant: Participant,
    times_asked: u64,
}

enum ProbeTopic {
    Capability(Capability),
    Key(String),
}

/// Rounds of probes for what has not succeeded since the recovery, until everything works or the time is over.
pub struct ProbeRounds {
    questions: Vec<ProbeQuestion>,
    timeout: Duration,
    give_up_at: Duration,
    /// The indices of the questions that remain in this round.
    round: VecDeque<usize>,
    /// The probe to return next. The previous probe was a write that prepared a key for it.
    prepared: Option<Probe>,
    /// The number of rounds since the last one in which something began to work.
    rounds_without_progress: u32,
    /// The smallest number of unanswered questions at the start of any round. A new minimum counts as progress.
    fewest_open: usize,
    /// The key that was probed last in this round.
    last_key: Option<String>,
}

impl ProbeRounds {
    /// Plans an examination from the time `now` on.
    pub fn new(availability: &Availability, now: Duration, timeout: Duration) -> Self {
        let (scope, mut questions) = (&availability.scope, Vec::new());
        let mut ask = |topic, participant: &Participant| {
            questions.push(ProbeQuestion { topic, participant: participant.clone(), times_asked: 0 });
        };
        let writes = Capability::Clients(RequestKind::Write);
        for capability in scope.capabilities() {
            let mut participants = scope.asked_for(&capability);
            // Those with the latest answers come first, since they probably have a role such as leader.
            participants.order_by_key(|participant| {
                Reverse(availability.answered_at.get(&participant.name).copied())
            });
            for participant in participants {
                ask(ProbeTopic::Capability(capability.clone()), participant);
            }
            if capability == writes {
                // The clients that have written last come first, since the others may wait for a follower.
                let mut clients = scope.asked_for(&writes);
                clients.order_by_key(|client| !availability.attempts(&writes, client).works());
                for key in &availability.due_keys {
                    for client in clients.iter() {
                        ask(ProbeTopic::Key(key.clone()), client);
                    }
                }
            }
        }
        Self {
            questions,
            timeout,
            give_up_at: now + timeout,
            round: VecDeque::new(),
            prepared: None,
            rounds_without_progress: 0,
            fewest_open: usize::MAX,
            last_key: None,
        }
    }

    /// Returns the next step, or `None` when the probing is over and [`Availability::outages`] has the result.
    pub fn next(&mut self, availability: &Availability, now: Duration) -> Option<ProbeStep> {
        if let Some(probe) = self.prepared.take().or_else(|| self.next_of_round(availability)) {
            return Some(ProbeStep::Probe(probe));
        }
        self.last_key = None;
        self.round = (0..self.questions.len()).collect();
        let open = self.questions.iter().filter(|question| availability.is_open(question)).count();
        // The first write that succeeds opens further questions.
        let unanswered = open + if availability.lacks_write() { self.questions.len() } else { 0 };
        if unanswered < self.fewest_open {
            self.fewest_open = unanswered;
            self.rounds_without_progress = 0;
        }
        if open == 0 || self.is_hopeless(availability, now) {
            return None;
        }
        let pause = FIRST_PAUSE * ((1 << self.rounds_without_progress.min(MIN_ROUNDS)) - 1);
        self.rounds_without_progress += 1;
        Some(ProbeStep::Pause(pause.min(MAX_PAUSE).min(self.timeout / MIN_ROUNDS)))
    }

    fn is_hopeless(&self, availability: &Availability, now: Duration) -> bool {
        if availability.outages().iter().any(|outage| outage.prevents_pass) {
            self.rounds_without_progress >= MIN_ROUNDS && now >= self.give_up_at
        } else {
            self.rounds_without_progress >= ROUNDS_FOR_WARNING
        }
    }

    fn next_of_round(&mut self, availability: &Availability) -> Option<Probe> {
        loop {
            let question = &mut self.questions[self.round.pop_front()?];
            if !availability.is_open(question) {
                continue;
            }
            if let ProbeTopic::Key(key) = &question.topic {
                // Each failure may cost a timeout, and one key is enough for a verdict.
                let is_other_suspect = |last: &String| last != key && availability.keys[last].is_suspect();
                if self.last_key.as_ref().is_some_and(is_other_suspect) {
                    continue;
                }
                self.last_key = Some(key.clone());
            }
            question.times_asked += 1;
            let probe = question.probe(availability);
            if question.times_asked == 1 || !matches!(probe.task, ProbeOp::Operation(_)) {
                return Some(probe);
            }
            // The earlier attempt may have failed because of what its key held.
            self.prepared = Some(probe.clone());
            return Some(Probe { task: ProbeOp::Write, ..probe });
        }
    }
}

impl ProbeQuestion {
    fn probe(&self, availability: &Availability) -> Probe {
        let Participant { name, client, .. } = &self.participant;
        let capability = match &self.topic {
            ProbeTopic::Key(key) => return Probe::new(client.clone(), ProbeOp::WriteKey(key.clone())),
            ProbeTopic::Capability(capability) => capability,
        };
        let task = match capability {
            Capability::Servers(request) | Capability::Clients(request) => match request {
                RequestKind::Read => ProbeOp::Read,
                RequestKind::Write => ProbeOp::Write,
                RequestKind::Operation(name) => ProbeOp::Operation(name.clone()),
            },
            Capability::Replies | Capability::Action(_) => ProbeOp::Read,
        };
        let server = matches!(capability, Capability::Replies | Capability::Servers(_)).then(|| name.clone());
        Probe { client: client.clone(), server, task, is_brief: availability.are_roles_filled(capability) }
    }
}

impl Availability {
    /// Returns whether a probe could show something that is not known yet.
    fn is_open(&self, ProbeQuestion { topic, participant, times_asked }: &ProbeQuestion) -> bool {
        // If a probe was requested but never attempted, the workload has no such operation.
        let is_pointless =
            |attempts: &AttemptCounts| attempts.has_recovered || *times_asked > 0 && attempts.tries == 0;
        let capability = match topic {
            ProbeTopic::Key(key) => return self.writes.successes > 0 && !is_pointless(&self.keys[key]),
            ProbeTopic::Capability(capability) => capability,
        };
        let attempts = self.attempts(capability, participant);
        if is_pointless(attempts) {
            return false;
        }
        let is_serving = |through: fn(RequestKind) -> Capability| {
            [RequestKind::Read, RequestKind::Write]
                .into_iter()
                .any(|kind| self.attempts(&through(kind), participant).has_recovered)
        };
        let servers = self.scope.servers.len() as u64;
        match capability {
            Capability::Clients(RequestKind::Write) if self.lacks_write() => true,
            // While all writes fail, nothing else is worth asking.
            _ if self.lacks_write() && self.writes.is_suspect() => false,
            // Further kinds of operations wait until a plain read or write works for this participant.
            Capability::Servers(RequestKind::Operation(_)) if !is_serving(Capability::Servers) => false,
            Capability::Clients(RequestKind::Operation(_)) if !is_serving(Capability::Clients) => false,
            // The system answers, but declines each write that the workload can draw.
            _ if *times_asked >= MIN_TRIES && attempts.failures == 0 => false,
            _ => match self.baseline.share_of(capability) {
                Some(expected) => self.share(capability, |attempts| attempts.has_recovered) < expected,
                // Ask each remaining participant once, because even a request that a follower ignores may crash it.
                None if self.are_roles_filled(capability) => attempts.tries == 0,
                // A client that searches for the leader gets one attempt for each server.
                None if self.may_seek_leader(capability) && attempts.tries < servers => true,
                // Probe at least once, because the failures so far may be those of final reads long ago.
                None => !attempts.is_down() || *times_asked == 0,
            },
        }
    }
}
