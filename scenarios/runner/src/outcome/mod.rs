//! The types in which every front end returns the result of a run, and the exit code of each verdict. `verdict/mod.rs`
//! decides the verdict.

mod baseline;
mod clue;
mod code_site;
mod controls;
mod defects;
mod details;
mod doubt;
mod examination;
mod exercised;
mod experiment;
mod failure;
mod health;
mod identify;
mod json;
mod kind;
mod lineage;
mod load_sample;
mod mask;
mod missing_evidence;
mod missing_evidence_text;
mod options;
mod phase_costs;
mod project;
mod remarks;
pub mod result;
mod setting_rules;
mod signature;
mod story_kind;
mod stuck_node;
pub(crate) mod survey;
mod symptoms;
mod tested;
pub mod verdict;

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::missing_evidence::Severity;
pub use self::missing_evidence::{Ability, MissingEvidence};
pub use self::options::RunOptions;
pub use self::signature::{ErrorOrigin, FailureSignature};
pub use self::signature::{HistorySymptom, ID_LENGTH, WriteFate};
pub use self::story_kind::{COMMAND_SUFFIX, StoryKind, names_story_file};
pub use crate::faults::actions::ActionCounts;
pub use crate::support::is_default;
pub use crate::support::quotes::excerpt;
pub use crate::support::quotes::{ErrorCounts, ErrorSource, QuotedError};
pub(crate) use baseline::{
    Baseline, Capability, DiskUse, Measurement, RequestKind, RoleCounts, WorkingShare,
};
pub use clue::Clue;
pub use controls::{Answer, Controls, RehearsalPlan};
pub use defects::is_memory_error;
pub(crate) use details::{FailureDetails, SweptFault};
pub(crate) use doubt::{Doubt, Unrestarted};
pub use examination::RehearsalStep;
pub(crate) use examination::{Examination, RehearsalReport};
pub use exercised::{RunFeature, UsageCounts};
pub(crate) use experiment::Experiment;
pub use failure::Failure;
pub use failure::{StallCause, Tolerance};
pub use health::Health;
pub use kind::ViolationKind;
pub use lineage::RunOrigin;
pub use load_sample::RequestClass;
pub(crate) use load_sample::{Confidence, LoadSample};
pub use mask::{comparable_line, without_values};
pub use phase_costs::PhaseCosts;
pub use project::Project;
pub use remarks::{Remark, RemarkKind};
pub use result::RunResult;
pub use setting_rules::{SettingRules, pinning_options};
pub(crate) use stuck_node::StuckNode;
pub use symptoms::{ChildCommand, FailedTest, LaterPass, Symptoms, TestReport};
pub use tested::{Operations, Tested};

/// The name of the check that finds a run to have tested nothing.
pub const UNTESTED: &str = ViolationKind::Untested.name();

/// The name of the story of `stormglass exec`.
pub const EXEC: &str = "exec";

/// The verdict on one run, or on a campaign: the most severe of its runs.
///
/// Ordered by severity: a campaign in which one run was broken and another violated safety is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Verdict {
    /// Every claim held.
    #[serde(rename = "holds")]
    Holds,
    /// Inconclusive: the injected faults exceeded what the protocol tolerates, so a lack of progress proves nothing.
    #[serde(rename = "excused")]
    Excused,
    /// The run neither passes nor fails: evidence that a pass needs is missing, such as an answered read, or a limit
    /// was reached first, such as the checker's budget.
    #[serde(rename = "undecided")]
    Undecided,
    /// Something that must happen did not happen by its deadline.
    #[serde(rename = "liveness_violated")]
    Liveness,
    /// Something happened that must never happen.
    #[serde(rename = "safety_violated")]
    Safety,
    /// An error of Stormglass itself, or code under test that is not deterministic. Says nothing about the system.
    #[serde(rename = "broken")]
    Broken,
}

impl Verdict {
    /// Returns the exit code of the command: 0 holds, 1 safety, 2 liveness, 3 undecided, 70 broken.
    pub fn exit_code(self) -> u8 {
        match self {
            Verdict::Holds | Verdict::Excused => 0,
            Verdict::Safety => 1,
            Verdict::Liveness => 2,
            Verdict::Undecided => 3,
            Verdict::Broken => 70,
        }
    }

    /// Returns whether a person must look at the run. Such a run is saved as a finding.
    pub fn is_failure(self) -> bool {
        matches!(self, Verdict::Safety | Verdict::Liveness | Verdict::Broken)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Verdict::Holds => "holds",
            Verdict::Excused => "inconclusive",
            Verdict::Undecided => "undecided",
            Verdict::Liveness => "liveness violated",
            Verdict::Safety => "safety violated",
            Verdict::Broken => "broken",
        })
    }
}

/// A violated claim with its evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The name of the check that failed: `linearizable`, `always`, `invariant`, `panic`, `deadlock`,
    /// `converges`, `hang`, `abort`, … Use [`kind`](Self::kind) to branch on it.
    pub oracle: String,
    /// The claim, in a few words. It is the headline of the failure.
    pub claim: String,
    /// The evidence: one sentence, or a few lines, that a person can check.
    pub witness: String,
    /// The node on which it happened, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The file, line and column of a panic, or the lines at which a deadlock waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
}

impl Violation {
    #[doc(hidden)]
    pub fn is_of_history(&self) -> bool {
        matches!(self.kind(), ViolationKind::Linearizable | ViolationKind::History)
    }

