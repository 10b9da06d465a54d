//! `shrink` and `replay --pcap` with executables.

use std::fs;
use std::path::Path;

use serde_json::Value;
use stormglass_sim::process::check_tracing;
use tempfile::TempDir;

use crate::Test;
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("real_runs::shrink_first_tries_a_run_without_faults", cut),
    ("real_runs::a_capture_has_the_packets_and_changes_nothing", capture),
    (
        "real_runs::a_smaller_run_with_another_failure_is_saved_separately",
        a_smaller_run_with_another_failure_is_saved_separately,
    ),
];

const STORY: &str = r#"
node = [{ name = "db", run = ["sleep", "999"] }]
client = [{ name = "c", count = 3, run = ["/bin/bash", "c.sh"] }]
faults = { kinds = ["crashes"], after = "2s", storm = "20s" }
check = { model = "kv" }
"#;

/// Sends a datagram and a SYN, and reads a wrong value before the storm.
const CLIENT: &str = r#"echo ping >/dev/udp/db/53; (: >/dev/tcp/db/80) 2>/dev/null
echo '{"op":"get","key":"x"}'; sleep 1; echo '{"output":"7"}'; sleep 30"#;

fn story() -> Option<TempDir> {
    let has_bash = Path::new("/bin/bash").exists().then_some(()).ok_or("bash is not installed".to_owned());
    check_tracing()
        .and(has_bash)
        .inspect_err(|why| println!("SKIPPED: shrink and --pcap of executables: {why}"))
        .ok()?;
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("s.toml"), STORY).unwrap();
    fs::write(folder.path().join("c.sh"), CLIENT).unwrap();
    Some(folder)
}

fn cut() {
    let Some(folder) = story() else { return };
    let shrink = |seed: u32, budget: u32| {
        let report =
            call(folder.path(), &format!("shrink s.toml:{seed} --json -o min.json --budget {budget}"))
                .code(1);
        serde_json::from_str::<Value>(&report.out).unwrap()
    };
    let seed = (1..20).find(|seed| shrink(*seed, 1)["faults"] != 0).unwrap();
    let whole = shrink(seed, 1);
    assert!(whole["before"].as_str().unwrap().contains("two extra clients"), "{whole}");
    assert!(!call(folder.path(), "replay min.json").code(1).out.contains("shrunk to"));
    // The second run shows that the failure does not need the watch after the storm.
    assert_eq!(shrink(seed, 3)["faults"], 0);
}

fn capture() {
    let Some(folder) = story() else { return };
    let replay = |flags| call(folder.path(), &format!("replay s.toml:1 --json {flags}")).code(1).out;
    assert_eq!(replay("--pcap t.pcap"), replay(""));
    let file = fs::read(folder.path().join("t.pcap")).unwrap();
    let (mut rest, mut packets) = (&file[24..], Vec::new());
    while let Some((header, after)) = rest.split_first_chunk::<16>() {
        let (packet, next) = after.split_at(u32::from_le_bytes(header[8..12].try_into().unwrap()) as usize);
        packets.push(packet);
        rest = next;
    }
    let to = |protocol: u8, port: u8| {
        packets.iter().find(|packet| packet[9] == protocol && packet[22..24] == [0, port])
    };
    assert_eq!(&to(17, 53).unwrap()[28..], b"ping\n");
    assert_eq!(to(6, 80).unwrap()[33], 2, "a SYN");
}

fn a_smaller_run_with_another_failure_is_saved_separately() {
    let toml = "node = [{ name = 'db', run = 'sh c.sh' }]\nclient = [{ name = 'c', run = 'sleep 50' }]\n\
            faults = { kinds = ['crashes'], after = '1s', storm = '20s' }";
    // The fourth crash is fatal at once, and any other in the end.
    let script = "for n in 0 1 2 3 4; do [ -e $n ] || break; done; : >$n\n\
              case $n in 0) exec sleep 999;; 4) exit 3;; esac; sleep 25; exit 4";
    let Some(folder) = crate::executables::story(toml, script) else { return };
    let call = |line: &str| call(folder.path(), line);
    let seed = (1..60).find(|seed| call(&format!("run s.toml:{seed}")).out.contains("exit code 3")).unwrap();
    let shrink =
        |jobs| call(&format!("shrink s.toml:{seed} --budget 80 --json -o min.json -j{jobs}")).code(1).out;
    let report = shrink(1);
    assert_eq!(report, shrink(3));
    let report: Value = serde_json::from_str(&report).unwrap();
    assert!(report["faults"] == 4 && report["other"]["faults"] == 1, "{report}");
    call("replay min.json").code(1).stdout("exit code 3").stdout("the failure of the finding was reproduced");
    let other = call(&format!("replay {} -v", report["other"]["file"].as_str().unwrap()))
        .code(1)
        .stdout("saved run")
        .stdout("exit code 4");
    assert!(other.out.contains("storm of ") && !other.out.contains("storm of 20 s"), "{}", other.out);
}
