//! Captures the history that other code checks, as JSON lines.
//!
//! A story converts its history and calls the checker in a function of its own, so only the checker sees the result of
//! that conversion.

use crate::format::fields::{Fields, Lines};
use crate::history::Operation;
use crate::model::Model;
use crate::transactions::{self, Level, Op, Transaction};
use serde_json::json;
use std::cell::RefCell;

/// A history that was checked.
pub struct Export {
    /// The arguments with which `stormglass check` repeats the check; `None` if the model is not built in.
    pub arguments: Option<Vec<String>>,
    /// One line for each operation.
    pub lines: String,
    /// The time at which each operation was called.
    pub calls: Vec<u64>,
    is_violated: bool,
}

/// How the operations of a built-in model are written.
pub struct LineFormat<M: Model> {
    arguments: Vec<String>,
    encode: fn(&mut Fields, &M::Input, Option<&M::Output>),
}

impl<M: Lines> LineFormat<M> {
    pub(crate) fn new(model: &str, option: Option<String>) -> Self {
        let arguments = ["--model".to_owned(), model.to_owned()].into_iter().chain(option).collect();
        Self { arguments, encode: M::encode }
    }
}

thread_local! {
    /// The histories that each active call of [`capture`] has seen. Without a destructor, a check registers nothing
    /// with its thread, which may be a simulated one.
    static CAPTURED: RefCell<std::mem::ManuallyDrop<Vec<Vec<Export>>>> =
        const { RefCell::new(std::mem::ManuallyDrop::new(Vec::new())) };
}

/// Calls `checks`. Of the histories that it checks, returns the longest violated one, or else the longest.
pub fn capture(checks: impl FnOnce()) -> Option<Export> {
    CAPTURED.with_borrow_mut(|captures| captures.push(Vec::new()));
    checks();
    let histories = CAPTURED.with_borrow_mut(|captures| captures.pop())?;
    histories.into_iter().max_by_key(|it| (it.is_violated, it.calls.len()))
}

fn note(export: &dyn Fn() -> Export) {
    if CAPTURED.with_borrow(|captures| !captures.is_empty()) {
        let export = export();
        CAPTURED.with_borrow_mut(|captures| captures.last_mut().map(|histories| histories.push(export)));
    }
}

pub(crate) fn note_operations<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    is_violated: bool,
) {
    note(&|| {
        let format = model.line_format();
        let line = |operation: &Operation<M::Input, M::Output>| {
            let mut fields = Fields {
                client: Some(operation.client),
                call: Some(operation.call),
                ret: operation.returned_at(),
                ..Fields::default()
            };
            if let Some(format) = &format {
                (format.encode)(&mut fields, &operation.input, operation.output());
            } else {
                fields.op = model.describe(&operation.input, None).verb.into();
                fields.key = model.key(&operation.input).map(str::to_owned);
                fields.value = Some(format!("{:?}", operation.input).as_str().into());
                fields.output = operation.output().map(|output| format!("{output:?}").as_str().into());
            }
            line_of(&fields)
        };
        let lines = history.iter().map(line).collect();
        let calls = history.iter().map(|it| it.call).collect();
        Export { arguments: format.map(|it| it.arguments), lines, calls, is_violated }
    });
}

fn line_of(fields: &Fields) -> String {
    format!("{}\n", json!(fields))
}

pub(crate) fn note_transactions(history: &[Transaction], level: Level, is_violated: bool) {
    note(&|| {
        let mut lines = Vec::new();
        transactions::jsonl::write(&mut lines, history).expect("writing to memory cannot fail");
        let has_registers = history.iter().flat_map(|it| &it.ops).any(|op| matches!(op, Op::Write { .. }));
        let model = if has_registers { "rw-register" } else { "list-append" };
        Export {
            arguments: Some(["--model", model, "--level", level.name()].map(str::to_owned).into()),
            lines: String::from_utf8_lossy(&lines).into_owned(),
            calls: history.iter().map(|it| it.call).collect(),
            is_violated,
        }
    });
}
