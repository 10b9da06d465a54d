//! A master database that [refuses to start](stormglass_base::identity) without the directory that it had.
//!
//! The memcached servers of its region remember it, but only in their memory, so it reminds those that have restarted.
//! Replicas remember the number of its log on their disks. The master does not know their addresses, so it can only listen
//! for them.

use std::convert::Infallible;
use std::future::{pending, ready};
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use stormglass_base::admission::REPLY;
use stormglass_base::identity::{Callers, Keeper};
use stormglass_base::server_error::ServerError;
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::select;
use stormglass_sim::sync::Notify;
use stormglass_sim::time::sleep;

use crate::bugs::Bug;
use crate::database::{self, Config, PAUSE, WAIT};
use crate::message::{Delete, Follow};

/// The pause between two reminders of one memcached server.
const REMIND_EVERY: Duration = Duration::from_millis(200);

/// Runs a database like [`database::run`]. A master with an empty directory first listens for replicas, and asks all
/// memcached servers of its clusters. An empty replica gets its data from the master.
///
/// # Errors
/// [`ServerError::LostState`] if one of them knows an earlier master, and those of [`database::run`].
pub fn run_database(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    let server = database::run(config.clone());
    if config.master.is_some() || config.bugs.has(Bug::StartsEmpty) {
        return server;
    }
    Box::pin(async move {
        let Config { address, directory, caches, .. } = &config;
        let caches = [caches.clusters.concat(), caches.cold.concat()].concat();
        let keeper = Keeper { address, directory, index: None, peers: Some(&caches) };
        let server = async {
            select! {
                ended = server => ended,
                never = remind_all(&caches) => match never {},
            }
        };
        // A replica may have just begun a call that will time out.
        let replicas = Callers { within: 2 * WAIT + 2 * PAUSE, listen: hear_replicas };
        keeper.run_with(replicas, server).await
    })
}

/// Objects when a replica calls that has followed a master before.
fn hear_replicas(server: &mut Server, objection: Rc<Notify>) {
    server.on(move |_, follow: Follow| {
        if follow.log.is_some() {
            objection.notify_one();
        }
        ready(None)
    });
}

/// Sends deletes without keys, from which a memcached server that has restarted learns that there is a master.
async fn remind_all(caches: &[String]) -> Infallible {
    let remind = async |cache: &String| -> Infallible {
        loop {
            _ = rpc::call(cache, &Delete::default(), REPLY).await;
            sleep(REMIND_EVERY).await;
        }
    };
    join_all(caches.iter().map(remind)).await;
    pending().await
}
