//! Tests the alternative spellings and common typing mistakes in story files.

use crate::Test;
use crate::executables::run;

pub(crate) const TESTS: &[Test] = &[
    ("spellings::other_spellings_mean_the_same", other_spellings_mean_the_same),
    ("spellings::ambiguous_ones_are_refused_with_their_line", ambiguous_ones_are_refused_with_their_line),
    ("spellings::ready_may_be_a_url", ready_may_be_a_url),
    ("spellings::lists_numbers_and_aliases", lists_numbers_and_aliases),
];

fn other_spellings_mean_the_same() {
    let toml = r#"seeds-per-start = 2
        deadline = "10 s"
        [[node]]
        name = "web"
        run = ["sh", "-c", """
            sleep 1
            exec perl -e 'socket S, 2, 1, 0; bind S, pack q(Snx12), 2, shift; listen S, 9; sleep' $0
            """, 8000]
        ready = "8000"
        [[client]]
        name = "c"
        run = "sh c.sh {name}"
        env = { PORT = 8000, VERSION = 1.10, DEBUG = true }"#;
    let toml = format!("\u{feff}{}", toml.replace('\n', "\r\n"));
    let Some(ran) = run(&toml, "echo $1 $PORT $VERSION $DEBUG") else { return };
    assert!(!ran.code(0).stderr("c 8000 1.10 true").err.contains("web:"));
}

fn lists_numbers_and_aliases() {
    let toml = "cpu_limit = '1m30s'\n[[node]]\nname = 'n'\ncount = '2'\nmemory = '512mb'\nrun = 'sleep 99'\n\
        [[client]]\nname = 'c'\nadapter = ['sh', '-c', '. ./c.*']\nfiles = ['c.sh']\nenv = ['A=b=c']\nop-timeout = '3 seconds'\nrate = '1'\n\
        [faults]\nkinds = 'power_losses'\nnodes = 'n2'\n[check]\nworkload = 'unique-ids'";
    let script = r#"echo $A >&2; while read line; do sleep 2.5; n=$((n + 1)); echo "{\"output\":$n}"; done"#;
    for toml in [toml, &toml.replace("cpu_limit", "timeout").replace("op-timeout", "timeout")] {
        let Some(ran) = run(toml, script) else { return };
        ran.code(0).stderr("c: b=c");
    }
}

fn ready_may_be_a_url() {
    let server = r#"$| = 1; print "see http://docs.test\n"; socket S, 2, 1, 0; bind S, pack q(Snx12), 2, 80; listen S, 9;
        while (accept C, S) {
            sysread C, $_, 999 or next;
            $status = !m(^GET /health\?a ) ? 404 : ++$n < 3 ? 503 : 204;
            print "sent $status\n"; syswrite C, "HTTP/1.1 $status\r\n\r\n"; close C;
        }"#;
    let with = |ready: &str| {
        run(
            &format!(
                "deadline = '5s'\n[[node]]\nname = 'web'\nrun = 'perl c.sh'\nready = '{ready}'\n[[client]]\nname = 'c'\nrun = 'true'"
            ),
            server,
        )
    };
    let Some(ran) = with("http://localhost:80/health?a") else { return };
    ran.code(0).stderr("sent 204");
    with("http://{name}/typo").unwrap().code(2).stdout("status 404");
    with("http://web/").unwrap().code(0).stderr("sent 404");
    for ready in ["localhost:80", "tcp://web:80", "80/tcp", "8080:80", "http://docs.test"] {
        assert!(!with(ready).unwrap().code(0).err.contains("sent"));
    }
}

fn ambiguous_ones_are_refused_with_their_line() {
    for (rest, expected) in [
        ("run = 'echo $A'", "s.toml:23: no shell reads"),
        ("ready = 'curl -f localhost'", "s.toml:23: a string here is a URL or a text"),
        ("memory = '512'", "s.toml:23: `memory` needs a unit"),
        ("run = “true”", "U+201C"),
        ("env = ['A']", "s.toml:23: expected a table"),
        ("run = 'true'\ncount = 0", "s.toml:24: `count`"),
        ("run = 'true'\n[faults]\nmax-down = 1\nmax_down = 2", "s.toml:26: `max-down` is given twice"),
    ] {
        let toml = format!("{}[[node]]\nname = 'n'\n{rest}", "\n".repeat(20)).replace('\n', "\r\n");
        let Some(ran) = run(&toml, "") else { return };
        ran.code(64).stderr(expected);
    }
}
