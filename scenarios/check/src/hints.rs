//! Hints about how a history was recorded or read: what else may explain a violation, and what makes a search hard.

use std::collections::BTreeSet;

use stormglass_checker::format::fields::{Fields, Lines};
use stormglass_checker::format::value::Value;
use stormglass_checker::{Counterexample, Operation, Role};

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

/// Names those of the usual reasons for a long search that the operations of this key have.
pub(super) fn easier<M: Lines>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    key: Option<&str>,
) -> Option<String> {
    let of_key = || history.iter().filter(|operation| model.key(&operation.input) == key);
    let mut values = BTreeSet::new();
    let has_repeats = of_key().any(|operation| match model.role(&operation.input, None) {
        Role::Write(Some(value))
        | Role::Swap { to: Some(value), .. }
        | Role::Append { token: value, .. }
        | Role::AppendElement(value)
        | Role::Enqueue(value)
        | Role::Push(value)
        | Role::Insert { value, .. } => !values.insert(value),
        _ => false,
    });
    let mut times = Vec::from_iter(of_key().filter_map(|it| Some((it.call, it.returned_at()?))));
    times.sort_unstable();
    let has_overlaps = times.windows(2).any(|pair| pair[1].0 <= pair[0].1);
    let has_unknown = of_key().any(|it| it.returned.is_none() && !model.read_only(&it.input, None));
    let remedies = [
        has_repeats.then_some("unique values"),
        has_overlaps.then_some("fewer concurrent clients"),
        has_unknown.then_some("fewer unknown outcomes"),
    ];
    let remedies = Vec::from_iter(remedies.into_iter().flatten());
    (!remedies.is_empty()).then(|| format!("A search is easier with {}.", remedies.join(", or ")))
}
