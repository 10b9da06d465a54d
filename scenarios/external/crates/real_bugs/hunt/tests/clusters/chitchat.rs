//! chitchat with deletes whose tombstones expire soon.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use chitchat::transport::UdpTransport;
use chitchat::{ChitchatConfig, ChitchatHandle, ChitchatId, NodeState, spawn_chitchat};
use stormglass::Stage;
use stormglass::cluster::{Feature, OpError, StoreOp, Workload};

async fn start(id: u64) -> Result<ChitchatHandle, OpError> {
    let address = tokio::net::lookup_host(format!("n{id}:7280")).await?.next().ok_or("no address")?;
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(format!("n{id}"), UNIX_EPOCH.elapsed()?.as_millis() as u64, address),
        cluster_id: "test".into(),
        gossip_interval: Duration::from_millis(300),
        listen_addr: address,
        seed_nodes: (1..=3).map(|it| format!("n{it}:7280")).collect(),
        failure_detector_config: Default::default(),
        marked_for_deletion_grace_period: Duration::from_secs(1),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: chitchat::ProtocolVersion::V0,
    };
    Ok(spawn_chitchat(config, Vec::new(), &UdpTransport).await?)
}

/// Returns the entries of each node's latest generation.
async fn view(handle: &ChitchatHandle) -> Result<BTreeMap<String, Vec<String>>, OpError> {
    let entries =
        |state: &NodeState| state.key_values().map(|(key, value)| format!("{key}={value}")).collect();
    let states = handle.with_chitchat(|node| node.node_states().clone()).await;
    Ok(states.iter().map(|(id, state)| (id.node_id.to_string(), entries(state))).collect())
}

#[stormglass::story]
async fn all_views_converge(stage: Stage) {
    let cluster = stage.cluster().embedded("n", 3, start).converges(view);
    // Each node has its own keys, and forgets them at a restart.
    let workload = Workload::store([Feature::Delete]).checked_by("any reply is allowed", |_| Ok(()));
    cluster
        .run(workload, async |handle, op| {
            let mut node = handle.chitchat().lock_owned().await;
            Ok(match op {
                StoreOp::Get { key } => node.self_node_state().get(&key).map(str::to_owned).into(),
                StoreOp::Put { key, value } => node.self_node_state().set(key, value).into(),
                StoreOp::Delete { key } => node.self_node_state().delete(&key).into(),
                _ => unreachable!(),
            })
        })
        .await;
}
