//! Tests the `[[invariant]]` tables, which check rules against the nodes' log lines.

use std::fs;
use std::process::Command;

use crate::Test;
use crate::dependencies::is_installed;
use crate::executables::{run, story};
use crate::shell::{call, finish};

pub(crate) const TESTS: &[Test] = &[
    ("invariants::each_rule_holds_and_fails", each_rule_holds_and_fails),
    (
        "invariants::a_line_can_count_only_once_its_node_has_sent",
        a_line_can_count_only_once_its_node_has_sent,
    ),
    ("invariants::one_that_matches_nothing_is_no_pass", one_that_matches_nothing_is_no_pass),
    ("invariants::no_buffer_hides_a_line", no_buffer_hides_a_line),
    ("invariants::mistakes_name_their_line", mistakes_name_their_line),
    ("invariants::lines_conflict_if_their_nodes_send_later", lines_conflict_if_their_nodes_send_later),
];

/// Returns a story file with two nodes, the first of which restarts. `invariant` starts on line 8.
fn with(invariant: &str) -> String {
    format!(
        "[[node]]\nname = 'db'\ncount = 2\nrun = ['bash', 'c.sh', '{{index}}']\n[faults]\n\
         sequence = [{{ at = '2s', kind = 'crashes', nodes = ['db1'], for = '1s' }}]\n[[invariant]]\n{invariant}"
    )
}

const TERM: &str = "line = 'term (?<term>\\S+)'\n";

fn no_buffer_hides_a_line() {
    const C: &str = "#include <stdio.h>\n#include <unistd.h>\n\
        int main(int count, char **words) { printf(\"%s\\n\", words[1]); pause(); }";
    const CPP: &str = "#include <iostream>\n#include <unistd.h>\n\
        int main(int, char **words) { std::ios::sync_with_stdio(false); std::cout << words[1] << '\\n'; pause(); }";
    let toml = "[[node]]\nname = 'db'\nrun = 'sh c.sh'\nfiles = ['cc', 'c++']\n[[invariant]]\nline = 'CORRUPT'\nnever = true";
    let Some(folder) =
        story(toml, "").filter(|_| is_installed("/usr/bin/perl") && is_installed("/usr/bin/c++"))
    else {
        return;
    };
    let folder = folder.path();
    for (compiler, file, source) in [("cc", "a.c", C), ("c++", "a.cpp", CPP)] {
        fs::write(folder.join(file), source).unwrap();
        finish(Command::new(compiler).args([file, "-o", compiler]).current_dir(folder)).code(0);
    }
    let run = |script: &str| {
        fs::write(folder.join("c.sh"), format!("echo up >&2; {script}")).unwrap();
        call(folder, "run s.toml --seed 1")
    };
    for script in [
        "./cc WORD | tee log",
        "./cc WORD | sed s/x/y/ | cat",
        "./c++ WORD",
        "perl -E 'say -t STDOUT ? die : q(WORD); sleep 999' | cat",
        "perl -T -E 'say q(WORD); sleep 999'",
        "env -i perl -E 'say q(WORD); sleep 999'",
        // This stands for Ruby, which asks once in order to choose its buffering.
        "cp /bin/sh ruby3.1; ./ruby3.1 -c '[ -t 1 ] && [ ! -t 1 ] && echo WORD; sleep 999'",
    ] {
        run(&script.replace("WORD", "CORRUPT")).code(1).stdout("CORRUPT");
        run(&script.replace("WORD", "fine")).code(0);
    }
    // A new layer has a buffer that nothing turns off.
    let buffered =
        "perl -e 'binmode STDOUT, $_ for qw(:pop :perlio); $| = 0; print qq(fine\\n) for 1..2000; sleep 999'";
    for script in [buffered, &format!("{buffered} | sed s/^/db:/"), "(echo CORRUPT; sleep 999) | sort"] {
        run(script).code(3).stdout("db keeps its output in a buffer");
    }
    for script in [
        "printf %2000s x >conf; cat conf; exec sleep 999",
        "printf %2000s x >conf; (cat conf; sleep 999) | tee log",
        "(echo fine; sleep 999) | sort",
        "(echo CORRUPT; sleep 999) | sort >log",
        "(echo CORRUPT; sleep 999) | grep -v CORRUPT",
        "echo CORRUPT | wc -l; sleep 999",
    ] {
        run(script).code(0);
    }
}

fn each_rule_holds_and_fails() {
    for (rule, right, wrong, witness) in [
        (
            "one = 'node'\nper = ['term']",
            "echo term $1",
            "sleep $1; echo term 7",
            "node was \"db1\", and then \"db2\"",
        ),
        (
            "never-decreases = 'term'\nper = ['node']",
            "echo term $1",
            "echo term 9; echo term 0xa",
            "db1 (start 2): term 9",
        ),
        (
            "never-decreases = 'term'\nper = ['node', 'start']",
            "seq -f 'term %g' 8 11",
            "echo term 1.5; echo term 1",
            "\"1.5\"",
        ),
        ("at-most = 2\nwithin = '1s'", "echo term 1", "echo term 1; echo term 2", "3 lines match within"),
        ("never = true", "echo fine", "echo term 1 >&2", "no line matches /term"),
    ] {
        let toml = with(&format!("{TERM}{rule}"));
        run(&toml, &format!("{right}; sleep 999")).map(|ran| ran.code(0));
        run(&toml, &format!("{wrong}; sleep 999")).map(|ran| ran.code(1).stdout(witness));
    }
}

fn a_line_can_count_only_once_its_node_has_sent() {
    let toml = with(&format!("{TERM}one = 'term'\nper = ['node']\nonce-sent = true"));
    for (then, code) in [("true", 0), ("echo vote >/dev/udp/db2/7", 1)] {
        run(&toml, &format!("date +'term %S'; sleep 1; {then}; sleep 999")).map(|ran| ran.code(code));
    }
}

fn one_that_matches_nothing_is_no_pass() {
    let toml = with(&format!("{TERM}never-decreases = 'term'"));
    run(&toml, "sleep 999").map(|ran| ran.code(3).stdout("no line matched the invariant"));
    run(&toml, "echo term one; sleep 999").map(|ran| ran.code(3).stdout("is not a number"));
    let Some(folder) = story(&format!("{toml}\nrare = true"), "sleep 999") else { return };
    call(folder.path(), "fuzz s.toml --seeds 2").code(3).stdout("never seen in 2 runs");
}

fn mistakes_name_their_line() {
    for (table, message) in [
        ("line = 'a(b'\nnever = true".to_owned(), ":8: `line` is not a regular expression"),
        (TERM.to_owned(), ":8: an invariant has exactly one of"),
        (format!("{TERM}one = 'terms'"), ":9: unknown group `terms`, did you mean `term`?"),
        (format!("{TERM}one = 'term'\nper = ['term']"), ":9: this value is also in `per`"),
        (format!("{TERM}never = true\nwithin = '1s'"), ":10: `within` needs `at-most`"),
    ] {
        run(&with(&table), "").map(|ran| ran.code(64).stderr(message));
    }
}

fn lines_conflict_if_their_nodes_send_later() {
    let toml = format!(
        "[[node]]\nname = 'db'\ncount = 2\nrun = 'bash c.sh {{index}}'\n\
        [[invariant]]\n{TERM}one = 'node'\nper = ['term']\nonce-sent = true"
    );
    for (senders, code) in [(1, 0), (2, 1)] {
        let script =
            format!("echo term 1; sleep 1; (($1 <= {senders})) && echo >/dev/udp/db$((3 - $1))/7; sleep 999");
        run(&toml, &script).map(|ran| ran.code(code));
    }
}
