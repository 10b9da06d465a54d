//! What the stories of all systems share: clients, servers, the observer and the events at the end of a run.
//!
//! `one_server.rs` is a complete story. One with several servers starts them with
//! [`start_server`], after it has made an [`observer`]; one whose clients' history must be linearizable calls
//! [`check_history`], for transactions [`check_transactions`]; one that must see certain events calls [`report_events`].

mod clients;
mod costs;
mod disk_errors;
mod losses;
mod observer;
mod one_server;
mod servers;
mod traffic;
pub mod values;

pub use clients::{ClientHandle, Clients, some_patience};
pub use costs::{Costs, Meter};
pub use disk_errors::fail_disk;
pub use losses::{Loss, check_losses};
pub use observer::{
    check_history, check_properties, check_transactions, observer, planted_bugs, report_events,
};
pub use one_server::one_server_swarm;
pub use servers::{Servers, single_server, slow_disks, some_piece, start_server, supervise};
pub use traffic::{Sizes, idle_traffic};
