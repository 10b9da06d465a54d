//! Converts a [`RunResult`] to and from JSON. One reader serves every file format: later formats only add keys.
//!
//! The fields are copied one to one, except for the failures. Up to format 5 a run had only one violation, stored as
//! `fall` and `identities`. These keys are still written, and `failures` only if they do not say everything.

use std::collections::BTreeMap;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use stormglass_sim::Schedule;

use super::{
    Clue, Controls, EventCounts, Examination, Failure, FailureDetails, FailureSignature, MissingEvidence,
    PhaseCosts, RunOptions, RunOrigin, RunResult, StoryKind, Tested, Verdict, Violation, hex, is_default,
};
use crate::faults::{AppliedFault, InjectedFault, Script};

#[derive(Serialize, Deserialize)]
struct ResultJson {
    story: String,
    seed: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    lineage: RunOrigin,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    bug: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    schedule: Schedule,
    #[serde(default, skip_serializing_if = "is_default")]
    explicit_schedule: bool,
    #[serde(default, skip_serializing_if = "RunOptions::is_default")]
    rules: RunOptions,
    verdict: Verdict,
    /// The violation of the first failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fall: Option<Violation>,
    /// The failure signatures of `fall`. Empty if the violated claim alone identifies the failure.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    identities: Vec<FailureSignature>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    failures: Vec<JsonFailure>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    gaps: Vec<MissingEvidence>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    clues: Vec<Clue>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    disputed_value: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    excuse: Option<String>,
    at_ns: u64,
    #[serde(default, skip_serializing_if = "Option::is_none", with = "hex")]
    digest: Option<u64>,
    #[serde(default)]
    events: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    costs: PhaseCosts,
    #[serde(default, skip_serializing_if = "is_default")]
    controls: Controls,
    #[serde(default, skip_serializing_if = "is_default")]
    had_threads: bool,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    seen: EventCounts,
    #[serde(default, skip_serializing_if = "Tested::is_empty")]
    tested: Tested,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    profile: Option<StoryKind>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    faults: Vec<InjectedFault>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    longest_faults_ns: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    steps: Vec<AppliedFault>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    scripts: Vec<Script>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    weather: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    converged_ns: Option<u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    settings: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    conditions: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    file: Option<String>,
    /// This field is only passed between processes, and is never stored in a file.
    #[serde(default, skip_serializing_if = "is_default")]
    examination: Examination,
}

#[derive(Serialize, Deserialize)]
struct JsonFailure {
    #[serde(default)]
    id: String,
    verdict: Verdict,
    /// Left out if it equals `fall`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    violation: Option<Violation>,
    /// Left out if the claim identifies the failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    identity: Option<FailureSignature>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    former: Option<FailureSignature>,
    #[serde(default, skip_serializing_if = "is_default")]
    details: FailureDetails,
}

/// Returns whether a signature says more than which check and claim were violated.
fn is_specific(identity: &FailureSignature) -> bool {
    !matches!(identity, FailureSignature::Check { .. })
}

/// Returns one failure for each signature of the violation `fall`.
fn failures_of(verdict: Verdict, fall: Violation, identities: Vec<FailureSignature>) -> Vec<Failure> {
    Failure::new(verdict, fall).split(identities)
}

impl JsonFailure {
    fn new(failure: Failure, fall: Option<&Violation>) -> JsonFailure {
        let id = failure.id();
        let Failure { verdict, violation, identity, former, details } = failure;
        JsonFailure {
            id,
            verdict,
            violation: (Some(&violation) != fall).then_some(violation),
            identity: is_specific(&identity).then_some(identity),
            former,
            details,
        }
    }

    fn read(self, fall: &Violation) -> Failure {
        let plain = Failure::new(self.verdict, self.violation.unwrap_or_else(|| fall.clone()));
        let identity = self.identity.unwrap_or(plain.identity);
        Failure { identity, former: self.former, details: self.details, ..plain }
    }
}

impl Serialize for RunResult {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut run = self.clone();
        let identities: Vec<_> = self.identities().into_iter().filter(is_specific).collect();
        if let [only] = &run.failures[..]
            && run.failures == failures_of(run.verdict, only.violation.clone(), identities.clone())
        {
            run.failures.clear();
        }
        let fall = self.violation();
        ResultJson {
            fall: fall.cloned(),
            identities,
            failures: run.failures.into_iter().map(|failure| JsonFailure::new(failure, fall)).collect(),
            excuse: run.inconclusive,
            profile: (run.profile != StoryKind::Linked).then_some(run.profile),
            story: run.story,
            seed: run.seed,
            lineage: run.lineage,
            bug: run.bug,
            schedule: run.schedule,
            explicit_schedule: run.has_explicit_schedule,
            rules: run.rules,
            verdict: run.verdict,
            gaps: run.gaps,
            clues: run.clues,
            disputed_value: run.disputed_value,
            at_ns: run.at_ns,
            digest: run.digest,
            events: run.events,
            costs: run.costs,
            controls: run.controls,
            had_threads: run.had_threads,
            seen: run.seen,
            tested: run.tested,
            faults: run.faults,
            longest_faults_ns: run.longest_faults_ns,
            steps: run.steps,
            scripts: run.scripts,
            weather: run.weather,
            converged_ns: run.converged_ns,
            settings: run.settings,
            conditions: run.conditions,
            file: run.file,
            examination: run.examination,
        }
        .serialize(to)
    }
}

impl<'de> Deserialize<'de> for RunResult {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<RunResult, D::Error> {
        let json = ResultJson::deserialize(from)?;
        let failures = match json.fall {
            None if json.verdict.is_failure() || !json.failures.is_empty() => {
                return Err(D::Error::missing_field("fall"));
            }
            None => Vec::new(),
            Some(fall) if json.failures.is_empty() => failures_of(json.verdict, fall, json.identities),
            Some(fall) => json.failures.into_iter().map(|failure| failure.read(&fall)).collect(),
        };
        Ok(RunResult {
            failures,
            inconclusive: json.excuse,
            profile: json.profile.unwrap_or_else(|| StoryKind::of_stored_name(&json.story)),
            story: json.story,
            seed: json.seed,
            lineage: json.lineage,
            bug: json.bug,
            schedule: json.schedule,
            has_explicit_schedule: json.explicit_schedule,
            rules: json.rules,
            verdict: json.verdict,
            gaps: json.gaps,
            clues: json.clues,
            disputed_value: json.disputed_value,
            at_ns: json.at_ns,
            digest: json.digest,
            events: json.events,
            costs: json.costs,
            controls: json.controls,
            had_threads: json.had_threads,
            seen: json.seen,
            tested: json.tested,
            faults: json.faults,
            longest_faults_ns: json.longest_faults_ns,
            steps: json.steps,
            scripts: json.scripts,
            weather: json.weather,
            converged_ns: json.converged_ns,
            settings: json.settings,
            conditions: json.conditions,
            file: json.file,
            examination: json.examination,
        })
    }
}
