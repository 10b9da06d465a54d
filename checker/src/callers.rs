//! Names the clients of a history that other code converts and checks.
//!
//! Such code numbers the clients as it likes, but keeps the times of the calls. So a client is identified by one of those.

use std::cell::RefCell;
use std::collections::BTreeMap;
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

/// The numbers that an export gives to clients. The client named `c3` is 3, and clients with other names follow the
/// highest such number. Without names, nothing changes.
pub(crate) struct Renumbering {
    numbers: BTreeMap<u64, u64>,
    /// The names, by the new numbers.
    pub(crate) names: ClientNames,
}

impl Renumbering {
    /// Takes the client and the time of each call.
    pub(crate) fn new(clients: &[u64], calls: &[u64]) -> Renumbering {
        let mut given = ClientNames::default();
        for (client, call) in clients.iter().zip(calls) {
            if let Some(name) = name_at(*call) {
                given.insert(*client, name);
            }
        }
        let mut numbers = BTreeMap::new();
        let mut names = ClientNames::default();
        let mut highest = given.iter().filter_map(|(_, name)| number_in(name)).max().unwrap_or(0);
        for client in clients.iter().filter(|_| !given.is_empty()) {
            numbers.entry(*client).or_insert_with(|| {
                let name = given.get(*client);
                let number =
                    name.and_then(number_in).filter(|it| names.get(*it).is_none()).unwrap_or(highest + 1);
                highest = highest.max(number);
                if let Some(name) = name {
                    names.insert(number, name);
                }
                number
            });
        }
        Renumbering { numbers, names }
    }

    pub(crate) fn number(&self, client: u64) -> u64 {
        self.numbers.get(&client).copied().unwrap_or(client)
    }
}

fn number_in(name: &str) -> Option<u64> {
    name.strip_prefix('c')?.parse::<u32>().ok().map(u64::from)
}
