//! Recognises the passing histories that could not have shown a violation. They are undecided.

use std::collections::BTreeSet;

use stormglass_checker::models::{
    append_list, bank, bounded_queue, cas_register, counter, kv, queue, register, set,
};
use stormglass_checker::{Model, Operation};

use super::any_model::{AnyModel, Input, Output};

/// The times of a history with fewer completed operations than this may look wrong by chance.
const MIN_ANSWERS: usize = 10;

/// If every return is this many times its call, they have different units. Adjacent units differ by 1,000.
const UNIT_FACTOR: u64 = 500;

pub(super) const NO_READ: &str = "no read was answered, so nothing was checked";
pub(super) const KEYS_UNREAD: &str = "no key that was written is ever read, so lost writes cannot show";

pub(super) enum Weakness {
    NoRead,
    WrittenKeysUnread,
    WritesUnread,
    MixedUnits,
    /// A correct recording can look like this too, so it only gets a warning.
    AllOverlap,
}

impl Weakness {
    /// Examines a history. Its times matter only if it `is_timed`.
    pub(super) fn of(model: &AnyModel, history: &[Operation<Input, Output>], is_timed: bool) -> Option<Self> {
        let answered =
            || history.iter().filter_map(|operation| Some((operation, operation.returned.as_ref()?)));
        let (mut read, mut written) = (BTreeSet::new(), BTreeSet::new());
        for (operation, reply) in answered() {
            let key = model.key(&operation.input);
            read.extend((!is_bare(&reply.output)).then_some(key));
            written.extend((!model.read_only(&operation.input, Some(&reply.output))).then_some(key));
            if read.contains(&key) && written.contains(&key) {
                break;
            }
        }
        if read.is_empty() {
            return Some(Self::NoRead);
        } else if !written.is_empty() && read.is_disjoint(&written) {
            return Some(Self::WrittenKeysUnread);
        }
        let writes = || {
            history.iter().filter(|it| !model.read_only(&it.input, it.returned.as_ref().map(|it| &it.output)))
        };
        let reads = || answered().filter(|(_, reply)| !is_bare(&reply.output)).map(|(_, reply)| reply);
        if writes().nth(MIN_ANSWERS - 1).is_some() {
            let (first_write, first_read) = (writes().map(|it| it.call).min()?, reads().next()?);
            if is_timed && reads().all(|reply| reply.at < first_write)
                || written.is_empty() && reads().all(|reply| reply.output == first_read.output)
            {
                return Some(Self::WritesUnread);
            }
        }
        answered().nth(MIN_ANSWERS - 1).filter(|_| is_timed)?;
        let first_return = answered().map(|(_, reply)| reply.at).min()?;
        let latest_call = answered().map(|(operation, _)| operation.call).max()?;
        let has_mixed_units = answered().all(|(operation, reply)| {
            reply.at.checked_div(operation.call).is_none_or(|it| it >= UNIT_FACTOR)
        }) && answered().any(|(operation, _)| operation.call > MIN_ANSWERS as u64 * 10);
        if has_mixed_units {
            Some(Self::MixedUnits)
        } else {
            (latest_call < first_return).then_some(Self::AllOverlap)
        }
    }

    /// Returns why the history is undecided, if it is.
    pub(super) fn missing_evidence(&self) -> Option<&'static str> {
        match self {
            Self::NoRead => Some(NO_READ),
            Self::WrittenKeysUnread => Some(KEYS_UNREAD),
            Self::WritesUnread => {
                Some("no read follows a write that is known to have happened, so lost writes cannot show")
            }
            Self::MixedUnits => {
                Some("calls and returns seem to have different units, so stale reads cannot show")
            }
            Self::AllOverlap => None,
        }
    }
}

/// Returns whether a reply only acknowledges, and so fits any state. That of a lock shows that it was free.
fn is_bare(output: &Output) -> bool {
    matches!(
        output,
        Output::Register(register::Output::Done)
            | Output::CasRegister(cas_register::Output::Done)
            | Output::Kv(kv::Output::Done)
            | Output::AppendList(append_list::Output::Done)
            | Output::Set(set::Output::Done)
            | Output::Counter(counter::Output::Done)
            | Output::Bank(bank::Output::Done)
            | Output::Queue(queue::Output::Done)
            | Output::BoundedQueue(bounded_queue::Output::Served(queue::Output::Done))
            | Output::Stack(queue::Output::Done)
            | Output::PriorityQueue(queue::Output::Done)
    )
}
