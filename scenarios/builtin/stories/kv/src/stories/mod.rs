//! Stories of the versioned key/value server, its durable variant and its lock.

mod clerks;
mod cluster;
mod contended_puts;
mod costs;
mod duplicated_requests;
mod fsync_fails;
mod full_queue;
mod lab_lock;
mod lab_many_clerks;
mod lab_puts;
mod lost_reply;
mod power_loss;
mod rare_puts;
mod results;
mod servers;
mod swarm;
mod two_lock_holders;
mod unusual_values;

use stormglass_harness::Story;

/// Returns the stories, in the order in which to read them.
pub(crate) fn stories() -> Vec<Story> {
    let mut stories = vec![
        lost_reply::story(),
        contended_puts::story(),
        duplicated_requests::story(),
        two_lock_holders::story(),
        power_loss::story(),
        rare_puts::story(),
        full_queue::story(),
        unusual_values::story(),
        results::story(),
    ];
    stories.extend(fsync_fails::stories());
    stories.extend(clerks::stories());
    stories.extend(servers::stories());
    stories.extend(costs::stories());
    stories.extend(swarm::stories());
    stories.extend(lab_puts::stories());
    stories.push(lab_many_clerks::story());
    stories.extend(lab_lock::stories());
    stories
}
