//! First-in, first-out queues with a capacity. A full queue refuses an element, and no other does.

use super::queue::{self, Queue};
use super::{Fifo, Text};
use crate::model::{LineFormat, Model, Next, Phrase};
use crate::role::Role;

pub use super::queue::Input;

/// The answer of a queue with a capacity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The answer that a queue without a capacity gives.
    Served(queue::Output),
    /// The element was not added, since the queue was full.
    Full,
}

impl Output {
    /// The element was added.
    pub const DONE: Output = Output::Served(queue::Output::Done);

    /// Creates the answer to a dequeue; `None` if the queue was empty.
    pub fn taken(element: Option<&str>) -> Output {
        Output::Served(queue::Output::Taken(element.map(Text::from)))
    }

    pub(crate) fn served(&self) -> Option<&queue::Output> {
        match self {
            Output::Served(output) => Some(output),
            Output::Full => None,
        }
    }
}

/// Any number of independent queues, which all have the same capacity.
#[derive(Clone, Copy, Debug)]
pub struct BoundedQueue {
    /// The greatest number of elements in a queue.
    pub capacity: usize,
}

impl Model for BoundedQueue {
    type State = Fifo;
    type Input = Input;
    type Output = Output;

    fn line_format(&self) -> Option<LineFormat<Self>> {
        Some(LineFormat::new("queue", Some(format!("--capacity={}", self.capacity))))
    }

    fn init(&self) -> Fifo {
        Queue.init()
    }

    fn step(&self, state: &Fifo, input: &Input, output: Option<&Output>) -> Next<Fifo> {
        let is_refused = matches!(input, Input::Enqueue { .. }) && state.len() >= self.capacity;
        match output {
            Some(Output::Full) => Next::when(is_refused, || state.clone()),
            _ if is_refused => Next::Nowhere,
            _ => Queue.step(state, input, output.and_then(Output::served)),
        }
    }

    fn weight(&self, state: &Fifo) -> usize {
        Queue.weight(state)
    }

    fn key<'a>(&self, input: &'a Input) -> Option<&'a str> {
        Queue.key(input)
    }

    fn read_only(&self, input: &Input, output: Option<&Output>) -> bool {
        output == Some(&Output::Full) || Queue.read_only(input, output.and_then(Output::served))
    }

    fn settles(&self, input: &Input, output: &Output) -> bool {
        output.served().is_some_and(|output| Queue.settles(input, output))
    }

    /// Without the refusals, the history is one of a queue without a capacity.
    fn coarse_role<'a>(&self, input: &'a Input, output: Option<&'a Output>) -> Role<'a> {
        match output {
            Some(Output::Full) => Role::Look,
            _ => Queue.role(input, output.and_then(Output::served)),
        }
    }

    fn describe(&self, input: &Input, output: Option<&Output>) -> Phrase {
        let phrase = Queue.describe(input, output.and_then(Output::served));
        match output {
            Some(Output::Full) => Phrase { verb: "refused enqueue", past: "failed to enqueue", ..phrase },
            _ => phrase,
        }
    }

    fn show(&self, key: Option<&str>, state: &Fifo) -> String {
        format!("{} ({} of {} places)", Queue.show(key, state), state.len(), self.capacity)
    }
}
