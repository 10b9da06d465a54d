//! A Compose file gives the nodes.

use std::fs;

use crate::Test;
use crate::image_files::{ARCHITECTURE, Project};
use crate::recorded::{FINDING, FUZZ};
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("compose::services_have_their_names_and_addresses", services_have_their_names_and_addresses),
    ("compose::services_start_in_order_and_jobs_run_once", services_start_in_order_and_jobs_run_once),
    ("compose::numbered_services_share_their_failures", numbered_services_share_their_failures),
    ("compose::a_policy_restarts_a_service", a_policy_restarts_a_service),
    ("compose::writes_never_reach_the_machine", writes_never_reach_the_machine),
    ("compose::a_shared_volume_is_one_file_system", a_shared_volume_is_one_file_system),
    ("compose::a_power_loss_takes_what_was_not_synced", a_power_loss_takes_what_was_not_synced),
    ("compose::a_service_that_has_ended_is_not_healthy", a_service_that_has_ended_is_not_healthy),
    ("compose::findings_do_not_appear_in_a_mount", findings_do_not_appear_in_a_mount),
    (
        "compose::branches_have_their_own_volumes_and_assertions",
        branches_have_their_own_volumes_and_assertions,
    ),
    ("compose::a_hook_has_its_own_user", a_hook_has_its_own_user),
    ("compose::environment_variables_are_inputs", environment_variables_are_inputs),
    (
        "compose::clients_wait_for_the_setup_of_a_healthy_service",
        clients_wait_for_the_setup_of_a_healthy_service,
    ),
    ("compose::a_finding_replays_without_its_image_and_files", a_finding_replays_without_its_image_and_files),
    ("compose::a_crash_frees_ports_and_shared_locks", a_crash_frees_ports_and_shared_locks),
];

/// Returns a project whose service `c` is a client. Each service runs the function of its name in the script.
fn project(services: &[(&str, &str)], script: &str, toml: &str) -> Option<Project> {
    let project = Project::new(
        &format!("compose = 'compose.yaml'\n[[client]]\nname = 'c'\n{toml}"),
        &format!("{script}\n$1"),
    )?;
    let mut text = "name: shop\nconfigs: { script: { file: c.sh } }\nvolumes: { v: {}, w: {} }\n\
        networks: { default: { ipam: { config: [subnet: 10.0.0.0/24] } } }\nservices:\n"
        .to_owned();
    for (name, keys) in services {
        text += &format!(
            "  {name}: {{ image: 'oci:box', configs: [script], command: sh -e /script {name}, {keys} }}\n"
        );
    }
    project.write("compose.yaml", text);
    Some(project)
}

fn services_have_their_names_and_addresses() {
    let services = [
        (
            "a",
            "hostname: first, container_name: box, networks: { default: { aliases: [db.local], ipv4_address: 10.0.0.3 } }",
        ),
        ("b", "deploy: { replicas: 2 }"),
        (
            "c",
            "links: ['a:linked'], extra_hosts: ['extra:10.0.0.3'], init: true, domainname: d.org, group_add: [more, 5], ulimits: { nofile: 99 }",
        ),
    ];
    let script = "a() { nc -ll -p 1 -e sh -c hostname; }; b() { a; }
        c() { sleep 1; busybox nslookup -type=a a 127.0.0.11 >/dev/null || exit; echo $(for n in a first box db.local 10.0.0.3 linked extra a.shop_default b shop-b-2; do nc $n 1; done) $$ $(ulimit -n) $(id -G) $(hostname -f); }";
    let Some(project) = project(&services, script, "") else { return };
    project.run().code(0).stderr(&format!("c: {}b1 b2 2 99 0 5 72 c.d.org\n", "first ".repeat(8)));
}

fn services_start_in_order_and_jobs_run_once() {
    let services = [
        ("a", "volumes: ['v:/v'], depends_on: { b: { condition: service_healthy } }"),
        (
            "b",
            "volumes: ['v:/v'], depends_on: { job: { condition: service_completed_successfully } }, healthcheck: { test: test -e /v/b }",
        ),
        ("c", "volumes: ['v:/v'], depends_on: [a]"),
        ("job", "volumes: ['v:/v']"),
    ];
    let script =
        "job() { sleep 3; mkdir /v/job; sync; }; b() { ls /v/job; sleep 3; touch /v/b; sync; sleep 999; }
        a() { ls /v/b; sleep 999; }; c() { a; }";
    let Some(project) = project(&services, script, "[[client]]\nname = 'job'") else { return };
    project.call("fuzz compose.yaml --from 1 --seeds 4 -v").code(0).stdout("faults: ");
    project.run().code(64).stderr("`b` depends on `job`, which must be a node");
}

fn a_policy_restarts_a_service() {
    let script =
        "a() { mkdir /t/new; echo >> /starts; [ $(wc -l < /starts) = 3 ]; sleep 99; }; c() { sleep 9; }";
    for (policy, code) in [("no", 1), ("on-failure:1", 1), ("on-failure:2", 0), ("always", 0)] {
        let Some(project) =
            project(&[("a", &format!("tmpfs: /t, restart: '{policy}'")), ("c", "")], script, "")
        else {
            return;
        };
        project.run().code(code);
    }
}

