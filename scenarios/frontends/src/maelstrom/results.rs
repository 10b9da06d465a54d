//! The checks at the end of a run, and the files that it leaves.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use serde_json::json;
use stormglass_checker::workloads::{self, Kind, Operation, Outcome};
use stormglass_harness::internal::{print_note, printable};
use stormglass_harness::{Verdict, Violation};

use super::client::Client;
use super::figures::{Figures, Outcomes};
use super::journal::{ANSWERS, Journal, UNDECIDED};
use super::message::quoted;
use super::settings::Settings;
use super::store::Store;
use super::workload::Workload;

const STRICT: &str = " (--strict fails on this)";

type Found = Option<(Verdict, Violation)>;

/// The end of a run. Dropping it writes the files, so that a run has them even if it ends without the checks.
pub(super) struct Ending {
    store: Store,
    journal: Rc<RefCell<Journal>>,
    clients: Vec<Client>,
    /// What the checks saw and let pass.
    tolerated: RefCell<Vec<String>>,
}

impl Ending {
    pub(super) fn new(store: Store, journal: Rc<RefCell<Journal>>, clients: Vec<Client>) -> Ending {
        Ending { store, journal, clients, tolerated: RefCell::default() }
    }

    /// Returns the most severe violation.
    pub(super) fn check(&self) -> Found {
        let (journal, settings) = (&*self.journal.borrow(), &self.store.test.settings);
        let tolerated = &mut *self.tolerated.borrow_mut();
        if let Some(breach) = &journal.breach {
            let verdict = if breach.oracle == UNDECIDED { Verdict::Undecided } else { Verdict::Safety };
            return Some((verdict, breach.clone()));
        }
        if settings.rate == 0.0 && !settings.workload.has_final_reads() {
            // No operations were asked for: the test is that the nodes run and print only messages.
            return None;
        }
        if !journal.is_complete {
            // Without its end a history shows neither what is lost nor what is unanswered.
            let is_checked = !settings.workload.has_final_reads();
            return is_checked
                .then(|| workload(journal, settings, tolerated))?
                .filter(|(verdict, _)| *verdict == Verdict::Safety);
        }
        let figures = Figures::of(journal, settings.workload);
        let found = [
            successes(journal, &figures),
            availability(&figures, settings),
            workload(journal, settings, tolerated),
            final_reads(journal, settings, tolerated),
        ];
        let (verdict, mut violation) =
            found.into_iter().flatten().reduce(|worst, next| if next.0 > worst.0 { next } else { worst })?;
        if figures.availability < 1.0 {
            violation
                .witness
                .extend(self.clients.iter().find_map(Client::stray).map(|stray| format!("\n{stray}")));
        }
        Some((verdict, violation))
    }

    fn write(&self) -> io::Result<()> {
        let journal = self.journal.borrow();
        // Only the first run of the test's seed: `shrink` and pages make others with the same seed.
        let Some(messages) = journal.messages.as_ref().filter(|_| !self.store.has_results()) else {
            return Ok(());
        };
        for (node, stderr) in &journal.stderr {
            self.store.write(&format!("node-logs/{node}.log"), stderr)?;
        }
        self.store.write("messages.log", messages.as_bytes())?;
        self.store.write("history.edn", journal.history.edn().as_bytes())?;
        let figures = Figures::of(&journal, self.store.test.settings.workload);
        let tolerated = self.tolerated.take();
        let mut text = figures.text();
        text.extend(tolerated.iter().map(|line| format!("  tolerated: {}\n", printable(line))));
        self.store.write("figures.txt", text.as_bytes())?;
        let results =
            json!({"format": 1, "seed": self.store.test.seed, "figures": figures, "tolerated": tolerated});
        self.store.write(Store::RESULTS, format!("{results:#}\n").as_bytes())
    }
}

impl Drop for Ending {
    fn drop(&mut self) {
        if let Err(error) = self.write() {
            print_note(format!("{}: {error}", self.store.folder.display()));
        }
    }
}

/// A test in which one kind of operation never succeeds says little.
fn successes(journal: &Journal, figures: &Figures) -> Found {
    let (f, Outcomes { failed, unknown, .. }) =
        figures.operations.iter().find(|(_, outcomes)| outcomes.ok == 0)?;
    let last = quoted(journal.history.last_error(f).unwrap_or_default());
    let witness = format!(
        "no {f} succeeded: {failed} failed, and {unknown} have an unknown outcome; the last one: {last}"
    );
    Some((
        Verdict::Undecided,
        Violation::new(UNDECIDED, "each kind of operation succeeds at least once", witness),
    ))
}

