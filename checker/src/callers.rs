//! Names the clients of a history that other code converts and checks.
//!
//! Such code numbers the clients as it likes, but keeps the times of the calls. So a client is identified by one of those.

use std::cell::RefCell;
use std::mem::ManuallyDrop;

use crate::client_names::ClientNames;
use crate::history::Operation;

type NameAt = Box<dyn Fn(u64) -> Option<String>>;

thread_local! {
    /// Without a destructor, a check registers nothing with its thread, which may be a simulated one.
    static NAME_AT: RefCell<ManuallyDrop<Option<NameAt>>> = const { RefCell::new(ManuallyDrop::new(None)) };
}

/// Restores the earlier names, also after a panic.
struct Restore(Option<NameAt>);

impl Drop for Restore {
    fn drop(&mut self) {
        NAME_AT.with_borrow_mut(|current| **current = self.0.take());
    }
}

/// Calls `checks`. Their explanations and exports name a client by `name_at`, which gets the time of one of its calls.
pub fn with_callers<T>(name_at: impl Fn(u64) -> Option<String> + 'static, checks: impl FnOnce() -> T) -> T {
    let _restore = Restore(NAME_AT.with_borrow_mut(|current| current.replace(Box::new(name_at))));
    checks()
}

pub(crate) fn name_at(call: u64) -> Option<String> {
    NAME_AT.with_borrow(|current| current.as_ref()?(call))
}

pub(crate) fn names<I, O>(history: &[Operation<I, O>]) -> ClientNames {
    let mut names = ClientNames::default();
    for operation in history {
        if let Some(name) = name_at(operation.call) {
            names.insert(operation.client, name);
        }
    }
    names
}

/// Puts the names into JSON lines, whose operations were called at these times. The client `c3` remains the number 3.
pub(crate) fn rename(lines: &str, calls: &[u64]) -> String {
    let renamed = |line: &str, call: u64| {
        let name = name_at(call)?;
        let number = name.strip_prefix('c').and_then(|digits| digits.parse::<u64>().ok());
        let number = number.filter(|number| format!("c{number}") == name);
        let mut fields: serde_json::Value = serde_json::from_str(line).ok()?;
        fields["client"] = number.map_or_else(|| name.into(), Into::into);
        Some(fields.to_string())
    };
    let line = |(line, call): (&str, &u64)| renamed(line, *call).unwrap_or_else(|| line.to_owned()) + "\n";
    lines.lines().zip(calls).map(line).collect()
}
