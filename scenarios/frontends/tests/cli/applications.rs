//! Tests `stormglass init`, and the story file keys that adapt a Compose file.

use std::fs;
use std::path::Path;

use crate::Test;
use crate::executables::{run, story};
use crate::image_files::Project;
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("applications::one_list_has_all_remedies", one_list_has_all_remedies),
    ("applications::all_missing_images_are_listed", all_missing_images_are_listed),
    ("applications::services_are_excluded_exempt_or_workloads", services_are_excluded_exempt_or_workloads),
    ("applications::an_audit_reads_the_output_of_a_workload", an_audit_reads_the_output_of_a_workload),
    ("applications::init_overwrites_nothing", init_overwrites_nothing),
    ("applications::init_reads_packages", init_reads_packages),
    ("applications::a_starter_passes_only_when_filled_in", a_starter_passes_only_when_filled_in),
];

const OBSTACLES: &str = "services:
  api:
    build: .
    ports: ['5005:5005', '80:${API_PORT:-3000}']
    depends_on: [proxy]
    restart: ${UNSET_POLICY:-}
    dns_search: example.org
    privileged: true
    env_file: [a.env, b.env]
    volumes: ['data:/data', './a:/dev/a']
    secrets: [key]
  db: { image: 'postgres:16' }
  mail-mock: { image: mail, ports: [80], deploy: { endpoint_mode: vip, mode: global } }
  proxy: { image: proxy, volumes: ['./engine.sock:/engine.sock', { type: bind, source: ./b.sock, target: /b }] }
volumes: { data: { external: true, driver: nfs, driver_opts: { a: b } } }
secrets: { key: { external: true } }
";

fn read(folder: &Path, name: &str) -> String {
    fs::read_to_string(folder.join(name)).unwrap()
}

fn one_list_has_all_remedies() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("compose.yaml"), OBSTACLES).unwrap();
    let list = call(folder, "compose compose.yaml").code(64).stderr("exclude = [\"proxy\"]").err;
    assert_eq!(list.matches("\n  remedy: ").count(), 11, "{list}");
    fs::write(folder.join("s.toml"), format!("compose = 'compose.yaml'\n{}", list.lines().last().unwrap()))
        .unwrap();
    call(folder, "compose s.toml").code(0).stdout("proxy");
    fs::write(folder.join("s.toml"), "compose = 'compose.yaml'\nexclude = 'prox'").unwrap();
    call(folder, "compose s.toml").code(64).stderr("`services.prox`, which this file does not have");

    call(folder, "init").code(0).stdout("docker compose build");
    assert!(!call(folder, "compose story.toml").code(0).out.contains("proxy"));
    assert!(read(folder, "story.toml").contains("exempt = [\"mail-mock\"]"));
    assert!(read(folder, "story.toml").contains("\"db\"\nready = 5432"));
    assert!(read(folder, "workload.py").contains("http://api:3000"));
}

fn all_missing_images_are_listed() {
    let Some(project) = Project::new("compose = 'compose.yaml'", "") else { return };
    project.write(
        "compose.yaml",
        "services: { a: { image: 'oci:x' }, b: { image: 'oci:y' }, c: { image: 'oci:box', user: z } }",
    );
    project.run().code(64).stderr("image `oci:x`").stderr("image `oci:y`").stderr("no user `z`");
}

fn services_are_excluded_exempt_or_workloads() {
    let toml = "compose = 'compose.yaml'\nexclude = ['monitor']\n\
        [[client]]\nname = 'load'\nworkload = true\n\
        [[client]]\nname = 'local'\non = 'mock'\nworkload = true\nrun = 'busybox sleep 9999'\n\
        [[client]]\nname = 'audit'\non = 'mock'\nphase = 'final'\nrun = 'busybox echo audited'\n\
        [faults]\nkinds = ['crashes']\nexempt = ['mock']";
    let Some(project) = Project::new(toml, "") else { return };
    let compose = "services:
      api: { image: 'oci:box', depends_on: [monitor] }
      mock: { image: 'oci:box', command: sh -ec 'mkdir /once; sleep 9999' }
      load: { image: 'oci:box', command: sh -c 'sleep 12; exit 1' }
      monitor: { image: 'oci:missing', privileged: true }";
    project.write("compose.yaml", compose);
    assert!(!project.run().code(0).stderr("audited").out.contains("went down"));
    project.call("fuzz s.toml --from 1 --seeds 6 -j1 -v").code(0).stdout("crashes");
    project.write("compose.yaml", compose.replace("sleep 12", "sleep 2"));
    project.run().code(1).stdout("load");
}