fn availability(figures: &Figures, settings: &Settings) -> Found {
    let expected = settings.availability.filter(|expected| figures.availability < *expected)?;
    let witness = format!(
        "a share of {:.4} of the operations succeeded, and --availability asks for {expected}",
        figures.availability
    );
    Some((Verdict::Liveness, Violation::new("claim", "enough operations succeed", witness)))
}

/// Maelstrom checks only the final reads that succeeded, so a node passes by not answering.
fn final_reads(journal: &Journal, settings: &Settings, tolerated: &mut Vec<String>) -> Found {
    let reads =
        journal.history.operations.iter().filter(|operation| operation.is_final && operation.f == "read");
    let unanswered = reads.clone().filter(|read| read.answer().is_none()).count();
    let witness = format!("{unanswered} of {} final reads did not succeed", reads.count());
    if unanswered > 0 && settings.strict {
        return Some((Verdict::Liveness, Violation::new("claim", "every final read succeeds", witness)));
    }
    tolerated.extend((unanswered > 0).then(|| format!("{witness}{STRICT}")));
    None
}

fn workload(journal: &Journal, settings: &Settings, tolerated: &mut Vec<String>) -> Found {
    let has_ended = |operation: &&Operation| {
        journal.is_complete || settings.workload != Workload::Echo || operation.outcome != Outcome::Unknown
    };
    let history: Vec<Operation> = journal.history.operations.iter().filter(has_ended).cloned().collect();
    let mut rules = workloads::Settings::default();
    rules.clients = journal.history.names.clone();
    if settings.strict {
        rules
            .forbidden
            .extend(settings.workload.checked_as().allows().iter().filter(|kind| is_wrong(**kind)));
    }
    let name = settings.workload.name();
    if !settings.workload.has_transactions() {
        return check(&history, settings, &rules, &format!("the history satisfies {name}"), tolerated);
    }
    let at_level = |level: &String| {
        rules.level = level.parse().ok()?;
        check(&history, settings, &rules, &format!("the transactions are {level}"), tolerated)
    };
    settings.consistency_models.iter().filter_map(at_level).max_by_key(|(verdict, _)| *verdict)
}

/// Returns whether `--strict` forbids an anomaly. Any eventually consistent system has stale reads.
fn is_wrong(kind: Kind) -> bool {
    kind != Kind::Stale
}

fn check(
    history: &[Operation],
    settings: &Settings,
    rules: &workloads::Settings,
    claim: &str,
    tolerated: &mut Vec<String>,
) -> Found {
    let report = match workloads::check(settings.workload.checked_as(), history, rules) {
        Ok(report) => report,
        Err(malformed) => {
            let witness = format!("{}: {malformed}", history[malformed.operation]);
            return Some((Verdict::Safety, Violation::new("claim", ANSWERS, witness)));
        }
    };
    for anomaly in report.anomalies.iter().filter(|anomaly| !anomaly.is_violation && is_wrong(anomaly.kind)) {
        tolerated.push(format!("{} × {}: {}{STRICT}", anomaly.values.len(), anomaly.kind, anomaly.sentence));
    }
    let (verdict, mut lines) = match report.verdict {
        workloads::Verdict::Holds => {
            tolerated.extend(report.remarks);
            return None;
        }
        workloads::Verdict::Undecided(why) => (Verdict::Undecided, vec![why]),
        workloads::Verdict::Violated => {
            let violations = report.anomalies.iter().filter(|anomaly| anomaly.is_violation);
            (
                Verdict::Safety,
                violations.map(|anomaly| format!("{}: {}", anomaly.kind, anomaly.sentence)).collect(),
            )
        }
    };
    if settings.workload == Workload::TxnRwRegister && lines.iter().any(|line| line.contains("garbage-read"))
    {
        lines.push(
            "a missing key must read as null; if your nodes answer 0 on purpose, add --initial 0".into(),
        );
    }
    if verdict == Verdict::Safety {
        let broken =
            if settings.workload.has_transactions() { rules.level.name() } else { settings.workload.name() };
        lines.insert(0, format!("the history violates {broken}"));
    }
    lines.extend(report.remarks);
    let oracle = if verdict == Verdict::Undecided { UNDECIDED } else { "claim" };
    Some((verdict, Violation::new(oracle, claim, lines.join("\n"))))
}
