//! The tables of `docs/reference/results.md`, as tests of [`conclude`].

use std::time::Duration;

use stormglass_sim::activity::{Activity, Phase};
use stormglass_sim::process::Exit::{self, Code, Signal, Stopped};

use super::Expectation::*;
use super::*;
use crate::outcome::Verdict::*;

const SIGTERM: i32 = 15;

fn running(seconds: u64) -> Execution {
    Execution { lasted: Duration::from_secs(seconds), ..Execution::default() }
}

fn ended(seconds: u64, exit: Exit) -> Execution {
    Execution { end: Some(ProcessEnd::new(exit, String::new())), ..running(seconds) }
}

fn restarted(seconds: u64, exit: Exit) -> Execution {
    Execution {
        end: Some(ProcessEnd { is_supervised: true, ..ProcessEnd::new(exit, String::new()) }),
        ..running(seconds)
    }
}

fn asked_to_stop(exit: Exit) -> Execution {
    Execution {
        end: Some(ProcessEnd { stop_signal: Some(SIGTERM), ..ProcessEnd::new(exit, String::new()) }),
        ..running(9)
    }
}

fn after(prior_fault: PriorFault, start: Execution) -> Execution {
    Execution { prior_fault: Some(prior_fault), ..start }
}

fn listening(start: Execution) -> Execution {
    Execution { has_listened: true, ..start }
}

/// Returns the record of a complete run with one fault and nothing else.
fn record() -> RunRecord {
    let mut activity = Activity::default();
    activity.add_fault("crash");
    for stage in ["call", "return"] {
        activity.add_operation(0, stage);
    }
    let evidence = Evidence {
        expects_faults: true,
        ended_at: Duration::from_secs(60),
        clients_finished_at: Some(Duration::from_secs(50)),
        ..Evidence::default()
    };
    RunRecord {
        extent: RunExtent::Complete,
        evidence,
        activity,
        failures: Vec::new(),
        rules: RunOptions::default(),
        inconclusive: None,
    }
}

/// Returns the record of a run with a healthy server and a process that had these starts.
fn with_process(subject: ProcessKind, expectation: Expectation, starts: Vec<Execution>) -> RunRecord {
    let mut record = record();
    let healthy =
        Process { starts: vec![running(60)], ..Process::new("web", "web", ProcessKind::Node, Server) };
    record.evidence.processes = vec![Process::new("db1", "db", subject, expectation), healthy];
    for start in starts {
        record.evidence.processes[0].starts.push(start);
        let failure = failures_of_last_exit(&record.evidence, &record.evidence.processes[0]);
        record.failures.extend(failure.into_iter().flatten());
    }
    record
}

fn failure(verdict: Verdict, claim: &str) -> Failure {
    Failure::new(verdict, Violation::new("claim", claim, ""))
}

#[test]
fn each_end_of_a_node_has_its_verdict() {
    use PriorFault::*;
    let up = || running(40);
    let table = [
        (Server, vec![up()], Holds),
        (Server, vec![ended(9, Stopped), up()], Holds),
        (Server, vec![ended(9, Stopped)], Undecided),
        (Server, vec![ended(9, Code(1))], Safety),
        (Server, vec![ended(9, Signal(9))], Safety),
        (Server, vec![asked_to_stop(Code(0)), up()], Holds),
        (Server, vec![asked_to_stop(Code(128 + SIGTERM)), up()], Holds),
        (Server, vec![asked_to_stop(Signal(SIGTERM)), up()], Holds),
        (Server, vec![asked_to_stop(Code(2)), up()], Safety),
        (Server, vec![restarted(9, Signal(4)), up()], Safety),
        (Server, vec![restarted(9, Signal(7)), up()], Safety),
        (Server, vec![restarted(9, Signal(8)), up()], Safety),
        (Server, vec![restarted(9, Code(139)), up()], Safety),
        (Server, vec![after(DiskError, restarted(9, Signal(7))), up()], Holds),
        (Server, vec![after(DiskError, restarted(9, Signal(11))), up()], Safety),
        (Server, vec![restarted(9, Signal(6)), up()], Safety),
        (Server, vec![restarted(9, Code(1)), running(19)], Holds),
        (Server, vec![restarted(9, Code(1)), running(18)], Liveness),
        (Server, vec![restarted(25, Code(1)), running(30)], Holds),
        (Server, vec![listening(ended(47, Code(0)))], Liveness),
        (Server, vec![listening(ended(49, Code(0)))], Holds),
        (Server, vec![after(DiskError, ended(9, Code(0))), up()], Holds),
        (Server, vec![after(DiskError, ended(9, Code(1))), up()], Safety),
        (Server, vec![after(Command, ended(9, Code(0)))], Holds),
        (Server, vec![after(Command, ended(9, Code(1)))], Safety),
        (Server, vec![after(Damage, ended(9, Signal(6))), up()], Holds),
        (Server, vec![after(Damage, ended(9, Signal(11))), up()], Safety),
        (Server, vec![after(Damage, ended(9, Code(1)))], Undecided),
        (Server, vec![listening(ended(9, Stopped)), up()], Undecided),
        (Server, vec![listening(ended(9, Stopped)), Execution { was_probed: true, ..up() }], Holds),
        (Starting, vec![restarted(0, Code(1)), restarted(0, Code(1))], Undecided),
        (Unknown, vec![listening(ended(9, Code(0)))], Undecided),
        (Unknown, vec![ended(9, Code(0))], Holds),
        (Resident, vec![ended(59, Code(0))], Safety),
        (Job, vec![ended(9, Code(0))], Holds),
        (Job, vec![up()], Liveness),
    ];
    for (row, (expectation, starts, verdict)) in table.into_iter().enumerate() {
        assert_eq!(
            conclude(with_process(ProcessKind::Node, expectation, starts)).verdict(),
            verdict,
            "row {row}"
        );
    }
}

