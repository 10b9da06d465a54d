//! A program with the names of version 0.1.0 compiles with warnings alone, and runs.

#![expect(deprecated, reason = "that is the subject of this test")]

use std::time::Duration;

use stormglass::checker::models::register::{Input, Output, Register};
use stormglass::checker::{Budget, Clock, Judge, Judgement, Operation, Verdict, judge, judge_on, tell};
use stormglass::sim::time::sleep;
use stormglass::weather::Forecast;
use stormglass::{Fall, Stage, Story, Weather};

use crate::Test;
use crate::shell::alone;

pub(crate) const TESTS: &[Test] =
    &[("a_story_with_old_names_runs", story), ("the_checker_has_its_old_names", checker)];

pub(crate) fn stories() -> Vec<Story> {
    let old = Story::new("old/names", "The names of 0.1.0 still work", run);
    vec![old.catches(["loses-all"]).withstands(["loses-none"]).enough(5).timed()]
}

async fn run(stage: Stage) {
    let world = stage.world();
    let server = world.node("server", std::future::pending::<()>);
    world.ambush(|_, juncture| juncture == stormglass::sim::Juncture::Synced);
    world.lift_ambush();
    let steps = (stage.happens("a step"), stage.strikes("a fault"), stage.servers(1, 2), stage.fair());
    let client = stage.client("c0", async move {
        sleep(Duration::from_millis(10)).await;
        assert!((1..=3).contains(&steps.2), "{steps:?}");
    });
    stage.waits(|client| Some(format!("{client} sleeps")));
    let loses = stage.bug() == Some("loses-all");
    stage.judge(move || {
        let fall: Option<Fall> = loses.then(|| Fall::new("claim", "nothing is lost", "all is lost"));
        assert!(fall.iter().all(|fall| fall.words() == "claim: nothing is lost"));
        fall.map(|fall| (stormglass::Verdict::Safety, fall))
    });
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(2)).links().ambushes();
    stage.storm(weather.certain().most_down(1), &[server], &[client]).await;
    if world.starts(server) > 1000 {
        stage.excuse("more crashes than a second has room for").await;
    }
    stage.clients_finish(Duration::from_secs(30)).await;
}

fn story() {
    alone("fuzz old/names --seeds 5").code(0).stdout("5 runs");
    alone("bugs old/names --seeds 5").code(0).stdout("loses-all");
}

fn checker() {
    let history = [
        Operation::completed(0, Input::write("x", "1"), 0, Output::Done, 10),
        Operation::completed(1, Input::read("x"), 20, Output::Value(None), 30),
    ];
    let found: Judgement = judge(&Register, &history, Budget::default());
    assert_eq!(found.verdict, judge_on(2, &Register, &history, Budget::default()).verdict);
    assert_eq!(found.verdict, Judge::new(Register, Budget::default()).judge(&history).verdict);
    let Verdict::NotLinearizable(why) = found.verdict else { panic!("a stale read") };
    assert!(tell(&Register, &history, &why, Clock::Nanoseconds).contains("read"));
    assert!(format!("{:?}", None::<Forecast>).contains("None"));
}
