//! Stories of the replicated key/value store.

mod clerks;
mod cluster;
mod costs;
mod generic;
mod handlers;
mod lab;
mod lab_rsm;
mod leaders;
mod messages;
mod results;
mod scans;
mod sessions;
mod swarm;

use stormglass_harness::Story;

/// Returns the stories in the recommended order of reading.
pub(crate) fn stories() -> Vec<Story> {
    let mut stories = messages::stories();
    stories.extend(sessions::stories());
    stories.extend(leaders::stories());
    stories.extend(scans::stories());
    stories.extend(results::stories());
    stories.extend(clerks::stories());
    stories.extend(handlers::stories());
    stories.extend(costs::stories());
    stories.push(swarm::story());
    stories.extend(generic::stories());
    stories.extend(lab_rsm::stories());
    stories.extend(lab::stories());
    stories
}
