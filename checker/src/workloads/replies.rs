//! `echo` and `unique-ids`: checks of the replies alone.

use super::kind::Kind;
use super::operation::Element;
use super::report::Malformed;
use super::run::{Case, Entry, Run};
use rustc_hash::FxHashMap;

/// Checks that every echo returned its payload, alone or as `echo` in the body of a message. As in Maelstrom, a
/// timeout is a violation, too.
pub(super) fn echo(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    for &entry in entries {
        let sent = Element::of(&entry.value);
        let Some(answer) = entry.answer() else {
            run.found(Kind::Unanswered, sent.text(), |run| {
                let ended = if entry.has_failed() { "failed" } else { "has no reply" };
                Case::new(&[entry], format!("{} of {sent} {ended}", run.name(entry)))
            });
            continue;
        };
        run.count("answered", 1);
        let returned = Element::of(answer.get("echo").unwrap_or(answer));
        if returned != sent && Element::of(answer) != sent {
            run.found(Kind::WrongEcho, sent.text(), |run| {
                Case::new(&[entry], format!("{} of {sent} returned {returned}", run.name(entry)))
            });
        }
    }
    Ok(())
}

/// Checks that no id was returned twice.
pub(super) fn unique_ids(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    // The first operation with each id, until a second one is reported.
    let mut ids: FxHashMap<Element, Option<Entry<'_>>> = FxHashMap::default();
    for &entry in entries.iter().filter(|entry| entry.is_ok()) {
        run.count("acknowledged", 1);
        let id = Element::of(entry.seen());
        match ids.get_mut(&id).map(Option::take) {
            None => _ = ids.insert(id, Some(entry)),
            Some(None) => {}
            Some(Some(first)) => run.found(Kind::Duplicated, id.text(), |run| {
                Case::new(
                    &[first, entry],
                    format!("{} and {} both returned {id}", run.name(first), run.name(entry)),
                )
            }),
        }
    }
    Ok(())
}
