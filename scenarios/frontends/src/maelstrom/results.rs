//! The checks at the end of a run, and the files that it leaves.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use clap::ValueEnum;
use serde_json::json;
use stormglass_checker::transactions::Phenomenon;
use stormglass_checker::workloads::{Kind, Operation, Outcome};
use stormglass_harness::internal::Dispute;
use stormglass_harness::internal::Failure;
use stormglass_harness::internal::verdict::{Answers, Evidence, Gap};
use stormglass_harness::internal::{print_note, printable};
use stormglass_harness::{Stage, Verdict, Violation};
use stormglass_sim::activity::Phase;

use super::client::Client;
use super::figures::{Figures, Outcomes};
use super::history::is_answered;
use super::journal::{ANSWERS, Journal, UNDECIDED};
use super::message::quoted;
use super::nemesis::Nemesis;
use super::settings::Settings;
use super::store::Store;
use super::workload::Workload;
use stormglass_check::{
    AnomalyClass, CheckSpec, Conclusion, Coverage, Level, READ_BACK_CLAIM, Replicas, Report, changes,
    observes,
};

pub(super) const STRICT: &str = " (--strict fails on this)";

const LOST: &str = "final reads lack acknowledged writes";

type Found = Option<Failure>;

/// Runs the final checks. The result files are written on drop, so that they exist even if the run
/// ends before the checks.
pub(super) struct Ending {
    stage: Stage,
    store: Store,
    journal: Rc<RefCell<Journal>>,
    clients: Vec<Client>,
    /// Descriptions of the anomalies that the checks found but that do not fail the test.
    tolerated: RefCell<Vec<String>>,
}

impl Ending {
    pub(super) fn new(
        stage: Stage,
        store: Store,
        journal: Rc<RefCell<Journal>>,
        clients: Vec<Client>,
    ) -> Ending {
        Ending { stage, store, journal, clients, tolerated: RefCell::default() }
    }

    /// Returns the failures of the run.
    pub(super) fn check(&self) -> Vec<Failure> {
        let (journal, settings) = (&*self.journal.borrow(), &self.store.test.settings);
        self.stage.evidence(|evidence| evidence.servers.clone_from(journal.availability.outcomes()));
        let tolerated = &mut *self.tolerated.borrow_mut();
        if settings.rate == 0.0 && !settings.has_final_reads() {
            // No operations were requested, so the test only checks that the nodes run and print valid
            // messages.
            return Vec::from_iter(journal.breach.clone());
        }
        if !journal.is_complete || journal.breach.is_some() {
            // The run was cut short, so report only safety violations. An incomplete history cannot
            // show that a write is lost or that a request is never answered.
            let found = workload(&self.stage, journal, settings, tolerated).into_iter();
            return journal
                .breach
                .clone()
                .into_iter()
                .chain(found.filter(|it| it.verdict == Verdict::Safety))
                .collect();
        }
        self.stage.evidence(|evidence| record_operations(journal, settings, evidence));
        let figures = Figures::of(journal, settings.workload);
        let mut found = Vec::from_iter(successes(journal, &figures));
        found.extend(availability(&figures, settings));
        found.extend(workload(&self.stage, journal, settings, tolerated));
        found.extend(final_reads(journal, settings, tolerated));
        if let Some(stray) =
            self.clients.iter().find_map(Client::stray).filter(|_| figures.availability < 1.0)
        {
            found.iter_mut().for_each(|it| it.violation.witness.push_str(&format!("\n{stray}")));
        }
        found
    }