#[test]
fn each_end_of_a_client_or_companion_has_its_verdict() {
    let table = [
        (ProcessKind::Client, Job, vec![ended(1, Code(0))], Holds),
        (ProcessKind::Client, Job, vec![ended(1, Code(1))], Safety),
        (ProcessKind::Client, Job, vec![ended(1, Stopped)], Liveness),
        (ProcessKind::Client, Workload, vec![ended(1, Stopped)], Holds),
        (ProcessKind::Started, Companion, vec![ended(1, Code(1)), ended(1, Code(0))], Holds),
        (ProcessKind::Started, Companion, vec![ended(3, Code(1)), running(40)], Safety),
    ];
    for (row, (subject, expectation, starts, verdict)) in table.into_iter().enumerate() {
        assert_eq!(conclude(with_process(subject, expectation, starts)).verdict(), verdict, "row {row}");
    }
}

#[test]
fn a_run_without_telling_answers_has_tested_nothing() {
    let enough = AnswerSummary {
        answered: 9,
        last_read: Some(Phase::Calm),
        has_called_write: true,
        first_write: Some(Phase::Before),
        writes: 4,
        unread_writes: 3,
    };
    for (answers, verdict, untested) in [
        (enough, Holds, 0),
        (AnswerSummary::default(), Undecided, 1),
        (AnswerSummary { last_read: None, ..enough }, Undecided, 1),
        (AnswerSummary { last_read: Some(Phase::Before), ..enough }, Undecided, 1),
        (AnswerSummary { first_write: None, ..enough }, Undecided, 1),
        (AnswerSummary { unread_writes: 4, ..enough }, Undecided, 1),
        (AnswerSummary { first_write: Some(Phase::Calm), ..enough }, Holds, 1),
    ] {
        let mut record = record();
        record.evidence.answers = Some(answers);
        let conclusion = conclude(record);
        assert_eq!(
            (conclusion.verdict(), conclusion.tested.untested_runs()),
            (verdict, untested),
            "{answers:?}"
        );
    }
}

#[test]
fn missing_evidence_has_its_verdict() {
    let name = String::new;
    for (gap, verdict, untested) in [
        (MissingEvidence::CommandFailed { name: name() }, Holds, 1),
        (MissingEvidence::OperationFailed { name: name() }, Holds, 1),
        (MissingEvidence::LastWritesFailed, Undecided, 1),
        (MissingEvidence::Unreachable { attempt: name() }, Undecided, 1),
        (MissingEvidence::ClientsStopped, Undecided, 1),
        (MissingEvidence::ClientSkipped { name: name(), reason: name() }, Undecided, 1),
        (MissingEvidence::NoWriteAfterRecovery, Undecided, 0),
    ] {
        let mut record = record();
        record.evidence.gaps.push(gap.clone());
        let conclusion = conclude(record);
        assert_eq!((conclusion.verdict(), conclusion.tested.untested_runs()), (verdict, untested), "{gap:?}");
    }
    let calm = conclude(RunRecord { activity: Activity::default(), ..record() });
    assert_eq!((calm.verdict(), calm.tested.untested_runs()), (Holds, 1));
    assert!(!is_mostly_untested(2, 1) && is_mostly_untested(1, 1));
    let mut unchecked = record();
    unchecked.evidence.checks.insert("the history".into(), false);
    assert_eq!(conclude(unchecked).verdict(), Undecided);
    assert_eq!(conclude(RunRecord { extent: RunExtent::Aborted, ..record() }).verdict(), Undecided);
    assert_eq!(conclude(RunRecord { extent: RunExtent::CutOff, ..record() }).verdict(), Holds);
}

