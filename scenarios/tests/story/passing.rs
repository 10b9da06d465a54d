//! What a story may use.
#![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]

use std::time::{Duration, SystemTime};

use stormglass::checker::models::kv::Kv;
// This must not make `#[test]` ambiguous.
use stormglass::*;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_history_can_enter_a_process() {
    fn is_shared<T: Send + Sync>() {}
    is_shared::<History<Kv>>();
}

#[story(seeds = 3)]
async fn nodes_may_block_and_use_files(stage: Stage) {
    stage.client("client", async {
        std::thread::sleep(SECOND);
        std::fs::write("/note", "hello").unwrap();
        assert_eq!(std::fs::read_to_string("/note").unwrap(), "hello");
    });
}

#[story(seeds = 2, date = "2026-01-31", limit = "2h")]
async fn clocks_start_at_the_date(_: Stage) {
    sim::time::sleep(3600 * SECOND).await;
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    assert_eq!(now.as_secs(), 1_769_817_600 + 3600);
}

#[story(seeds = 20, native = true, schedule = "portfolio")]
async fn clients_have_names_and_steps_of_their_own(stage: Stage) {
    let seen = std::rc::Rc::new(std::cell::RefCell::new(Vec::new()));
    for count in [2, 1] {
        let seen = seen.clone();
        stage.clients(count, 2, async move |mut me| {
            while let Some(step) = me.next_step().await {
                assert_eq!(step.unique(), format!("{}.{}", sim::node::name(), step.number()));
                seen.borrow_mut().push(step.unique().to_owned());
            }
        });
    }
    stage.clients_finish(10 * SECOND).await;
    seen.borrow_mut().sort();
    assert_eq!(*seen.borrow(), ["c0.0", "c0.1", "c1.0", "c1.1", "c2.0", "c2.1"]);
}

#[story(seeds = 2)]
async fn a_write_with_an_error_may_have_had_an_effect(stage: Stage) {
    let history = stage.history(Kv::default());
    history.put("x", "1", async { Err::<(), _>("timeout") }).await.unwrap_err();
    history.get("x", async { Err::<Option<String>, _>("timeout") }).await.unwrap_err();
    history.get("x", async { None::<String> }).await;
    history.get("x", async { Ok::<_, String>(Some("1")) }).await.unwrap();
    history.delete("x", async {}).await;
    history.get("x", async { None::<String> }).await;
    assert_eq!(history.answered(), 4);
}

#[story(seeds = 1)]
#[should_panic(expected = "NOT LINEARIZABLE")]
async fn processes_record_into_one_history(stage: Stage) {
    let writer = stage.history(Kv::default());
    let reader = writer.clone();
    stage.world().process("writer", move || {
        let history = writer.clone();
        async move { history.put("x", "1", async {}).await }
    });
    sim::time::sleep(SECOND).await;
    stage.world().process("reader", move || {
        let history = reader.clone();
        async move { drop(history.get("x", async { None::<String> }).await) }
    });
    sim::time::sleep(SECOND).await;
}

#[story(seeds = 1)]
#[should_panic(expected = "c0 has not finished")]
async fn clients_must_finish(stage: Stage) {
    stage.clients(1, 1, async |_| std::future::pending().await);
}

#[story(seeds = 3)]
#[ignore = "another test runs it"]
#[should_panic]
async fn inconclusive_runs_are_no_pass(stage: Stage) {
    stage.inconclusive("too many faults").await;
}

#[story(seeds = 3, sometimes = ["a restart", "an election"])]
#[ignore = "another test runs it"]
#[should_panic]
async fn declared_events_must_occur(stage: Stage) {
    stage.sometimes("a restart");
}

#[story(seeds = 1, native = true)]
#[ignore = "another test runs it"]
#[should_panic]
async fn a_native_story_has_no_processes(stage: Stage) {
    stage.world().process("server", || ());
}

#[story(seeds = 1, native = true)]
#[ignore = "another test runs it"]
#[should_panic]
async fn a_native_story_has_no_tokio(_: Stage) {
    tokio::time::sleep(SECOND).await;
}

#[story(seeds = 1, limit = "5s")]
#[should_panic(expected = "2 spawned tasks of its tokio runtime wait")]
async fn the_tasks_of_a_process_that_hangs_are_counted(stage: Stage) {
    stage.world().process("server", || async {
        let [_, last] = [(); 2].map(|()| tokio::spawn(std::future::pending::<()>()));
        last.await.unwrap();
    });
    std::future::pending().await
}

#[story(date = "31.1.2026")]
#[ignore = "another test runs it"]
#[should_panic]
async fn a_wrong_setting_is_named(_: Stage) {}

#[story(seeds = 0)]
#[ignore = "another test runs it"]
#[should_panic]
async fn no_seed_is_no_pass(_: Stage) {}

#[story(seeds = 1)]
async fn a_story_may_return_a_result(_: Stage) -> Result<(), Box<dyn std::error::Error>> {
    assert_eq!("1".parse::<u8>()?, 1);
    Ok(())
}

#[story(seeds = 1)]
#[should_panic(expected = "the story returned an error: [4, 2] (scenarios/tests/story/passing.rs:")]
async fn an_error_of_the_story_fails(_: Stage) -> Result<(), [u8; 2]> {
    Err([4, 2])
}

#[story(seeds = 1)]
async fn an_error_under_a_timeout_is_no_acknowledgement(stage: Stage) {
    let history = stage.history(Kv::default());
    let call = |reply: std::io::Result<String>| tokio::time::timeout(SECOND, async { reply });
    let refused = || call(Err(std::io::ErrorKind::ConnectionRefused.into()));
    _ = history.put("x", "1", refused()).await;
    _ = history.delete("x", refused()).await;
    assert_eq!(history.answered(), 0);

    struct Reply;
    _ = history.put("x", "2", call(Ok("stored".into()))).await;
    _ = history.put("x", "3", async { Ok::<_, ()>(Some(Reply)) }).await;
    _ = history.put("x", "4", async { Ok::<_, ()>(None::<Reply>) }).await;
    assert_eq!(history.answered(), 3);
    history.get("x", async { Some("4") }).await;
}
