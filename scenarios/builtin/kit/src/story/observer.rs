//! The observer of a run: properties checked after every step, the history checked at the end, events
//! reported.

use stormglass_base::bugs::{Bugs, Known};
use stormglass_base::probe::{Ghost, Probe};
use stormglass_checker::{Budget, Verdict as HistoryVerdict, export, transactions};
use stormglass_harness::internal::Dispute;
use stormglass_harness::{Stage, Verdict, Violation};

/// Creates the probe that servers and clients report to. The properties of the system's `spec` are checked after every
/// step that reports something; the first violation ends the run.
pub fn observer<G: Ghost>(stage: &Stage) -> Probe<G> {
    let world = stage.world();
    let probe = Probe::new(move || world.now());
    let checked = probe.clone();
    stage.context().evidence.watch_probes(move || check_properties(&checked));
    probe
}

/// Returns the first violation of a property that the probe has seen.
pub fn check_properties<G: Ghost>(probe: &Probe<G>) -> Result<(), Violation> {
    match probe.violation() {
        None => Ok(()),
        Some((_, found)) => Err(Violation::new("invariant", found.clause, found.detail)),
    }
}

/// Checks the history of the clients when the run is over: usually with the `linearizable` of the system's
/// `spec`.
pub fn check_history<G: Ghost>(
    stage: &Stage,
    probe: &Probe<G>,
    check: impl FnOnce(&Probe<G>, Budget) -> HistoryVerdict + 'static,
) {
    let (probe, checked) = (probe.clone(), stage.clone());
    stage.check_at_end(move || {
        let verdict = with_names(&probe, check);
        checked.context().evidence.keep_counterexample(&verdict);
        stormglass_harness::internal::violation(verdict)
    });
}

/// Checks the history of the clients' transactions when the run is over.
pub fn check_transactions<G: Ghost>(
    stage: &Stage,
    probe: &Probe<G>,
    check: impl Fn(&Probe<G>, Budget) -> transactions::Verdict + 'static,
) {
    let (probe, checked) = (probe.clone(), stage.clone());
    let is_traced = stormglass_sim::trace::is_written();
    stage.check_at_end(move || {
        let verdict = with_names(&probe, &check);
        // The check may leave out operations, so the trace needs the times of those that it has numbered.
        if let Some(anomaly) = shortest(verdict.anomalies()).filter(|_| is_traced)
            && let Some(history) = export::capture(|| _ = check(&probe, Budget::default()))
        {
            checked
                .context()
                .evidence
                .keep_dispute(Dispute::of_transactions(&history.calls, anomaly.transactions.clone()));
        }
        transactions_violation(verdict)
    });
}

/// Runs a check in which the clients have the names of their nodes.
fn with_names<G: Ghost, T>(probe: &Probe<G>, check: impl FnOnce(&Probe<G>, Budget) -> T) -> T {
    let named = probe.clone();
    export::with_callers(move |call| named.caller(call), || check(probe, Budget::default()))
}

fn shortest(anomalies: &[transactions::Anomaly]) -> Option<&transactions::Anomaly> {
    anomalies.iter().min_by_key(|anomaly| anomaly.to_string().len())
}

/// Converts the checker's verdict on a history of transactions.
fn transactions_violation(verdict: transactions::Verdict) -> Option<(Verdict, Violation)> {
    match verdict {
        transactions::Verdict::Holds { .. } => None,
        transactions::Verdict::Violated { anomalies } => {
            // One anomaly proves the violation, with a line for each edge of its cycle.
            let shortest = shortest(&anomalies).map(ToString::to_string);
            let claim = "transactions look as if executed one by one";
            Some((
                Verdict::Safety,
                Violation::new("claim", claim, shortest.unwrap_or_default().replace("; ", "\n")),
            ))
        }
        transactions::Verdict::Undecided { explored, why } => {
            let witness = format!("{why} ({explored} transactions placed)");
            Some((Verdict::Undecided, Violation::new("claim", "the checker reaches a verdict", witness)))
        }
    }
}

/// Reports each event with a count above zero, for the [`sometimes`](stormglass_harness::Story::sometimes) of the story.
pub fn report_events<'a>(stage: &Stage, events: impl IntoIterator<Item = (u64, &'a str)>) {
    for (_, event) in events.into_iter().filter(|(count, _)| *count > 0) {
        stage.sometimes(event);
    }
}

/// Returns the bugs to switch on: the planted one, if it is a bug of this system.
pub fn planted_bugs<B: Known>(stage: &Stage) -> Bugs<B> {
    B::ALL.iter().copied().filter(|bug| Some(bug.name()) == stage.bug()).collect()
}
