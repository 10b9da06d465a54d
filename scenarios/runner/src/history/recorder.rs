//! Collects the calls and replies of clients into a history. The caller supplies virtual or real times.

use std::time::Duration;

use stormglass_checker::ClientNames;
use stormglass_checker::workloads::{Operation, Outcome};

/// The lowest number of a *session*, which is one connection of a client. Clients have the numbers below it, and
/// session `s` of client `c` has the number `(c + 1) * FIRST_SESSION + s`.
const FIRST_SESSION: u64 = 1 << 40;

/// What stands between the name of a client and the number of one of its sessions in a file.
const SESSION_MARK: char = '#';

/// A history. Its operations are untyped, except in a [`History`](crate::History) of a model.
pub struct Recorder<O = Operation> {
    pub operations: Vec<O>,
    pub clients: ClientNames,
    /// The latest timestamp that was handed out, in nanoseconds.
    latest: u64,
}

impl<O> Default for Recorder<O> {
    fn default() -> Self {
        Recorder { operations: Vec::new(), clients: ClientNames::default(), latest: 0 }
    }
}

impl<O> Recorder<O> {
    /// Returns `now` in nanoseconds, but later than every earlier timestamp, because equal times count as concurrent.
    pub fn timestamp(&mut self, now: Duration) -> u64 {
        self.latest = u64::try_from(now.as_nanos()).unwrap_or(u64::MAX).max(self.latest.saturating_add(1));
        self.latest
    }

    /// Returns a client's number. A new one named `c3` gets 3 if that is free, and any other the lowest free number.
    pub fn number(&mut self, client: &str) -> u64 {
        if let Some(number) = self.clients.find(client) {
            return number;
        }
        let mut candidates = number_in_name(client).into_iter().chain(0..);
        let number = candidates.find(|number| self.clients.get(*number).is_none());
        let number = number.expect("there are more numbers than clients");
        self.clients.insert(number, client);
        number
    }
}

fn number_in_name(client: &str) -> Option<u64> {
    client.strip_prefix('c')?.parse().ok().filter(|number| *number < FIRST_SESSION)
}

impl Recorder {
    /// Records a call, and returns its index.
    pub fn call(&mut self, mut operation: Operation, at: u64) -> usize {
        operation.call = at;
        self.operations.push(operation);
        self.operations.len() - 1
    }

    /// Replaces a call with the whole operation, whose answer may have added arguments. Returns the time of its end.
    pub fn end(&mut self, index: usize, mut ended: Operation, now: Duration) -> u64 {
        let time = self.timestamp(now);
        if let Outcome::Ok { at, .. } | Outcome::Failed { at } = &mut ended.outcome {
            *at = time;
        }
        let call = &mut self.operations[index];
        debug_assert_eq!(call.outcome, Outcome::Unknown, "an operation ends once");
        ended.client = call.client;
        ended.call = call.call;
        ended.line = call.line;
        ended.is_final |= call.is_final;
        *call = ended;
        time
    }

    /// Records that a call has certainly had no effect.
    pub fn fail(&mut self, index: usize, now: Duration) {
        self.operations[index].outcome = Outcome::Failed { at: self.timestamp(now) };
    }

    /// Turns the final reads so far into ordinary ones.
    pub fn reopen(&mut self) {
        self.operations.iter_mut().for_each(|op| op.is_final = false);
    }

    /// Returns the number under which the checker knows a session. It has the name of its client.
    pub(crate) fn session(&mut self, client: &str, session: u32) -> u64 {
        let own = self.number(client);
        let number = (own + 1) * FIRST_SESSION + u64::from(session);
        self.clients.insert(number, client);
        // Insert the client again, so that a lookup of the name finds the client and not this session.
        self.clients.insert(own, client);
        number
    }

    /// Returns the number of the client or the session that `name_in_file` has named.
    pub fn number_from_file(&mut self, name: &str) -> u64 {
        if let Some((client, session)) = name.split_once(SESSION_MARK)
            && let Ok(session) = session.parse()
            // The bound keeps the number of the session from overflowing.
            && number_in_name(client).is_some_and(|number| number < 1 << 20)
        {
            return self.session(client, session);
        }
        self.number(name)
    }
}

/// Returns the name of a client, or of a session as in `c1#7`.
pub(super) fn name_in_file(clients: &ClientNames, number: u64) -> String {
    let name = clients.get(number).map_or_else(|| format!("c{number}"), str::to_owned);
    if number < FIRST_SESSION { name } else { format!("{name}{SESSION_MARK}{}", number % FIRST_SESSION) }
}
