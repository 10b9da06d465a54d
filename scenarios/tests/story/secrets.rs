//! A secret that the user did not choose to share is in no file of the project, and in no output.
#![cfg(feature = "containers")]

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use stormglass::sim::process::check_tracing;
use tempfile::TempDir;

use crate::Ran;

/// Every secret contains this text, and the variable that nothing reads is named after it.
const MARKER: &str = "M4RKER";

/// The files in which the test plants the secrets.
const PLANTED: [&str; 5] = [".env", ".git/config", "data/unread.txt", "keys/production.pem", "untracked.sh"];

/// It reads the secrets, prints them and the password of a URL, writes one into a file that it names, and fails.
const SCRIPT: &str = r#"cat .git/config data/read.txt | cat >/dev/null; . ./.env; . ./untracked.sh; read -r line
echo "key: $API_KEY" >/tmp/app.yaml; echo "see /tmp/app.yaml" >&2; login=${DATABASE#*app:}
echo "fatal: $GIVEN $FROM_SHELL $ARGUMENT $1 $API_KEY $DEPLOY_TOKEN ${login%@*} $DEBUG ##[error]" >&2; test -n "$API_KEY" && exit 3"#;

const STORY: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n\
    files = { '.env' = '.env', '.git/config' = '.git/config', data = 'data', 'untracked.sh' = 'untracked.sh' }\n\
    readable = ['keys']\n[faults]\nkinds = []";

const COMPOSE: &str = "services:
  c:
    image: oci:box
    command: /bin/sh c.sh ${IN_DOTENV}
    working_dir: /app
    environment: [FROM_SHELL, 'ARGUMENT=${IN_DOTENV}']
    volumes: ['.:/app:ro', '/usr:/usr:ro', '/bin:/bin:ro', '/lib:/lib:ro', '/lib64:/lib64:ro']
";

struct Machine {
    top: TempDir,
    project: PathBuf,
}

impl Machine {
    /// Creates a repository in which git tracks all files but `.env`, a key and a script.
    fn new() -> Machine {
        let top = tempfile::tempdir().unwrap();
        let machine = Machine { project: top.path().join("project"), top };
        machine.write(".gitignore", ".env\n*.pem\n");
        let settings = format!("API_KEY={MARKER}-of-dotenv\nIN_DOTENV={MARKER}-for-compose\nDEBUG=true\n");
        machine.write(".env", &settings);
        machine.write("keys/production.pem", &format!("{MARKER}-of-an-unopened-key"));
        machine.write("data/unread.txt", &format!("{MARKER}-of-an-unread-file"));
        machine.write("data/read.txt", "tracked and read");
        machine.write("c.sh", SCRIPT);
        machine.write("s.toml", STORY);
        machine.write("compose.yaml", COMPOSE);
        machine.write("app.toml", "compose = 'compose.yaml'\n[[client]]\nname = 'c'\n[faults]\nkinds = []");
        let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
        let config = json!({ "os": "linux", "architecture": architecture, "rootfs": { "diff_ids": [] } });
        let manifest = json!({ "config": machine.blob(&config), "layers": [] });
        machine.write("box/index.json", &json!({ "manifests": [machine.blob(&manifest)] }).to_string());
        let header = format!("AUTHORIZATION: basic {MARKER}-of-git");
        for words in [&["init", "-q"][..], &["config", "http.extraheader", &header], &["add", "-A"]] {
            machine.run(Command::new("git").args(words)).has(0, &[]);
        }
        machine.write("untracked.sh", &format!("set +x\nexport DEPLOY_TOKEN={MARKER}-of-a-script"));
        machine
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.project.join(name);
        fs::create_dir_all(path.parent().unwrap()).and_then(|()| fs::write(path, text)).unwrap();
    }

    fn blob(&self, content: &Value) -> Value {
        self.write("blob", &content.to_string());
        let digest = self.run(Command::new("sha256sum").arg("blob")).stdout[..64].to_owned();
        self.write(&format!("box/blobs/sha256/{digest}"), &content.to_string());
        json!({ "digest": format!("sha256:{digest}") })
    }

    /// Runs a command as a job of GitHub Actions, with a secret on its standard input, and searches its output.
    #[track_caller]
    fn run(&self, command: &mut Command) -> Ran {
        command.current_dir(&self.project).env("STORMGLASS_CACHE", self.top.path().join("cache"));
        command.env("GITHUB_ACTIONS", "true").env("GITHUB_STEP_SUMMARY", self.project.join("summary.md"));
        command.env("FROM_SHELL", format!("{MARKER}-of-the-shell")).env(format!("UNREAD_{MARKER}"), "1234");
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        // Most commands do not read it.
        _ = writeln!(child.stdin.take().unwrap(), "{MARKER}-of-stdin");
        let output = child.wait_with_output().unwrap();
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        let text = format!("{stdout}{}", String::from_utf8_lossy(&output.stderr));
        assert!(!text.contains(MARKER) && !text.contains("##["), "{text}");
        Ran { code: output.status.code(), stdout, text }
    }

    #[track_caller]
    fn stormglass(&self, line: &str) -> Ran {
        self.run(Command::new(env!("CARGO_BIN_EXE_stormglass")).args(line.split(' ')))
    }

    /// Returns the files of the project that contain a text.
    fn files_with(&self, text: &str) -> Vec<String> {
        let mut found = Vec::new();
        search(&self.project, text.as_bytes(), &mut found);
        let name = |path: PathBuf| path.strip_prefix(&self.project).unwrap().display().to_string();
        let mut names = Vec::from_iter(found.into_iter().map(name));
        names.sort();
        names
    }
}

fn search(path: &Path, text: &[u8], found: &mut Vec<PathBuf>) {
    if path.is_dir() {
        fs::read_dir(path).unwrap().for_each(|entry| search(&entry.unwrap().path(), text, found));
    } else if fs::read(path).unwrap().split(|byte| *byte == text[0]).any(|rest| rest.starts_with(&text[1..]))
    {
        found.push(path.to_owned());
    }
}

fn reports(name: &str) -> String {
    format!("--from 1 --seeds 1 --jobs 1 --junit {name}.xml --markdown {name}.md")
}

fn can_run() -> bool {
    check_tracing().inspect_err(|why| _ = writeln!(std::io::stderr(), "SKIPPED: {why}")).is_ok()
}

#[test]
fn no_secret_is_left_in_the_project_or_printed() {
    if !can_run() {
        return;
    }
    let machine = Machine::new();
    for story in ["s", "app"] {
        let fuzz = format!("fuzz {story}.toml {} --json {story}.json --html {story}-pages", reports(story));
        machine.stormglass(&fuzz).has(1, &["exit code 3", "may be private", "/.env"]);
        let finding = format!("findings/{story}.toml-1.json");
        let replay = format!("replay {finding} --logs --html {story}.html");
        machine.stormglass(&replay).has(1, &["the failure of the finding was reproduced"]);
        machine.stormglass(&format!("shrink {finding} --budget 2")).has(1, &[]);
    }
    assert!(machine.files_with("${FROM_SHELL}").contains(&"app.xml".to_owned()));
    let reported = machine.files_with("${DEPLOY_TOKEN}  true");
    for name in ["s.xml", "s.md", "summary.md", "findings/s.toml-1.json"] {
        assert!(reported.contains(&name.to_owned()), "{name} is not in {reported:?}");
    }

    let exec =
        format!("exec {} --shrink-time 1s --env GIVEN={MARKER}-of-env --env FROM_SHELL", reports("exec"));
    let exec = format!("{exec} --env DATABASE=postgres://app:{MARKER}-of-a-url@db/shop");
    let masked = ["fatal: ${GIVEN} ${FROM_SHELL}", "${API_KEY} ${DEPLOY_TOKEN} ${DATABASE:password} true"];
    let ran = machine.stormglass(&format!("{exec} -- sh c.sh")).has(1, &masked).has(1, &["--env=GIVEN "]);
    let rendered = ran.stdout.split("saved: ").nth(1).and_then(|rest| rest.lines().next()).unwrap();
    assert_eq!(fs::read_to_string(rendered).unwrap(), format!("key: {MARKER}-of-dotenv\n"));
    let json = machine.stormglass(&format!("{exec} --json -- sh c.sh")).has(1, &[]).stdout;
    let json: Value = serde_json::Deserializer::from_str(&json).into_iter().next().unwrap().unwrap();
    let finding = json["kinds"][0]["finding"].as_str().unwrap();
    machine.stormglass(&format!("replay {finding}")).has(1, &["was reproduced", "fatal: ${GIVEN}"]);

    let mut rust_test = Command::new(std::env::current_exe().unwrap());
    rust_test.args(["--ignored", "a_coin_decides"]).env_remove("STORMGLASS_SEED");
    machine.run(&mut rust_test).has(101, &["stormglass-corpus/"]);

    assert_eq!(machine.files_with(MARKER), PLANTED);
    assert_eq!(machine.files_with("tracked and read").len(), 2, "a file that git tracks is recorded once");
}

#[test]
fn another_machine_names_what_it_lacks_and_a_bundle_has_it() {
    if !can_run() {
        return;
    }
    let machine = Machine::new();
    machine.stormglass("fuzz s.toml --from 1 --seeds 1 --jobs 1").has(1, &[]);
    let bundle = machine.stormglass("bundle findings/s.toml-1.json -o ../s.bundle");
    assert!(!bundle.has(0, &["private   ", "/.env"]).text.contains("production.pem"));
    let other = Machine::new();
    fs::rename(machine.project.join("findings"), other.project.join("findings")).unwrap();
    fs::rename(machine.top.path().join("s.bundle"), other.project.join("s.bundle")).unwrap();
    drop(machine);

    // The checkout has private files of its own.
    let replay = "replay findings/s.toml-1.json --inputs recorded";
    other.stormglass(replay).has(1, &["lacks the finding's private inputs", "/.env", "was reproduced"]);
    other.write(".env", "API_KEY=");
    other.stormglass(replay).has(3, &["undecided: without its private inputs"]);
    fs::remove_file(other.project.join(".env")).unwrap();
    fs::remove_dir_all(other.project.join("data")).unwrap();
    other.stormglass(replay).has(3, &["/.env"]);
    other.stormglass("replay s.bundle").has(1, &["was reproduced"]);
    other.stormglass("shrink s.bundle --budget 2").has(1, &[]);
    fs::remove_file(other.project.join("s.bundle")).unwrap();
    assert_eq!(other.files_with(MARKER), [".git/config", "keys/production.pem", "untracked.sh"]);
}

#[test]
fn a_finding_whose_inputs_are_tracked_replays_anywhere() {
    if !can_run() {
        return;
    }
    let machine = Machine::new();
    machine.write(
        "t.toml",
        "[[client]]\nname = 'c'\nrun = ['sh', 't.sh']\nreadable = ['keys']\n[faults]\nkinds = []",
    );
    machine.write("t.sh", "ls -l /etc/passwd; exit 3");
    machine.run(Command::new("git").args(["add", "t.toml", "t.sh"])).has(0, &[]);
    let found = machine.stormglass("fuzz t.toml --from 1 --seeds 1 --jobs 1").has(1, &[]);
    assert!(!found.text.contains("private"), "{}", found.text);
    let other = Machine::new();
    fs::rename(machine.project.join("findings"), other.project.join("findings")).unwrap();
    drop(machine);
    other.stormglass("replay findings/t.toml-1.json").has(1, &["as recorded", "was reproduced"]);
}

const ONE_SEED: &str = "exec --from 1 --seeds 1 --jobs 1 --shrink-time 0";

#[test]
fn masked_messages_remain_different_failures() {
    if !can_run() {
        return;
    }
    let machine = Machine::new();
    machine.write("m.json", r#"{"a":{"error":"insufficient funds"},"b":{"error":"duplicate payment"}}"#);
    let fail = |field: u32, options: &str| {
        machine.write("c.sh", &format!(r#"echo "error: $(cut -d\" -f{field} m.json)" >&2; exit 1"#));
        machine.stormglass(&format!("{ONE_SEED} {options}-- sh c.sh"))
    };
    let first = fail(6, "").has(1, &["error: ${error in m.json}"]);
    let is_id = |word: &&str| word.len() == 10 && word.chars().all(|c| c.is_ascii_hexdigit());
    let id = first.stdout.split("id ").filter_map(|rest| rest.get(..10)).find(is_id).unwrap();
    machine.write("known", &format!("{id} exec: no funds"));
    assert_ne!(fail(6, "--known known ").code, Some(1));
    fail(12, "--known known ").has(1, &["error: ${error 2 in m.json}"]);
}

#[test]
fn a_tracked_file_is_shared_although_its_path_resembles_a_secret() {
    if !can_run() {
        return;
    }
    let (machine, other) = (Machine::new(), Machine::new());
    for it in [&machine, &other] {
        let url = format!("sqlite:///{}/db.sqlite3", it.project.display());
        it.write(".env", &format!("DATABASE_URL={url}\nPOSTGRES_PASSWORD=postgres"));
    }
    machine.write("c.sh", ". ./.env; . ./postgres_setup.sh");
    machine.write("postgres_setup.sh", r#"echo "postgresql failed in $PWD/lib.sh" >&2; exit 1"#);
    machine.run(Command::new("git").args(["add", "postgres_setup.sh"])).has(0, &[]);
    let message = format!("postgresql failed in {}/lib.sh", machine.project.display());
    // The standard input would be private.
    let exec = format!("\"$0\" {ONE_SEED} -- sh c.sh </dev/null");
    let found = machine.run(Command::new("sh").args(["-c", &exec, env!("CARGO_BIN_EXE_stormglass")]));
    let found = found.has(1, &[&message]);
    fs::rename(machine.project.join("findings"), other.project.join("findings")).unwrap();
    drop(machine);
    assert_eq!(other.files_with("failed in $PWD").len(), 1);
    let finding = found.stdout.split("saved as ").nth(1).and_then(|rest| rest.lines().next()).unwrap();
    other.stormglass(&format!("replay {finding}")).has(1, &["was reproduced"]);
}

#[test]
fn secrets_in_code_lists_and_comments_are_masked() {
    if !can_run() {
        return;
    }
    let machine = Machine::new();
    let python =
        format!("import os\nDB = {{'USER': 'app', 'PASSWORD': '{MARKER}-1'}}\nSTRIPE_KEY = '{MARKER}-2'");
    machine.write("local_settings.py", &python);
    let dotenv =
        format!("#DB_PASSWORD={MARKER}-3\nAPI_KEYS={MARKER}-4,{MARKER}-5\nSALT=/{MARKER}abcdef123+xyz==");
    machine.write(".env", &dotenv);
    machine.write("app.env.local", &format!("PORT: 1\nACCOUNT: {MARKER}-6"));
    let script =
        r#". ./.env; echo "error: ${API_KEYS%,*}" $(cat local_settings.py .env app.env.local) >&2; exit 1"#;
    machine.write("c.sh", script);
    let masked = ["error: ${API_KEYS}", "'USER': 'app'", "ACCOUNT: ${ACCOUNT}"];
    machine.stormglass(&format!("{ONE_SEED} -- sh c.sh")).has(1, &masked);
    assert!(!machine.files_with(MARKER).iter().any(|name| name.starts_with("findings")));
}

#[test]
fn a_tracked_file_of_settings_is_private_while_it_is_edited() {
    if !can_run() {
        return;
    }
    let machine = Machine::new();
    machine.write("app.env", "DB_PASSWORD=changeme");
    machine.run(Command::new("git").args(["add", "app.env"])).has(0, &[]);
    machine.write("app.env", &format!("DB_PASSWORD={MARKER}-of-ci"));
    machine.write("c.sh", r#". ./app.env; echo "error: $DB_PASSWORD" >&2; exit 1"#);
    machine.stormglass(&format!("{ONE_SEED} -- sh c.sh")).has(1, &["error: ${DB_PASSWORD}", "/app.env"]);
    assert_eq!(machine.files_with(&format!("={MARKER}-of-ci")), ["app.env"]);
    assert_eq!(machine.files_with("error: $DB_PASSWORD").len(), 2, "an edited script is shared");
}
