//! Calls and their ends.

use super::line::{Event, Kind, NO_PROCESS, Process};
use super::refusal::Refusal;
use crate::client_names::{ClientNames, Numbering};
use crate::explain::duration;
use crate::format::Error;
use crate::format::edn::Value;
use std::collections::BTreeMap;

/// A call and its end.
#[derive(Clone, Debug, PartialEq)]
pub struct Ended {
    /// The event that began the operation.
    pub invoke: Event,
    /// The client: the number of the process, or of its name in the order in which names appear.
    pub client: u64,
    /// Time of the call: later than every event before it in the file.
    pub call: u64,
    /// How and when the operation ended; `None` if the outcome is unknown.
    pub end: Option<(Kind, u64)>,
    /// The line on which the ending event begins; that of the call if there is none.
    pub ended_on: u64,
    /// The ending event's key, if it has one.
    pub answer_key: Option<Value>,
    /// The ending event's value.
    pub answer: Value,
    /// The ending event's error.
    pub error: Option<Value>,
    /// The times of call and end as they stand in the file.
    pub times: (Option<u64>, Option<u64>),
}

impl Ended {
    /// Returns whether it is a read or a compare-and-set that failed because its key was missing.
    pub(crate) fn found_no_key(&self) -> bool {
        matches!(self.end, Some((Kind::Fail, _)))
            && matches!(&*self.invoke.f, "read" | "get" | "cas")
            && self.error.as_ref().and_then(Refusal::of) == Some(Refusal::KeyDoesNotExist)
    }

    /// Returns an operation of unknown outcome.
    pub(crate) fn pending(client: u64, invoke: Event, call: u64) -> Self {
        Self {
            ended_on: invoke.line,
            times: (invoke.time, None),
            invoke,
            client,
            call,
            end: None,
            answer_key: None,
            answer: Value::Nil,
            error: None,
        }
    }
}

/// Pairs events by process, and holds only what is open. Operations come in the order of their ends, then
/// those that never end.
pub struct Pairs<E> {
    file: String,
    events: E,
    clients: Numbering,
    /// Whether the events have processes.
    has_processes: Option<bool>,
    /// Open operations by client, with the time of the call.
    open: BTreeMap<u64, (Event, u64)>,
    now: u64,
    clock: Clock,
    done: bool,
    /// If ends may stand alone: the end of each client's last operation, by the order of the file and by its
    /// own time.
    last_ends: Option<BTreeMap<u64, (u64, u64)>>,
    /// The line of the first drain of several elements, and of the first whose dequeues share its times.
    first_drain: Option<u64>,
    unordered_drain: Option<u64>,
    /// Whether the last operation is a drain whose times leave room for its dequeues, one after another.
    is_ordered_drain: bool,
}

/// The times of the events as they stand in the file.
#[derive(Default)]
struct Clock {
    earliest: Option<u64>,
    latest: u64,
    /// The most that a time went back, and the line.
    back: (u64, u64),
    /// The first line without a time.
    untimed: Option<u64>,
    /// Whether the times decide the order, however little they go back.
    is_decisive: bool,
}

impl Clock {
    /// Concurrent threads write their events out of order by less than this, in nanoseconds.
    const JITTER: u64 = 10_000_000;

    fn read(&mut self, event: &Event) {
        let Some(time) = event.time else {
            _ = self.untimed.get_or_insert(event.line);
            return;
        };
        self.back = self.back.max((self.latest.saturating_sub(time), event.line));
        self.earliest = Some(self.earliest.map_or(time, |earliest| earliest.min(time)));
        self.latest = self.latest.max(time);
    }

    /// Whether times go back by more than jitter, which is short in itself and compared with the whole recording.
    fn is_out_of_order(&self) -> bool {
        let whole = self.latest - self.earliest.unwrap_or(self.latest);
        self.is_decisive || self.back.0 > Self::JITTER.min(whole / 100)
    }
}

