//! Sweeps of fault sites: `exec --faults`, the jobs of story files, and the sites of servers.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::Test;
use crate::executables::{story, story_as_written};
use crate::flaky::compiled;
use crate::shell::{Finished, call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("sweeps::the_tutorial_works", the_tutorial_works),
    ("sweeps::a_finding_replays_and_names_its_files", a_finding_replays_and_names_its_files),
    ("sweeps::a_leftover_lock_is_one_failure_for_each_fault", a_leftover_lock_is_one_failure_for_each_fault),
    ("sweeps::an_error_may_end_a_command_but_not_crash_it", an_error_may_end_a_command_but_not_crash_it),
    ("sweeps::a_refused_second_run_must_have_done_the_work", a_refused_second_run_must_have_done_the_work),
    ("sweeps::what_is_not_tried_does_not_pass", what_is_not_tried_does_not_pass),
    ("sweeps::each_round_of_a_short_loop_is_tried", each_round_of_a_short_loop_is_tried),
    ("sweeps::stores_to_a_mapping_are_torn", stores_to_a_mapping_are_torn),
    ("sweeps::a_stored_sweep_opens", a_stored_sweep_opens),
    ("sweeps::seeds_try_the_sites_of_a_job", seeds_try_the_sites_of_a_job),
    ("sweeps::a_client_on_a_node_has_its_environment", a_client_on_a_node_has_its_environment),
    ("sweeps::a_campaign_strikes_the_first_write_to_a_file", a_campaign_strikes_the_first_write_to_a_file),
];

/// Sweeps `c.sh` with these further options.
fn sweep(folder: &Path, options: &[&str]) -> Finished {
    let mut line = command(folder, "exec --faults --from 1 --shrink-time 0");
    finish(line.args(options).args(["--", "sh", "c.sh"]))
}

fn the_tutorial_works() {
    let page = include_str!("../../../../docs/start/command.md");
    let blocks = |kind| Vec::from_iter(page.split("```").filter_map(|block| block.strip_prefix(kind)));
    let ([broken, check, fixed], [fails, passes]) = (&blocks("sh\n")[..], &blocks("console\n")[..]) else {
        panic!("the page has three scripts and two commands")
    };
    let Some(folder) = story("", "") else { return };
    fs::write(folder.path().join("check.sh"), check).unwrap();
    for (script, console, code) in [(broken, fails, 1), (fixed, passes, 0)] {
        fs::write(folder.path().join("save.sh"), script).unwrap();
        let (typed, shown) = console.split_once('\n').unwrap();
        // The odd parts are those in quotes.
        let parts = typed.strip_prefix("$ stormglass exec ").unwrap().split('\'').enumerate();
        let words = parts
            .flat_map(|(at, part)| if at % 2 == 1 { vec![part] } else { part.split_whitespace().collect() });
        let ran = finish(command(folder.path(), "exec --shrink-time 0").args(words)).code(code);
        shown.lines().fold(ran, Finished::stdout);
    }
    assert!(!folder.path().join("config").exists());
}

fn a_finding_replays_and_names_its_files() {
    // It syncs everything, but the data has no name between the two renames.
    let script = "set -e; echo new >next; sync next; mv data old; mv next data; sync .";
    let Some(folder) = story("", script) else { return };
    let folder = folder.path();
    let options = ["--setup", "echo old >data", "--check", "cat data", "--json", "--shrink-time", "1s"];
    let found =
        finish(command(folder, "exec --faults --from 1").args(options).args(["--", "sh", "c.sh"])).code(1);
    let report: Value = serde_json::from_str(&found.out).unwrap();
    assert_eq!(report["sites"]["tried"], report["sites"]["total"]);
    let is_of_crash = |kind: &&Value| kind["failure"]["failures"][0]["details"]["fault"] == "crashes";
    let kind = report["kinds"].as_array().unwrap().iter().find(is_of_crash).expect(&found.out);
    let finding = kind["finding"].as_str().unwrap();
    call(folder, &format!("replay {finding}"))
        .code(1)
        .stdout("the fault: a crash after `rename data`")
        .stdout("- data: gone; 4 bytes before the program")
        .stdout("- old: 4 bytes");
    let page = fs::read_to_string(folder.join(finding.replace(".min.json", ".html"))).unwrap();
    assert!(page.contains("data: gone"));
    // The same bug has other sites now.
    fs::write(folder.join("c.sh"), script.replace("mv data old", "rm data")).unwrap();
    call(folder, &format!("replay {finding}")).code(3).stdout("only another `exec --faults`");
}

