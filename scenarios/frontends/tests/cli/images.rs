//! An image is the root of a node.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::{Value, json};
use tar::EntryType;

use crate::Test;
use crate::image_files::{ARCHITECTURE, Project, archive, digits, header};

pub(crate) const TESTS: &[Test] = &[
    ("images::settings_mean_what_they_mean_to_docker", settings_mean_what_they_mean_to_docker),
    ("images::an_unbuilt_service_is_not_pulled", an_unbuilt_service_is_not_pulled),
    ("images::only_used_variables_are_recorded", only_used_variables_are_recorded),
    ("images::all_obstacles_are_named", all_obstacles_are_named),
    ("images::it_runs_as_its_configuration_says", it_runs_as_its_configuration_says),
    ("images::layers_are_stacked", layers_are_stacked),
    ("images::the_first_process_is_init", the_first_process_is_init),
    ("images::a_wrong_one_is_refused", a_wrong_one_is_refused),
    ("images::a_name_is_taken_from_an_engine", a_name_is_taken_from_an_engine),
    ("images::a_damaged_cache_is_no_failure_of_the_program", a_damaged_cache_is_no_failure_of_the_program),
];

const CLIENT: &str = "[[client]]\nname = 'c'\nimage = 'oci:box:v1'\n";
const RUN: &str = "run = ['sh', '-e', 'c.sh']\n";

fn it_runs_as_its_configuration_says() {
    let Some(project) = Project::new(CLIENT, "") else { return };
    let script = "echo $$ $PPID $(id -u) $(id -G) $PWD $HOME $HOSTNAME $A; touch own; ! touch /etc/new";
    let config = json!({ "Entrypoint": ["sh", "-ec"], "Cmd": [script], "Env": ["A=b=c"], "User": "app", "WorkingDir": "/srv/app" });
    project.build(ARCHITECTURE, &config, &[]);
    project.run().code(0).stderr("c: 1 0 70 71 72 /srv/app /srv/app c b=c\n");
    project.write(
        "s.toml",
        CLIENT.replace("oci:box:v1", "docker-archive:box.tar") + "user = '70:9'\nenv.A = 'd'",
    );
    project.run().code(0).stderr("c: 1 0 70 9 /srv/app /srv/app c d\n");
    project.write("s.toml", format!("{CLIENT}run = ['python3']"));
    project.run().code(64).stderr("has no program `python3`");
}

fn layers_are_stacked() {
    let script =
        "echo $(find /a /b | sort) $(cat /a/hard /out/file); echo $(ls /usr /usr/bin); ! cat /up/$OWN/s.toml";
    let Some(project) = Project::new("", script) else { return };
    let own = project.path().display();
    project.write("s.toml", format!("{CLIENT}{RUN}env.OWN = '{own}'"));
    let lower = archive(&[
        ("a/gone", b"1"),
        ("a/hard => a/gone", b""),
        ("b/old", b""),
        (&format!("out -> {own}"), b""),
        ("up -> ../../..", b""),
    ]);
    let upper = archive(&[
        ("a/", b""),
        ("a/.wh.gone", b""),
        ("b/new", b""),
        ("b/.wh..wh..opq", b""),
        ("out/file", b"2"),
    ]);
    project.build(ARCHITECTURE, &Value::Null, &[lower, upper]);
    project
        .run()
        .code(0)
        .stderr("c: /a /a/hard /b /b/new 12\n")
        .stderr("c: /usr: bin /usr/bin: busybox sh\n");
    assert!(!project.path().join("file").exists());
}

fn the_first_process_is_init() {
    let script = "ulimit -n 50; kill 1; kill -9 1; trap 'echo caught' TERM; kill 1; (sleep 9 & echo $! > p); grep PPid /proc/$(cat p)/status; cat /proc/1/comm";
    let Some(project) = Project::new(&format!("{CLIENT}{RUN}"), script) else { return };
    project.run().code(0).stderr("c: caught\n").stderr("PPid:    1\n").stderr("c: sh\n");
}

fn a_wrong_one_is_refused() {
    let Some(project) = Project::new(&format!("{CLIENT}{RUN}"), "") else { return };
    project.run().code(0);
    for blob in fs::read_dir(project.path().join("box/blobs/sha256")).unwrap().map(|it| it.unwrap().path()) {
        let whole = fs::read(&blob).unwrap();
        fs::write(&blob, &whole[..whole.len() - 1]).unwrap();
        project.run().code(64).stderr("s.toml:3: image `oci:box:v1`").stderr("it is damaged");
        fs::write(&blob, whole).unwrap();
    }
    for (architecture, layer, expected) in [
        ("s390x", archive(&[]), "its architecture is linux/s390x"),
        (ARCHITECTURE, archive(&[("a/../../x", b"")]), "`a/../../x` leads outside of the image"),
        (ARCHITECTURE, archive(&[("x => /etc/hostname", b"")]), "a hard link to no file of the image"),
        (ARCHITECTURE, archive(&[("x -> x", b""), ("x/y", b"")]), "a cycle of links"),
        (ARCHITECTURE, header("x", EntryType::Regular, 9 << 30).as_bytes().to_vec(), "limit of 8 GiB"),
    ] {
        project.build(architecture, &Value::Null, &[layer]);
        project.run().code(64).stderr(expected);
    }
    project.write("s.toml", CLIENT.replace("v1", "v2"));
    project.run().code(64).stderr("no tag `v2`; its tags: v1");
}

