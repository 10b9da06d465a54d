//! Stories of the server that executes each operation exactly once.

mod cluster;
mod costs;
mod lab_memory;
mod lab_own_keys;
mod large_numbers;
mod late_copies;
mod lost_messages;
mod many_clerks;
mod results;
mod swarm;
mod unusual_values;

use stormglass_harness::Story;

/// Returns the stories, in the order in which to read them.
pub(crate) fn stories() -> Vec<Story> {
    let mut stories =
        vec![lost_messages::story(), late_copies::story(), many_clerks::story(), swarm::story()];
    stories.extend([unusual_values::story(), results::story(), large_numbers::story(), costs::story()]);
    stories.extend(lab_own_keys::stories());
    stories.extend(lab_memory::stories());
    stories
}
