//! Defines the signature of a failure (`identity` in JSON), which decides whether two runs failed in the same way. Used
//! throughout the harness.
//!
//! A front end that knows details, such as the names of the failed tests, attaches signatures to a violation. Otherwise
//! the signature is the name of the check plus its claim. A signature's *key* is the beginning of its failure's key.

use serde::{Deserialize, Serialize};

use super::mask::{Masking, without_numbered_names};
use super::{Verdict, Violation, ViolationKind, code_site};
use crate::support::LogLevel;
use crate::support::inputs::hash_text;

/// The number of hexadecimal digits of an id.
pub const ID_LENGTH: usize = 10;

pub(super) fn id_of(key: &str) -> String {
    format!("{:.ID_LENGTH$}", hash_text(key.as_bytes()))
}

/// One way in which a run failed. A role is the name of a group of nodes, such as `db` for `db2`.
///
/// Messages are stored as the program printed them, so compare signatures by [`key`](Self::key).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[doc(hidden)]
pub enum FailureSignature {
    /// A program exited when it should not have, or with an error.
    Exit {
        role: String,
        code: i32,
        #[serde(flatten)]
        origin: ErrorOrigin,
    },
    /// A signal ended a program.
    Signal {
        role: String,
        signal: i32,
        #[serde(flatten)]
        origin: ErrorOrigin,
    },
    /// A sanitizer or a race detector reported an error. The message in `origin` is the kind of error.
    Sanitizer {
        role: String,
        detector: String,
        #[serde(flatten)]
        origin: ErrorOrigin,
    },
    /// A node did not complete its initialisation handshake.
    NotInitialized,
    /// A test runner reported a failed test.
    Test {
        role: String,
        name: String,
        /// The text of the test's failed assertion. It is ignored when signatures are compared.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        assertion: Option<String>,
        /// Whether `name` certainly comes from a test runner, so that numbers in it are not values.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        has_exact_name: bool,
        /// The parts of the assertion or exception that are compared.
        #[serde(default, skip_serializing_if = "ErrorOrigin::is_empty")]
        cause: ErrorOrigin,
    },
    /// A test runner has failures that its output does not name, or it ended before its summary.
    Unexplained { role: String },
    /// An assertion in a program failed. The message is a constant, so even its numbers are compared.
    Assertion { message: String },
    /// The history has an anomaly of this class.
    Anomaly {
        class: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        fate: Option<WriteFate>,
    },
    /// The history is not linearizable, and shows this symptom.
    History {
        symptom: HistorySymptom,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        fate: Option<WriteFate>,
    },
    /// The history breaks a rule that has neither symptoms nor classes: a consistency level, or a rule of scans.
    Rule { key: String },
    /// A role did not do what `claim` expects of it in time, or did not recover from the faults.
    Stall {
        claim: String,
        role: String,
        /// The last error that the stuck program printed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error: Option<String>,
        /// Without an error, the [`ErrorOrigin::last_line`] of a program that keeps exiting.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        last_line: Option<String>,
        /// The operation that keeps failing with `error`. It is ignored when signatures are compared.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        operation: Option<String>,
        /// A further stall that this one has caused, and stands for.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        superseded: Option<Box<FailureSignature>>,
    },
    /// Any other violation.
    Check { verdict: Verdict, violation: Violation },
}

/// A way in which a history is not linearizable, the most serious first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HistorySymptom {
    /// A read returned something that no client had written.
    NeverWritten,
    /// The final reads of a key all miss an acknowledged write.
    Lost,
    /// The final reads of a key all miss an unacknowledged write that an earlier read had returned.
    Undone,
    /// Any other read misses a write that was acknowledged or read.
    Stale,
    /// No value is missing or invented, but writes took effect twice or in no consistent order.
    Misordered,
}

/// What the disks of the servers show about a write that a read lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WriteFate {
    /// A power loss has dropped it.
    Dropped,
    /// Only a minority of the replicas had written it when it was acknowledged, such as a former leader.
    Minority,
    /// It was written, and no power loss has dropped it.
    Written,
    /// The same for a deletion, so that an old value is back.
    Revived,
}

