//! What tells apart failures that have one signature: the code of a panic, the output of a check, the fault of a sweep.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::mask::Masking;

/// The parts of a failure's key that its signature lacks. Stored failures may have none.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailureDetails {
    /// The function and the expression of a panic, or of each wait of a deadlock. They take the place of its lines.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<String>,
    /// The refused call, or the name of a property of which the claim has only a part.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    /// The lines that a program has printed, if they say more than the message of its signature.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
    /// Whether `output` is that of a check, a setup or a repair.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_of_script: bool,
    /// Whether the script also prints `output` when it passes, so that it gives no reason.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_usual: bool,
    /// The folder of the project, if the signature's message names it. The key has `.` in its place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) folder: Option<String>,
    /// The last programs that it has started, if it has printed no reason after them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub child: Option<String>,
    /// A hash of their arguments, which may hold secrets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) arguments: Option<String>,
    /// The kind of the fault with which a sweep has caused the failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
    /// Where that fault has struck, if the failure is silent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) site: Option<String>,
}

/// The fault that a sweep has injected into a run.
#[derive(Clone, Debug)]
pub(crate) struct SweptFault {
    /// The name of its kind in story files.
    pub(crate) kind: String,
    /// It is `None` in the run without a fault.
    pub(crate) site: Option<String>,
}

impl FailureDetails {
    /// Returns the end of a key, which follows the output. Users commit hashes of keys, so the format must not change.
    pub(super) fn key(&self) -> String {
        let mut key = String::new();
        for (label, text) in [
            ("code", &self.code),
            ("name", &self.name),
            ("child", &self.child),
            ("arguments", &self.arguments),
            ("fault", &self.fault),
            ("site", &self.site),
        ] {
            key.extend(text.iter().flat_map(|text| ["; ", label, ": ", text]));
        }
        key
    }

    /// Sorts the lines, since the order of a check's complaints may depend on the seed.
    pub(super) fn masked_output(&self) -> Option<String> {
        let masking = if self.is_of_script { Masking::CHECK } else { Masking::OUTPUT };
        let lines: BTreeSet<_> = self.output.iter().map(|line| masking.line(line)).collect();
        (!lines.is_empty()).then(|| Vec::from_iter(lines).join(" | "))
    }

    /// Returns whether a failure with the details `later` can be this one in another build. A detail that only one of
    /// them has is ignored. So are `site` and `child`, because an edit of the program may change them.
    pub(super) fn agree_with(&self, later: &Self, compares_output: bool) -> bool {
        let agree =
            |own: &Option<String>, other: &Option<String>| own.is_none() || other.is_none() || own == other;
        agree(&self.code, &later.code)
            && agree(&self.name, &later.name)
            && agree(&self.fault, &later.fault)
            && (!compares_output || self.output.is_empty() || self.masked_output() == later.masked_output())
    }
}
