//! The workloads that other parts of this crate decide: `lin-kv` and transactions.

use super::kind::Kind;
use super::operation::Outcome;
use super::report::Malformed;
use super::run::{Case, Entry, Run};
use crate::explain::{Clock, Explainer};
use crate::format::edn::Value;
use crate::format::events::{self, Context, Ended, Event, Process};
use crate::format::fields::Expected;
use crate::format::{Format, Options};
use crate::models::cas_register::CasRegister;
use crate::transactions::{self, Initial, Keys};
use crate::verdict::Verdict;

/// Returns an operation as the pair of events that the readers of models take.
fn ended(entry: Entry<'_>) -> Ended {
    let invoke = Event {
        line: entry.line,
        process: Process::Number(entry.client),
        kind: events::Kind::Invoke,
        f: entry.f.clone(),
        key: Some(entry.key.clone().unwrap_or_else(|| Value::Text("x".to_owned()))),
        value: entry.value.clone(),
        error: None,
        time: None,
    };
    let end = match entry.outcome {
        Outcome::Ok { at, .. } => Some((events::Kind::Ok, at)),
        Outcome::Failed { at } => Some((events::Kind::Fail, at)),
        Outcome::Unknown => None,
    };
    Ended { end, answer: entry.seen().clone(), ..Ended::pending(entry.client, invoke, entry.call) }
}

/// Checks that one register with compare-and-set is linearizable.
pub(super) fn register(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    let options = Options::default();
    let mut context = Context::of::<CasRegister>(Format::Edn, &options);
    let (mut history, mut sources) = (Vec::new(), Vec::new());
    for &entry in entries {
        let operations = events::operations::<CasRegister>(&ended(entry), &options, &mut context);
        history.extend(operations.map_err(|Expected(what)| entry.expected(what))?);
        sources.resize(history.len(), entry);
    }
    context.into_remarks().for_each(|remark| run.remark(remark));
    run.count("keys", 1);
    let refined = crate::refine(&mut history);
    let verdict = crate::check(&CasRegister, &history, run.settings.budget);
    refined.restore(&mut history);
    match verdict {
        Verdict::Linearizable { .. } => {}
        Verdict::Undecided { why, .. } => run.undecided(&why.to_string()),
        Verdict::NotLinearizable(found) => {
            run.found(Kind::NotLinearizable, sources[found.culprit].seen().to_string(), |run| {
                let clock = if run.settings.timed { Clock::Nanoseconds } else { Clock::Events };
                let explainer =
                    Explainer::new(&CasRegister, &history).clock(clock).clients(run.settings.clients.clone());
                let involved: Vec<Entry<'_>> = found.operations.iter().map(|index| sources[*index]).collect();
                Case::new(&involved, explainer.explain(&found).replace('\n', "; "))
            })
        }
    }
    Ok(())
}

pub(super) fn lists(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    isolation(run, entries, Keys::Lists)
}

pub(super) fn registers(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    isolation(run, entries, Keys::Registers)
}

/// Checks transactions at the level of the settings. Sentences count them in the order of their calls.
fn isolation(run: &mut Run<'_>, entries: &[Entry<'_>], keys: Keys) -> Result<(), Malformed> {
    let mut context = Context::new(Format::Edn, &Options::default());
    let transaction = |&entry: &Entry<'_>| {
        let mut ended = ended(entry);
        let transaction =
            context.transaction(&mut ended).and_then(|()| transactions::transaction(&ended, keys));
        transaction.map_err(|Expected(what)| entry.expected(what))
    };
    let history = entries.iter().map(transaction).collect::<Result<Vec<_>, _>>()?;
    context.into_remarks().for_each(|remark| run.remark(remark));
    run.count("committed", entries.iter().filter(|entry| entry.is_ok()).count());
    let verdict =
        transactions::check_from(&Initial::new(), &history, run.settings.level, run.settings.budget);
    if let transactions::Verdict::Undecided { why, .. } = &verdict {
        run.undecided(&why.to_string());
    }
    for anomaly in verdict.anomalies() {
        run.found(Kind::NotIsolated, anomaly.name(), |_| {
            let involved: Vec<Entry<'_>> = anomaly.transactions.iter().map(|index| entries[*index]).collect();
            Case::new(&involved, anomaly.to_string())
        });
    }
    Ok(())
}
