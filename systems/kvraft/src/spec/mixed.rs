//! The model of a key that gets both versioned puts and other writes.
//!
//! It joins two models of the checker, neither of which knows the other's operations. Every write that takes
//! effect increments the version.

use stormglass_checker::models::{Rope, Text, kv, versioned_kv};
use stormglass_checker::{Model, Next, Phrase, Seen};

/// An input or an output of one of the two models.
#[derive(Debug)]
pub(super) enum Either<C, V> {
    /// Of a put, an append or a compare-and-set.
    Classic(C),
    /// Of a versioned put or a get.
    Versioned(V),
}

pub(super) type Input = Either<kv::Input, versioned_kv::Input>;

pub(super) type Output = Either<kv::Output, versioned_kv::Output>;

const VERSIONED: versioned_kv::VersionedKv = versioned_kv::VersionedKv;

/// The map. The state of a key is its value and version, or `None` if it is missing.
pub(super) struct Mixed;

impl Model for Mixed {
    type State = Option<(Text, u64)>;
    type Input = Input;
    type Output = Output;

    fn init(&self) -> Self::State {
        None
    }

    fn step(&self, state: &Self::State, input: &Input, output: Option<&Output>) -> Next<Self::State> {
        let write = match input {
            Either::Classic(write) => write,
            Either::Versioned(input) => return VERSIONED.step(state, input, versioned(output)),
        };
        let before = state.as_ref().map(|(value, _)| Rope::from(value));
        let version = state.as_ref().map_or(0, |(_, version)| *version);
        match kv::Kv::default().step(&before, write, classic(output)) {
            Next::One(_) if self.read_only(input, output) => Next::One(state.clone()),
            Next::One(after) => Next::One(after.map(|value| (value.to_string().into(), version + 1))),
            _ => Next::Nowhere,
        }
    }

    fn weight(&self, state: &Self::State) -> usize {
        state.as_ref().map_or(0, |(value, _)| value.len())
    }

    fn key<'a>(&self, input: &'a Input) -> Option<&'a str> {
        match input {
            Either::Classic(input) => Some(input.key()),
            Either::Versioned(input) => VERSIONED.key(input),
        }
    }

    fn read_only(&self, input: &Input, output: Option<&Output>) -> bool {
        match input {
            Either::Classic(input) => kv::Kv::default().read_only(input, classic(output)),
            Either::Versioned(input) => VERSIONED.read_only(input, versioned(output)),
        }
    }

    /// Replies that show a version, since versions only grow.
    fn bounds(&self, others: &[Seen<'_, Self>]) -> Vec<bool> {
        use versioned_kv::Output::{Maybe, Version};
        others.iter().map(|(_, output)| !matches!(versioned(*output), None | Some(Version | Maybe))).collect()
    }

    fn outgrown(&self, state: &Self::State, input: &Input, output: &Output) -> bool {
        let (Either::Versioned(input), Either::Versioned(output)) = (input, output) else { return false };
        VERSIONED.outgrown(state, input, output)
    }

    fn describe(&self, input: &Input, output: Option<&Output>) -> Phrase {
        match input {
            Either::Classic(input) => kv::Kv::default().describe(input, classic(output)),
            Either::Versioned(input) => VERSIONED.describe(input, versioned(output)),
        }
    }

    fn show(&self, key: Option<&str>, state: &Self::State) -> String {
        VERSIONED.show(key, state)
    }
}

fn classic(output: Option<&Output>) -> Option<&kv::Output> {
    if let Some(Either::Classic(output)) = output { Some(output) } else { None }
}

fn versioned(output: Option<&Output>) -> Option<&versioned_kv::Output> {
    if let Some(Either::Versioned(output)) = output { Some(output) } else { None }
}
