//! Merges two executions of one seed. Evidence only accumulates: the later execution cannot remove a failure or an
//! outage of the earlier one, unless an [`Excuse`] covers it. The result then prints that excuse.

use std::cmp::Reverse;

use crate::outcome::{
    ErrorOrigin, Failure, FailureSignature, MissingEvidence, Remark, RunResult, Severity, StoryKind,
    Tolerance, Unrestarted, Verdict, ViolationKind, without_values,
};

/// A reason why a correct system could have failed in an earlier execution. A control run is the proof of each.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Excuse {
    /// The seed's own rehearsal cannot do what the execution has waited for. If that `has_intruded`, it has also sent
    /// requests to other servers than the clients would choose, or has repeated an action, which the rehearsal fails at.
    FailsWithoutFaultsToo { has_intruded: bool },
    /// These servers stayed up after a disk error. The later executions restart them, and then everything works.
    OnlyRestartCures(Vec<String>),
}

impl Excuse {
    /// Returns whether this could explain a failure of the execution `earlier`.
    fn covers(&self, failure: &Failure, earlier: &RunResult) -> bool {
        match self {
            _ if is_bug(failure) => false,
            // These requests and actions stay out of the history, or follow it.
            Self::FailsWithoutFaultsToo { has_intruded: true } => !matches!(
                failure.identity,
                FailureSignature::History { .. }
                    | FailureSignature::Anomaly { .. }
                    | FailureSignature::Rule { .. }
            ),
            _ => may_be_refusal(failure, earlier),
        }
    }

    /// Returns the warning with which a result names the excuse.
    fn warning(&self) -> String {
        match self {
            Self::FailsWithoutFaultsToo { .. } => Remark::FailsWithoutFaultsToo.to_string(),
            Self::OnlyRestartCures(servers) => {
                Remark::OnlyRestartCures { servers: &servers.join(", ") }.to_string()
            }
        }
    }
}

/// Names a failure in a warning. Values are left out, so that a campaign counts equal warnings together.
fn describe(failure: &Failure) -> String {
    match &failure.identity {
        FailureSignature::Exit { role, code, origin } => {
            let message = origin.message.as_ref().or(origin.last_line.as_ref());
            let message = message.map(|text| format!(": {}", without_values(text))).unwrap_or_default();
            format!("{role} ended with exit code {code}{message}")
        }
        _ => format!("a violation of \"{}\"", failure.violation.claim),
    }
}

/// Returns whether a failure is a programming error or damaged memory, which nothing excuses.
fn is_bug(failure: &Failure) -> bool {
    use FailureSignature::{Check, Exit, Sanitizer, Signal};
    match &failure.identity {
        Signal { origin, .. } => origin.message.is_none() || origin.is_bug(),
        Exit { origin, .. } => origin.is_bug(),
        Sanitizer { .. } => true,
        Check { violation, .. } => {
            violation.kind() == ViolationKind::Panic && ErrorOrigin::of(&violation.claim).is_bug()
        }
        _ => false,
    }
}

/// Returns whether a server hangs after a disk error, although the story does not allow that. A restart cures a deadlock
/// too, so it is no excuse.
pub(super) fn is_silent(run: &RunResult, unrestarted: &Unrestarted) -> bool {
    let hangs = !unrestarted.silent.is_empty()
        || run.gaps.iter().any(|gap| matches!(gap, MissingEvidence::CallNeverReturns { .. }))
        || run.failures.iter().any(|failure| failure.violation.kind() == ViolationKind::Deadlock);
    hangs && !unrestarted.allows_silence
}