    fn write(&self) -> io::Result<()> {
        let journal = self.journal.borrow();
        // Write the files only for the first run with the test's seed. `shrink` and HTML reports
        // run that seed again, and must not overwrite them.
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

/// Adds a summary of a complete run's operations to `evidence`.
fn record_operations(journal: &Journal, settings: &Settings, evidence: &mut Evidence) {
    // A client's own crash says nothing about the nodes.
    let called = journal.history.operations.iter().filter(|operation| operation.f != "crash");
    let answered = called.clone().filter(|operation| is_answered(operation));
    let phase = |operation: &Operation| if operation.is_final { Phase::Calm } else { Phase::Storm };
    let coverage = Coverage::of(&journal.history.operations);
    evidence.answers = Some(Answers {
        answered: answered.clone().count() as u64,
        last_read: answered.clone().rfind(|it| observes(it)).map(phase),
        has_called_write: called.clone().any(changes),
        first_write: called.clone().find(|it| it.answer().is_some() && changes(it)).map(phase),
        writes: coverage.acknowledged,
        unread_writes: coverage.unread,
    });
    if journal.history.abandoned_reads == settings.final_readers() {
        evidence.add_gap(Gap::CheckSkipped { check: "the phase of final reads".to_owned() });
    } else if journal.history.abandoned_reads > 0 {
        evidence.note("some final reads did not succeed");
    }
}

/// Checks that each kind of operation succeeded at least once. Otherwise the test proves little.
fn successes(journal: &Journal, figures: &Figures) -> Found {
    let (f, Outcomes { failed, unknown, .. }) =
        figures.operations.iter().find(|(_, outcomes)| outcomes.ok == 0)?;
    let last = quoted(journal.history.last_error(f).unwrap_or_default());
    let witness = format!(
        "no {f} succeeded: {failed} failed, and {unknown} have an unknown outcome; the last one: {last}"
    );
    Some(Failure::new(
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
    Some(Failure::new(Verdict::Liveness, Violation::new("claim", "enough operations succeed", witness)))
}

/// Checks that the final reads were answered. Maelstrom itself checks only successful reads, which
/// lets a node pass by not answering.
fn final_reads(journal: &Journal, settings: &Settings, tolerated: &mut Vec<String>) -> Found {
    let unanswered = journal.history.abandoned_reads;
    let answered =
        journal.history.operations.iter().filter(|read| read.is_final && is_answered(read)).count();
    let witness = format!("{unanswered} of {} final reads did not succeed", answered + unanswered);
    if unanswered > 0 && settings.strict {
        return Some(Failure::new(
            Verdict::Liveness,
            Violation::new("claim", "every final read succeeds", witness),
        ));
    }
    tolerated.extend((unanswered > 0).then(|| format!("{witness}{STRICT}")));
    None
}

fn workload(
    stage: &Stage,
    journal: &Journal,
    settings: &Settings,
    tolerated: &mut Vec<String>,
) -> Vec<Failure> {
    // Leave unanswered echo requests out of the check if the run was cut short or nodes may have
    // been down or paused, because a correct node could not have answered them.
    let has_outages = settings.nemesis.iter().any(|kind| matches!(kind, Nemesis::Crash | Nemesis::Pause));
    let has_ended = |operation: &&Operation| {
        journal.is_complete && !has_outages
            || settings.workload != Workload::Echo
            || operation.outcome != Outcome::Unknown
    };
    let history: Vec<Operation> = journal.history.operations.iter().filter(has_ended).cloned().collect();
    let workload = settings.workload.checked_as();
    let forbidden = workload.allows().iter().copied().filter(|kind| settings.strict && is_wrong(*kind));
    let levels = match settings.workload.has_transactions() {
        true => settings
            .consistency_models
            .iter()
            .map(|name| Some(Level::from_str(name, false).expect("the flag was validated")))
            .collect(),
        false => vec![None],
    };
    let at_level = |level| {
        let check = CheckSpec::of_workload(workload, level, forbidden.clone().collect());
        stage.evidence(|evidence| evidence.request_check(&check.title()));
        if check.needs_complete_history() && !journal.is_complete {
            return Vec::new();
        }
        let mut report = match check.check_operations(&history, &journal.history.names) {
            Ok(report) => report,
            Err(error) => {
                return vec![Failure::new(
                    Verdict::Safety,
                    Violation::new("claim", ANSWERS, error.to_string()),
                )];
            }
        };
        if journal.is_complete {
            let replicas = if settings.strict { Replicas::MustAgree } else { Replicas::MayLag };
            check.read_back(&mut report, &history, &journal.history.names, replicas);
        }
        stage.evidence(|evidence| {
            report.record(&check.title(), evidence);
            // For `kafka`, take the number of unread writes from the checker. A poll returns only
            // part of a log, so a later poll does not prove that a message was read.
            let unseen = report.allowed.iter().find(|anomaly| anomaly.kind == Kind::Unseen);
            if let Some((answers, unseen)) = evidence.answers.as_mut().zip(unseen) {
                answers.unread_writes = unseen.cases as u64;
            }
        });
        if matches!(report.conclusion, Conclusion::Violated { .. }) {
            stage.keep_dispute(Dispute::of_workload(&Vec::from_iter(&history), report.contradiction.clone()));
        }
        failures(report, settings.workload, level, tolerated)
    };
    // The last level comes first in reports.
    Vec::from_iter(levels.into_iter().map(at_level)).into_iter().rev().flatten().collect()
}

/// Returns whether `--strict` forbids an anomaly. Stale reads stay allowed, because every
/// eventually consistent system has them.
fn is_wrong(kind: Kind) -> bool {
    kind != Kind::Stale
}

/// Converts the checker's report into failures. Adds
/// descriptions of the anomalies that do not fail the test to `tolerated`.
fn failures(
    report: Report,
    workload: Workload,
    level: Option<Level>,
    tolerated: &mut Vec<String>,
) -> Vec<Failure> {
    for anomaly in report.allowed.iter().filter(|anomaly| is_wrong(anomaly.kind)) {
        tolerated.push(format!("{} × {}: {}{STRICT}", anomaly.cases, anomaly.kind, anomaly.sentence));
    }
    let name = level.map_or_else(|| workload.name().to_owned(), Level::name);
    let claim = match level {
        Some(_) => format!("the transactions are {name}"),
        None => format!("the history satisfies {name}"),
    };
    let mut identities = Vec::new();
    let (verdict, mut violation) = match report.conclusion {
        Conclusion::NoViolation => {
            tolerated.extend(report.remarks);
            return Vec::new();
        }
        Conclusion::Undecided { why } => (Verdict::Undecided, Violation::new(UNDECIDED, claim, why)),
        Conclusion::Violated { class, identities: found, explanation } => {
            identities = found;
            let (claim, headline) = match class {
                AnomalyClass::ReadBack(_) => (READ_BACK_CLAIM.to_owned(), LOST.to_owned()),
                _ => (claim, format!("the history violates {name}")),
            };
            let hint = match (workload, class) {
                (Workload::TxnRwRegister, AnomalyClass::Isolation(Phenomenon::GarbageRead)) => {
                    "\na missing key must read as null; if your nodes answer 0 on purpose, add --initial 0"
                }
                _ => "",
            };
            (Verdict::Safety, Violation::new("claim", claim, format!("{headline}\n{explanation}{hint}")))
        }
    };
    violation.witness.extend(report.remarks.iter().map(|remark| format!("\n{remark}")));
    let mut found = Failure::new(verdict, violation).split(identities);
    if let Some(Conclusion::Violated { identities, explanation, .. }) = report.further {
        let violation = Violation::new("claim", READ_BACK_CLAIM, format!("{LOST}\n{explanation}"));
        found.extend(Failure::new(Verdict::Safety, violation).split(identities));
    }
    found
}