fn a_leftover_lock_is_one_failure_for_each_fault() {
    let script = "mkdir lock || exit 1; trap 'rmdir lock' EXIT; echo 1 >a; echo 2 >b";
    let Some(folder) = story("", script) else { return };
    sweep(folder.path(), &[])
        .code(1)
        .stdout("the second run ended with exit code 1")
        .stdout("; 3 distinct failures");
    sweep(folder.path(), &["--repair", "rm -rf lock"]).code(0).stdout("without --check");
}

fn an_error_may_end_a_command_but_not_crash_it() {
    let Some(folder) = story("", "echo 1 >a || kill -SEGV $$") else { return };
    sweep(folder.path(), &[])
        .code(1)
        .stdout("it has left all files as they were")
        .stdout("by 1 full disk from `write a` on");
    fs::write(folder.path().join("c.sh"), "echo 1 >a || exit 7").unwrap();
    sweep(folder.path(), &[]).code(0).stdout("3 of 3 sites tried");
    // The program ignores a failed sync, so only a power loss after its exit shows the loss.
    fs::write(folder.path().join("c.sh"), "echo 1 >a || exit 7; sync a; exit 0").unwrap();
    let found = sweep(folder.path(), &["--check", "grep -q 1 a"]).code(1);
    found.stdout("at `sync a`, and a power loss after the exit with 0");
}

fn a_refused_second_run_must_have_done_the_work() {
    let check = ["--check", "grep -q 1 done/data"];
    let Some(folder) = story("", "set -e; mkdir done; echo 1 >done/data; sync") else { return };
    sweep(folder.path(), &check).code(1).stdout("the check of the second run ended");
    let atomic =
        "set -e; test ! -d done; mkdir -p new; echo 1 >new/data; sync new/data new; mv new done; sync .";
    fs::write(folder.path().join("c.sh"), atomic).unwrap();
    sweep(folder.path(), &check).code(0);
}

fn what_is_not_tried_does_not_pass() {
    let Some(folder) = story("", "echo 1 >>a") else { return };
    let folder = folder.path();
    sweep(folder, &["--seeds", "2"]).code(3).stdout("0 of 3 sites tried");
    sweep(folder, &["--check", "test $(wc -l <a) = 1"]).code(3).stdout("cannot judge an interrupted one");
    sweep(folder, &["--check", "false"]).code(1).stdout("no fault has struck");
    sweep(folder, &["--setup", "exit 5"]).code(1).stdout("the setup ended with exit code 5");
    call(folder, "exec --faults -- true").code(3).stdout("the program changes no file");
    // Without --faults, the same steps surround each seed.
    call(folder, "exec --seeds 1 --shrink-time 0 --check false -- true").code(1).stdout("the check ended");
}

fn each_round_of_a_short_loop_is_tried() {
    let Some(folder) = story("", "for i in 1 2 3; do echo 2 >gen$i; done") else { return };
    let options = ["--setup", "echo 1 | tee gen1 gen2 gen3", "--check", "test -s gen2", "--jobs", "4"];
    sweep(folder.path(), &options).code(1).stdout("crash after `truncate *`").stdout("3 of 3 sites tried");
}

fn stores_to_a_mapping_are_torn() {
    let source = "#include <fcntl.h>\n#include <sys/mman.h>\nint main(void) {\n\
        char *db = mmap(0, 8192, PROT_WRITE, MAP_SHARED, open(\"db\", O_RDWR), 0);\n\
        for (int round = 0; round < 3; round++) { db[0] = db[4096] = 'b' + round; if (msync(db, 8192, MS_SYNC)) return 1; }\n}";
    let Some(folder) = compiled(source) else { return };
    fs::write(folder.path().join("c.sh"), "exec ./a.out").unwrap();
    let check = "test $(head -c 1 db) = $(tail -c 4096 db | head -c 1)";
    let found = sweep(folder.path(), &["--setup", "yes a | head -c 8192 >db", "--check", check]).code(1);
    found.stdout("a power loss before `sync db`");
}

