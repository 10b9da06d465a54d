//! Explains a counterexample: one sentence that says what is wrong, one that says why no order explains it,
//! and a drawing.

use crate::bars;
use crate::client_names::ClientNames;
use crate::direct::{self, Ruling};
use crate::fault::Fault;
use crate::history::Operation;
use crate::model::Model;
use crate::models::{MAX_SHOWN, lock};
use crate::object::{Modelled, Object, View};
use crate::role::Role;
use crate::verdict::Counterexample;
use crate::wing_gong::needed;

/// The unit of the times of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clock {
    /// Nanoseconds.
    Nanoseconds,
    /// Events: the history had no times, and only their order has a meaning.
    Events,
}

impl Clock {
    fn show(self, time: u64) -> String {
        match self {
            Clock::Nanoseconds => duration(time),
            Clock::Events if time == 1 => "1 event".to_owned(),
            Clock::Events => format!("{time} events"),
        }
    }
}

/// Explains a counterexample in sentences: "c2 read x = 1, although c1's write x = 2 had been acknowledged 40
/// ms before the read began", and below it how far the history can be explained. [`Counterexample::sentence`]
/// is the same with nanoseconds. [`Explainer`] can name clients, too.
pub fn explain<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    counterexample: &Counterexample,
    clock: Clock,
) -> String {
    Explainer { clock, ..Explainer::new(model, history) }.explain(counterexample)
}

/// Draws the operations of a counterexample, a row for each client and time to the right, in lines of at most
/// `width` characters. Columns keep the order of the times and not their distances; `=` marks the culprit.
///
/// ```text
/// c0 |- write x = 1 -|
/// c1                   |- write x = 2 -|
/// c2                                     |= read x = 1 =|
/// ```
pub fn draw<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    counterexample: &Counterexample,
    width: usize,
) -> String {
    Explainer::new(model, history).draw(counterexample, width)
}

/// Explains counterexamples of one history.
pub struct Explainer<'a, M: Model> {
    model: &'a M,
    history: &'a [Operation<M::Input, M::Output>],
    clock: Clock,
    clients: ClientNames,
}

impl<'a, M: Model> Explainer<'a, M> {
    /// Explains with times in nanoseconds and clients by number.
    pub fn new(model: &'a M, history: &'a [Operation<M::Input, M::Output>]) -> Self {
        Self { model, history, clock: Clock::Nanoseconds, clients: ClientNames::default() }
    }

    /// Sets the unit of the times.
    pub fn clock(self, clock: Clock) -> Self {
        Self { clock, ..self }
    }

    /// Sets the names of the clients.
    pub fn clients(self, clients: ClientNames) -> Self {
        Self { clients, ..self }
    }

    /// Draws a counterexample as the function [`draw`] does.
    pub fn draw(&self, counterexample: &Counterexample, width: usize) -> String {
        let bar = |index: &usize| {
            let operation = &self.history[*index];
            bars::Bar {
                client: operation.client,
                name: self.clients.show(operation.client),
                call: operation.call,
                ret: operation.returned_at(),
                label: self.label(operation),
                marked: *index == counterexample.culprit,
            }
        };
        bars::draw(counterexample.operations.iter().map(bar).collect(), width)
    }

    /// Returns an operation in words: "c1's write x = 2".
    pub fn name(&self, index: usize) -> String {
        let operation = &self.history[index];
        format!("{}'s {}", self.clients.show(operation.client), self.label(operation))
    }

    fn label(&self, operation: &Operation<M::Input, M::Output>) -> String {
        let phrase = self.model.describe(&operation.input, operation.output());
        escaped(&if phrase.has_verb() { phrase.to_string() } else { phrase.rest })
    }

