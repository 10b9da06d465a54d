//! Directories of a format that this version does not know.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::copy;
use crate::processes::{Process, free_address, until};

/// Returns all files below a directory with their contents.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(contents(&path));
        } else {
            found.insert(path.clone(), fs::read(&path).unwrap());
        }
    }
    found
}

/// Expects that a command refuses this directory because of its format, and writes nothing to it.
#[track_caller]
fn refuses(folder: &Path, directory: &str, line: &str) {
    let before = contents(&folder.join(directory));
    let output = Process::start(folder, line).wait().code(64);
    output
        .stderr(&format!("{directory}: its files have format 7, and this version of Stormglass reads none"));
    assert!(contents(&folder.join(directory)) == before, "{line} has changed {directory}");
}

#[test]
fn servers_refuse_a_later_format() {
    for (sample, system, flags) in [
        ("kv", "kv", "--listen ADDRESS"),
        ("raft1", "raft", "--id 1 --peers 1=ADDRESS --voters 1"),
        ("kvraft1", "kvraft", "--id 1 --peers 1=ADDRESS"),
        ("controller", "shardkv", "--id 1 --peers 1=ADDRESS"),
        ("g100", "shardkv", "--id 1 --peers 1=ADDRESS --gid 100 --controller ADDRESS"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        copy(sample, &folder.path().join("data"));
        let mark = folder.path().join(format!("data/stormglass-{system}"));
        fs::write(&mark, fs::read_to_string(&mark).unwrap() + "Format 7.\n").unwrap();
        let role = match sample {
            "controller" => " controller",
            "g100" => " group",
            _ => "",
        };
        let flags = flags.replace("ADDRESS", &free_address());
        refuses(folder.path(), "data", &format!("serve {system}{role} {flags} --data data"));
    }
}

#[test]
fn a_new_directory_names_its_format() {
    let folder = tempfile::tempdir().unwrap();
    let mut server =
        Process::start(folder.path(), &format!("serve kv --listen {} --data data", free_address()));
    let mark = until("the mark", || {
        assert!(server.is_running(), "{}", server.err());
        fs::read_to_string(folder.path().join("data/stormglass-kv")).ok().filter(|text| !text.is_empty())
    });
    assert!(mark.ends_with("\nFormat 2.\n"), "{mark}");
}

#[test]
fn mapreduce_refuses_a_job_of_a_later_format() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("in"), "a\n").unwrap();
    let unfinished = folder.path().join("out/.mapreduce");
    let line = format!("mapreduce wc in --reduce 1 --workers 0 --listen {} -o out", free_address());
    let waiting = Process::start(folder.path(), &line);
    until("a checkpoint", || {
        fs::metadata(unfinished.join("checkpoint")).ok().filter(|found| found.len() > 0)
    });
    waiting.interrupt();
    waiting.wait().code(1);
    assert_eq!(fs::read_to_string(unfinished.join("format")).unwrap(), "2\n");
    fs::write(unfinished.join("format"), "7\n").unwrap();
    refuses(folder.path(), "out", &line);
}