fn a_stored_sweep_opens() {
    let stored = "format = 3\n[command]\nprogram = '/bin/sh'\narguments = ['-c', 'echo 42 >>/tmp/a']\nfolder = '/'\n\
        environment = []\nreadable = []\nhidden = '/findings'\nprocessors = 1\nmemory = 4294967296\nis_strict = false\n\
        deadline = { secs = 9, nanos = 0 }\ntimeout = { secs = 600, nanos = 0 }\nmax_stall = { secs = 0, nanos = 0 }\n\
        [command.steps]\nsetup = 'touch /tmp/a'\ncheck = 'exit $(cat /tmp/a)'\ntools = []\nis_ext4 = false\n\
        [command.steps.sweep.trial]\nchecks_unfinished = true\nof_second_run = []";
    let Some(folder) = story("", "") else { return };
    fs::write(folder.path().join("a.exec.toml"), stored).unwrap();
    call(folder.path(), "run a.exec.toml --seed 1").code(1).stdout("the check ended with exit code 42");
}

fn seeds_try_the_sites_of_a_job() {
    let toml = "[[node]]\nname = 'host'\nsetup = ['sh', '-c', 'echo 1 >old']\nrun = ['sh', 'c.sh']\njob = true\n\
        [[client]]\nname = 'check'\ncount = 2\nphase = 'final'\non = 'host'\nrun = 'grep -q 1 new'\n";
    let copy = "set -e; sleep 5; test -f old || exit 0; cp old new";
    let Some(folder) = story_as_written(toml, &format!("{copy}; rm old")) else { return };
    let fuzz = |seeds| call(folder.path(), &format!("fuzz s.toml --from 1 --seeds {seeds} --fail-fast"));
    fuzz(9).code(1).stdout("check ended with exit code 1").stdout("fault sites:");
    fs::write(folder.path().join("c.sh"), format!("{copy}; sync new; rm old")).unwrap();
    fuzz(45).code(0);
}

fn a_client_on_a_node_has_its_environment() {
    let toml = "[[node]]\nname = 'host'\nrun = 'sleep infinity'\nenv = { A = 'node', B = 'node' }\nreadable = ['$PATH/tool']\n\
        [[client]]\nname = 'c'\non = 'host'\nenv = { B = 'client' }\nrun = ['sh', 'c.sh']";
    let Some(folder) = story(toml, "tool && test $A$B = nodeclient") else { return };
    let tools = folder.path().join("bin");
    fs::create_dir(&tools).unwrap();
    fs::copy("/bin/true", tools.join("tool")).unwrap();
    let mut line = command(folder.path(), "run s.toml --seed 1");
    finish(line.env("PATH", format!("{}:/usr/bin:/bin", tools.display()))).code(0);
}

fn a_campaign_strikes_the_first_write_to_a_file() {
    // A crash between the creation of a segment and its header, one of 22 changes, prevents the next start.
    let server = "for f in *.seg; do [ ! -f $f ] || [ -s $f ] || exit 1; n=$((n + 1)); done; echo up\n\
        while n=$((n + 1)); do exec 3>>$n.seg; echo header >&3\n\
        for i in 1 2 3 4 5 6 7 8 9 10; do echo $i >&3; echo $i >&3; done; sleep 1; done";
    let toml = "[[node]]\nname = 'db'\nrun = ['sh', 'c.sh']\nready = 'up'\n[faults]\nkinds = ['crash-points']\n\
        [conditions]\nwatch = 'brief'\nstart = 'formed'";
    let Some(folder) = story(toml, server) else { return };
    call(folder.path(), "fuzz s.toml --from 1 --seeds 6 --fail-fast").code(1).stdout("fault sites:");
}