#[test]
fn the_most_severe_failure_decides_and_only_a_stall_can_be_inconclusive() {
    for (verdicts, is_inconclusive, verdict, code) in [
        (&[][..], false, Holds, 0),
        (&[Undecided], false, Undecided, 3),
        (&[Undecided, Liveness], false, Liveness, 2),
        (&[Liveness, Safety], false, Safety, 1),
        (&[Safety, Broken], false, Broken, 70),
        (&[Liveness], true, Excused, 0),
        (&[Liveness, Safety], true, Safety, 1),
    ] {
        let failures = verdicts.iter().map(|verdict| failure(*verdict, &verdict.to_string())).collect();
        let inconclusive = is_inconclusive.then(String::new);
        let found = conclude(RunRecord { failures, inconclusive, ..record() }).verdict();
        assert_eq!((found, found.exit_code()), (verdict, code), "{verdicts:?}");
    }
}

fn claims(record: RunRecord) -> Vec<String> {
    conclude(record).failures.into_iter().map(|failure| failure.violation.claim).collect()
}

#[test]
fn every_failure_is_kept_once_and_known_ones_come_last() {
    let mut record = record();
    record.failures = vec![
        failure(Safety, "known"),
        failure(Liveness, "slow"),
        failure(Safety, "lost 1"),
        failure(Safety, "lost 2"),
    ];
    record.rules.known.insert(record.failures[0].id());
    record.evidence.gaps.push(MissingEvidence::NoWriteAfterRecovery);
    assert_eq!(claims(record), ["lost 1", "slow", "a write is acknowledged after the storm", "known"]);
}

#[test]
fn the_effects_of_a_dead_server_are_no_further_failures() {
    assert_eq!(
        claims(with_process(ProcessKind::Node, Server, vec![ended(9, Code(1))])),
        ["the node db does not fail"]
    );
    let mut quit = with_process(ProcessKind::Node, Server, vec![ended(9, Code(0))]);
    quit.evidence.gaps.push(MissingEvidence::NoWriteAfterRecovery);
    assert_eq!(claims(quit), ["the node db stays up"]);
}

#[test]
fn a_crashed_child_fails_unless_a_fault_explains_it() {
    for (exit, prior_fault, verdict, listed) in [
        (Signal(11), None, Safety, 0),
        (Signal(7), Some(PriorFault::DiskError), Holds, 1),
        (Signal(11), Some(PriorFault::DiskError), Safety, 0),
        (Signal(11), Some(PriorFault::Damage), Safety, 0),
        (Signal(6), Some(PriorFault::Damage), Holds, 1),
        (Signal(6), None, Safety, 0),
        (Code(1), None, Holds, 1),
        (Signal(SIGTERM), None, Holds, 0),
    ] {
        let child = ChildExit {
            name: "worker".into(),
            exit,
            origin: Default::default(),
            is_defect: false,
            is_bug: false,
            is_of_shell: false,
            is_stage: false,
            is_handled: false,
            is_tested: false,
            has_failed_tests: false,
            pid: 3,
            parent_pid: 2,
        };
        let start = Execution {
            children: vec![ChildRecord { child, at: Duration::ZERO, prior_fault }],
            ..running(60)
        };
        let conclusion = conclude(with_process(ProcessKind::Node, Server, vec![start]));
        assert_eq!((conclusion.verdict(), conclusion.tested.exits.len()), (verdict, listed), "{exit}");
    }
}

#[test]
fn only_a_misbehaviour_of_the_system_can_be_known() {
    let of_gap = |gap| failure_of_gap(&gap, &Evidence::default());
    for (failure, can_be_known) in [
        (failure(Safety, ""), true),
        (failure(Liveness, ""), true),
        (of_gap(MissingEvidence::NoWriteAfterRecovery), true),
        (of_gap(MissingEvidence::InputMissing), false),
        (failure(Undecided, ""), false),
        (failure(Broken, ""), false),
    ] {
        let rules = RunOptions { known: failure.ids().collect(), ..RunOptions::default() };
        assert_eq!(rules.knows(&failure), can_be_known, "{failure:?}");
    }
}

#[test]
fn a_run_survives_a_failed_exit_only_if_the_system_does() {
    let crash = || restarted(9, Signal(11));
    for (subject, expectation, starts, survives) in [
        (ProcessKind::Node, Server, vec![crash()], true),
        (ProcessKind::Node, Server, vec![crash(), crash()], false),
        (ProcessKind::Node, Server, vec![asked_to_stop(Code(1))], true),
        (ProcessKind::Node, Server, vec![ended(9, Code(1))], false),
        (ProcessKind::Client, Job, vec![ended(9, Code(1))], true),
        (ProcessKind::Client, Prerequisite, vec![ended(9, Code(1))], false),
    ] {
        let process = Process { starts, ..Process::new("a", "a", subject, expectation) };
        assert_eq!(survives_last_exit(&process), survives, "{process:?}");
    }
}