impl WriteFate {
    pub fn sentence(self) -> &'static str {
        match self {
            Self::Dropped => "a power loss dropped it",
            Self::Minority => "only a minority had written it",
            Self::Written => "it had reached a disk",
            Self::Revived => "a deleted value is back",
        }
    }

    /// Returns the end of a key, which is part of the failure's id, and so must not change.
    fn suffix(fate: Option<Self>) -> &'static str {
        match fate {
            None => "",
            Some(Self::Dropped) => " (dropped)",
            Some(Self::Minority) => " (minority)",
            Some(Self::Written) => " (written)",
            Some(Self::Revived) => " (revived)",
        }
    }
}

impl HistorySymptom {
    pub fn sentence(self) -> &'static str {
        match self {
            HistorySymptom::NeverWritten => "a read returned what was never written",
            HistorySymptom::Lost => "an acknowledged write is lost at the final read",
            HistorySymptom::Undone => "a write that had been read is lost at the final read",
            HistorySymptom::Stale => "a read is stale",
            HistorySymptom::Misordered => "no order explains all answers",
        }
    }

    /// Returns the name that is part of the failure's id, and so must not change.
    pub(crate) fn name(self) -> &'static str {
        match self {
            HistorySymptom::NeverWritten => "never written",
            HistorySymptom::Lost => "lost",
            HistorySymptom::Undone => "undone",
            HistorySymptom::Stale => "stale",
            HistorySymptom::Misordered => "misordered",
        }
    }
}

impl FailureSignature {
    /// Returns the string by which signatures are compared. It lacks the place in the source code.
    ///
    /// Campaign results store keys, and users commit hashes of them, so the format must not change.
    pub fn key(&self) -> String {
        self.key_with(Masking::MESSAGE)
    }

    fn key_with(&self, masking: Masking) -> String {
        let mask = &|text: &str| masking.message(text);
        let without_operands = &|text: &str| masking.operands(text);
        let without_values = &|text: &str| masking.values(text);
        match self {
            Self::Exit { role, code, origin } => {
                format!("exit {code}: {role}{}", origin.key(mask))
            }
            Self::Signal { role, signal, origin } => {
                format!("signal {signal}: {role}{}", origin.key(mask))
            }
            // A name that looks like a sentence may be a script's error, such as `FAIL: order 17 is lost`.
            Self::Test { role, name, cause, has_exact_name: false, .. }
                if name.contains(' ') && !name.starts_with("test") && !name.contains("::") =>
            {
                format!("test: {role}: {}{}", without_values(name), cause.key(without_operands))
            }
            Self::Test { role, name, cause, .. } => {
                format!("test: {role}: {name}{}", cause.key(without_operands))
            }
            Self::Sanitizer { role, detector, origin } => {
                format!("{detector}: {role}{}", origin.key(without_values))
            }
            Self::Unexplained { role } => format!("unexplained: {role}"),
            Self::Assertion { message } => format!("claim: {message}"),
            Self::NotInitialized => "not initialized".to_owned(),
            Self::Anomaly { class, fate } => format!("anomaly: {class}{}", WriteFate::suffix(*fate)),
            Self::History { symptom, fate } => {
                format!(
                    "linearizable: the history is linearizable: {}{}",
                    symptom.name(),
                    WriteFate::suffix(*fate)
                )
            }
            Self::Rule { key } => key.clone(),
            Self::Stall { claim, role, error, last_line, .. } => {
                let error = error.as_deref().or(last_line.as_deref()).unwrap_or_default();
                // Where an excerpt ends depends on the lengths of its numbers.
                let masking = if error.ends_with('…') { Masking::SHORT } else { masking };
                format!("stall: {claim}: {role}: {}", masking.message(error))
            }
            Self::Check { verdict, violation } => match (verdict, violation.kind()) {
                // The suffix tells a check that ran out of budget from one that failed.
                (Verdict::Undecided, ViolationKind::Linearizable | ViolationKind::History) => {
                    format!("{} (undecided)", violation.signature())
                }
                _ => comparable(violation).masked_claim(masking.length),
            },
        }
    }

    /// Returns the signature that this failure would have if the program had printed nothing.
    pub(crate) fn without_message(mut self) -> Self {
        if let Self::Exit { origin, .. } | Self::Signal { origin, .. } = &mut self {
            *origin = ErrorOrigin { frames: std::mem::take(&mut origin.frames), ..ErrorOrigin::default() };
        } else if let Self::Stall { error, last_line, .. } = &mut self {
            *error = None;
            *last_line = None;
        }
        self
    }

