//! Transactions on data on disk, in epochs: their stories, `serve chardonnay` and `client chardonnay`.

mod client;
mod serve;
mod stories;

use std::io;

use clap::Args;
use stormglass_chardonnay::bugs::Bug;
use stormglass_kit::addresses::address;
use stormglass_kit::{Deployment, System};

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new(
        "chardonnay",
        "On-disk transactions that prefetch their data to hold locks only briefly",
        stories::stories,
    )
    .bugs::<Bug>()
    .role::<serve::Epochs>("epochs", "Run one server of the epoch service")
    .role::<serve::Store>("store", "Run one server of the transaction state store")
    .role::<serve::Range>("range", "Run one server of a range, which keeps some of the keys")
    .client::<client::Client>("Run transactions")
    .cluster(cluster)
    .known_failure("a transaction holds its locks while it reads from a disk", "skips-the-dry-run")
}

/// The services that all ranges use.
#[derive(Args, Clone)]
#[group(skip)]
struct Services {
    /// Addresses of the epoch service
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    epochs: Vec<String>,
    /// Addresses of the transaction state store
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    store: Vec<String>,
}

/// An epoch service, a state store and two ranges, of three servers each.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let epochs = (0..3).map(|_| cluster.address()).collect::<io::Result<Vec<_>>>()?.join(",");
    for index in 0..3 {
        cluster.server(
            &format!("epochs-{index}"),
            &format!("serve chardonnay epochs --index {index} --servers {epochs}"),
        );
    }
    let store = cluster.replicas("store", "serve chardonnay store", 3)?;
    let services = format!("--epochs {epochs} --store {store}");
    let mut ranges = String::new();
    for (name, start) in [("first", ""), ("second", "4")] {
        let servers = cluster.replicas(name, &format!("serve chardonnay range {services}"), 3)?;
        ranges.push_str(&format!(" --range {start}={servers}"));
    }
    cluster.load = format!("client chardonnay {services}{ranges} --timeout 30s load --keys 8 --pause 5ms");
    cluster.model = "list-append --level strict-serializable";
    Ok(())
}
