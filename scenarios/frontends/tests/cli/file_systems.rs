//! Tests the file system model in story files and findings, and the user accounts of a node.

use std::fs;
use std::path::Path;

use crate::Test;
use crate::bundles::sample;
use crate::executables::story;
use crate::image_files::Project;
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("file_systems::a_finding_names_the_model_that_it_needs", a_finding_names_the_model_that_it_needs),
    ("file_systems::a_stored_finding_gets_todays_model", a_stored_finding_gets_todays_model),
    ("file_systems::the_first_start_of_a_container_is_durable", the_first_start_of_a_container_is_durable),
    ("file_systems::root_can_use_su", root_can_use_su),
];

const SCRIPT: &str =
    "if mkdir once 2>/dev/null; then sync; echo x >f; fi; grep -qs x f || exit 3; exec sleep 999";

/// Returns a `[faults]` table in which the node `db` loses power once, at time `at`.
fn power_loss(at: &str) -> String {
    format!("[faults]\nsequence = [{{ at = '{at}', kind = 'power-losses', nodes = ['db'], for = '1s' }}]\n")
}

fn write_story(folder: &Path, setting: &str, at: &str) {
    let nodes = "[[node]]\nname = 'db'\ncount = 4\nrun = ['sh', 'c.sh']";
    fs::write(folder.join("s.toml"), format!("{setting}\n{nodes}\n{}", power_loss(at))).unwrap();
}

fn a_finding_names_the_model_that_it_needs() {
    let Some(folder) = story("", SCRIPT) else { return };
    let folder = folder.path();
    write_story(folder, "", "1s");
    call(folder, "run s.toml --seed 1").code(1).stdout("file system: ext4");
    write_story(folder, "file_system = 'posix'", "1s");
    call(folder, "shrink s.toml:1 --budget 20")
        .code(1)
        .stdout("the same failure occurs under the ext4 model");
    write_story(folder, "file-system = 'posix'", "50s");
    call(folder, "shrink s.toml:1 --budget 20")
        .code(1)
        .stdout("file system: posix")
        .stdout("passed under ext4");
    write_story(folder, "file_system = 'ext3'", "1s");
    call(folder, "run s.toml").code(64).stderr("did you mean `ext4`?");
}

/// Both sample findings are seed 1 of a story without a `file-system` key. The one in format 4 was found under the POSIX
/// model, which can lose a file that was written 50 s earlier. That ext4 keeps the file is no fix.
fn a_stored_finding_gets_todays_model() {
    let Some(folder) = story("", SCRIPT) else { return };
    let folder = folder.path();
    for (name, at, code, text) in [
        ("format-5.json", "1s", 1, "file system: ext4"),
        ("format-4.json", "50s", 3, "programs have not changed"),
    ] {
        write_story(folder, "", at);
        fs::copy(sample(name), folder.join(name)).unwrap();
        call(folder, &format!("replay {name} --tries 8")).code(code).stdout(text);
    }
}

fn the_first_start_of_a_container_is_durable() {
    let compose = "configs: { script: { file: c.sh } }\nvolumes: { v: {} }\nservices:
  db: { image: 'oci:box', configs: [script], command: sh /script, volumes: ['v:/shared'], healthcheck: { test: test -e /up } }
  c: { image: 'oci:box', command: sh -c 'sleep 5', volumes: ['v:/shared'] }\n";
    let script = "if mkdir /once; then sync; echo x >/f; echo x >/shared/f; fi
        grep x /f && grep x /shared/f || exit 3; echo >/up; sleep 999";
    for (setting, code) in [("", 0), ("test_first_start = true", 1)] {
        let toml =
            format!("{setting}\ncompose = 'compose.yaml'\n[[client]]\nname = 'c'\n{}", power_loss("1s"));
        let Some(project) = Project::new(&toml, script) else { return };
        project.write("compose.yaml", compose);
        project.call("fuzz s.toml --from 1 --seeds 6").code(code);
    }
}

fn root_can_use_su() {
    let toml = "[[client]]\nname = 'c'\nuser = 'root'\nrun = ['sh', 'c.sh']";
    let script = "test $(su -s /bin/sh -c 'id -un' daemon) = daemon";
    let Some(folder) = story(toml, script).filter(|_| Path::new("/usr/bin/su").exists()) else { return };
    call(folder.path(), "run s.toml --seed 1").code(0);
}
