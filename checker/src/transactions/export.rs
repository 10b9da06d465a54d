//! Hands checked transactions to [`capture`](crate::export::capture).

use super::history::{Op, Transaction};
use super::level::Level;
use crate::export::{Export, note};

pub(super) fn note_transactions(history: &[Transaction], level: Level, is_violated: bool) {
    note(&|| {
        let mut lines = Vec::new();
        super::jsonl::write(&mut lines, history).expect("writing to memory cannot fail");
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
