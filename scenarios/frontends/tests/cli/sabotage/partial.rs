//! Outages of one key, shard or server after a restart, and correct systems that look like them.

use super::is_selected;
use super::setups::Bench;
use crate::shell::{Finished, RemarkKind};

const KEY: &str = "keep failing after the recovery, while others succeed";
const CLIENT: &str = "fewer clients can write than before the faults";

/// A story in which each of two servers has a client, and both restart.
const STORY: &str = "[[node]]
name = 'db'
count = 2
ready = 'listening'
run = ['./store', 'serve', '{address of db1}']
first.run = ['./store', 'serve']
commands.remove = ['/bin/sh', '-c', ': >removed']
env.SABOTAGE = 'NAME'
[[client]]
name = 'c'
count = 2
adapter = ['./store', 'adapt', '{address of db{index}}']
[workload]
steady = true
[faults]
sequence = [{ at = '6s', kind = 'crashes', nodes = ['db1', 'db2'], for = '10ms' }]
[check]
model = 'kv'
";

fn run(bench: &Bench, story: &str, sabotage: &str) -> Finished {
    bench.0.write("s.toml", story.replace("NAME", sabotage));
    bench.0.call("run s.toml --seed 1 -v")
}

/// Returns the selected combinations of what is out, and how. The sample has each of these once.
fn outages() -> impl Iterator<Item = String> {
    let ways = |part| ["refusing", "hanging", "closing"].map(|way| format!("{part}+{way}"));
    let all = ["one-key", "one-shard", "one-server"].into_iter().flat_map(ways).enumerate();
    all.filter(|(index, name)| is_selected(name, *index, 4)).map(|(_, name)| name)
}

pub(super) fn no_partial_outage_passes() {
    let Some(bench) = Bench::new() else { return };
    for outage in outages() {
        let text = if outage.starts_with("one-server") { CLIENT } else { KEY };
        run(&bench, STORY, &outage).code(3).stdout(text);
    }
    let with_audit = format!("{STORY}[[client]]\nname = 'audit'\nphase = 'final'\nrun = '/bin/true'");
    run(&bench, &with_audit, "one-key").code(3).stdout(KEY);
    run(&bench, &format!("{STORY}partial-outages = 'warn'"), "one-server").code(0).stdout(CLIENT);
    run(&bench, &format!("{STORY}partial-outages = true"), "none").code(64);
    let bank = STORY
        .replace("model = 'kv'", "workload = 'bank'\ntotal = 100")
        .replace("env.", "env.WORKLOAD = 'bank'\nenv.");
    run(&bench, &bank, "one-key").code(3).stdout("writes of the key 2 keep failing");
    // These clients leave their server permanently when it fails.
    let with_failover = STORY.replace("{index}}'", "{index}}', '{address of db1}'").replace("'10ms'", "'2s'");
    run(&bench, &with_failover, "one-server+closing").code(3).stdout("fewer servers accept writes");
    run(&bench, &with_failover, "none").code(0);
    run(&bench, STORY, "read-only-after-restart").code(3).stdout("writes keep failing");
}

pub(super) fn maelstrom_rejects_partial_outages_unless_they_are_allowed() {
    let Some(bench) = Bench::new() else { return };
    let run = |sabotage: &str, seed: u64, flags: &str| {
        bench.0.call(&format!(
            "maelstrom test -w lin-kv --bin ./store --store results --seed {seed} --env SABOTAGE={sabotage} \
             --node-count 2 --concurrency 2n --rate 20 --time-limit 12 --nemesis crash --nemesis-interval 3{flags}"
        ))
    };
    for outage in outages() {
        let seed = (1..=8).find(|seed| run(&outage, *seed, "").code == Some(2)).expect(&outage);
        run(&outage, seed, "").stdout("Maelstrom accepts this, and so does `--allow unanswered`");
        run(&outage, seed, " --allow unanswered").code(0).stdout("tolerates partial outages");
    }
    run("read-only-followers", 1, "").code(0);
    run("write-once-key", 1, " --allow unanswered").code(0);
}

pub(super) fn look_alikes_of_outages_pass() {
    let Some(bench) = Bench::new() else { return };
    let lenient = |story: &str| format!("{story}strict = false");
    for name in ["none", "read-only-followers", "former-leader"] {
        run(&bench, STORY, name).code(0).stdout("requests (ok/failed/unknown): db1 ");
    }
    run(&bench, &STORY.replace("db{index}", "db1"), "standby").code(0);

    // An outage could look exactly like these.
    let removal = "{ at = '5s', kind = 'commands', command = 'remove', nodes = ['db2'] }, { at";
    let removal = STORY.replace("{ at", removal);
    run(&bench, &lenient(&removal), "removed-member").code(0).stdout(CLIENT);
    run(&bench, &removal, "removed-member").code(3).stdout(CLIENT);
    run(&bench, &lenient(STORY), "write-once-key").code(0).stdout("a key cannot be written");
    run(&bench, STORY, "write-once-key").code(3).stdout(KEY);
}

pub(super) fn an_idle_server_must_be_declared() {
    let Some(bench) = Bench::new() else { return };
    let story = STORY.replace("db{index}", "db1");
    let lenient = format!("{story}strict = false\n");
    run(&bench, &lenient, "none").code(0).stdout("warning: db2 exchanged no message");
    run(&bench, &format!("{lenient}partial-outages = 'fail'"), "none").code(3);
    run(&bench, &STORY.replacen("count = 2", "count = 3", 1), "none")
        .code(3)
        .stdout("db3 exchanged no message");
    run(&bench, &lenient, "spare").remark(RemarkKind::NotStrict).stdout("`idle = true`");
    run(&bench, &story, "spare").code(3).stdout("db2 exchanged no message");
    run(&bench, &story.replace("ready =", "idle = true\nready ="), "spare").code(0);
}

pub(super) fn a_state_must_be_that_of_its_own_server() {
    let Some(bench) = Bench::new() else { return };
    bench.0.write("state.sh", r#"echo '{"op":"get","key":0}' | "$1" adapt "$2""#);
    let rehearse = |server: &str| {
        let state = format!("state = ['/bin/sh', 'state.sh', './store', '{{address of {server}}}']\nready =");
        let story = STORY.replace("ready =", &state).replace("commands.remove", "# ");
        bench.0.write("s.toml", story);
        bench.0.call("rehearse s.toml")
    };
    // The second server forwards its requests, so it has no state while it is cut off.
    rehearse("{name}").code(0).stdout("state of db2 while it is cut off → not that of the others");
    rehearse("db1").code(3).stdout("the state of db2 comes from");

    // That a third replica has lagged once does not show that the state of the second is its own.
    let lags = r#"[ "$3" = db3 ] && [ ! -e asked ] && : >asked && exec echo behind"#;
    bench.0.write("lags.sh", format!("{lags}\n. ./state.sh"));
    let state =
        "state = ['/bin/sh', 'lags.sh', './store', '{address of db1}', '{name}']\nfiles = ['state.sh']";
    let story =
        STORY.replacen("count = 2", &format!("count = 3\n{state}"), 1).replace("commands.remove", "# ");
    bench.0.write("s.toml", story);
    bench.0.call("rehearse s.toml").code(3).stdout("comes from another node");
}
