//! The promises of the system, one function per property. They are those to honest users, whatever the server does.

mod ghost;
mod history;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};
use stormglass_signature::Digest;

use crate::message::{
    Certificate, Entry, Pending, Principal, Reference, Signed, Structure, Version, Versions,
};

pub use ghost::{Ghost, Observation};
pub use history::{Budget, Checkable, Op, Verdict, checkable, fetch_modify_consistent, fork_consistent};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 11] = [
    ("U1 content_is_genuine", content_is_genuine),
    ("U2 versions_grow", versions_grow),
    ("U3 signed_once", signed_once),
    ("U4 forks_never_join", forks_never_join),
    ("U5 fetches_see_the_last", fetches_see_the_last),
    ("U6 no_false_alarm", no_false_alarm),
    ("U7 alarms_are_final", alarms_are_final),
    ("U8 only_signed_is_read", only_signed_is_read),
    ("U9 talks_reveal_forks", talks_reveal_forks),
    ("U10 heard_operations_stay", heard_operations_stay),
    ("U11 histories_are_signed", histories_are_signed),
];

/// U1: what a user reads was written by a user who may do so.
pub fn content_is_genuine(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Fetched { file, entry, content } = seen else { return Ok(()) };
    let written = past.written(entry.user, entry.number, file);
    ensure(written == Some(content), || {
        let text = |content: &[u8]| String::from_utf8_lossy(content).into_owned();
        let (found, written) = (text(content), written.map(|written| text(written)));
        let Entry { user, number, .. } = entry;
        format!("{file} has the content {found:?}; in its operation {number}, user {user} wrote {written:?}")
    })
}

/// U2: each operation of a user has seen the one before, and all that this one had seen.
pub fn versions_grow(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Signed(Structure { version, .. }) = seen else { return Ok(()) };
    let last = past.last(version.user).filter(|last| last.number < version.number);
    let Some(last) = last else { return Ok(()) };
    let shrinks = last
        .vector()
        .into_iter()
        .find(|(user, known)| version.seen.get(user).is_none_or(|seen| seen.number < known.number));
    ensure(shrinks.is_none(), || {
        let (user, known) = shrinks.map_or((0, 0), |(user, known)| (user, known.number));
        format!("{version} has not seen operation {known} of user {user}, which its user had seen before")
    })
}

/// U3: a user announces and signs one operation for each number, also after a crash.
pub fn signed_once(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Announced(user, certificate) => {
            let Certificate { number, .. } = certificate;
            let other = past.announced(*user, *number).filter(|other| *other != certificate);
            ensure(other.is_none(), || {
                format!("user {user} announced {certificate:?} after {other:?}, with the same number")
            })
        }
        Observation::Signed(Structure { version, .. }) => {
            let other = past.signed(version.user, version.number).filter(|other| *other != version.digest());
            ensure(other.is_none(), || format!("{version} was signed twice, with different histories"))
        }
        _ => Ok(()),
    }
}

/// U4: the operations that a user knows are one history: if one has not seen another, no later one has seen both.
pub fn forks_never_join(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Signed(Structure { version, .. }) = seen else { return Ok(()) };
    let mut history = vec![version];
    for (user, last) in &version.seen {
        let known = past.version(&last.digest);
        let unknown =
            || format!("{version} has seen operation {} of user {user}, which does not exist", last.number);
        history.push(known.ok_or_else(unknown)?);
    }
    history.sort_by_key(|version| version.position());
    let parted = history.windows(2).find(|pair| !past.includes(pair[1], pair[0]));
    ensure(parted.is_none(), || {
        let others = parted.map(|pair| format!("{} and {}", pair[0], pair[1])).unwrap_or_default();
        format!("{version} joins {others}, which are on different forks")
    })
}

/// U5: in the history that a user knows, it reads the last change of a file.
pub fn fetches_see_the_last(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Found { version, file, entry } = seen else { return Ok(()) };
    let found = entry.map(|entry| (entry.user, entry.number));
    let last = past.last_change(version, file);
    ensure(found == last, || {
        let describe = |change: Option<(u32, u64)>| {
            change.map_or("none".to_owned(), |(user, number)| format!("operation {number} of user {user}"))
        };
        format!("{version} has read {file} after {}; the last change was {}", describe(found), describe(last))
    })
}