    /// Returns the signatures that this failure has where its cause is unknown: in a history from a real cluster, and
    /// in findings and known failures that were stored without causes.
    pub(crate) fn without_cause(&self) -> Vec<Self> {
        use HistorySymptom::{Lost, Stale, Undone};
        let of_history = |symptom| Self::History { symptom, fate: None };
        match self {
            // A loss stands for the milder symptoms of its cause.
            Self::History { symptom: Lost, fate: Some(_) } => [Lost, Undone, Stale].map(of_history).into(),
            Self::History { symptom: Undone, fate: Some(_) } => [Undone, Stale].map(of_history).into(),
            Self::History { symptom, fate: Some(_) } => vec![of_history(*symptom)],
            Self::Anomaly { class, fate: Some(_) } => {
                vec![Self::Anomaly { class: class.clone(), fate: None }]
            }
            Self::Stall { error: Some(text), .. } | Self::Stall { last_line: Some(text), .. } => {
                // Stored files have only the last of several lines.
                let mut of_last_line = self.clone();
                if let Self::Stall { error, .. } = &mut of_last_line {
                    *error = text.rsplit(" | ").next().map(str::to_owned);
                }
                [self.clone().without_message(), of_last_line]
                    .into_iter()
                    .filter(|it| it.key() != self.key())
                    .collect()
            }
            // They lack a message whose first word, such as "log", looks like a level.
            Self::Exit { origin, .. } | Self::Signal { origin, .. }
                if (origin.message.iter().chain(&origin.last_line))
                    .filter_map(|text| LogLevel::named(text.split(' ').next()?))
                    .any(|level| level <= LogLevel::Info) =>
            {
                vec![self.clone().without_message()]
            }
            _ => Vec::new(),
        }
    }

    /// Returns whether it says that the final reads lack a write.
    pub(crate) fn is_loss(&self) -> bool {
        match self {
            Self::History { symptom, .. } => matches!(symptom, HistorySymptom::Lost | HistorySymptom::Undone),
            Self::Anomaly { class, .. } => class == stormglass_checker::workloads::Kind::Lost.name(),
            _ => false,
        }
    }

    /// Returns the next of the stalls that this one stands for.
    pub(super) fn effect(&self) -> Option<Self> {
        match self {
            Self::Stall { superseded, .. } => superseded.as_deref().cloned(),
            _ => None,
        }
    }

    pub(super) fn origin(&self) -> Option<&ErrorOrigin> {
        match self {
            Self::Exit { origin, .. }
            | Self::Signal { origin, .. }
            | Self::Sanitizer { origin, .. }
            | Self::Test { cause: origin, .. } => Some(origin),
            _ => None,
        }
    }

    pub(super) fn origin_mut(&mut self) -> Option<&mut ErrorOrigin> {
        match self {
            Self::Exit { origin, .. }
            | Self::Signal { origin, .. }
            | Self::Sanitizer { origin, .. }
            | Self::Test { cause: origin, .. } => Some(origin),
            _ => None,
        }
    }

    /// Returns the key in older stored files, which cut messages short.
    pub fn former_key(&self) -> String {
        self.key_with(Masking::SHORT)
    }

    /// Returns the id in older files of known failures. Different bugs may share it, so it marks no failure as known.
    pub(super) fn former_id(&self) -> String {
        let key = self.former_key();
        let Self::Check { violation: violation @ Violation { place: Some(place), .. }, .. } = self else {
            return id_of(&key);
        };
        let file = code_site::file_of(place);
        let at = match violation.kind() {
            ViolationKind::Deadlock => place,
            _ if file.starts_with('/') => file.rsplit_once("/src/").map_or(file, |(_, rest)| rest),
            _ => file,
        };
        id_of(&format!("{key} at {at}"))
    }
}

/// Returns a violation without the parts of a panic's message that differ from run to run.
fn comparable(violation: &Violation) -> Violation {
    let mut violation = violation.clone();
    if violation.kind() == ViolationKind::Panic && violation.place.is_some() {
        violation.claim = without_numbered_names(&violation.claim);
        if violation.claim.len() > super::SIGNATURE_CHARS {
            violation.claim = super::with_short_numbers(&violation.claim);
        }
    }
    violation
}

