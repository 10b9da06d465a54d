//! The checks at the end of a run, and the files that it leaves.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use clap::ValueEnum;
use serde_json::json;
use stormglass_checker::transactions::Phenomenon;
use stormglass_checker::workloads::{Kind, Operation, Outcome};
use stormglass_harness::internal::history::{
    BuiltIn, CheckRules, Completeness, Level, Producer, ReadCoverage, Recorder, changes, check,
    check_workload, observes,
};
use stormglass_harness::internal::verdict::{AnswerSummary, MissingEvidence, RunEvidence};
use stormglass_harness::internal::{Failure, Remark, print_note, printable};
use stormglass_harness::{Stage, Verdict, Violation};
use stormglass_sim::activity::Phase;

use super::client::Client;
use super::figures::{Figures, Outcomes};
use super::history::is_answered;
use super::journal::{Journal, UNDECIDED};
use super::message::quoted;
use super::nemesis::Nemesis;
use super::settings::Settings;
use super::store::Store;
use super::workload::Workload;

const STRICT: &str = " (--strict fails on this)";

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
        self.stage.context().evidence.set_requests(&journal.requests, &journal.errors);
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
        record_operations(journal, settings, &self.stage.context().evidence);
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
fn record_operations(journal: &Journal, settings: &Settings, evidence: &RunEvidence) {
    // A client's own crash says nothing about the nodes.
    let called = journal.history.recorder.operations.iter().filter(|operation| operation.f != "crash");
    let answered = called.clone().filter(|operation| is_answered(operation));
    let phase = |operation: &Operation| if operation.is_final { Phase::Calm } else { Phase::Storm };
    let coverage = ReadCoverage::of(&journal.history.recorder.operations);
    evidence.set_answers(Some(AnswerSummary {
        answered: answered.clone().count() as u64,
        last_read: answered.clone().rfind(|it| observes(it)).map(phase),
        has_called_write: called.clone().any(changes),
        first_write: called.clone().find(|it| it.answer().is_some() && changes(it)).map(phase),
        writes: coverage.acknowledged,
        unread_writes: coverage.unread,
    }));
    if journal.history.abandoned_reads == settings.final_readers() {
        evidence.add_gap(MissingEvidence::CheckSkipped { check: "the phase of final reads".to_owned() });
    } else if journal.history.abandoned_reads > 0 && settings.allowed().contains(&Kind::Unanswered) {
        evidence.note(Remark::DeclaredOutage { what: "some final reads did not succeed" });
    } else if journal.history.abandoned_reads > 0 && !settings.strict {
        evidence.add_gap(MissingEvidence::FinalReadsUnanswered);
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
        journal.history.recorder.operations.iter().filter(|read| read.is_final && is_answered(read)).count();
    let witness = format!("{unanswered} of {} final reads did not succeed", answered + unanswered);
    if unanswered > 0 && settings.strict && !settings.allowed().contains(&Kind::Unanswered) {
        return Some(Failure::new(
            Verdict::Liveness,
            Violation::new("claim", "every final read succeeds", witness),
        ));
    }
    tolerated.extend((unanswered > 0 && settings.allowed().contains(&Kind::Unanswered)).then_some(witness));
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
    let mut history = Recorder::default();
    history.operations.extend(journal.history.recorder.operations.iter().filter(has_ended).cloned());
    history.clients.clone_from(&journal.history.recorder.clients);
    let workload = settings.workload.checked_as();
    let forbidden = workload.allows().iter().copied().filter(|kind| settings.strict && is_wrong(*kind));
    let levels = match settings.workload.has_transactions() {
        true => settings
            .consistency_models
            .iter()
            .map(|name| Level::from_str(name, false).expect("the flag was validated"))
            .collect(),
        false => vec![Level::Linearizable],
    };
    let completeness = match journal.is_complete {
        false => Completeness::Unfinished,
        // The last polls of a client need not reach the end of a log.
        true if settings.workload == Workload::Kafka && !settings.strict => Completeness::MayLag,
        true => Completeness::Settled,
    };
    let at_level = |level| {
        let mut rules = CheckRules::new(Producer::Maelstrom, Some(BuiltIn::Workload(workload)), level);
        rules.forbid.extend(forbidden.clone());
        // An unanswered echo is a violation for Maelstrom too.
        rules.allow.extend(settings.allowed().into_iter().filter(|kind| *kind != Kind::Unanswered));
        stage.context().evidence.request_check(&rules.title());
        let assessment = check(&history, &rules, &completeness.into(), &mut |operations| {
            let mut checked = check_workload(workload, &rules, operations, &history.clients)?;
            if settings.workload == Workload::TxnRwRegister
                && checked.decision.phenomena.first() == Some(&Phenomenon::GarbageRead)
            {
                let hint =
                    "a missing key must read as null; if your nodes answer 0 on purpose, add --initial 0";
                checked.decision.remarks.push(hint.to_owned());
            }
            Ok(checked)
        });
        for anomaly in assessment.allowed.iter().filter(|anomaly| is_wrong(anomaly.kind)) {
            tolerated.push(format!("{} × {}: {}{STRICT}", anomaly.cases, anomaly.kind, anomaly.sentence));
            // A poll returns only part of a log, so only the checker knows how many messages were not read.
            if anomaly.kind == Kind::Unseen {
                stage.context().evidence.set_unread_writes(anomaly.cases as u64);
            }
        }
        if assessment.failures.is_empty() && assessment.further.is_empty() {
            tolerated.extend_from_slice(&assessment.remarks);
        }
        assessment.record(stage, &rules)
    };
    // The last level comes first in reports.
    Vec::from_iter(levels.into_iter().map(at_level)).into_iter().rev().flatten().collect()
}

/// Returns whether `--strict` forbids an anomaly. Stale reads stay allowed, because every
/// eventually consistent system has them.
fn is_wrong(kind: Kind) -> bool {
    kind != Kind::Stale
}
