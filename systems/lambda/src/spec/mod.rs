//! The promises of the system, one function per property.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};

use crate::protocol::chunk;

pub use ghost::{Ghost, Observation};
pub use stormglass_base::objects::spec::{Budget, Checkable, Op, Verdict, checkable, linearizable};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 7] = [
    ("L1 functions_read_their_image", functions_read_their_image),
    ("L2 images_are_complete", images_are_complete),
    ("L3 chunks_are_shared_within_a_root", chunks_are_shared_within_a_root),
    ("L4 workers_keep_what_names_say", workers_keep_what_names_say),
    ("L5 images_survive_crashes", images_survive_crashes),
    ("L6 functions_see_what_they_wrote", functions_see_what_they_wrote),
    ("L7 roots_in_use_stay", roots_in_use_stay),
];

/// L1: a function reads the chunks of the image with which it began, from whatever cache they come.
pub fn functions_read_their_image(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Read { image, index, content } = seen else { return Ok(()) };
    let expected = past.chunk(image, *index);
    ensure(expected == Some(content), || {
        let Some(expected) = expected else {
            return format!("a function read chunk {index}, which its image lacks");
        };
        let same = content.iter().zip(expected.iter()).take_while(|(read, right)| read == right).count();
        format!("what a function read as chunk {index} differs from its image at byte {same}")
    })
}

/// L2: the origin has all chunks of all images that functions have.
pub fn images_are_complete(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Origin { damaged, .. } = seen else { return Ok(()) };
    ensure(damaged.is_none(), || {
        let (function, name) = damaged.as_ref().expect("the condition");
        format!("the origin lacks chunk {name:?} of the image of {function:?}")
    })
}

/// L3: equal chunks have one name in a root, so that they are stored once, and different names in different roots, so that a
/// damaged chunk does not harm all functions. Equal layers have equal chunks. After a crash a root must have the same salt as before.
pub fn chunks_are_shared_within_a_root(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Sealed { root, layers, chunks, names } = seen else { return Ok(()) };
    for (content, name) in chunks.iter().zip(names) {
        let earlier = past.name(*root, content);
        ensure(earlier.is_none_or(|earlier| earlier == *name), || {
            format!("a chunk with {content:?} is named {name:?} in root {root}, but was named {earlier:?}")
        })?;
    }
    for (other, earlier) in past.names(layers) {
        let is_right =
            if other == *root { names == earlier } else { !names.iter().any(|name| earlier.contains(name)) };
        ensure(is_right, || {
            format!("the same layers have chunks {names:?} in root {root}, and {earlier:?} in root {other}")
        })?;
    }
    Ok(())
}

/// L4: a worker only keeps chunks that it has checked.
pub fn workers_keep_what_names_say(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Kept { name, sealed } = seen else { return Ok(()) };
    let found = chunk::name(sealed);
    ensure(found == *name, || format!("a worker caches chunk {found:?} under the name {name:?}"))
}

/// L5: an origin that restarts has all images that it has accepted, or given to a worker.
pub fn images_survive_crashes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Origin { versions, .. } = seen else { return Ok(()) };
    let mut accepted = past.accepted();
    let lost =
        accepted.find(|(function, version)| versions.get(*function).is_none_or(|found| found < version));
    ensure(lost.is_none(), || {
        format!("the origin has lost an image: {lost:?} was accepted, but it has only {versions:?}")
    })
}

/// L6: a function reads what it has written, and around it what was there before.
pub fn functions_see_what_they_wrote(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Wrote { before, input, after } = seen else { return Ok(()) };
    let length = input.len().min(before.len());
    let expected = [&input[..length], &before[length..]].concat();
    ensure(*after == expected, || {
        format!("a function wrote {input:?} over {before:?}, and then read {after:?}")
    })
}

/// L7: a root is not deleted if a function has read from it since it expired.
pub fn roots_in_use_stay(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Deleted { root } = seen else { return Ok(()) };
    ensure(!past.was_read_late(*root), || {
        format!("root {root} was deleted, although a function reads from it")
    })
}