    /// Explains a counterexample as the function [`explain`] does.
    pub fn explain(&self, found: &Counterexample) -> String {
        let culprit = &self.history[found.culprit];
        let phrase = self.model.describe(&culprit.input, culprit.output());
        let verb = if phrase.has_verb() { format!(" {}", phrase.past) } else { ":".to_owned() };
        let did = format!("{}{verb} {}", self.clients.show(culprit.client), escaped(&phrase.rest));
        let others = found.operations.iter().copied().filter(|index| *index != found.culprit);
        let precedes = |index: usize| {
            let other = &self.history[index];
            other.precedes(culprit) || is_next(other, culprit)
        };
        // With a concurrent reply, no earlier one contradicts the culprit by itself.
        let before = match others.clone().all(precedes) {
            true => others.clone().max_by_key(|index| self.history[*index].returned_at()),
            false => None,
        };
        let is_stuck = found.candidates.contains(&found.culprit);
        let what = match before {
            // Any of many replies may be the wrong one.
            _ if !found.minimal && !is_stuck && found.operations.len() > 4 => {
                let count = found.operations.len();
                format!(
                    "no order explains the replies to these {count} operations, up to {}",
                    self.name(found.culprit)
                )
            }
            Some(index) => {
                let other = &self.history[index];
                let distance = match culprit.call - other.returned_at().unwrap_or(culprit.call) {
                    0 => "just".to_owned(),
                    time => self.clock.show(time),
                };
                let ended = match self.model.read_only(&other.input, other.output()) {
                    true => "had returned",
                    false => "had been acknowledged",
                };
                let name = self.name(index);
                match phrase.has_verb() {
                    true => {
                        format!("{did}, although {name} {ended} {distance} before the {} began", phrase.verb)
                    }
                    false => format!("{did}, but {name} had completed {distance} before"),
                }
            }
            None if found.operations.len() == 1 => {
                let object = Modelled::new(self.model, self.history);
                format!("{did}, {}", why_alone(&object, found.culprit))
            }
            None if found.operations.len() <= 4 => {
                let names: Vec<String> = others.map(|index| self.name(index)).collect();
                format!("{did}, which contradicts {}", names.join(" and "))
            }
            None => format!("{did}, but no order of these {} operations allows that", found.operations.len()),
        };
        let perhaps_fewer = match found.minimal {
            true => "",
            false => "\nThis counterexample may not be minimal.",
        };
        let difference = self.difference(found.culprit, &found.operations);
        format!("{what}{difference}\n{}{perhaps_fewer}", self.longest_prefix(found))
    }

    /// Returns a line, after a line break, that shows where a long value differs from those of other operations.
    #[doc(hidden)]
    pub fn difference(&self, read: usize, operations: &[usize]) -> String {
        let key = |index: usize| self.model.key(&self.history[index].input);
        let role = |index: usize| self.model.role(&self.history[index].input, self.history[index].output());
        let is_other = |index: &usize| *index != read && key(*index) == key(read);
        let other = |index| crate::difference::Other { index, role: role(index) };
        let others = Vec::from_iter(operations.iter().copied().filter(is_other).map(other));
        let all = Vec::from_iter((0..self.history.len()).filter(is_other).map(other));
        let line = crate::difference::describe(role(read), &others, &all, &|index| self.name(index));
        line.map(|line| format!("\n{}", escaped(&line))).unwrap_or_default()
    }

    /// Says how many operations can be linearized, and in which state they end.
    fn longest_prefix(&self, found: &Counterexample) -> String {
        let role = |index: usize| self.model.role(&self.history[index].input, self.history[index].output());
        let operations = match found.explained.len() {
            0 => return format!("Initial state: {}.", self.state(found)),
            1 => "1 operation".to_owned(),
            count => format!("{count} operations"),
        };
        let roles = Vec::from_iter(found.explained.iter().map(|index| role(*index)));
        let state = sizes(&roles, role(found.culprit)).unwrap_or_else(|| self.state(found));
        format!("Longest linearizable prefix: {operations}, leaving {state}.")
    }

    /// Describes the model's state after the operations that could be linearized. A model knows
    /// clients only by number, so the name of a lock's holder is filled in here.
    fn state(&self, found: &Counterexample) -> String {
        let holder =
            found.explained.iter().map(|index| &self.history[*index]).fold(None, |holder, operation| {
                match self.model.role(&operation.input, operation.output()) {
                    Role::Acquire(owner) => Some(owner),
                    Role::Release(_) => None,
                    _ => holder,
                }
            });
        match holder.filter(|holder| self.clients.get(*holder).is_some()) {
            Some(holder) => escaped(&lock::show(found.key.as_deref(), Some(self.clients.show(holder)))),
            None => escaped(&found.state),
        }
    }
}

