//! Converts the JSON lines that a client program prints into operations for the checker, and into text for the trace.
//!
//! Only the front ends call this module. It is here because it runs for every operation, and the profile `command`
//! optimises this crate but not theirs.

mod line;

use stormglass_checker::workloads::Operation;
use stormglass_harness::internal::history::line::{LONG_NUMBER, answered, call, name_of, without_answer};
use stormglass_harness::internal::history::{CheckRules, Producer};

use crate::CheckSpec;

pub use self::line::{
    Fields, Line, Role, as_checked, error_text, is_empty, looks_like_answer, requested_steps, with_answer,
};

pub struct Decoder {
    check: &'static CheckSpec,
    pub rules: CheckRules,
}

pub struct Described {
    pub operation: Operation,
    pub text: String,
}

impl Decoder {
    pub fn new(check: &'static CheckSpec) -> Decoder {
        Decoder { check, rules: check.rules(Producer::StoryFile) }
    }

    pub fn call(&self, fields: &Fields) -> Described {
        let fields = without_answer(&as_checked(fields));
        let operation = call(&fields);
        // The model may be unable to read a call, because the answer can supply more arguments.
        let text = self.in_words(&operation).ok().flatten().unwrap_or_else(|| describe(&fields));
        Described { operation, text }
    }

    /// Decodes the fields of a call and its answer, if they are valid.
    pub fn answered(&self, fields: &Fields) -> Result<Described, String> {
        let fields = as_checked(fields);
        let operation = answered(&fields);
        let text = if self.rules.validate(&operation)? { None } else { self.in_words(&operation)? };
        if operation.f == "read" && !fields.contains_key("output") {
            return Err("expected \"output\", what the read has returned".to_owned());
        }
        Ok(Described { operation, text: text.unwrap_or_else(|| describe(&fields)) })
    }

    fn in_words(&self, operation: &Operation) -> Result<Option<String>, String> {
        self.check.describe(&self.rules, operation).map_err(|error| error.to_string())
    }
}

/// Describes an operation from its raw fields, without the model's help, as in `read x = 1`.
fn describe(fields: &Fields) -> String {
    let arguments =
        ["key", "from", "to", "value", "amount", "txn"].iter().filter_map(|name| fields.get(*name));
    let answers = ["output", "ok", "result"].iter().filter_map(|name| fields.get(*name));
    let parts = arguments.map(|value| format!(" {value}")).chain(answers.map(|value| format!(" = {value}")));
    (name_of(fields) + &parts.collect::<String>())
        .chars()
        .filter(|c| !['"', LONG_NUMBER].contains(c))
        .take(300)
        .collect()
}
