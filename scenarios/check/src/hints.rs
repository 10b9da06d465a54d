//! Explanations for a violation other than a fault of the system: how the history was recorded or read.

use stormglass_checker::format::fields::{Fields, Lines};
use stormglass_checker::format::value::Value;
use stormglass_checker::{Counterexample, Operation};

use super::objects::File;

/// Returns the fields of an operation.
pub(super) fn fields<M: Lines>(operation: &Operation<M::Input, M::Output>) -> Fields {
    let mut fields = Fields::default();
    M::encode(&mut fields, &operation.input, operation.output());
    fields
}

/// Names the failed compare-and-sets on which a violation rests.
pub(super) fn failed_cas<M: Lines>(imported: &File<M>, found: &Counterexample) -> Option<String> {
    let failed = found.operations.iter().filter(|index| imported.failed_cas.contains(index));
    let lines: Vec<String> = failed.map(|index| imported.history.lines[*index].to_string()).collect();
    (!lines.is_empty()).then(|| {
        let lines = lines.join(", ");
        format!(
            "this rests on failed compare-and-sets having compared (line {lines}); by itself, :fail says that they did not \
             take place"
        )
    })
}

/// Offers `--missing-is-empty` if a read returned an empty value that nothing wrote.
pub(super) fn missing_is_empty<M: Lines>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    found: &Counterexample,
) -> Option<String> {
    let empty = Some(Value::from(""));
    let reads_empty = |index: &usize| {
        let fields = fields::<M>(&history[*index]);
        fields.output == empty && matches!(fields.op.as_str(), "get" | "read")
    };
    found.operations.iter().find(|index| reads_empty(index))?;
    let key = found.key.as_deref();
    let of_key = |operation: &&Operation<M::Input, M::Output>| model.key(&operation.input) == key;
    let is_written = history.iter().filter(of_key).any(|operation| fields::<M>(operation).value == empty);
    (!is_written).then(|| {
        "a read returned \"\", which nothing wrote; if the system returns \"\" for a missing key, check with --model kv \
         --missing-is-empty"
            .to_owned()
    })
}