fn writes_never_reach_the_machine() {
    let script = "c() { echo $(ls /seed); echo more >> /seed/f; cat /seed/f; rm /seed/f; touch /new/f; touch /f || rm /ro/f || echo refused; }";
    let keys = "read_only: true, volumes: ['./data:/seed', './missing:/new', './other:/ro:ro']";
    let Some(project) = project(&[("c", keys)], script, "") else { return };
    project.write("data/f", "old ");
    project.write("other/f", "");
    project
        .run()
        .code(0)
        .stderr("c: f\n")
        .stderr("c: old more\n")
        .stderr("Read-only file system")
        .stderr("c: refused");
    assert_eq!(fs::read_to_string(project.path().join("data/f")).unwrap(), "old ");
    assert!(!project.path().join("missing").exists());
}

fn a_shared_volume_is_one_file_system() {
    let services = [
        ("a", "volumes: ['v:/seed', './data/a:/mine', '/seed/own', './one:/one']"),
        ("c", "volumes: ['v:/there', './data:/all', './one:/one']"),
    ];
    let script = "a() { cd /seed; mkdir d; echo 1 > /tmp; mv /tmp d/x; ln d/x y; ln -s y z; mv d e; touch own/o
          echo 2 > /mine/f; sleep 2; echo ' and a' >> first; echo 4 >> /one; sleep 99; }
        c() { cd /there; sleep 1; exec 3< first; sleep 2; echo $(find | sort) $(cat z /all/a/f /all/g /one - <&3); ! ln y /y; }";
    let Some(project) = project(&services, script, "") else { return };
    project.write("data/g", "3\n");
    project.write("one", "0");
    project.run().code(0).stderr("c: . ./e ./e/x ./first ./y ./z 1 2 3 04 of the image and a\n");
}

fn a_power_loss_takes_what_was_not_synced() {
    let services = [("a", "volumes: ['v:/shared', 'w:/own']"), ("c", "volumes: ['v:/shared']")];
    let faults = "[faults]\nsequence = [{ at = '2s', kind = 'power-losses', nodes = ['a'], for = '1s' }]";
    for (file, sync, code) in
        [("/own/f", "", 1), ("/shared/f", "", 1), ("/own/f", "sync;", 0), ("/shared/f", "sync;", 0)]
    {
        let script = format!(
            "a() {{ if mkdir /once; then sync; sleep 1; exec 3> {file}; echo x >&3; {sync} fi; grep x {file}; sleep 99; }}
             c() {{ sleep 0.5; echo x > /shared/c; sleep 9; grep x /shared/c; }}"
        );
        let Some(project) = project(&services, &script, faults) else { return };
        let ran = project.call("fuzz s.toml --from 1 --seeds 6").code(code);
        assert!(!ran.out.contains("the client c"), "{}", ran.out);
    }
}

fn a_service_that_has_ended_is_not_healthy() {
    let services = [
        ("a", "healthcheck: { test: exit 1 }"),
        ("b", "depends_on: { a: { condition: service_healthy } }"),
        ("c", ""),
    ];
    let Some(project) = project(&services, "a() { :; }; b() { sleep 99; }; c() { :; }", "") else { return };
    project.run().code(2).stdout("b waits for a");
}

fn findings_do_not_appear_in_a_mount() {
    let Some(project) = project(&[("c", "volumes: ['.:/app']")], "c() { ls /app; stat /app; }", "") else {
        return;
    };
    let before = project.run().code(0).stderr("c: compose.yaml").err;
    project.write("findings/1.json", "");
    assert_eq!(project.run().err, before);
}

fn branches_have_their_own_volumes_and_assertions() {
    let services =
        [("a", "volumes: ['v:/v'], healthcheck: { test: test -e /v/f }"), ("c", "volumes: ['v:/v']")];
    let script = r#"reach() { echo '{"antithesis_assert":{"assert_type":"reachability","message":"'$1'","hit":'$2'}}' >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl; }
        a() { reach early true; reach late false; reach never false; exec 3>> /v/f; while sleep 1; do echo x >&3; done; }
        c() { mkdir /v/c; sleep 5; cat /v/f; reach late true; }"#;
    let faults = "[faults]\nsequence = [{ at = '2s', kind = 'crashes', nodes = ['a'], for = '1s' }]";
    let Some(project) = project(&services, script, faults) else { return };
    let ran =
        project.call("fuzz s.toml --from 1 --seeds 4 --jobs 1").code(3).stdout("never seen in 4 runs: never");
    assert_eq!(ran.out.matches("never seen").count(), 1, "{}", ran.out);
    project.call("determinism s.toml --from 1 --seeds 3 --jobs 1").code(0);
}

