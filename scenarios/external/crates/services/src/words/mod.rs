//! A list of words that three servers replicate with openraft, on its default runtime. The servers talk over HTTP, and
//! each keeps its log in a file.

mod list;
mod log;
mod peers;

use std::collections::BTreeMap;
use std::error::Error;
use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use openraft::raft::{AppendEntriesRequest, InstallSnapshotRequest, VoteRequest};
use openraft::{BasicNode, Config, Raft};
use tokio::net::TcpListener;

use crate::Mistake;
use list::List;
use log::Log;
use peers::Peers;

openraft::declare_raft_types!(
    pub Types:
        D = String,
        R = u64,
);

#[derive(Clone)]
struct App {
    raft: Raft<Types>,
    list: List,
}

/// Runs one of the servers `words1` to `words3`.
pub async fn serve(id: u64, mistake: Mistake) -> Result<(), Box<dyn Error + Send + Sync>> {
    let config = Config {
        heartbeat_interval: 200,
        election_timeout_min: 800,
        election_timeout_max: 1600,
        ..Config::default()
    };
    let (log, list) = (Log::open(mistake)?, List::default());
    let raft = Raft::new(id, Arc::new(config.validate()?), Peers::default(), log, list.clone()).await?;
    if id == 1 && !raft.is_initialized().await? {
        let address = |id| (id, BasicNode::new(format!("words{id}:8080")));
        raft.initialize((1..=3).map(address).collect::<BTreeMap<_, _>>()).await?;
    }
    let listener = TcpListener::bind("0.0.0.0:8080").await?;
    Ok(axum::serve(listener, routes(App { raft, list })).await?)
}

fn routes(app: App) -> Router {
    let append = |State(app): State<App>, Json(request): Json<AppendEntriesRequest<Types>>| async move {
        Json(app.raft.append_entries(request).await)
    };
    let vote = |State(app): State<App>, Json(request): Json<VoteRequest<u64>>| async move {
        Json(app.raft.vote(request).await)
    };
    let install = |State(app): State<App>, Json(request): Json<InstallSnapshotRequest<Types>>| async move {
        Json(app.raft.install_snapshot(request).await)
    };
    let add = |State(app): State<App>, Json(word): Json<String>| async move {
        match app.raft.client_write(word).await {
            Ok(_) => StatusCode::OK,
            // Another server is the leader, or there is none.
            Err(_) => StatusCode::SERVICE_UNAVAILABLE,
        }
    };
    let words = |State(app): State<App>| async move { Json(app.list.words()) };
    Router::new()
        .route("/append", post(append))
        .route("/vote", post(vote))
        .route("/snapshot", post(install))
        .route("/words", get(words).post(add))
        .with_state(app)
}

/// Adds a word to the list. It may be in the list twice afterwards, because requests are repeated until one succeeds.
pub async fn add(word: &str) {
    let client = reqwest::Client::builder().timeout(Duration::from_secs(2)).build().expect("a client");
    for server in (1..=3).cycle() {
        let url = format!("http://words{server}:8080/words");
        if client.post(url).json(word).send().await.is_ok_and(|reply| reply.status().is_success()) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Returns the list of one server.
///
/// # Errors
/// If the server does not answer.
pub async fn list(server: u64) -> reqwest::Result<Vec<String>> {
    reqwest::get(format!("http://words{server}:8080/words")).await?.json().await
}
