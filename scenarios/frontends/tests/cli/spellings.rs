//! Story files as people type them.

use crate::Test;
use crate::executables::run;

pub(crate) const TESTS: &[Test] = &[
    ("spellings::other_spellings_mean_the_same", other_spellings_mean_the_same),
    ("spellings::ambiguous_ones_are_refused_with_their_line", ambiguous_ones_are_refused_with_their_line),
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

fn ambiguous_ones_are_refused_with_their_line() {
    for (rest, expected) in [
        ("run = 'echo $A'", "s.toml:23: no shell reads"),
        ("run = 'true'\ncount = 0", "s.toml:24: `count`"),
        ("run = 'true'\n[faults]\nmax-down = 1\nmax_down = 2", "s.toml:26: `max-down` is given twice"),
    ] {
        let toml = format!("{}[[node]]\nname = 'n'\n{rest}", "\n".repeat(20)).replace('\n', "\r\n");
        let Some(ran) = run(&toml, "") else { return };
        ran.code(64).stderr(expected);
    }
}
