//! The parts of a recorded operation that only a user's own model can interpret.

use crate::format::edn::Value;
use crate::format::is_absent;

/// What a file says about an operation besides the fields that the built-in checks use.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Details {
    /// The name of the operation in its original case.
    pub name: String,
    /// The additional fields of a line, or of the event that began the operation.
    pub fields: Vec<(Value, Value)>,
    /// The additional fields of the event that ended the operation.
    pub output_fields: Vec<(Value, Value)>,
}

impl Details {
    /// Collects the fields of `object` that have a value and are neither known nor ignored.
    pub(super) fn of(
        name: &str,
        object: &Value,
        is_known: impl Fn(&Value) -> bool,
        ignored: &[String],
    ) -> Box<Self> {
        let entries = if let Value::Map(entries) = object.untagged() { &entries[..] } else { &[] };
        let is_additional = |(field, value): &&(Value, Value)| {
            let spelled = field.spelled();
            !is_known(field) && !is_absent(&spelled, value) && !ignored.iter().any(|one| *one == spelled)
        };
        let fields = entries.iter().filter(is_additional).cloned().collect();
        Box::new(Self { name: name.to_owned(), fields, output_fields: Vec::new() })
    }
}
