//! Linearizability with the order of each client, where times are too coarse to express it.

use crate::check::check;
use crate::history::Operation;
use crate::model::{Model, Next, Seen};
use crate::sort::Sort;
use crate::verdict::{Budget, Verdict};
use std::collections::BTreeMap;

/// Checks that a linearizable history has a linearization in which the operations of each client keep their
/// order, also at the instants that [`refine`](crate::refine) counts as coarse. `witness` is a linearization,
/// and is returned if it will do. The sentence of a counterexample is empty.
///
/// ```
/// use stormglass_checker::{Budget, Operation, Verdict, check, check_client_order};
/// use stormglass_checker::models::register::{Input, Output, Register};
///
/// let write = |client, key| Operation::completed(client, Input::write(key, "1"), 0, Output::Done, 5);
/// let miss = |client, key| Operation::completed(client, Input::read(key), 5, Output::Value(None), 9);
/// let history = [write(0, "x"), write(1, "y"), miss(0, "y"), miss(1, "x")];
/// let Verdict::Linearizable { witness } = check(&Register, &history, Budget::default()) else { panic!() };
/// assert!(check_client_order(&Register, &history, witness, Budget::default()).is_violation());
/// ```
pub fn check_client_order<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    witness: Vec<usize>,
    budget: Budget,
) -> Verdict {
    let by_number = |(index, operation): (usize, &Operation<M::Input, M::Output>)| {
        let input = Numbered { index, key: model.key(&operation.input).map(str::to_owned) };
        match operation.returned_at() {
            Some(at) => Operation::completed(operation.client, input, operation.call, (), at),
            None => Operation::pending(operation.client, input, operation.call),
        }
    };
    let mut ordered = Ordered { model, history, ranks: ranks(history), by_key: true };
    let mut verdict = Verdict::Linearizable { witness };
    // Each key by itself is quicker, but the orders of two keys may not fit together.
    for by_key in [true, false] {
        match &verdict {
            Verdict::Linearizable { witness } if !ordered.is_kept_by(witness) => ordered.by_key = by_key,
            _ => break,
        }
        verdict = check(&ordered, &history.iter().enumerate().map(by_number).collect::<Vec<_>>(), budget);
    }
    if let Verdict::NotLinearizable(found) = &mut verdict {
        found.sentence.clear();
    }
    verdict
}

/// Returns by operation its place among those of its client; `None` if some of these overlap.
fn ranks<I, O>(history: &[Operation<I, O>]) -> Vec<Option<usize>> {
    let times = |index: &usize| (history[*index].call, history[*index].returned_at());
    let mut sorted: Vec<usize> = (0..history.len()).collect();
    sorted.order_by_key(|index| (history[*index].client, times(index)));
    let mut ranks = vec![None; history.len()];
    for own in sorted.chunk_by(|one, other| history[*one].client == history[*other].client) {
        if own.windows(2).all(|pair| times(&pair[0]).1 <= Some(times(&pair[1]).0)) {
            for (rank, equal) in own.chunk_by(|one, other| times(one) == times(other)).enumerate() {
                equal.iter().for_each(|index| ranks[*index] = Some(rank));
            }
        }
    }
    ranks
}

/// An operation of the history.
#[derive(Debug)]
struct Numbered {
    index: usize,
    key: Option<String>,
}

/// A model in which no completed operation takes effect after a later one of its client.
struct Ordered<'a, M: Model> {
    model: &'a M,
    history: &'a [Operation<M::Input, M::Output>],
    ranks: Vec<Option<usize>>,
    by_key: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State<'a, S> {
    keys: BTreeMap<Option<&'a str>, S>,
    /// By client, the greatest rank so far.
    reached: BTreeMap<u64, usize>,
}

impl<M: Model> Ordered<'_, M> {
    /// Notes that an operation takes effect, and returns whether that is in the order of its client.
    fn reach(&self, reached: &mut BTreeMap<u64, usize>, index: usize) -> bool {
        let Some(rank) = self.ranks[index] else { return true };
        let greatest = reached.entry(self.history[index].client).or_default();
        *greatest = rank.max(*greatest);
        *greatest == rank
    }

    fn is_kept_by(&self, order: &[usize]) -> bool {
        let mut reached = BTreeMap::new();
        order.iter().all(|index| self.reach(&mut reached, *index) || self.history[*index].returned.is_none())
    }
}

impl<'a, M: Model> Model for Ordered<'a, M> {
    type State = State<'a, M::State>;
    type Input = Numbered;
    type Output = ();

    fn init(&self) -> Self::State {
        State { keys: BTreeMap::new(), reached: BTreeMap::new() }
    }

    fn step(&self, state: &Self::State, input: &Numbered, output: Option<&()>) -> Next<Self::State> {
        let operation = &self.history[input.index];
        let key = self.model.key(&operation.input);
        let before = state.keys.get(&key).cloned().unwrap_or_else(|| self.model.init());
        let after = |own: M::State| {
            let mut next = state.clone();
            next.keys.insert(key, own);
            (self.reach(&mut next.reached, input.index) || output.is_none()).then_some(next)
        };
        match self.model.step(&before, &operation.input, output.and(operation.output())) {
            Next::Nowhere => Next::Nowhere,
            Next::One(own) => after(own).map_or(Next::Nowhere, Next::One),
            Next::Any(all) => Next::Any(all.into_iter().filter_map(after).collect()),
        }
    }

    /// The nodes of a tree have room for eleven entries, and are at least half full.
    fn weight(&self, state: &Self::State) -> usize {
        let own: usize = state.keys.values().map(|own| self.model.weight(own)).sum();
        let keys = (2 * state.keys.len()).max(11) * size_of::<(Option<&str>, M::State)>();
        own + keys + (2 * state.reached.len()).max(11) * size_of::<(u64, usize)>()
    }

    fn external_steps(&self) -> Option<u64> {
        self.model.external_steps()
    }

    fn key<'i>(&self, input: &'i Numbered) -> Option<&'i str> {
        input.key.as_deref().filter(|_| self.by_key)
    }

    fn needed(&self, unknown: &[&Numbered], others: &[Seen<'_, Self>]) -> Vec<bool> {
        let own = |input: &Numbered| &self.history[input.index];
        if !self.by_key {
            return unknown.iter().map(|input| !self.model.read_only(&own(input).input, None)).collect();
        }
        let unknown: Vec<_> = unknown.iter().map(|input| &own(input).input).collect();
        let seen = others.iter().map(|(input, output)| (&own(input).input, output.and(own(input).output())));
        self.model.needed(&unknown, &seen.collect::<Vec<_>>())
    }
}
