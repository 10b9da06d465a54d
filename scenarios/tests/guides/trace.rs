//! The page on files: JSON and traces.

use super::{fixed, guides};

/// Returns a trace with every kind of event, except a rare one.
fn trace_of_every_event() -> String {
    use std::time::Duration;
    use stormglass::sim::net::{LinkConfig, rpc};
    use stormglass::sim::time::{ClockFault, sleep};
    use stormglass::sim::{Config, NodeId, Ratio, Seed, Sim, fs, reachable, state, trace};

    let link = LinkConfig::default().loss(Ratio::percent(20));
    let outcome =
        Sim::with(Seed(1), Config { trace: true, link, ..Config::default() }).run(|world| async move {
            reachable!("the beginning");
            world.note("it begins");
            world.client_event(1, "call", "put x");
            trace::operation(1, 2, "return", "put x");
            state!("role", "leader");
            let counter = world.node("counter", fixed::counter);
            drop(world.spawn_on(counter, async {
                let _ = fs::read("missing").await;
                fs::write("there", b"x").await
            }));
            world.node("fails", || async { Err::<(), _>("no disk") });
            world.skew(counter, ClockFault::Drift(500));
            for _ in 0..10 {
                fixed::enter("counter:7000").await;
            }
            let ticket = world.spawn_on(NodeId::WORLD, fixed::enter("counter:7000"));
            world.partition(&[counter], &[NodeId::WORLD]);
            let _ = rpc::call("counter:7000", &fixed::Enter::default(), Duration::from_secs(1)).await;
            world.heal();
            sleep(Duration::from_secs(1)).await;
            drop(ticket);
            world.power_off(counter);
            world.fail("the end");
        });
    String::from_utf8(outcome.trace.expect("asked for")).expect("text")
}

#[test]
fn trace_page_lists_every_event_and_field() {
    let (_, guide) = guides().into_iter().find(|(name, _)| name.ends_with("/files.md")).expect("it is there");
    let (_, guide) = guide.split_once("## The trace").expect("a section");
    let (fields, rows) = guide.split_once("| `event` | what happened |").expect("two tables");
    let mut events = std::collections::BTreeSet::new();
    for line in trace_of_every_event().lines() {
        let line: serde_json::Value = serde_json::from_str(line).expect("every line is JSON");
        let event = line["event"].as_str().expect("every line has one").to_owned();
        let row = rows.lines().find(|row| row.starts_with(&format!("| `{event}` |")));
        let row = row.unwrap_or_else(|| panic!("no row for {line}"));
        for field in line.as_object().expect("an object").keys() {
            let spellings = [format!("`{field}`"), format!("\"{field}\"")];
            let known = spellings.iter().any(|spelling| row.contains(spelling))
                || fields.contains(&format!("| `{field}` |"));
            assert!(known, "`{field}` is missing in the row of {line}");
        }
        for what in line.get("what").iter().chain(&line.get("why")).filter_map(|what| what.as_str()) {
            assert!(event == "client" || row.contains(what), "`{what}` is missing in the row of {line}");
        }
        events.insert(event);
    }
    let rare = 18 - events.len();
    assert!(rare <= 1, "all but `log` are seen: {events:?}");
}

#[test]
fn files_page_names_every_released_key() {
    let (_, guide) = guides().into_iter().find(|(name, _)| name.ends_with("/files.md")).expect("it is there");
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_';
    let named: Vec<&str> =
        guide.split('`').skip(1).step_by(2).flat_map(|code| code.split(is_separator)).collect();
    let missing = include_str!("../compatibility/json.txt").lines().filter(|line| {
        let path = line.split(' ').nth(1).expect("a command, a path and a type");
        path.split(is_separator).any(|key| !key.is_empty() && !named.contains(&key))
    });
    assert_eq!(missing.collect::<Vec<_>>(), [""; 0]);
}
