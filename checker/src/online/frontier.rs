//! The configurations of a key, and how events change them.

use super::Fault;
use super::configuration::{Antichain, Configuration};
use super::weights::{Shared, Weights, states};
use crate::model::Model;
use crate::verdict::{Budget, Why};
use std::collections::BTreeMap;

/// The end of an operation.
pub(super) enum Event<O> {
    Returned(O),
    Lost,
    Withdrawn,
}

/// The reason why a key is not checked any further.
pub(super) enum Halt {
    /// No configuration is left; with a description.
    Refuted(String),
    /// The budget ran out.
    Exhausted(Why),
}

/// An operation that may take effect.
struct Open<M: Model> {
    client: u64,
    input: M::Input,
    /// Whether it is read-only with any output, so that it is not placed before its reply.
    reads: bool,
    /// Whether it will never return.
    lost: bool,
}

/// A configuration of a key.
type At<M> = Configuration<Shared<<M as Model>::State>>;

pub(super) struct Frontier<M: Model> {
    configurations: Vec<At<M>>,
    weights: Weights,
    open: BTreeMap<u64, Open<M>>,
    /// Whether the budget ran out, so that events are ignored.
    exhausted: bool,
}

impl<M: Model> Frontier<M> {
    pub(super) fn new(model: &M) -> Self {
        let weights = Weights::default();
        let configurations = vec![Configuration::first(weights.put(model, model.init()))];
        Self { configurations, weights, open: BTreeMap::new(), exhausted: false }
    }

    /// Returns the number of configurations, and the weight of their states in entries.
    pub(super) fn held(&self) -> usize {
        self.configurations.len() + self.weights.entries()
    }

    pub(super) fn call(&mut self, model: &M, id: u64, client: u64, input: M::Input) {
        if self.exhausted {
            return;
        }
        let reads = model.read_only(&input, None);
        for configuration in &mut self.configurations {
            // Ids increase, so the list stays sorted.
            configuration.met.push((id, vec![configuration.state.clone()]));
        }
        self.open.insert(id, Open { client, input, reads, lost: false });
    }

    pub(super) fn end(
        &mut self,
        model: &M,
        key: Option<&str>,
        id: u64,
        event: Event<M::Output>,
        budget: Budget,
        fault: Fault,
    ) -> Result<(), Halt> {
        if self.exhausted {
            return Ok(());
        }
        let left = match &event {
            Event::Returned(output) => self.returned(model, id, output, budget, fault),
            Event::Lost => Ok(self.lost(id, fault)),
            Event::Withdrawn => Ok(self.withdrawn(id)),
        };
        match left {
            Ok(left) if left.is_empty() => Err(Halt::Refuted(self.sentence(model, key, id, &event))),
            Err(why) => Err(self.exhaust(why)),
            Ok(left) => {
                self.configurations = left;
                if self.held() > budget.memo {
                    return Err(self.exhaust(Why::Memo));
                }
                if !matches!(event, Event::Lost) {
                    self.open.remove(&id);
                }
                self.forget_used();
                Ok(())
            }
        }
    }

    fn exhaust(&mut self, why: Why) -> Halt {
        let (configurations, open) = (Vec::new(), BTreeMap::new());
        *self = Self { configurations, weights: Weights::default(), open, exhausted: true };
        Halt::Exhausted(why)
    }

    /// Applies a return: tries every order of open operations that ends with this one, from every
    /// configuration.
    fn returned(
        &self,
        model: &M,
        id: u64,
        output: &M::Output,
        budget: Budget,
        fault: Fault,
    ) -> Result<Vec<At<M>>, Why> {
        let operation = &self.open[&id];
        let legal = |from: &M::State| states(model.step(from, &operation.input, Some(output)));
        let read_only = model.read_only(&operation.input, Some(output));
        let (mut entered, mut left) = (Antichain::new(fault), Antichain::new(fault));
        let starts = self.configurations.iter().cloned();
        let mut waiting: Vec<usize> = starts.filter_map(|start| entered.admit(start)).collect();
        let mut explored = 0;
        while let Some(place) = waiting.pop() {
            let Some(at) = entered.get(place).cloned() else { continue };
            explored += 1;
            if explored > budget.states {
                return Err(Why::States);
            }
            if let Some((_, from, to)) = at.step_of(id) {
                if fault == Fault::EarlyStepsBelieved || legal(&from.state).contains(&to.state) {
                    left.admit(at.without(id));
                }
                continue;
            }
            let met = at.met.iter().find(|(open, _)| *open == id).map(|(_, met)| &met[..]);
            let met = match fault {
                Fault::ReadsSeeTheLastState => std::slice::from_ref(&at.state),
                _ => met.unwrap_or_default(),
            };
            if met.iter().any(|state| legal(&state.state).contains(&state.state)) {
                left.admit(at.clone().without(id));
                if read_only {
                    continue;
                }
            }
            if !read_only {
                for state in legal(&at.state.state).into_iter().filter(|state| *state != at.state.state) {
                    left.admit(at.clone().without(id).moved(self.weights.put(model, state)));
                }
            }
            if entered.held() + left.held() + self.weights.entries() > budget.memo {
                return Err(Why::Memo);
            }
            if fault != Fault::NothingAhead {
                self.place_another(model, id, &at, fault, |next| waiting.extend(entered.admit(next)));
            }
        }
        Ok(left.into_vec())
    }

