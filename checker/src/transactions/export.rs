//! Hands checked transactions to [`capture`](crate::export::capture).

use super::history::{Op, Transaction};
use super::level::Level;
use crate::callers::Renumbering;
use crate::export::{Export, note};

pub(super) fn note_transactions(history: &[Transaction], level: Level, is_violated: bool) {
    note(&|| {
        let calls = Vec::from_iter(history.iter().map(|it| it.call));
        let clients = Renumbering::new(&Vec::from_iter(history.iter().map(|it| it.client)), &calls);
        let renumbered = Vec::from_iter(
            history.iter().map(|it| Transaction { client: clients.number(it.client), ..it.clone() }),
        );
        let mut lines = Vec::new();
        super::jsonl::write(&mut lines, &renumbered).expect("writing to memory cannot fail");
        let has_registers = history.iter().flat_map(|it| &it.ops).any(|op| matches!(op, Op::Write { .. }));
        let model = if has_registers { "rw-register" } else { "list-append" };
        Export {
            arguments: Some(["--model", model, "--level", level.name()].map(str::to_owned).into()),
            lines: String::from_utf8_lossy(&lines).into_owned(),
            calls,
            clients: clients.names,
            is_violated,
        }
    });
}
