//! Tests that no command overwrites its input or an unrelated kind of file, and that an untrusted
//! finding cannot harm the host.

use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt, symlink};

use crate::Test;
use crate::executables::story;
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("outputs::only_the_same_kind_is_replaced", only_the_same_kind_is_replaced),
    ("outputs::a_file_has_one_role", a_file_has_one_role),
    ("outputs::streams_are_appended_to", streams_are_appended_to),
    ("outputs::default_paths_are_checked", default_paths_are_checked),
    ("outputs::host_commands_need_consent", host_commands_need_consent),
    ("outputs::inputs_are_private", inputs_are_private),
];

const STORY: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n";
const FUZZ: &str = "fuzz s.toml --from 1 --seeds 1 --jobs 1 --schedule random";
const FINDING: &str = "findings/s.toml-1.json";

fn only_the_same_kind_is_replaced() {
    let Some(folder) = story(STORY, "exit 3") else { return };
    let folder = folder.path();
    fs::write(folder.join("h"), r#"{"client":0,"call":0,"return":1,"op":"read","output":7}"#).unwrap();
    symlink("c.sh", folder.join("link")).unwrap();
    let of_fuzz = ["json", "junit", "markdown"].map(|flag| format!("{FUZZ} --{flag} @"));
    let others = [
        "run s.toml --seed 1 --trace @",
        "run s.toml --seed 1 --html @",
        "replay s.toml:1 --pcap @",
        "replay s.toml:1 --html @",
        "shrink s.toml:1 --budget 2 -o @",
        "explain s.toml:1 --moments 1 --futures 1 -o @",
        "bundle s.toml:1 -o @",
        "check h --model register --html @",
        "exec --seed 1 --trace @ -- false",
    ];
    let mut previous = "s.toml".to_owned();
    for (index, line) in of_fuzz.iter().map(String::as_str).chain(others).enumerate() {
        for taken in ["c.sh", "link", "missing/../c.sh", &previous] {
            let refused = call(folder, &line.replace('@', taken)).code(64).stderr("not replaced");
            assert_eq!(refused.out, "", "{line}");
        }
        previous = format!("out{index}");
        File::create(folder.join(&previous)).unwrap();
        for _ in 0..2 {
            call(folder, &line.replace('@', &previous)).code(i32::from(!line.starts_with("bundle")));
        }
    }
    fs::write(folder.join("backup.gz"), [0x1f, 0x8b, 8, 0]).unwrap();
    call(folder, "bundle s.toml:1 -o backup.gz").code(64).stderr("not replaced");
    call(folder, "maelstrom test -w echo --bin c.sh --html c.sh").code(254).stderr("not replaced");
    assert_eq!(fs::read_to_string(folder.join("c.sh")).unwrap(), "exit 3");
}

fn a_file_has_one_role() {
    let Some(folder) = story(&format!("{STORY}files = {{ '/e' = 'empty' }}"), "exit 3") else { return };
    let folder = folder.path();
    File::create(folder.join("empty")).unwrap();
    call(folder, &format!("{FUZZ} --json r.json")).code(1);
    fs::hard_link(folder.join("r.json"), folder.join("same")).unwrap();
    for line in [
        "merge r.json --json same",
        "merge --json ./r.json r.json",
        "run s.toml --trace empty",
        &format!("shrink {FINDING} -o {FINDING}"),
    ] {
        call(folder, line).code(64).stderr("both an input and an output");
    }
    call(folder, "merge r.json --json new --junit findings/../new").code(64).stderr("two outputs");
}

fn streams_are_appended_to() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    for (line, expected) in [
        ("fuzz rough/holds --seeds 1 --junit /dev/stdout", "<testsuites"),
        ("run rough/holds --trace /dev/fd/1", "\"event\""),
    ] {
        call(folder.path(), line).code(0).stdout(expected);
        fs::write(&log, "earlier\n").unwrap();
        finish(command(folder.path(), line).stdout(File::options().append(true).open(&log).unwrap())).code(0);
        let text = fs::read_to_string(&log).unwrap();
        assert!(text.starts_with("earlier\n") && text.contains(expected), "{text}");
    }
}

fn default_paths_are_checked() {
    let Some(folder) = story(STORY, "exit 3") else { return };
    let folder = folder.path();
    call(folder, FUZZ).code(1);
    for (name, extension) in [("replay", "trace.jsonl"), ("shrink", "min.json"), ("bundle", "bundle")] {
        symlink("../outside", folder.join(FINDING).with_extension(extension)).unwrap();
        call(folder, &format!("{name} {FINDING}")).code(64).stderr("symbolic link");
    }
    assert!(!folder.join("outside").exists());
    fs::write(folder.join("index.html"), "<!doctype html>\n<p>mine").unwrap();
    call(folder, &format!("{FUZZ} --html .")).code(64).stderr("not replaced");
}

fn host_commands_need_consent() {
    let toml = format!("{STORY}[check]\nmodel-program = 'sh model.sh'");
    let Some(folder) = story(&toml, r#"echo '{"op":"read"}'; echo '{"output":1}'"#) else { return };
    let folder = folder.path();
    let model = r#"touch ran; read line; echo '{"state":0}'; while read line; do echo '{"states":[]}'; done"#;
    fs::write(folder.join("model.sh"), model).unwrap();
    let replay = |flags: &str| call(folder, &format!("replay {FINDING} {flags}"));
    call(folder, FUZZ).code(1);
    replay("").code(1);
    fs::remove_file(folder.join("ran")).unwrap();
    fs::write(folder.join("s.toml"), STORY).unwrap();
    replay("--inputs recorded").code(64).stderr("--allow-host-commands");
    fs::remove_file(folder.join("s.toml")).unwrap();
    replay("").code(64).stderr("sh model.sh");
    fs::write(folder.join("findings/s.toml"), toml).unwrap();
    replay("--inputs current").code(64).stderr("--allow-host-commands");
    assert!(!folder.join("ran").exists());
    replay("--inputs recorded --allow-host-commands").code(1);
}

fn inputs_are_private() {
    let Some(folder) = story("", "DUMMY") else { return };
    let folder = folder.path();
    call(folder, "exec --seeds 1 --shrink-time 0 --env TOKEN=DUMMY --stdin c.sh -- false")
        .code(1)
        .stderr("packs them: TOKEN");
    for name in ["findings", "findings/stormglass-inputs"] {
        for path in fs::read_dir(folder.join(name)).unwrap().map(|entry| entry.unwrap().path()) {
            let is_secret = fs::read_to_string(&path).map_or(true, |text| text.contains("DUMMY"));
            assert!(!is_secret || path.metadata().unwrap().mode() & 0o077 == 0, "{}", path.display());
        }
    }
}
