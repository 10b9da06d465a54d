//! What queues, stacks and priority queues have in common: elements go in, and come out one at a time.

use super::{Text, shown};
use crate::model::Phrase;
use rustc_hash::FxHashSet;

/// The answer of a queue, a stack or a priority queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The element was added.
    Done,
    /// The element that was taken out; `None` if there was none.
    Taken(Option<Text>),
}

/// Returns for each operation of unknown outcome whether it may be needed to explain the replies. `inserted`
/// are the elements that these operations add, `None` for those that take one out.
///
/// An element that no reply shows stays in permanently, with everything behind or below it, or went to a
/// removal of unknown outcome, which is then not needed either. Without the reply to a removal nothing is
/// seen at all.
pub(super) fn needed<'a>(
    inserted: impl Iterator<Item = Option<&'a Text>>,
    outputs: impl Iterator<Item = Option<&'a Output>>,
) -> Vec<bool> {
    let taken = outputs.filter_map(|output| match output {
        Some(Output::Taken(taken)) => Some(taken.as_ref()),
        _ => None,
    });
    let taken: FxHashSet<Option<&Text>> = taken.collect();
    let is_needed = |element: Option<&Text>| match element {
        Some(element) => taken.contains(&Some(element)),
        None => !taken.is_empty(),
    };
    inserted.map(is_needed).collect()
}

/// Describes the removal of an element from `key`.
pub(super) fn removal(verb: &'static str, past: &'static str, key: &Text, output: Option<&Output>) -> Phrase {
    let key = shown(Some(key));
    let rest = match output {
        Some(Output::Taken(taken)) => format!("{} from {key}", shown(taken.as_ref())),
        _ => format!("from {key}"),
    };
    Phrase { verb, past, rest }
}
