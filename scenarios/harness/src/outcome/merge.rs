//! Merges two executions of one seed. Evidence only accumulates: the later execution cannot remove a failure or an
//! outage of the earlier one, unless an [`Excuse`] covers it. The result then prints that excuse.

use std::cmp::Reverse;

use super::{
    Failure, FailureSignature, RunResult, Severity, Tolerance, Verdict, ViolationKind, without_values,
};

/// A reason why a correct system could have failed in an earlier execution. A control run is the proof of each.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Excuse {
    /// Faults struck during the setup, and a rehearsal that runs the setup twice does not pass either.
    SetupIsNotRepeatable,
    /// The setup failed during faults, and again after them, so the run has tested nothing. It may be repeatable as a
    /// whole, and yet be unable to continue half-done work.
    SetupCannotResume,
    /// Probes went to other servers than their clients would choose, and a rehearsal that does so fails too.
    FailsWithoutFaultsToo,
    /// The ending repeated this action, which a rehearsal cannot repeat either.
    ActionIsNotRepeatable(String),
    /// The final checks ran while something was down that works in the rehearsal. The later execution waits for it.
    ChecksRanTooEarly,
    /// These servers stayed up after a disk error. The later execution restarts them, and then everything works.
    OnlyRestartCures(Vec<String>),
}

impl Excuse {
    /// Returns whether this could explain a failure of the execution `earlier`.
    pub(crate) fn covers(&self, failure: &Failure, earlier: &RunResult) -> bool {
        use FailureSignature::{Anomaly, Assertion, Exit, History, Sanitizer, Signal};
        match self {
            // A setup that is done twice can falsify the initial data, but must not crash a program.
            Self::SetupIsNotRepeatable => {
                !matches!(failure.identity, Exit { .. } | Signal { .. } | Sanitizer { .. } | Assertion { .. })
            }
            Self::SetupCannotResume => false,
            // These requests and actions stay out of the history, or follow it.
            Self::FailsWithoutFaultsToo | Self::ActionIsNotRepeatable(_) => {
                !matches!(failure.identity, History { .. } | Anomaly { .. })
            }
            Self::ChecksRanTooEarly | Self::OnlyRestartCures(_) => may_be_refusal(failure, earlier),
        }
    }

    /// Returns the warning with which a result names the excuse.
    fn warning(&self) -> String {
        match self {
            Self::SetupIsNotRepeatable => {
                "faults during the setup were not tested, because it cannot be repeated".into()
            }
            Self::SetupCannotResume => {
                "faults during the setup were not tested, because it cannot be repeated once they have \
                 interrupted it; if it should resume, they have broken a server"
                    .into()
            }
            Self::FailsWithoutFaultsToo => {
                "requests went to other servers than the clients would choose, and with these the rehearsal fails too"
                    .into()
            }
            Self::ActionIsNotRepeatable(name) => format!(
                "the ending made a repetition of the action `{name}`, which fails without faults too"
            ),
            Self::ChecksRanTooEarly => {
                "the final checks ran before the system had recovered, and were repeated later (`recovery` gives it \
                 more time)"
                    .into()
            }
            Self::OnlyRestartCures(servers) => restart_warning(&servers.join(", ")),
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

/// Returns the warning about a live server that the simulated operator had to restart.
pub(crate) fn restart_warning(server: &str) -> String {
    format!(
        "only a restart cured {server}, which had stayed up after a disk error (if it must recover by itself, turn \
         the simulated `operator` off)"
    )
}

/// Returns whether a server that refuses work could cause this failure: something is stuck, or a client has given up.
pub(crate) fn may_be_refusal(failure: &Failure, run: &RunResult) -> bool {
    use FailureSignature::{Check, Exit, Test, Unexplained};
    let suspicions = &run.examination.suspicions;
    match &failure.identity {
        _ if matches!(failure.verdict, Verdict::Liveness | Verdict::Undecided) => true,
        Exit { role, .. } | Test { role, .. } | Unexplained { role } => {
            suspicions.clients.contains(role) && !suspicions.has_seen_health
        }
        // Such a story gives up with a claim, or with an `unwrap` of its final read.
        Check { violation, .. } => {
            suspicions.has_own_ending
                && matches!(violation.kind(), ViolationKind::Panic | ViolationKind::Claim)
        }
        _ => false,
    }
}

/// Returns the failures that say something about the system. The others only say that the run has tested too little
/// or has reached a limit, which a later execution can make up for.
pub(crate) fn evidence_of(run: &RunResult) -> impl Iterator<Item = &Failure> {
    let is_suspicious = run.gaps.iter().any(|gap| gap.weight() == Severity::Suspicious);
    let is_evidence = move |failure: &&Failure| {
        failure.verdict != Verdict::Undecided || failure.is_of_system() || is_suspicious
    };
    run.failures.iter().filter(is_evidence)
}

/// Returns the result of a seed after the execution `later`, which gains the evidence of the earlier one.
pub(crate) fn merge(earlier: RunResult, mut later: RunResult, excuses: &[Excuse]) -> RunResult {
    // An excuse of the setup is printed in any case, because the faults during the setup are then untested.
    let is_of_setup =
        |excuse: &&Excuse| matches!(excuse, Excuse::SetupIsNotRepeatable | Excuse::SetupCannotResume);
    let mut warnings: Vec<_> = excuses.iter().filter(is_of_setup).map(Excuse::warning).collect();
    let mut kept = Vec::new();
    for failure in evidence_of(&earlier).filter(|failure| !later.has(failure, Tolerance::SameBuild)) {
        match excuses.iter().find(|excuse| excuse.covers(failure, &earlier)) {
            Some(excuse) => warnings.push(format!("{}; excused: {}", excuse.warning(), describe(failure))),
            None => kept.push(failure.clone()),
        }
    }
    if !kept.is_empty() {
        later.gaps.extend(earlier.gaps.iter().filter(|gap| gap.weight() == Severity::Suspicious).cloned());
    }
    later.failures.extend(kept);
    later.failures.sort_by_cached_key(|failure| (later.rules.knows(failure), Reverse(failure.verdict)));
    later.verdict = later.failures.iter().map(|failure| failure.verdict).max().unwrap_or(later.verdict);
    later.costs.add(&earlier.costs);
    later.tested.keep_exits_of(&earlier.tested);
    for warning in earlier.examination.suspicions.warnings.iter().chain(&warnings) {
        later.warn_of_outage(warning);
    }
    later
}