    /// Places an operation other than `id` before its reply.
    fn place_another(&self, model: &M, id: u64, at: &At<M>, fault: Fault, mut enter: impl FnMut(At<M>)) {
        for (other, open) in &self.open {
            let ignored = open.lost && fault == Fault::LostTakenAsFailed;
            if *other == id || open.reads || ignored || at.has(*other) {
                continue;
            }
            for state in self.weights.put_all(model, model.step(&at.state.state, &open.input, None)) {
                // A lost operation that changes nothing need not take effect.
                if open.lost && state == at.state {
                    continue;
                }
                let moved = at.clone().moved(state);
                enter(if open.lost {
                    moved.using(*other)
                } else {
                    moved.with_step(*other, at.state.clone())
                });
            }
        }
    }

    /// Makes an operation optional; its transition does not matter any more.
    fn lost(&mut self, id: u64, fault: Fault) -> Vec<At<M>> {
        if self.open.get(&id).is_some_and(|operation| operation.reads) {
            return self.withdrawn(id);
        }
        if let Some(operation) = self.open.get_mut(&id) {
            operation.lost = true;
        }
        let mut left = Antichain::new(fault);
        for configuration in &self.configurations {
            let taken = configuration.step_of(id).is_some();
            let without = configuration.clone().without(id);
            let now = if taken { without.using(id) } else { without };
            left.admit(now);
        }
        left.into_vec()
    }

    fn withdrawn(&mut self, id: u64) -> Vec<At<M>> {
        let left = self.configurations.iter().filter(|configuration| configuration.step_of(id).is_none());
        left.map(|configuration| configuration.clone().without(id)).collect()
    }

    /// Drops lost operations that took effect in every configuration.
    fn forget_used(&mut self) {
        let everywhere = |id: &u64| self.configurations.iter().all(|at| at.used.contains(id));
        let over: Vec<u64> =
            self.open.iter().filter(|(id, open)| open.lost && everywhere(id)).map(|(id, _)| *id).collect();
        for id in over {
            self.open.remove(&id);
            self.configurations.iter_mut().for_each(|at| at.used.retain(|used| *used != id));
        }
        // Lost reads make no difference.
        self.open.retain(|_, open| !(open.lost && open.reads));
    }

    fn sentence(&self, model: &M, key: Option<&str>, id: u64, event: &Event<M::Output>) -> String {
        const MOST: usize = 3;
        let Some(operation) = self.open.get(&id) else { return String::new() };
        let output = if let Event::Returned(output) = event { Some(output) } else { None };
        let phrase = model.describe(&operation.input, output);
        let mut shown: Vec<String> = Vec::new();
        for configuration in &self.configurations {
            let state = model.show(key, &configuration.state.state);
            if !shown.contains(&state) {
                shown.push(state);
            }
            if shown.len() > MOST {
                break;
            }
        }
        let more = if shown.len() > MOST { " or to others" } else { "" };
        shown.truncate(MOST);
        let lead = format!("they lead to {}{more}", shown.join(" or to "));
        match event {
            Event::Returned(_) => format!(
                "c{} {} {}, which fits none of the orders that explain what came before; {lead}",
                operation.client, phrase.past, phrase.rest
            ),
            _ => format!(
                "c{}'s {phrase} had no effect, though every order that explains what came before needs it; {lead}",
                operation.client
            ),
        }
    }
}
