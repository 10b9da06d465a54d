//! Stories of the sharded store.

mod admin;
mod clerks;
mod client;
mod cluster;
mod controllers;
mod costs;
mod decrees;
mod diagnostics;
mod followers;
mod generic;
mod give_up;
mod lab;
mod lab_challenges;
mod lab_clerks;
mod lab_controller;
mod lab_controllers;
mod lab_groups;
mod lab_recovery;
mod leases;
mod moves;
mod outages;
mod outcomes;
mod parts;
mod plan;
mod results;
mod routes;
mod scripted;
mod setups;
mod sizes;
mod steps;
mod swarm;
mod unmounted;

use stormglass_harness::Story;

/// Returns the stories in the recommended order of reading.
pub(crate) fn stories() -> Vec<Story> {
    let mut stories = moves::stories();
    stories.extend(results::stories());
    stories.extend(clerks::stories());
    stories.extend(sizes::stories());
    stories.extend(costs::stories());
    stories.extend(routes::stories());
    stories.extend(parts::stories());
    stories.extend(steps::stories());
    stories.extend(followers::stories());
    stories.extend(controllers::stories());
    stories.extend(outcomes::stories());
    stories.extend(leases::stories());
    stories.extend(decrees::stories());
    stories.extend(give_up::stories());
    stories.extend(outages::stories());
    stories.extend(diagnostics::stories());
    stories.extend(setups::stories());
    stories.extend(swarm::stories());
    stories.extend(generic::stories());
    stories.extend(lab_controller::stories());
    stories.extend(lab_groups::stories());
    stories.extend(lab_challenges::stories());
    stories.extend(lab_controllers::stories());
    stories.extend(lab_clerks::stories());
    stories.extend(lab_recovery::stories());
    stories
}
