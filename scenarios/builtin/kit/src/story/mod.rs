//! What the stories of all systems share: clients, servers, the observer and the events at the end of a run.
//!
//! `one_server.rs` is a complete story. One with several servers builds on a [`Cluster`], which has the
//! [`observer`] and the clients, and starts the servers. One that must see certain events calls [`report_events`].

mod clients;
mod cluster;
mod costs;
mod disk_errors;
mod losses;
mod lost_directory;
mod observer;
mod one_server;
mod servers;
mod traffic;
pub mod values;
mod warm_up;

pub use clients::{ClientHandle, Clients, Work, some_patience};
pub use cluster::{Cluster, addresses_of};
pub use costs::{Costs, Meter};
pub use disk_errors::fail_disk;
pub use losses::{Loss, check_losses};
pub use lost_directory::{RunServer, without_directory};
pub use observer::{
    check_history, check_properties, check_transactions, observer, planted_bugs, report_events,
};
pub use one_server::one_server_swarm;
pub use servers::{Servers, single_server, slow_disks, some_piece, start_server, supervise};
pub use traffic::{Sizes, idle_traffic};
pub use warm_up::warm_up;
