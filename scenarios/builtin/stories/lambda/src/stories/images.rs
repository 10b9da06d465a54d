//! What is in an image, and what the origin accepts: small cases, each with one right result.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_lambda::client::Client;
use stormglass_lambda::message::{
    FindRoot, GetManifest, Invoked, Manifest, Name, Publish, PutChunk, WriteId,
};
use stormglass_lambda::protocol::chunk;
use stormglass_lambda::protocol::image::Layer;
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;

use super::cluster::{CHUNK, Cluster, Settings};

const SECOND: Duration = Duration::from_secs(1);

pub(super) fn story() -> Story {
    Story::new(
        "lambda/images",
        "A function has the files of its layers, and the origin publishes complete images, each once",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, &Settings { workers: 1, ..Settings::default() });
    check_files(&cluster).await;
    check_requests(&cluster).await;
}

/// The upper layer removes and replaces files of the lower one. Some end where a chunk ends.
async fn check_files(cluster: &Cluster) {
    let exact = vec![b'e'; CHUNK as usize];
    let long: Vec<u8> = (0..1000).map(|n: u32| n as u8).collect();
    let file = |path: &str, content: &[u8]| (path.to_owned(), Some(content.to_vec()));
    let lower = [file("empty", b""), file("exact", &exact), file("removed", b"r"), file("replaced", b"old")];
    let upper = [file("long", &long), ("removed".to_owned(), None), file("replaced", b"new")];
    let mut client = Client::new(cluster.client(None));
    _ = client.upload("f", &[Layer::from(lower), Layer::from(upper)]).await;

    let files: [(&str, Option<&[u8]>); 6] = [
        ("empty", Some(b"")),
        ("exact", Some(&exact)),
        ("long", Some(&long)),
        ("removed", None),
        ("replaced", Some(b"new")),
        ("unknown", None),
    ];
    for (path, content) in files {
        for input in [0, 1, CHUNK as usize, 2000].map(|length| vec![b'!'; length]) {
            let found = client.invoke("f", path, &input).await.ok().and_then(Result::ok);
            let expected = content.map(|before| {
                let mut after = before.to_vec();
                after.iter_mut().zip(&input).for_each(|(byte, new)| *byte = *new);
                (before.to_vec(), after)
            });
            let contents = |invoked: &Invoked| {
                invoked.found.as_ref().map(|(before, after)| (before.to_vec(), after.to_vec()))
            };
            let is_right = found.as_ref().map(contents) == Some(expected.clone());
            cluster.stage.claim(is_right, "a function has the files of its layers", || {
                format!("after {} bytes over {path:?}, it has {found:?}; expected: {expected:?}", input.len())
            });
        }
    }
}

/// The origin refuses an image that lacks a chunk, and executes no request twice, also after restarts.
async fn check_requests(cluster: &Cluster) {
    let (stage, origin) = (&cluster.stage, "origin:7000");
    let Ok(Some(active)) = rpc::call(origin, &FindRoot, SECOND).await else {
        stage.fail("the origin has a root", "it has none");
        return;
    };
    let sealed = b"a chunk";
    let (name, other) = (chunk::name(sealed), Name([0; 32]));
    for (name, expected) in [(other, false), (name, true)] {
        let request = PutChunk { root: active.root, name, sealed: sealed.to_vec().into() };
        let found = rpc::call(origin, &request, SECOND).await;
        stage.claim(found == Ok(expected), "a chunk has its own name", || format!("{found:?} for {name:?}"));
    }
    let publish = async |number, chunks: &[Name], expected| {
        let manifest = Manifest { root: active.root, chunks: chunks.to_vec(), secrets: vec![number as u8] };
        let id = WriteId { session: 1, number };
        let request = Publish { id, function: "raw".to_owned(), manifest };
        let found = rpc::call(origin, &request, SECOND).await;
        stage.claim(found == Ok(expected), "complete images are published", || {
            format!("image {number} with {chunks:?}: {found:?}")
        });
    };
    publish(1, &[name, other], false).await;
    publish(1, &[name], true).await;
    publish(2, &[name], true).await;
    // The second time, it reads what the first one has compacted.
    for _ in 0..2 {
        stage.world().power_off(cluster.origin);
        stage.world().restart(cluster.origin);
        sleep(SECOND).await;
    }
    publish(1, &[name], true).await;
    let found = rpc::call(origin, &GetManifest { function: "raw".to_owned() }, SECOND).await;
    let is_last = matches!(&found, Ok(Some(manifest)) if manifest.secrets == [2]);
    stage.claim(is_last, "a repeated request does not bring an old image back", || format!("{found:?}"));
}
