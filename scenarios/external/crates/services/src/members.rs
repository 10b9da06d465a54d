//! Members of a cluster that learn of each other by gossip, with chitchat on its own UDP transport.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chitchat::transport::UdpTransport;
use chitchat::{ChitchatConfig, ChitchatId, ProtocolVersion, spawn_chitchat};
use tokio::net::lookup_host;

use crate::Mistake;

const PORT: u16 = 7000;

/// Runs a member that publishes a status. Passes the latest status of each live member to `seen`, once a second.
pub async fn run(
    name: &str,
    status: String,
    mistake: Mistake,
    seen: impl Fn(BTreeMap<String, String>),
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let address = lookup_host((name, PORT)).await?.next().ok_or("no address")?;
    // It distinguishes a member from itself before a restart, and has to increase.
    let generation = match mistake {
        Mistake::SameGeneration => 0,
        _ => SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() as u64,
    };
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(name, generation, address),
        cluster_id: "members".to_owned(),
        gossip_interval: Duration::from_millis(500),
        listen_addr: address,
        seed_nodes: (1..=3).map(|number| format!("member{number}:{PORT}")).collect(),
        failure_detector_config: Default::default(),
        marked_for_deletion_grace_period: Duration::from_secs(600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V0,
    };
    let handle = spawn_chitchat(config, vec![("status".to_owned(), status)], &UdpTransport).await?;
    let mut looks = tokio::time::interval(Duration::from_secs(1));
    loop {
        looks.tick().await;
        let members = handle.with_chitchat(|cluster| {
            let mut live: Vec<_> = cluster.live_nodes().collect();
            // In the order of their generations, so that the latest one stays.
            live.sort();
            let status = |id| Some(cluster.node_state(id)?.get("status")?.to_owned());
            live.into_iter().filter_map(|id| Some((id.node_id.to_string(), status(id)?))).collect()
        });
        seen(members.await);
    }
}