fn a_name_is_taken_from_an_engine() {
    let Some(project) = Project::new(&(CLIENT.replace("oci:box:v1", "shop/web:1") + RUN), "") else { return };
    let mock = |name: &str, script: &str| {
        project.write(name, format!("#!/bin/sh\n{script}"));
        fs::set_permissions(project.path().join(name), fs::Permissions::from_mode(0o755)).unwrap();
    };
    project.run().code(64).stderr("podman is not installed").stderr("docker save -o image.tar shop/web:1");
    mock("mocks/docker", "echo no daemon >&2; exit 1");
    project.run().code(64).stderr("docker: no daemon");
    mock("mocks/skopeo", "echo $2 >> log; /bin/cp box.tar ${3#docker-archive:}");
    project.run().code(0);
    mock("mocks/podman", "if [ $1 = save ]; then echo $4 >> log; /bin/cp box.tar $3; else echo id; fi");
    project.run().code(0);
    project.run().code(0);
    assert_eq!(fs::read_to_string(project.path().join("log")).unwrap(), "docker://shop/web:1\nshop/web:1\n");
}

fn a_damaged_cache_is_no_failure_of_the_program() {
    let Some(project) = Project::new(&format!("{CLIENT}{RUN}"), "grep x /f") else { return };
    let layer = archive(&[("f", b"x")]);
    project.build(ARCHITECTURE, &Value::Null, std::slice::from_ref(&layer));
    project.run().code(0);
    project.write(&format!("cache/layers-1/{}/0", digits(&layer)), "");
    project.run().code(70).stdout("/f is damaged or missing in the cache");
}

fn settings_mean_what_they_mean_to_docker() {
    let toml = "deadline = '3s'\n[[node]]\nname = 'db'\nimage = 'docker-archive:box.tar:box'\nrun = ['sh', '-c', 'sleep 99']";
    let Some(project) = Project::new(toml, "") else { return };
    let config = json!({
        "Shell": ["/bin/sh", "-c", "test $0 = probe"],
        "Healthcheck": { "Test": ["CMD-SHELL", "probe"] },
        "StopSignal": "SIGRTMIN+3",
    });
    project.build(ARCHITECTURE, &config, &[]);
    project.write("cache/layers-1/.tmpkilled/new/0", "");
    project.run().code(0);
    assert!(!project.path().join("cache/layers-1/.tmpkilled").exists());
}

fn an_unbuilt_service_is_not_pulled() {
    let Some(project) = Project::new("", "") else { return };
    project.write("mocks/skopeo", "#!/bin/sh\necho >pulled");
    fs::set_permissions(project.path().join("mocks/skopeo"), fs::Permissions::from_mode(0o755)).unwrap();
    for services in ["a: {build: .}", "a: {image: shop}, b: {image: shop, build: .}"] {
        project.write("compose.yaml", format!("services: {{{services}}}"));
        project.call("run compose.yaml").code(64).stderr("docker compose build");
    }
    assert!(!project.path().join("pulled").exists());
}

fn only_used_variables_are_recorded() {
    let Some(project) = Project::new("", "") else { return };
    let compose = "services:\n a: {image: 'oci:box', command: 'sh -c \"exit $CODE$UNSET\"', build: {args: [$B]}}\n \
                   off: {image: $C, profiles: [other]}";
    project.write("compose.yaml", compose);
    project.write(".env", "CODE=7\nA=DUMMY-VALUE\nB=$A\nC=$A");
    project.call("fuzz compose.yaml --from 1 --seeds 1 --schedule random").code(1).stderr(", CODE in .env\n");
    for entry in fs::read_dir(project.path().join("findings/stormglass-inputs")).unwrap() {
        assert!(memchr::memmem::find(&fs::read(entry.unwrap().path()).unwrap(), b"DUMMY-VALUE").is_none());
    }
    project.write(".env", "CODE=0\nUNSET=0");
    project.call("replay findings/compose.yaml-1.json --inputs recorded").code(1).stdout("exit code 7");
}

fn all_obstacles_are_named() {
    let Some(project) = Project::new("", "") else { return };
    let compose = "include: [x]\nservices:\n a: {image: i, pid: host, ipc: host, platform: '${NO:-}'}\n \
                   b: {user: '${NO:?set it}'}\nnetworks: {n: {driver: macvlan}}";
    project.write("compose.yaml", compose);
    let errors = project.call("compose compose.yaml").code(64).err;
    let expected = ["`include`", "`ipc`", "`pid`", "set it", "missing key `image`", "`macvlan`"];
    assert_eq!(errors.matches("\n  remedy: ").count(), expected.len(), "{errors}");
    assert!(errors.lines().step_by(2).zip(expected).all(|(line, word)| line.contains(word)), "{errors}");
}