impl<E: Iterator<Item = Result<Event, Error>>> Pairs<E> {
    /// `file` is the name that errors show.
    pub fn new(file: impl Into<String>, events: E) -> Self {
        Self {
            file: file.into(),
            events,
            clients: Numbering::default(),
            has_processes: None,
            open: BTreeMap::new(),
            now: 0,
            clock: Clock::default(),
            done: false,
            last_ends: None,
            first_drain: None,
            unordered_drain: None,
            is_ordered_drain: false,
        }
    }

    /// Until the first `:invoke`, accepts ends that stand alone. Their calls are taken to be at the end
    /// before of the same process, or at the very beginning. No call was earlier, so no order is invented.
    pub fn without_calls(self) -> Self {
        Self { last_ends: Some(BTreeMap::new()), ..self }
    }

    /// Sets whether the events are ordered by their times alone.
    pub(crate) fn ordered_by_time(mut self, is_decisive: bool) -> Self {
        self.clock.is_decisive = is_decisive;
        self
    }

    /// Whether any event so far had a time.
    pub fn timed(&self) -> bool {
        self.clock.earliest.is_some()
    }

    /// Returns the names of the processes.
    pub(crate) fn into_clients(self) -> ClientNames {
        self.clients.into_names()
    }

    /// Whether there was any event of a client.
    pub(crate) fn has_events(&self) -> bool {
        self.now > 0
    }

    /// Whether the last operation is a drain during which nothing else was called and nothing returned. Its
    /// dequeues can then have times of their own, without an order that the file does not have.
    pub(crate) fn is_ordered_drain(&self) -> bool {
        self.is_ordered_drain
    }

    /// After the last operation: says where the order of a drain was not checked.
    pub(crate) fn drain_remark(&self) -> Option<String> {
        // Sorting restores the times of the file, which leave no room.
        let first = if self.clock.is_out_of_order() { self.first_drain } else { self.unordered_drain };
        first.map(|line| {
            format!("the order within the drain of line {line} was not checked, since other events may have come during it")
        })
    }

    /// After the last operation: returns what the user should know about how the events were understood.
    pub(crate) fn remarks(&self) -> Result<Vec<String>, Error> {
        let alone = (self.has_processes == Some(false))
            .then(|| "the events have no :process, and were taken for those of one client".to_owned());
        Ok(self.needs_sorting()?.filter(|_| !self.clock.is_decisive).into_iter().chain(alone).collect())
    }

    /// After the last operation: whether the order of the file is not the order of time. The remark says
    /// where. An error if some events have no time to be sorted by.
    pub(crate) fn needs_sorting(&self) -> Result<Option<String>, Error> {
        let (back, line) = self.clock.back;
        if !self.clock.is_out_of_order() {
            return Ok(None);
        }
        let what = format!(":time goes back by {} on line {line}", duration(back));
        match self.clock.untimed {
            None => Ok(Some(format!("{what}: the events were sorted by time"))),
            Some(untimed) => Err(Error::expected(
                &self.file,
                untimed,
                format!(
                    ":time in every event, to sort them; {what}, so the order of the file is not the order of time"
                ),
            )),
        }
    }

    fn read(&mut self) -> Result<Option<Ended>, Error> {
        while let Some(event) = self.events.next() {
            if let Some(ended) = self.accept(event?)? {
                return Ok(Some(ended));
            }
        }
        let never = self.open.pop_first();
        Ok(never.map(|(client, (invoke, call))| Ended::pending(client, invoke, call)))
    }