    /// Creates a violation without a node and a place.
    pub fn new(oracle: &str, claim: impl Into<String>, witness: impl Into<String>) -> Violation {
        let (claim, witness) = (claim.into(), witness.into());
        Violation { oracle: oracle.into(), claim, witness, node: None, place: None }
    }

    /// Returns a string that identifies this violation within one build. It is the [portable
    /// signature](Self::portable_signature) plus the [place](Self::place), since two
    /// assertions may have the same message.
    pub fn signature(&self) -> String {
        match &self.place {
            Some(place) => format!("{} at {place}", self.portable_signature()),
            None => self.portable_signature(),
        }
    }

    /// Returns the part of the signature that stays the same when the code around the failure changes: the
    /// name of the check, and the claim with `#` for each number. A digit that follows a letter belongs to a
    /// name (`I4`) and stays; eight hexadecimal digits or more are a number.
    pub fn portable_signature(&self) -> String {
        self.masked_claim(SIGNATURE_CHARS)
    }

    /// Returns the portable signature with up to `length` characters of the claim.
    fn masked_claim(&self, length: usize) -> String {
        let mut signature = format!("{}: ", self.oracle);
        let mut before = ' ';
        for c in without_ids(&self.claim).chars().take(length) {
            // A digit of a name leaves `before` unchanged, so all digits of `I42` stay.
            let in_name = before.is_ascii_alphabetic();
            match c {
                '0'..='9' if before == '#' => {}
                '0'..='9' if !in_name => {
                    signature.push('#');
                    before = '#';
                }
                '0'..='9' => signature.push(c),
                _ => {
                    signature.push(if c == '\n' { ' ' } else { c });
                    before = c;
                }
            }
        }
        signature
    }
}

/// A signature has at most this many characters of its claim.
const SIGNATURE_CHARS: usize = 160;

/// Shortens each number to one digit, so that its length does not decide where a signature is cut.
fn with_short_numbers(claim: &str) -> String {
    let mut short = String::new();
    for part in without_ids(claim).split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        short.extend([if rest.len() < part.len() { "0" } else { "" }, rest]);
    }
    short
}

/// Replaces every long hexadecimal number, and every UUID, by `0`.
fn without_ids(text: &str) -> String {
    let is_in_word = |c: char| c.is_ascii_alphanumeric() || c == '-';
    let is_id = |word: &str| {
        let is_id_character = |c: char| c.is_ascii_hexdigit() || c == '-';
        word.len() >= 8 && word.chars().all(is_id_character) && word.contains(|c: char| c.is_ascii_digit())
    };
    let mut shorter = String::with_capacity(text.len());
    for part in text.split_inclusive(|c| !is_in_word(c)) {
        let word = part.trim_end_matches(|c| !is_in_word(c));
        shorter.extend([if is_id(word) { "0" } else { word }, &part[word.len()..]]);
    }
    shorter
}

/// Serializes a digest as a hexadecimal string: many JSON readers lose the low bits of numbers above 2^53.
pub mod hex {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub fn serialize<S: Serializer>(digest: &Option<u64>, to: S) -> Result<S::Ok, S::Error> {
        match digest {
            Some(digest) => to.serialize_str(&format!("{digest:#018x}")),
            None => to.serialize_none(),
        }
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
        let Some(text) = Option::<String>::deserialize(from)? else { return Ok(None) };
        let digits = text.strip_prefix("0x").unwrap_or(&text);
        u64::from_str_radix(digits, 16)
            .map(Some)
            .map_err(|_| D::Error::custom(format!("`{text}` is not a hex digest")))
    }
}

/// The number of times that each event occurred, by name.
pub type EventCounts = BTreeMap<String, u64>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_has_no_numbers() {
        let one = Violation::new("panic", "index 17 out of 4", "at a.rs:3");
        let two = Violation::new("panic", "index 9 out of 12", "at a.rs:3");
        let other = Violation::new("always", "index 9 out of 12", "");
        assert_eq!(one.signature(), "panic: index # out of #");
        assert_eq!(
            Violation::new("invariant", "I42 holds at 42", "").signature(),
            "invariant: I42 holds at #"
        );
        assert_eq!(one.signature(), two.signature());
        assert_ne!(two.signature(), other.signature());
        let lost = |id: &str| Violation::new("claim", format!("{id} is lost, of 3"), "").signature();
        assert_eq!(lost("3f2a9c1e-77b0-4d6c-9a51-0c6d5b1e8f42"), "claim: # is lost, of #");
        assert_eq!(lost("deadbeef01"), lost("12345678"));
        assert_eq!(lost("feedback"), "claim: feedback is lost, of #");
    }

    #[test]
    fn the_place_distinguishes_assertions_with_the_same_message() {
        let at = |place: &str| {
            let place = Some(place.to_owned());
            Violation { place, ..Violation::new("panic", "assertion `left == right` failed", "") }
        };
        assert_ne!(at("a.rs:3:5").signature(), at("a.rs:9:5").signature());
        assert_eq!(at("a.rs:3:5").signature(), "panic: assertion `left == right` failed at a.rs:3:5");
        assert_eq!(
            at("a.rs:3:5").portable_signature(),
            at("a.rs:9:5").portable_signature(),
            "a line may move"
        );
    }

    #[test]
    fn verdicts_are_ordered_by_gravity() {
        use Verdict::*;
        let worst = [Holds, Liveness, Safety, Excused].into_iter().max().unwrap();
        assert_eq!(worst, Safety);
        assert_eq!([Safety, Broken].into_iter().max().unwrap().exit_code(), 70);
    }
}
