//! Tests who is blamed for an answer that does not fit its call.

use crate::Test;
use crate::executables::run;

pub(crate) const TESTS: &[Test] = &[
    ("swapped_answers::a_late_answer_is_a_failure_of_the_system", a_late_answer_is_a_failure_of_the_system),
    ("swapped_answers::a_fitting_answer_may_come_later", a_fitting_answer_may_come_later),
];

const SWAPPED: &str = "a client got the answer to another request";

/// An adapter that forgets all writes. From its 30th operation on, it prints the answer to the previous one.
const LAGS: &str = r#"while read -r line; do case $line in
    *txn*) new=$line;; *cas*) new='{"ok":false}';; *read*|*get*|*drain*|*poll*|*scan*) new="{\"output\":$1}";;
    *send*) new="{\"output\":$((n))}";; *) new={};;
esac; n=$((n + 1)); [ $n -lt 30 ] && echo "$new" || echo "$old"; old=$new; done"#;

fn a_late_answer_is_a_failure_of_the_system() {
    for (check, nothing) in [
        ("model = 'kv'\n[workload]\nsupports = ['cas', 'append']", "null"),
        ("model = 'cas-register'", "null"),
        ("model = 'append-list'", "[]"),
        ("model = 'counter'", "0"),
        ("model = 'list-append'\nlevel = 'serializable'", ""),
        ("model = 'rw-register'\nlevel = 'serializable'", ""),
        ("workload = 'set'", "[]"),
        ("workload = 'kafka'", "[]"),
        ("workload = 'bank'\ntotal = 5", "[1,1,1,1,1]"),
    ] {
        let toml = format!("[[client]]\nname = 'c'\nadapter = ['sh', 'c.sh', '{nothing}']\n[check]\n{check}");
        run(&toml, LAGS).map(|ran| ran.code(1).stdout(SWAPPED));
    }
}

fn a_fitting_answer_may_come_later() {
    let toml = "[[client]]\nname = 'c'\nrun = 'sh c.sh'\n[check]\nmodel = 'kv'";
    let get = |answer: &str| format!("echo '{{\"op\":\"get\",\"key\":\"x\"}}'; echo '{answer}'\n");
    let (swapped, fitting) = (get(r#"{"return":true}"#), get(r#"{"output":null}"#));
    run(toml, &(swapped.clone() + &fitting)).map(|ran| ran.code(1).stdout(SWAPPED));
    run(toml, &swapped.repeat(2)).map(|ran| ran.code(70).stdout("expected \"output\""));
}