fn a_hook_has_its_own_user() {
    let keys = "user: app, post_start: [{ user: root, command: busybox touch /hook }], healthcheck: { test: 'ls /hook && id -G' }";
    let Some(project) = project(&[("a", keys), ("c", "")], "a() { sleep 99; }; c() { :; }", "") else {
        return;
    };
    project.run().code(0).stderr("a: 71 72\n");
}

fn clients_wait_for_the_setup_of_a_healthy_service() {
    let services = [
        ("a", "volumes: ['v:/v', './done.sh:/done.sh'], healthcheck: { test: exit 0 }"),
        ("c", "volumes: ['v:/v']"),
    ];
    let script = "a() { sleep 9; touch /v/f; sh /done.sh; sleep 99; }; c() { ls /v/f; }";
    let Some(project) = project(&services, script, "") else { return };
    project.write("done.sh", r#"echo '{"antithesis_setup":{"status":"complete"}}'"#);
    project.run().code(0);
}

fn a_finding_replays_without_its_image_and_files() {
    let keys = "volumes: ['./data:/data'], env_file: more.env, environment: [A]";
    let Some(project) = project(&[("c", keys)], "c() { cat /seed/first; exit $A$B$(cat /data/f); }", "")
    else {
        return;
    };
    let files = [(".env", "A=1"), ("more.env", "B=0"), ("data/f", "3"), ("data/unread", "")];
    files.iter().for_each(|(name, text)| project.write(name, text));
    project.call(FUZZ).code(1).stdout("exit code 103");
    let replay = || project.call(&format!("replay {FINDING}"));
    let first = replay().code(1).out;
    let finding = fs::read_to_string(project.path().join(FINDING)).unwrap();
    for name in ["compose.yaml", ".env", "more.env", "data"] {
        assert!(finding.contains(&format!("\"file {name}\"")), "{finding}");
    }
    assert!(finding.contains("manifest sha256:"), "{finding}");

    project.write("data/unread", "new");
    replay().stderr("the file data");
    project.write("data/unread", "");
    project.build(ARCHITECTURE, &serde_json::Value::Null, &[]);
    replay().stderr("the image oci:box");

    let layers = ["box", "cache/layers-1", "data"];
    layers.iter().for_each(|name| fs::remove_dir_all(project.path().join(name)).unwrap());
    assert_eq!(replay().code(1).out, first);
    let bundled = project.call(&format!("bundle {FINDING}")).code(0).stdout("data/f");
    assert!(!bundled.out.contains("unread"), "{}", bundled.out);
    let elsewhere = tempfile::tempdir().unwrap();
    fs::copy(project.path().join(FINDING).with_extension("bundle"), elsewhere.path().join("f.bundle"))
        .unwrap();
    drop(project);
    call(elsewhere.path(), "replay f.bundle").code(1).stdout("exit code 103");
}

fn a_crash_frees_ports_and_shared_locks() {
    // Unlike busybox, the machine's Perl can bind without `SO_REUSEADDR`.
    let keys = "volumes: ['v:/v', '/usr/bin/perl:/perl:ro', '/usr/lib:/usr/lib:ro', '/lib:/lib:ro', '/lib64:/lib64:ro']";
    let script = "a() { /perl -e 'open F, q(>/v/f); flock F, 2; socket S, 2, 1, 0; bind S, pack q(Snx12), 2, 80 or die; listen S, 1; close C while accept C, S'; }
        c() { sleep 1; nc a 80; /perl -e 'open F, q(/v/f); flock F, 6 and die; flock F, 2 or die'; sleep 3; nc a 80; }";
    let faults = "[faults]\nsequence = [{ at = '2s', kind = 'crashes', nodes = ['a'], for = '1s' }]";
    let Some(project) = project(&[("a", keys), ("c", keys)], script, faults) else { return };
    project.run().code(0);
}

fn environment_variables_are_inputs() {
    let Some(project) = project(&[("c", "environment: [CODE]")], "c() { exit $CODE; }", "") else { return };
    let cache = project.path().join("cache");
    let with = |code, line: &str| {
        finish(command(project.path(), line).env("STORMGLASS_CACHE", &cache).env("CODE", code))
    };
    with("3", &format!("{FUZZ} --shard 1/2 --json 1.json")).code(1);
    with("0", &format!("{FUZZ} --shard 2/2 --json 2.json"));
    with("0", "merge 1.json 2.json").code(64).stderr("different values of the environment variables");
    with("0", &format!("replay {FINDING}")).code(1).stderr("the recorded values of CODE");
    with("0", &format!("replay {FINDING} --inputs current")).code(0).stderr("other values now: CODE");
}

fn numbered_services_share_their_failures() {
    let script = "c() { sleep 9; }
        web() { sleep 1.$(($(od -An -N1 -tu1 /dev/urandom) % 10)); echo 'panic: lost' >&2; exit 2; }
        db1() { web; }; db2() { web; }";
    let Some(project) = project(&[("db1", ""), ("db2", ""), ("web", ""), ("c", "")], script, "") else {
        return;
    };
    let ran = project.call("fuzz s.toml --from 1 --seeds 24").code(1);
    ran.stdout("× db ended").stdout("× web ended").stdout("; 2 distinct failures");
}
