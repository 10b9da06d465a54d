//! Stories of MapReduce: correct output despite failing and slow nodes.

mod accidents;
mod bad_records;
mod checks;
mod clock_is_set;
mod cluster;
mod coordinator_restarts;
mod coordinator_sleeps;
mod costs;
mod cut_off_worker;
mod disk_is_full;
mod input_shrinks;
mod lab;
mod lost_mapper;
mod next_job;
mod odd_input;
mod reference;
mod scripted;
mod setup;
mod short_patience;
mod small_disks;
mod small_files;
mod store_loses_power;
mod stragglers;
mod swarm;
mod told_of_deaths;
mod trouble;
mod unreachable_mapper;
mod zombie_reducer;

use stormglass_harness::Story;

/// Returns the stories, in the order in which to read them.
pub(crate) fn stories() -> Vec<Story> {
    let mut stories = vec![
        lost_mapper::story(),
        stragglers::story(),
        zombie_reducer::story(),
        unreachable_mapper::story(),
        cut_off_worker::story(),
        next_job::story(),
        coordinator_sleeps::story(),
        short_patience::story(),
        told_of_deaths::story(),
        store_loses_power::story(),
        clock_is_set::story(),
        bad_records::story(),
        input_shrinks::story(),
        accidents::story(),
        disk_is_full::story(),
        small_disks::story(),
        small_files::story(),
        costs::story(),
        costs::combined(),
        costs::losses(),
        costs::limits(),
    ];
    stories.extend(coordinator_restarts::stories());
    stories.extend(odd_input::stories());
    stories.extend(scripted::stories());
    stories.push(swarm::story());
    stories.extend(lab::stories());
    stories
}
