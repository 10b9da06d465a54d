//! A user who lies to an honest server and to other users.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_signature::Digest;
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::rand::below;
use stormglass_sundr::client::Config;
use stormglass_sundr::message::{
    Change, Commit, Exchange, File, Handle, Inode, Principal, Put, Reference, Signed, Table, Update,
};
use stormglass_sundr::protocol::{Settings, block};
use stormglass_sundr::spec::Observation;

use super::cluster::{Cluster, key};
use super::mistakes::{Liar, Mistake, OF_CERTIFICATES, OF_STRUCTURES, OF_VERSIONS};

pub(super) fn story() -> Story {
    Story::new(
        "sundr/lying_user",
        "An honest server rejects invalid operations, so a Byzantine user cannot make others accuse it",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let users = 2 + stage.world().stream("workload").below(2) as u32;
    let cluster = Cluster::new(&stage, users);
    cluster.add_work(15);
    let (liar, config) = (Liar { user: users, key: key(users) }, cluster.config(users));
    let work = stage.clone();
    stage.client("liar", async move { lie(&work, &liar, &config).await });
    stage.clients_finish(Duration::from_secs(10)).await;
    cluster.finish().await;
}

/// Tries all mistakes. After each the user does the operation correctly.
async fn lie(stage: &Stage, liar: &Liar, config: &Config) {
    let Config { settings, probe, .. } = config;
    let (inode, table) = (block(&Inode { blocks: Vec::new() }), block(&Table::new()));
    let digests = (Digest::of(&inode), Digest::of(&table));
    call("server", Put(vec![inode, table])).await;
    let mistakes = OF_CERTIFICATES.into_iter().chain(OF_VERSIONS).chain(OF_STRUCTURES);
    let mut last = None;
    for mistake in mistakes {
        for mistake in [Some(mistake), None] {
            let certificate = liar.certificate(last, digests.0, mistake);
            let before = call("server", Update(certificate.clone())).await;
            probe.observe(|| Observation::Shown(liar.user, before.clone()));
            let version = liar.version(&certificate.value, &before, mistake);
            let end = liar.structure(settings, version, digests.1, mistake);
            // Other users do not believe it either.
            call(&format!("user{}", below(2)), Exchange(Some(end.clone()).filter(|_| is_wrong(mistake))))
                .await;
            if mistake.is_none() {
                probe.observe(|| Observation::Signed(end.value.clone()));
            }
            let is_done = call("server", Commit { structure: end.clone(), tables: Vec::new() }).await;
            stage.claim(is_done == mistake.is_none(), "the server accepts right operations only", || {
                format!("the server replied {is_done} to {:?}, whose defect is {mistake:?}", end.value)
            });
            if is_done {
                last = end.value.version.vector().remove(&liar.user);
            }
        }
    }
    check_missing(stage, liar, settings, last).await;
}

/// Returns whether others can see from the end of an operation alone that it is wrong.
fn is_wrong(mistake: Option<Mistake>) -> bool {
    mistake.is_some_and(|mistake| OF_STRUCTURES.contains(&mistake))
}

/// Changes files whose content or whose table the server does not have: who reads them would accuse it.
async fn check_missing(stage: &Stage, liar: &Liar, settings: &Settings, last: Option<Reference>) {
    let unknown = Digest::of(&"unknown");
    let file = File { owner: Principal::User(liar.user), name: String::new() };
    let mut certificate = liar.certificate(last, unknown, None).value;
    certificate.changes.push(Change { file, inode: unknown });
    let certificate = Signed::new(liar.user, &liar.key, certificate);
    let before = call("server", Update(certificate.clone())).await;
    let version = liar.version(&certificate.value, &before, None);
    let end = liar.structure(settings, version, unknown, None);
    let has_accepted = call("server", Commit { structure: end, tables: Vec::new() }).await;
    stage.claim(!has_accepted, "the server refuses a file without its content", || "it is done".to_owned());

    let certificate = liar.certificate(last, unknown, None);
    let before = call("server", Update(certificate.clone())).await;
    let version = liar.version(&certificate.value, &before, None);
    let mut end = liar.structure(settings, version, unknown, None).value;
    let position = end.version.position();
    end.handles.insert(Principal::User(liar.user), Handle { position, table: unknown });
    let end = settings.sign(&liar.key, end);
    let has_accepted = call("server", Commit { structure: end, tables: Vec::new() }).await;
    stage.claim(!has_accepted, "the server refuses an operation without its table", || {
        "it is done".to_owned()
    });
}

/// Sends a request until it is answered.
async fn call<R: Request>(to: &str, request: R) -> R::Reply {
    loop {
        if let Ok(reply) = rpc::call(format!("{to}:7000"), &request, Duration::from_secs(1)).await {
            return reply;
        }
    }
}
