//! Deprecated names can still be used, also in exhaustive matches.

#![expect(deprecated, reason = "that is the subject of this test")]

use std::collections::BTreeMap;

use stormglass_systems::kv;
use stormglass_systems::mapreduce::message::{Brief, Located, Pong};
use stormglass_systems::mapreduce::protocol::{Gather, Log};
use stormglass_systems::mapreduce::server::{self, store};
use stormglass_systems::mapreduce::{client, protocol, spec};
use stormglass_systems::probe::Broken;

fn number(pong: Pong) -> u32 {
    match pong {
        Pong::GoOn => 0,
        Pong::Drop => 1,
        Pong::Stranger => 2,
    }
}

#[test]
fn renamed_variants_match_as_before() {
    assert_eq!([Pong::Continue, Pong::Cancel, Pong::UnknownWorker].map(number), [0, 1, 2]);
    assert!(matches!(Located::Cancel, Located::Drop));
}

#[test]
fn renamed_types_and_modules_are_the_same() {
    let job =
        protocol::Job { id: 1, app: "wc".into(), args: vec![], inputs: vec![], splits: vec![], reduces: 1 };
    let config = server::Config { store: None::<store::Config>, ..server::Config::new(job) };
    assert_eq!((config.job.reduces, store::name(3)), (1, "mr-out-3".to_owned()));
    assert_eq!(client::Config::of("a:1").store, "a:1");
    assert!(Gather::new(false, 1).is_empty());

    let name = |brief: &Brief| brief.app.clone();
    let joined: client::Joining = std::rc::Rc::new(move |brief| assert_eq!(name(brief), "wc"));
    joined(&Brief {
        job: 1,
        app: "wc".into(),
        args: vec![],
        maps: 1,
        reduces: 1,
        ping_every: std::time::Duration::ZERO,
    });

    let probe = spec::Probe::new(|| std::time::Duration::ZERO);
    let attempt = stormglass_systems::mapreduce::message::Attempt { epoch: 1, number: 0 };
    let task = stormglass_systems::mapreduce::message::Task::Map(0);
    let took = std::time::Duration::ZERO;
    let record = Log::Completed { task, attempt, worker: 1, counters: vec![], took };
    probe.observe(|| spec::Observation::Recorded(record));
    let broken: Option<Broken> = probe.broken().map(|(_, broken)| broken);
    assert_eq!(broken.map(|broken| broken.clause), Some("I3 one_winner"));
    assert_eq!(kv::spec::Probe::blind().verdict(), Ok(()));
}

#[test]
fn the_parts_of_replicated_services_have_their_old_paths() {
    use stormglass_systems::kvraft::{self, protocol::PutError};
    use stormglass_systems::raft::bugs::Bugs;
    use stormglass_systems::raft::{client, protocol, server, service};
    use stormglass_systems::{rsm, shardkv};

    let peers: BTreeMap<u64, String> = [(1, "a:1".to_owned())].into();
    let config: server::Config<service::LogService> =
        service::config(protocol::Config::new(1), peers.clone());
    let door: server::Door = config.door;
    assert!(door.status().is_none(), "no server runs");
    let _: server::Serve = service::serve(peers);
    assert!(service::LogService::new(4, Bugs::NONE).list().is_empty());
    assert!(!client::Config::default().lease);
    assert_ne!(client::AppendError::NotDone, client::AppendError::Unknown);

    let by = rsm::By { session: 1, number: 2 };
    assert_eq!(service::Append { by, value: "v".into() }.by, rsm::WriteId { session: 1, number: 2 });
    assert_eq!(rsm::Once::Done(7), rsm::WriteStatus::Done(7));
    assert_eq!(rsm::front::Way::Log(vec![1]), rsm::Route::Log(vec![1]));
    assert!(rsm::sessions::Sessions::<()>::default().is_empty());
    assert_eq!(rsm::Heard::Done(7), rsm::CallOutcome::Done(7));
    let refused = kvraft::message::Answer::Refused(kvraft::message::Rejection::Version);
    assert_eq!(kvraft::protocol::told(refused, true), Err(PutError::Maybe));
    let stamp = shardkv::message::Stamp { clerk: 1, number: 2 };
    assert_eq!(stamp, shardkv::message::RequestId { clerk: 1, number: 2 });
}