/// Adds to the failures of a silent run why they are not excused, and how to declare an exception.
pub(super) fn blame_silence(mut run: RunResult, unrestarted: &Unrestarted) -> RunResult {
    let servers = if unrestarted.silent.is_empty() { &unrestarted.servers } else { &unrestarted.silent };
    let declaration = match run.profile {
        StoryKind::StoryFile => "add `silent-after-disk-errors = true` to [faults]",
        _ => "call `stage.allow_silence_after_disk_errors()`",
    };
    let lines = format!(
        "\n{} had a disk error, and has since left requests unanswered instead of refusing them\nif it blocks on purpose, {declaration}",
        servers.join(", ")
    );
    run.failures.iter_mut().for_each(|failure| failure.violation.witness.push_str(&lines));
    run
}

/// Returns whether a server that refuses work could cause this failure: something is stuck, or a client has given up.
fn may_be_refusal(failure: &Failure, run: &RunResult) -> bool {
    use FailureSignature::{Check, Exit, Test, Unexplained};
    match &failure.identity {
        _ if matches!(failure.verdict, Verdict::Liveness | Verdict::Undecided) => true,
        Exit { role, .. } | Test { role, .. } | Unexplained { role } => {
            run.examination.refused_clients.contains(role)
        }
        // Such a story gives up with an `unwrap` or `expect` of its final read. A claim or an assertion is about data.
        Check { violation, .. } => {
            run.examination.has_own_ending
                && violation.kind() == ViolationKind::Panic
                && !ErrorOrigin::of(&violation.claim).is_assertion()
        }
        _ => false,
    }
}

/// Returns the failures that say something about the system. The others only say that the run has tested too little
/// or has reached a limit, which a later execution can make up for.
fn evidence_of(run: &RunResult) -> impl Iterator<Item = &Failure> {
    let is_suspicious = run.gaps.iter().any(|gap| gap.weight() == Severity::Suspicious);
    let is_evidence = move |failure: &&Failure| {
        failure.verdict != Verdict::Undecided || failure.is_of_system() || is_suspicious
    };
    run.failures.iter().filter(is_evidence)
}

pub(super) fn is_stuck(run: &RunResult) -> bool {
    evidence_of(run).any(|failure| may_be_refusal(failure, run))
}

/// Returns whether a run has a new failure that the excuse does not cover, so that a repetition cannot let it pass.
pub(super) fn is_final(run: &RunResult, excuse: Option<&Excuse>) -> bool {
    // A repetition would lack the reply that the adapter could not report.
    run.gaps.iter().any(|gap| matches!(gap, MissingEvidence::AdapterDied { .. }))
        || evidence_of(run)
            .any(|failure| !run.rules.knows(failure) && !excuse.is_some_and(|it| it.covers(failure, run)))
}

/// Returns the result of a seed after the execution `later`, which gains the evidence of the earlier one.
pub(super) fn merge(earlier: RunResult, mut later: RunResult, excuse: Option<&Excuse>) -> RunResult {
    let mut warnings = Vec::from_iter(earlier.examination.warnings.iter().cloned());
    // The outages that only warn were measured against the wrong rehearsal too. The later execution finds the others.
    if let Some(excuse @ Excuse::FailsWithoutFaultsToo { .. }) = excuse
        && !earlier.examination.warnings.is_subset(&later.examination.warnings)
    {
        warnings = vec![excuse.warning()];
    }
    let mut kept = Vec::new();
    for failure in evidence_of(&earlier).filter(|failure| !later.has(failure, Tolerance::SameBuild)) {
        match excuse.filter(|excuse| excuse.covers(failure, &earlier)) {
            Some(excuse) => warnings.push(format!("{}; excused: {}", excuse.warning(), describe(failure))),
            None => kept.push(failure.clone()),
        }
    }
    if !kept.is_empty() {
        later.gaps.extend(earlier.gaps.iter().filter(|gap| gap.weight() == Severity::Suspicious).cloned());
    }
    later.edit_failures(|all| all.extend(kept));
    later.failures.sort_by_cached_key(|failure| (later.rules.knows(failure), Reverse(failure.verdict)));
    later.costs.add(&earlier.costs);
    later.tested.keep_exits_of(&earlier.tested);
    warnings.into_iter().for_each(|warning| later.keep_warning(warning));
    later
}
