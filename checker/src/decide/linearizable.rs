//! Linearizability, including the order of a client's operations at equal times.

use super::{Decider, Decision, NAMED, with_line};
use crate::history::Operation;
use crate::model::Model;
use crate::verdict::Verdict;

impl Decider<'_> {
    /// Checks linearizability. Unlike [`decide`](Self::decide), it does not instantiate the weaker levels for `M`.
    pub fn linearizable<M: Model>(
        &self,
        model: &M,
        history: &mut [Operation<M::Input, M::Output>],
    ) -> Decision {
        self.linearizable_by(model, history, |history| {
            let verdict = crate::check(model, history, self.budget);
            // The check may have captured the history for an export, which should name the clients.
            crate::export::name_clients(self.clients);
            verdict
        })
    }

    /// Does the same with the caller's `search`, which may use threads or report its progress.
    pub fn linearizable_by<M: Model>(
        &self,
        model: &M,
        history: &mut [Operation<M::Input, M::Output>],
        search: impl FnOnce(&[Operation<M::Input, M::Output>]) -> Verdict,
    ) -> Decision {
        let refined = crate::refine(history);
        let coarse_instants = refined.coarse;
        let (verdict, is_of_clients) = match search(history) {
            Verdict::Linearizable { witness } if coarse_instants > 0 => {
                (crate::check_client_order(model, history, witness, self.budget), true)
            }
            verdict => (verdict, false),
        };
        refined.restore(history);
        let decision = match verdict {
            Verdict::Linearizable { witness } => {
                Decision { keeps_client_order: is_of_clients, ..Decision::holds(witness) }
            }
            Verdict::Undecided { explored, why } => {
                let remark =
                    "times are equal, so an order that keeps that of each client had to be searched for";
                let remarks = Vec::from_iter(is_of_clients.then(|| remark.to_owned()));
                Decision { remarks, ..self.stopped(why, explored) }
            }
            Verdict::NotLinearizable(found) => {
                let explainer = self.explainer(model, history);
                let mut decision = self.contradiction(String::new(), found.operations.clone());
                (decision.key, decision.minimal) = (found.key.clone(), Some(found.minimal));
                decision.order.clone_from(&found.explained);
                if is_of_clients {
                    let name = |index: &usize| with_line(explainer.name(*index), self.line(*index));
                    let names = Vec::from_iter(found.operations.iter().take(NAMED).map(name)).join(", ");
                    let more = if found.operations.len() > NAMED { " and more" } else { "" };
                    decision.sentence = Some(format!(
                        "these operations contradict the order in which their clients called them: {names}{more}"
                    ));
                } else {
                    decision.sentence = Some(explainer.explain(&found));
                    decision.lost_writes = crate::describe_lost_writes(model, history, found.culprit);
                    decision.counterexample = Some(found);
                }
                decision
            }
        };
        Decision { coarse_instants, ..decision }
    }
}