/// Compares the size of a list or set after `prefix` with what a read has returned, if it is too long to be shown.
fn sizes(prefix: &[Role<'_>], read: Role<'_>) -> Option<String> {
    let returned = match read {
        Role::Elements(list) => list.len(),
        Role::Members(set) => set.len(),
        _ => return None,
    };
    let mut appended = 0;
    let mut members = std::collections::BTreeSet::new();
    for role in prefix {
        match *role {
            Role::AppendElement(_) => appended += 1,
            Role::Add(element) => _ = members.insert(element),
            Role::Remove(element) => _ = members.remove(element),
            Role::Other => return None,
            _ => {}
        }
    }
    let size = appended + members.len();
    (size > MAX_SHOWN).then(|| format!("{size} elements, while the read returned {returned}"))
}

/// Says why a reply is wrong regardless of all others: no operation explains it, or none that was called in
/// time.
fn why_alone(object: &dyn Object, culprit: usize) -> &'static str {
    let at_any_time = |index: usize| match object.view(index) {
        view if index == culprit => View { call: 1, ret: Some(1), ..view },
        view => View { call: 0, ..view.forgotten() },
    };
    let of_key = (0..object.len()).filter(|index| object.key(*index) == object.key(culprit));
    let mut views: Vec<View> = of_key.map(at_any_time).collect();
    let mut is_needed = needed(object, &views).into_iter();
    views.retain(|view| is_needed.next() == Some(true) || view.index == culprit);
    match direct::rule(object, &views, Fault::None, &mut direct::Room::default()).1 {
        Ruling::Wrong(_) => "which no operation explains",
        Ruling::Holds(_) => "which only operations called after its return explain",
        Ruling::Unsure => "which nothing called before its return explains",
    }
}

/// Escapes the characters that could end a line, control a terminal or change the text direction.
pub(crate) fn escaped(text: &str) -> String {
    let is_unsafe = |c: char| {
        c.is_control()
            || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        match is_unsafe(c) {
            true => safe.extend(c.escape_debug()),
            false => safe.push(c),
        }
    }
    safe
}

/// Whether a client made this call at the instant of that reply.
fn is_next<I, O>(reply: &Operation<I, O>, call: &Operation<I, O>) -> bool {
    reply.client == call.client && reply.returned_at() == Some(call.call) && reply.call < call.call
}

/// Formats nanoseconds in the largest fitting unit, with one decimal below ten: "1.3 ms", "40 ms".
pub(crate) fn duration(ns: u64) -> String {
    let (unit, name) = match ns {
        0..1_000 => return format!("{ns} ns"),
        1_000..1_000_000 => (1_000, "µs"),
        1_000_000..1_000_000_000 => (1_000_000, "ms"),
        _ => (1_000_000_000, "s"),
    };
    let (whole, tenth) = (ns / unit, ns % unit * 10 / unit);
    if whole < 10 && tenth > 0 { format!("{whole}.{tenth} {name}") } else { format!("{whole} {name}") }
}

#[cfg(test)]
mod tests {
    use super::{duration, escaped};

    #[test]
    fn durations_are_short() {
        for (ns, text) in [
            (0, "0 ns"),
            (999, "999 ns"),
            (1_000, "1 µs"),
            (1_350, "1.3 µs"),
            (40_000_000, "40 ms"),
            (9_990_000_000, "9.9 s"),
            (u64::MAX, "18446744073 s"),
        ] {
            assert_eq!(duration(ns), text);
        }
    }

    #[test]
    fn text_stays_on_its_line() {
        assert_eq!(escaped("a\n::error::\u{202e}é\u{1b}[2J"), "a\\n::error::\\u{202e}é\\u{1b}[2J");
    }
}
