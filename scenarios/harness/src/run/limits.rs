//! The result of a run that has used up its processor time or memory.

use stormglass_sim::process::Resource;
use stormglass_sim::{Finding, FindingKind};

use crate::outcome::{Profile, Verdict, Violation, ViolationKind};

/// Replaces the world's finding of the limit. Such a run of a cluster proves nothing; a test that does not end has failed.
pub(super) fn take_violation(
    profile: Profile,
    resource: Resource,
    findings: &mut Vec<Finding>,
) -> (Verdict, Violation) {
    let message =
        findings.extract_if(.., |finding| finding.kind == FindingKind::Limit).last().map(|it| it.message);
    let (kind, option) = if resource == Resource::Time {
        (ViolationKind::OutOfTime, "timeout")
    } else {
        (ViolationKind::OutOfMemory, "memory")
    };
    let verdict = if profile.fails_at_resource_limit() { Verdict::Liveness } else { Verdict::Undecided };
    let advice = match profile {
        Profile::Cluster => format!("--{option}, or `{option}` in the story file,"),
        _ => format!("--{option}"),
    };
    (
        verdict,
        Violation::new(
            kind.name(),
            format!("the {option} suffices"),
            format!("{}\n{advice} gives more", message.unwrap_or_default()),
        ),
    )
}
