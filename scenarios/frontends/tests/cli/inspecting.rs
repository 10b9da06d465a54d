//! `stormglass inspect`.

use std::fs;

use crate::Test;
use crate::executables::story;
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("inspecting::a_command_sees_the_moment", a_command_sees_the_moment),
    ("inspecting::the_run_is_the_same_until_then", the_run_is_the_same_until_then),
    ("inspecting::a_node_that_is_down_shows_its_disk", a_node_that_is_down_shows_its_disk),
    ("inspecting::a_copy_has_the_stores_to_a_mapping", a_copy_has_the_stores_to_a_mapping),
];

const NODE: &str = "[[node]]\nname = 'n'\ncount = 2\nrun = ['sh', 'c.sh']\nenv = { ME = '{name}' }\n";

fn a_command_sees_the_moment() {
    let Some(folder) = story(NODE, "for n in 1 2 3 4 5; do echo $n >count; sleep 6; done") else { return };
    let folder = folder.path();
    let inspect = |rest: &str| call(folder, &format!("inspect s.toml:1 {rest}"));
    assert_eq!(inspect("--node n2 --at 7s -- cat count").code(0).stderr("n2 at 7 s").out, "2\n");
    assert_eq!(inspect("--node n2 -- cat count").code(0).out, "4\n");
    inspect("--node n2 -- cat gone").code(1).stderr("No such file");
    inspect("--node n2 --at 1s --deadline 1s -- sleep 2").code(124);
    inspect("--node n2 -- sleep 20").code(64).stderr("went down");
    inspect("--node n2 -- no-such").code(64).stderr("no program 'no-such'");
    inspect("--node n2 --at 1h -- ls").code(64).stderr("the run ends earlier");
    inspect("--node n3 -- ls").code(64).stderr("there are n1, n2");

    fs::write(folder.join("lines"), "x='a b'; cat\n((\nsleep 6; false\necho $? $x $ME $(cat count)\nexit 7")
        .unwrap();
    let lines = fs::File::open(folder.join("lines")).unwrap();
    let shell = finish(command(folder, "inspect s.toml:1 --node n1 --at 1s").stdin(lines));
    assert_eq!(shell.code(7).out, "1 a b n1 2\n");
}

fn the_run_is_the_same_until_then() {
    let script = "f() { while :; do echo $1 $(date +%s%N) | tee -a log; sleep 1; done; }; f a & f b";
    let Some(folder) = story(&format!("{NODE}[faults]\nkinds = ['pauses']"), script) else { return };
    let folder = folder.path();
    for schedule in ["random", "pos", "pctcp3"] {
        let logs = call(folder, &format!("replay s.toml:3 --schedule {schedule} --logs")).err;
        let mut printed = Vec::from_iter(logs.lines().filter_map(|line| Some(line.split_once("n1: ")?.1)));
        let copy =
            format!("inspect s.toml:3 --schedule {schedule} --node n1 --at 14.5s --copy . --to {schedule}");
        call(folder, &copy).code(0);
        let log = fs::read_to_string(folder.join(schedule).join("log")).unwrap();
        let count = printed.extract_if(.., |line| log.contains(*line)).count();
        assert!(count > 8 && count == log.lines().count() && !printed.is_empty(), "{log}\n{logs}");
    }
}

fn a_node_that_is_down_shows_its_disk() {
    let script = r"mkdir d; printf '\377\0' >d/f; ln -s / d/l; mkfifo d/p; exit 3";
    let Some(folder) = story(&NODE.replace("count = 2", ""), script) else { return };
    let folder = folder.path();
    assert_eq!(call(folder, "inspect s.toml:1 -- ls d").code(0).stderr("is down").out, "f\nl\np\n");
    assert_eq!(command(folder, "inspect s.toml:1 -- cat d/f").output().unwrap().stdout, [255, 0]);
    call(folder, "inspect s.toml:1 --copy ../story/d").code(0).stderr("copied to n: 1");
    assert_eq!(fs::read(folder.join("n/d/f")).unwrap(), [255, 0]);
    call(folder, "inspect s.toml:1 --copy d").code(64).stderr("n/d/f exists");
    call(folder, "inspect s.toml:1 --copy gone").code(64).stderr("no file there");
}

fn a_copy_has_the_stores_to_a_mapping() {
    let source = "#include <fcntl.h>\n#include <sys/mman.h>\n#include <unistd.h>\n\
        int main(void) { int file = open(\"state\", O_RDWR | O_CREAT, 0644); write(file, \"0\", 1);\n\
        *(char *)mmap(0, 1, PROT_WRITE, MAP_SHARED, file, 0) = '1'; pause(); }";
    let Some(folder) = crate::flaky::compiled(source) else { return };
    fs::write(folder.path().join("s.toml"), "[[node]]\nname = 'n'\nrun = './a.out'").unwrap();
    call(folder.path(), "inspect s.toml:1 --at 1s --copy state").code(0);
    assert_eq!(fs::read(folder.path().join("n/state")).unwrap(), b"1");
}
