//! The promises of the system, one function per property.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};

use crate::message::State;
use crate::protocol::Config;

pub use ghost::{Ghost, Observation};

/// The observer of this system. It takes all members to have the default parameters.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 8] = [
    ("W1 members_raise_their_own_incarnation", members_raise_their_own_incarnation),
    ("W2 newer_updates_win", newer_updates_win),
    ("W3 incarnations_outlive_crashes", incarnations_outlive_crashes),
    ("W4 suspects_have_time", suspects_have_time),
    ("W5 updates_are_sent_seldom", updates_are_sent_seldom),
    ("W6 all_are_probed_in_turn", all_are_probed_in_turn),
    ("W7 reachable_members_are_trusted", reachable_members_are_trusted),
    ("W8 new_updates_go_first", new_updates_go_first),
];

/// W1: what is said of a member is about an incarnation that the member has had.
pub fn members_raise_their_own_incarnation(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Learned { by, update, .. } = seen else { return Ok(()) };
    let own = past.incarnation(&update.member);
    ensure(*by == update.member || Some(update.status.incarnation) <= own, || {
        format!("{by} has heard {update:?}, but the member's incarnation is only {own:?}")
    })
}

/// W2: a member never replaces what it knows of another by something older.
pub fn newer_updates_win(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Learned { by, update, .. } = seen else { return Ok(()) };
    let known = past.known(by, &update.member);
    ensure(known.is_none_or(|known| known < update.status), || {
        format!("{by} replaced {known:?} with {update:?}")
    })
}

/// W3: a member starts with a higher incarnation than it ever had, unless it has lost its disk: then it learns from the others
/// how high it must go.
pub fn incarnations_outlive_crashes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Started { member, incarnation } = seen else { return Ok(()) };
    let before = past.incarnation(member);
    ensure(before < Some(*incarnation) || past.has_lost_disk(member), || {
        format!("{member} restarted with {incarnation:?}, but had already used {before:?}")
    })
}

/// W4: the first member that declares another faulty has suspected it for the whole time.
pub fn suspects_have_time(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Learned { by, update, clock, count } = seen else { return Ok(()) };
    if update.status.state != State::Faulty || past.is_known(update) {
        return Ok(());
    }
    let since = past.suspected_since(by, update);
    let time = Config::default().suspicion_time(*count);
    ensure(since.is_some_and(|since| *clock >= since + time), || {
        let waited = since.map_or(0, |since| clock.saturating_sub(since).as_millis());
        let (member, time) = (&update.member, time.as_millis());
        format!("{by} declares {member} faulty after suspecting it for {waited} ms, instead of {time} ms")
    })
}

/// W5: a member sends each update λ log n times at most, and only a few with each message.
pub fn updates_are_sent_seldom(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Sent { by, updates } = seen else { return Ok(()) };
    let Config { piggyback, .. } = Config::default();
    ensure(updates.len() <= piggyback, || format!("{by} sends {} updates in one message", updates.len()))?;
    let most = Config::default().copies(past.largest(by));
    let often = updates.iter().find(|update| past.sent(by, update) >= most);
    ensure(often.is_none(), || format!("{by} has sent {often:?} {most} times, and sends it again"))
}

/// W6: a member probes each other one at least once in twice as many periods as there are members.
pub fn all_are_probed_in_turn(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Probed { by, .. } = seen else { return Ok(()) };
    let forgotten =
        past.longest_without_probe(by).filter(|(_, probes)| *probes >= 2 * past.largest(by) as u64);
    ensure(forgotten.is_none(), || {
        format!("{by} left a member unprobed for too long; member and periods: {forgotten:?}")
    })
}

/// W7: while each member that is up reaches each other one, at least through a third, none is suspected.
pub fn reachable_members_are_trusted(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Learned { by, update, .. } = seen else { return Ok(()) };
    ensure(!past.all_are_reachable() || update.status.state != State::Suspect, || {
        format!("{by} suspects {}", update.member)
    })
}

/// W8: a message carries no update that its sender has sent before in place of a new one.
pub fn new_updates_go_first(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Sent { by, updates } = seen else { return Ok(()) };
    let Some(old) = updates.iter().find(|update| past.sent(by, update) > 0) else { return Ok(()) };
    let left_out = past.latest(by).find(|update| past.sent(by, update) == 0 && !updates.contains(update));
    ensure(left_out.is_none(), || format!("{by} sends {old:?} again before it has sent {left_out:?}"))
}
