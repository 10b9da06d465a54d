//! Warns about passing histories that are too weak to reveal most violations.

use std::collections::BTreeSet;

use stormglass_checker::{Model, Operation};

/// A history with fewer completed operations than this gets no warning, because it may look weak by
/// chance.
const MIN_ANSWERS: usize = 10;

/// Returns a warning if the way in which a history was recorded would hide most violations.
pub(super) fn warning<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
) -> Option<&'static str> {
    let answered = || history.iter().filter(|operation| operation.returned.is_some());
    answered().nth(MIN_ANSWERS - 1)?;
    let first_return = answered().filter_map(|operation| Some(operation.returned.as_ref()?.at)).min()?;
    if answered().all(|operation| operation.call < first_return) {
        return Some(
            "warning: all operations overlap, so stale reads cannot show; check that calls and returns use the same clock and unit",
        );
    }
    let (mut read, mut written) = (BTreeSet::new(), BTreeSet::new());
    for operation in answered() {
        let key = model.key(&operation.input);
        let keys =
            if model.read_only(&operation.input, operation.output()) { &mut read } else { &mut written };
        keys.insert(key);
        if read.contains(&key) && written.contains(&key) {
            return None;
        }
    }
    (!read.is_empty() && !written.is_empty())
        .then_some("warning: no key that was written is ever read, so lost writes cannot show")
}