fn an_audit_reads_the_output_of_a_workload() {
    let toml = "[[client]]\nname = 'load'\ncount = 2\nworkload = true\nrun = 'sh c.sh {index}'\n\
        [[client]]\nname = 'audit'\nrun = 'paste -sd+'\nstdin-from = 'load'\nphase = 'final'";
    let Some(ran) = run(toml, "printf id; sleep $1; echo $1; echo noise >&2; sleep 999") else { return };
    ran.code(0).stderr("audit: id1+id2\n");
    run(&toml.replace("final", "storm"), "").unwrap().code(64).stderr("s.toml:9: `stdin-from` must name");
}

fn init_overwrites_nothing() {
    for name in ["story.toml", "workload.py"] {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(name), "mine").unwrap();
        call(folder.path(), "init").code(64).stderr("found no Compose file");
        call(folder.path(), "init -- sleep 9").code(64).stderr(&format!("{name} already exists"));
        assert_eq!(read(folder.path(), name), "mine");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }
}

fn init_reads_packages() {
    for [manifest, content, expected] in [
        [
            "Cargo.toml",
            "[workspace]\n[package]\nname = 'p'\n[[bin]]\nname = 'shop'\npath = 'm.rs'",
            "/debug/shop\"]",
        ],
        ["go.mod", "module shop", "./story-server"],
        ["package.json", r#"{"scripts": {"start": "PORT=81 node a.js"}}"#, "\nready = 81"],
    ] {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("my app")).unwrap();
        fs::write(folder.path().join("my app").join(manifest), content).unwrap();
        finish(command(folder.path(), "init").arg("my app")).code(0).stdout("fuzz 'my app/story.toml'");
        let story = read(folder.path(), "my app/story.toml");
        assert!(story.contains(expected), "{story}");
    }
}

/// An HTTP server in Perl that stores orders, with the bug that its first argument names.
const SERVER: &str = r#"socket S, 2, 1, 0; bind S, pack q(Snx12), 2, 81; listen S, 9; $bug = shift;
    while (accept C, S) {
        $_ = ''; 1 while !/^GET.*\r\n\r\n|}$/s and sysread C, $_, 999, length;
        next unless $_;
        ($id) = /(order-\d+)/;
        $due{$id} = time + {'loses order-106' => 999, 'delays order-106' => 150,
            'stops order-99' => 999, 'lags order-99' => 50}->{"$bug $id"} if $id;
        @all = $id && $bug ne 'swaps' ? () : grep { $due{$_} <= time and $_ ne $id } sort keys %due;
        push @all, 'order-106' if $bug eq 'repeats' and !$id;
        syswrite C, "HTTP/1.0 200 OK\r\n\r\n[" . join(',', map qq("$_"), @all) . ']'; close C;
    }"#;

fn a_starter_passes_only_when_filled_in() {
    for [language, interpreter, script] in
        [["python", "python3", "workload.py"], ["javascript", "node", "workload.mjs"]]
    {
        if !Path::new("/usr/bin").join(interpreter).exists() {
            println!("SKIPPED: /usr/bin/{interpreter} is not installed");
            continue;
        }
        let Some(folder) = story("", SERVER) else { return };
        let folder = folder.path();
        let call = |line: &str| finish(command(folder, line).env("PATH", "/usr/bin:/bin"));
        call(&format!("init --language {language} --port 81 -- perl c.sh none")).code(0);
        let without_faults = read(folder, "story.toml").split("[faults]").next().unwrap().to_owned()
            + "[faults]\nkinds = []\n";
        fs::write(folder.join("story.toml"), &without_faults).unwrap();
        call("run story.toml --seed 1").code(3).stdout(&format!("fill in submit() in {script}"));

        let starter = read(folder, script);
        let filled =
            String::from_iter(starter.split_inclusive('\n').filter(|line| !line.contains("Delete this")));
        fs::write(folder.join(script), filled).unwrap();
        call("run story.toml --seed 1").code(0);
        assert!(starter.lines().position(|line| line.contains("You do not need to read")).unwrap() < 40);
        for [bug, message, detail] in [
            ["loses", "acknowledged but lost", "order-106"],
            ["repeats", "done more than once", "order-106"],
            ["delays", "late: earlier work took 1", "raise FINISH_WITHIN"],
            ["lags", "late: new work took 5", "raise RESUME_WITHIN"],
            ["stops", "stopped: new work", "exit code 69"],
            ["swaps", "the reply to another request", "order-10"],
        ] {
            fs::write(folder.join("story.toml"), without_faults.replace("none", bug)).unwrap();
            call("run story.toml --seed 1").code(1).stdout(message).stdout(detail);
        }
    }
}