/// U6: a user accuses only a server that lies.
pub fn no_false_alarm(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Alarm(user, alarm) = seen else { return Ok(()) };
    ensure(past.lies(), || format!("user {user} accused an honest server: {alarm}"))
}

/// U7: a user whom the server has deceived does not use it again.
pub fn alarms_are_final(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let user = match seen {
        Observation::Announced(user, _) => *user,
        Observation::Signed(structure) => structure.version.user,
        _ => return Ok(()),
    };
    ensure(!past.is_alarmed(user), || format!("user {user} did not detect that the server lied to it"))
}

/// U8: a user reads a change only after its author has signed it, and with it the same history.
pub fn only_signed_is_read(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Found { version, file, entry: Some(entry) } = seen else { return Ok(()) };
    let known = past.digest_at(version, entry.user, entry.number);
    let signed = past.signed(entry.user, entry.number);
    ensure(signed.is_some() && known == signed, || {
        format!(
            "{version} has read {file} after operation {} of user {}, which that user has not signed in this history",
            entry.number, entry.user
        )
    })
}

/// U9: two users that talk to each other notice if the server has told them different histories.
pub fn talks_reveal_forks(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Heard(user, shown) = seen else { return Ok(()) };
    let Some(own) = past.last(*user) else { return Ok(()) };
    let is_one = |one: &Version, other: &Version| past.includes(one, other) || past.includes(other, one);
    ensure(is_one(own, shown), || {
        format!("user {user} accepted {shown}, which is on another fork than its own {own}")
    })
}

/// U10: what a user has heard of from another one is in one history with all that it does from then on.
pub fn heard_operations_stay(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Signed(Structure { version, .. }) = seen else { return Ok(()) };
    let is_new = past.signed(version.user, version.number).is_none();
    let heard = past.heard_before(version.user).filter(|_| is_new);
    // The other one may have seen the announcement of this operation.
    let missing = heard.filter(|heard| !past.includes(version, heard) && !past.includes(heard, version));
    ensure(missing.is_none(), || {
        format!("{version} does not follow {missing:?}, of which its user had heard")
    })
}

/// U11: a user believes only what others have signed who may do so, and which follows their operations before.
pub fn histories_are_signed(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Shown(_, Versions { structures, pending }) = seen else { return Ok(()) };
    let settings = past.settings();
    let may_write = |user: u32, owner: &Principal| match owner {
        Principal::User(owner) => *owner == user,
        Principal::Group(group) => {
            settings.groups.get(*group as usize).is_some_and(|group| group.contains(&user))
        }
    };
    let key = |user: &u32| settings.users.get(*user as usize);
    for (user, Signed { by, value, signature }) in structures {
        let Structure { version, handles } = value;
        let last = version.seen.get(user).map_or(0, |last| last.number);
        let is_right = (by, version.user, version.number) == (user, *user, last + 1)
            && handles.keys().all(|owner| may_write(*user, owner))
            && handles.values().all(|handle| handle.position <= version.position())
            && key(user).is_some_and(|key| key.verify(value, signature));
        ensure(is_right, || {
            format!("a user believes that user {user} has signed {version} with {handles:?}")
        })?;
    }
    for Pending { certificate: Signed { by, value, signature }, version } in pending {
        let last = structures.get(by).map(|last| &last.value.version);
        let last = last.map(|last| Reference { number: last.number, digest: last.digest() });
        let (number, previous) = last.map_or((0, Digest::default()), |last| (last.number, last.digest));
        let is_right = (value.number, value.previous) == (number + 1, previous)
            && (version.user, version.number, version.certificate) == (*by, value.number, Digest::of(value))
            && version.seen.get(by) == last.as_ref()
            && value.changes.iter().all(|change| may_write(*by, &change.file.owner))
            && key(by).is_some_and(|key| key.verify(value, signature));
        ensure(is_right, || {
            format!("a user believes that user {by} has announced {version} with {value:?}")
        })?;
    }
    Ok(())
}
