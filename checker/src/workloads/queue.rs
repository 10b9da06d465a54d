//! `total-queue`: what is enqueued comes out, in any order. The history must end with the queue drained.

use super::kind::Kind;
use super::operation::{Element, Outcome};
use super::report::Malformed;
use super::run::{Case, Entry, Run, times};
use crate::format::edn::Value;
use std::collections::BTreeMap;

/// The operations on one element.
#[derive(Default)]
struct Trips<'a> {
    enqueues: Vec<Entry<'a>>,
    dequeues: Vec<Entry<'a>>,
}

pub(super) fn check(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    let mut elements: BTreeMap<Element, Trips<'_>> = BTreeMap::new();
    for &entry in entries {
        let taken = match (&*entry.f, entry.seen()) {
            ("enqueue", _) => {
                elements.entry(Element::of(entry.written()?)).or_default().enqueues.push(entry);
                continue;
            }
            ("drain", _) | (_, Value::Nil) => entry.elements()?,
            (_, element) => std::slice::from_ref(element),
        };
        run.count("dequeued", taken.len());
        taken
            .iter()
            .for_each(|element| elements.entry(Element::of(element)).or_default().dequeues.push(entry));
    }
    let unknown = |f: &'static str| {
        entries.iter().filter(move |entry| entry.f == f && entry.outcome == Outcome::Unknown)
    };
    let crashed = unknown("drain").next();
    for (element, trips) in &elements {
        surplus(run, element, trips);
        let acknowledged: Vec<Entry<'_>> =
            trips.enqueues.iter().copied().filter(|enqueue| enqueue.is_ok()).collect();
        run.count("acknowledged", acknowledged.len());
        for &enqueue in acknowledged.iter().skip(trips.dequeues.len()) {
            if let Some(&drain) = crashed {
                run.undecided(&format!(
                    "the outcome of {} is unknown, and so is what it took",
                    run.name(drain)
                ));
                break;
            }
            run.found(Kind::Lost, element.text(), |run| {
                Case::new(
                    &[enqueue],
                    format!("{} of {element} was acknowledged, and it never came out", run.name(enqueue)),
                )
            });
        }
    }
    if let Some(&dequeue) = unknown("dequeue").next().filter(|_| run.has_found(Kind::Lost)) {
        let (count, name) = (unknown("dequeue").count(), run.name(dequeue));
        run.remark(format!(
            "dequeues of unknown outcome may have taken up to {count} of the elements; the first is {name}"
        ));
    }
    Ok(())
}

/// Records an element that came out more often than it went in.
fn surplus(run: &mut Run<'_>, element: &Element, Trips { enqueues, dequeues }: &Trips<'_>) {
    let Some(&last) = dequeues.last() else { return };
    let failed = enqueues.iter().copied().filter(|enqueue| enqueue.has_failed());
    if enqueues.is_empty() {
        run.found(Kind::Unexpected, element.text(), |run| {
            Case::new(
                &[last],
                format!("{} returned {element}, which no client tried to enqueue", run.name(last)),
            )
        });
    } else if dequeues.len() > enqueues.len() {
        run.found(Kind::Duplicated, element.text(), |run| {
            let (put, taken) = (times(enqueues.len()), times(dequeues.len()));
            let sentence =
                format!("{element} was enqueued {put} and came out {taken}, last in {}", run.name(last));
            Case::new(&[enqueues[0], dequeues[0], last], sentence)
        });
    } else if let Some(enqueue) =
        failed.clone().next().filter(|_| dequeues.len() > enqueues.len() - failed.count())
    {
        run.found(Kind::AbortedRead, element.text(), |run| {
            Case::new(
                &[enqueue, last],
                format!("{} returned {element}, although {} failed", run.name(last), run.name(enqueue)),
            )
        });
    }
}
