//! Tests what an application's story needs around it: databases, failovers, bytecode and quiet periods.

use std::fs;
use std::process::Command;

use crate::Test;
use crate::executables::{run, story};
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("dependencies::the_supplied_nodes_start_from_torn_files", the_supplied_nodes_start_from_torn_files),
    ("dependencies::a_failover_moves_a_name", a_failover_moves_a_name),
    ("dependencies::only_valid_bytecode_is_used", only_valid_bytecode_is_used),
    ("dependencies::a_program_can_suspend_the_faults", a_program_can_suspend_the_faults),
];

pub(crate) fn is_installed(path: &str) -> bool {
    fs::metadata(path).inspect_err(|error| println!("SKIPPED: {path}: {error}")).is_ok()
}

/// Writes a value to each server, leaves their files as an unlucky power loss would, and reads the values back.
const TORN_FILES: &str = r#"
[[client]]
name = "tear-log"
phase = "setup"
on = "redis"
run = ["sh", "-ec", 'redis-cli set key kept; printf "*3\r\n\0\0\0\0\r\n" | tee -a appendonlydir/*.incr.aof; sync']
[[client]]
name = "empty-lock"
phase = "setup"
on = "db"
run = ["sh", "-ec", ": >data/postmaster.pid; sync"]
[[client]]
name = "audit"
phase = "final"
run = ["sh", "-ec", "redis-cli -h redis get key; psql -h db -U postgres -Atc 'select id, getdatabaseencoding() from orders'"]
[faults]
sequence = [{ at = "1s", kind = "power-losses", nodes = ["db", "redis"], for = "1s" }]
"#;

fn the_supplied_nodes_start_from_torn_files() {
    let are_installed = is_installed("/usr/bin/redis-server") && is_installed("/usr/bin/pg_ctlcluster");
    let Some(folder) = story("", "").filter(|_| are_installed) else { return };
    let folder = folder.path();
    let call = |line: &str| finish(command(folder, line).env("PATH", "/usr/bin:/bin"));
    fs::write(
        folder.join("schema.sql"),
        "create table orders (\n  id int\n);\ninsert into orders values (7);",
    )
    .unwrap();
    call("init --with redis,redis -- sleep 999").code(64).stderr("already has a node `redis`");
    call("init --with redis,postgres -- sleep 999").code(0).stdout("redis://redis:6379");
    let written = fs::read_to_string(folder.join("story.toml")).unwrap();
    fs::write(folder.join("s.toml"), written.split("[[client]]").next().unwrap().to_owned() + TORN_FILES)
        .unwrap();
    call("run s.toml --seed 1 --logs").code(0).stderr("audit: kept").stderr("audit: 7|UTF8");
}

fn a_failover_moves_a_name() {
    let toml = "[[node]]\nname = 'db'\ncount = 2\nrun = 'sleep 999'\n\
        failover = { name = 'main.db', promote = 'echo promoted', demote = 'echo demoted' }\n\
        [[client]]\nname = 'c'\nrun = 'sh c.sh'\n[faults]\n";
    let sequence = "sequence = [{ at = '1s', kind = 'failovers', nodes = 'db' }, \
        { at = '3s', kind = 'failovers', nodes = 'db2' }]";
    let script = "echo $(for n in 1 2 3; do getent hosts main.db; sleep 2; done)";
    let Some(ran) = run(&format!("{toml}{sequence}"), script) else { return };
    let ran = ran.code(0).stderr("10.0.0.2 main.db 10.0.0.3 main.db 10.0.0.2 main.db");
    ran.stderr("db2: promoted").stderr("db1: demoted");
    run(&format!("{toml}kinds = 'failovers'"), script).unwrap().code(0).stderr("db2: promoted");
    run(&toml.replace("main.db", "c"), "").unwrap().code(64).stderr("s.toml:5: the `name` of a failover");
    run(&toml.replace("count = 2", ""), "").unwrap().code(64).stderr("needs a `count`");
}

fn only_valid_bytecode_is_used() {
    let toml = "[[client]]\nname = 'c'\nrun = '/usr/bin/python3 -Sv c.sh'\nfiles = ['shop']";
    let folder = story(toml, "import shop.orders").filter(|_| is_installed("/usr/bin/python3"));
    let Some(folder) = folder.as_ref().map(|it| it.path()) else { return };
    let source = folder.join("shop/orders.py");
    fs::create_dir(folder.join("shop")).unwrap();
    fs::write(&source, "print('old')").unwrap();
    finish(Command::new("/usr/bin/python3").args(["-m", "compileall"]).arg(&source).env_clear()).code(0);
    call(folder, "run s.toml --seed 1 --logs").code(0).stderr(".pyc matches /story/shop/orders.py");
    fs::write(&source, "print('new')").unwrap();
    fs::File::open(&source).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    call(folder, "run s.toml --seed 1 --logs").code(0).stderr("c: new");
}

fn a_program_can_suspend_the_faults() {
    let crash = |at| format!("{{ at = '{at}s', kind = 'crashes', nodes = 'db', for = '3s' }}");
    let toml = format!(
        "[[node]]\nname = 'db'\nrun = ['sh', '-c', 'echo up; sleep 999']\n\
         [[client]]\nname = 'c'\nrun = 'sh -e c.sh'\n[faults]\nsequence = [{}]",
        [1, 5, 9].map(crash).join(", ")
    );
    let script = "$ANTITHESIS_STOP_FAULTS soon || sleep 2; $ANTITHESIS_STOP_FAULTS 5; $ANTITHESIS_STOP_FAULTS 1; sleep 15";
    let Some(ran) = run(&toml, script) else { return };
    let log = ran.code(0).stderr("usage: ").err;
    let starts =
        log.lines().filter(|line| line.ends_with("db: up")).filter_map(|it| it.trim().split('.').next());
    assert_eq!(Vec::from_iter(starts), ["0", "2", "12"], "{log}");
}