/// The error message and stack frames that show why a program ended or a test failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ErrorOrigin {
    /// The program's panic message, exception, failed assertion or last error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Without a message, the warning or complaint that the program printed just before its exit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_line: Option<String>,
    /// The functions at the top of the program's stack, innermost first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub frames: Vec<String>,
    /// A second message that may be the real reason, such as the exception that was being handled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
    /// The source code of a failed assertion. It is compared exactly.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub statement: Option<String>,
    /// The file, line and column of a Rust panic or a JavaScript assertion. It is not part of a signature's key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
    /// Stored findings may have this key. It is carried along, and never read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub superseded: Option<Box<ErrorOrigin>>,
}

impl ErrorOrigin {
    /// Returns an origin that has only a message.
    pub fn of(message: impl Into<String>) -> Self {
        Self { message: Some(message.into()), ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the origin's part of a key. `mask` removes the values from a message.
    pub(super) fn key(&self, mask: &dyn Fn(&str) -> String) -> String {
        let frames = self.frames.iter().map(|function| format!(" < {function}"));
        let message =
            self.message.iter().chain(&self.last_line).map(|message| format!(": {}", mask(message)));
        let context = self.context.iter().map(|context| format!(" ({})", mask(context)));
        let statement = self.statement.iter().map(|statement| format!(" at `{statement}`"));
        frames.chain(message).chain(context).chain(statement).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::{Failure, Tolerance};

    fn panic(message: &str, place: &str) -> Failure {
        let violation = Violation { place: Some(place.into()), ..Violation::new("panic", message, "") };
        Failure::new(Verdict::Safety, violation)
    }

    #[test]
    fn one_assertion_is_one_failure_whatever_it_names() {
        let id = |message: &str| panic(message, "a.rs:1:1").id();
        assert_eq!(id("T7-N2 of node1 is stale"), id("T1234-N3 of node2 is stale"));
        for count in [20, 200] {
            let [one, other] = [9, 1234].map(|index| format!("index: {index}, ").repeat(count));
            assert_eq!(id(&one), id(&other));
        }
        for constant in ["I4 is violated", "SAFE2: no", "assertion failed: x1 > 0", "a u64, 7 Utf8Error"] {
            let violation = panic(constant, "a.rs:1:1").violation;
            assert_eq!(comparable(&violation), violation);
        }
    }

    #[test]
    fn the_end_of_a_long_message_counts() {
        let [one, other] = ["lost", "torn"].map(|end| panic(&("word ".repeat(40) + end), "a.rs:1:1"));
        assert_ne!(one.id(), other.id());
        assert_eq!(one.identity.former_id(), other.identity.former_id());
    }

    #[test]
    fn without_its_source_the_id_of_a_deadlock_has_its_lines() {
        let id_at = |place: Option<&str>| {
            let violation = Violation::new("deadlock", "something can still happen", "");
            Failure::new(Verdict::Liveness, Violation { place: place.map(str::to_owned), ..violation })
                .with_code()
                .id()
        };
        assert_eq!(
            id_at(Some("a.rs:3; a.rs:5")),
            id_of("deadlock: something can still happen at a.rs:3; a.rs:5")
        );
        // A stored finding may lack the lines.
        assert_eq!(id_at(None), id_of("deadlock: something can still happen"));
    }

    #[test]
    fn without_its_source_the_id_of_a_panic_has_its_line_but_not_its_host() {
        let at = |place| panic("lost 3", place).with_code();
        assert_ne!(at("src/a.rs:3:5").id(), at("src/a.rs:9:5").id());
        assert!(at("src/a.rs:3:5").advice_on_id().unwrap().contains("the source of src/a.rs was not found"));
        assert_eq!(at("/me/dep/src/a.rs:3:5").id(), at("/ci/dep/src/a.rs:3:5").id());
        assert_eq!(
            at("/rustc/1/library/core/src/a.rs:3:5").id(),
            at("/rustc/2/library/core/src/a.rs:9:5").id()
        );
        assert_eq!(at("src/a.rs:3:5").identity.former_id(), id_of("panic: lost # at src/a.rs"));
        // A finding from a host with the source matches a run without it, and the other way round.
        let mut named = at("src/a.rs:9:5");
        named.details.code = Some("fn a".into());
        assert!(named.recurs_as(&at("src/a.rs:3:5"), Tolerance::OtherBuild));
        assert!(at("src/a.rs:3:5").recurs_as(&named, Tolerance::OtherBuild));
    }
}