    /// Takes one event, and returns the operation that it ends.
    pub(crate) fn accept(&mut self, event: Event) -> Result<Option<Ended>, Error> {
        self.clock.read(&event);
        let before = self.now;
        self.now = (self.now + 1).max(event.time.unwrap_or(0));
        self.is_ordered_drain = false;
        let line = event.line;
        let client = self.client(&event.process).map_err(|what| Error::expected(&self.file, line, what))?;
        if event.kind != Kind::Invoke {
            if event.f == "drain" {
                self.make_room(client, before, &event);
            }
            return self.end(client, event).map(Some);
        }
        self.last_ends = None;
        let process = event.process.clone();
        if let Some((open, _)) = self.open.insert(client, (event, self.now)) {
            let what = format!("the end of process {process}'s {}, open since line {}", open.f, open.line);
            return Err(Error::expected(&self.file, line, format!("{what}, before its next :invoke")));
        }
        Ok(None)
    }

    /// Delays the end of a drain until each of its dequeues can have two instants. `before` is the time of the
    /// event before.
    fn make_room(&mut self, client: u64, before: u64, end: &Event) {
        let Some((invoke, call)) = self.open.get(&client) else { return };
        let count = match end.value.items() {
            Some([_, elements]) if elements.items().is_some() => elements.items(),
            elements => elements,
        };
        let count = count.unwrap_or_default().len() as u64;
        self.first_drain = self.first_drain.or((count > 1).then_some(invoke.line));
        self.is_ordered_drain = *call == before;
        if self.is_ordered_drain {
            self.now = self.now.max(call + 2 * count + 2);
        } else if count > 1 {
            self.unordered_drain.get_or_insert(invoke.line);
        }
    }

    /// Returns the number of a process; an error says what was expected.
    fn client(&mut self, process: &Process) -> Result<u64, String> {
        let has_process = !matches!(process, Process::Name(name) if name == NO_PROCESS);
        if *self.has_processes.get_or_insert(has_process) != has_process {
            return Err(":process in every event, or in none".to_owned());
        }
        match process {
            Process::Number(number) => self.clients.of_number(*number),
            Process::Name(name) => self.clients.of_name(name),
        }
    }

    /// Returns the last call of the process of an event, as if it never ended.
    pub(crate) fn called(&mut self, process: &Process) -> Option<Ended> {
        let client = self.client(process).ok()?;
        let (invoke, call) = self.open.get(&client)?;
        Some(Ended::pending(client, invoke.clone(), *call))
    }

    /// Pairs an end with its call.
    fn end(&mut self, client: u64, event: Event) -> Result<Ended, Error> {
        let error = |what: String| Error::expected(&self.file, event.line, what);
        let process = &event.process;
        let alone = |last_ends: &mut BTreeMap<u64, (u64, u64)>| {
            let ended = (self.now, event.time.unwrap_or(0));
            let (call, time) = last_ends.insert(client, ended).unwrap_or((0, 0));
            (Event { kind: Kind::Invoke, time: event.time.map(|_| time), ..event.clone() }, call)
        };
        let open = self.open.remove(&client).or_else(|| self.last_ends.as_mut().map(alone));
        let Some((invoke, call)) = open else {
            return Err(error(format!("an :invoke of process {process} before its {}", event.f)));
        };
        if invoke.f != event.f {
            let what = format!("the end of process {process}'s {} of line {}", invoke.f, invoke.line);
            return Err(error(format!("{what}; it is {}'s", event.f)));
        }
        if let (Some(called), Some(ended)) = (invoke.time, event.time)
            && ended < called
        {
            return Err(error(format!(
                "the end of process {process}'s {} not before its call on line {}; the call is at {called}, the end at \
                 {ended}",
                invoke.f, invoke.line
            )));
        }
        let end = (event.kind != Kind::Info).then_some((event.kind, self.now));
        let (ended_on, times) = (event.line, (invoke.time, event.time));
        let (answer_key, answer, error) = (event.key, event.value, event.error);
        Ok(Ended { invoke, client, call, end, ended_on, answer_key, answer, error, times })
    }
}

impl<E: Iterator<Item = Result<Event, Error>>> Iterator for Pairs<E> {
    type Item = Result<Ended, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.done {
            return None;
        }
        let next = self.read();
        self.done = !matches!(next, Ok(Some(_)));
        next.transpose()
    }
}
