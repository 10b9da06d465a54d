//! Invalid arguments and unusable files.

use std::fs;
use std::net::TcpListener;
use std::process::{Command, Stdio};

use super::mapreduce;
use crate::processes::{Finished, free_address};

#[test]
fn invalid_arguments_are_reported_before_files_are_written() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("in"), "a b\n").unwrap();
    fs::create_dir(folder.join("empty")).unwrap();
    fs::create_dir(folder.join("full")).unwrap();
    fs::write(folder.join("full/diary"), "Monday. Rain.").unwrap();
    // The remains of a directory that was removed in part: output of another job, without a checkpoint.
    fs::create_dir_all(folder.join("stale/.mapreduce")).unwrap();
    fs::write(folder.join("stale/mr-out-0"), "b 9\n").unwrap();
    fs::write(folder.join("w.1.stormglass-lock"), "my notes").unwrap();
    fs::write(folder.join("w.lock"), "my diary").unwrap();
    let (taken, free) = (free_address(), free_address());
    let _listener = TcpListener::bind(&taken).unwrap();
    let said = |line: &str| -> Finished { mapreduce(folder, line).wait() };
    for (line, words) in [
        ("wc missing -o out", "INPUT missing: No such file"),
        ("wc empty -o out", "INPUT empty: there are no files in this folder"),
        ("wc in", "--output <DIR>"),
        ("wc -o out", "<INPUT>..."),
        (
            "wc in -o full",
            "--output full: it is not empty, and it holds no unfinished job; name a new directory",
        ),
        ("wc in -o stale", "--output stale: it is not empty, and it holds no unfinished job"),
        ("wc in -o in", "--output in: it is a file, not a directory"),
        ("wc in -o in/deeper", "--output in/deeper: Not a directory"),
        ("wc in -o /proc/out", "--output /proc/out: "),
        ("wc in -o out --reduce 0", "'0' for '--reduce <R>'"),
        ("wc in -o out --split 1X", "'1X' is not a size"),
        ("wc in -o out --listen 0.0.0.0:7000", "'0.0.0.0:7000' is not the address of one machine"),
        (&format!("wc in -o out --listen {taken}"), "Address already in use"),
        ("worker --join nonsense", "'nonsense' is not an address"),
        (&format!("worker --join {free} --data w.1"), "w.1.stormglass-lock was not written by a worker"),
        (&format!("worker --join {free} --data full"), "diary in it was not written by a worker"),
    ] {
        said(line).code(64).stderr(words);
    }
    assert!(!folder.join("out/mr-out-0").exists());
    assert_eq!(fs::read_to_string(folder.join("full/diary")).unwrap(), "Monday. Rain.");
    for data in ["", "--data w", "--data w.2/"] {
        let alone = format!("worker --join {} --timeout 300ms {data}", free_address());
        said(&alone).code(1).stderr("no reply from the coordinator");
    }
    assert_eq!(fs::read_to_string(folder.join("w.1.stormglass-lock")).unwrap(), "my notes");
    assert_eq!(fs::read_to_string(folder.join("w.lock")).unwrap(), "my diary");
}

#[test]
fn a_full_stderr_does_not_change_the_exit_code() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("in"), "a\n").unwrap();
    for (line, code) in [("wc in --reduce 1 --workers 1 -o out", 0), ("wc in -o out", 64)] {
        let full = fs::File::options().write(true).open("/dev/full").unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
        command.arg("mapreduce").args(line.split(' ')).current_dir(folder).stdout(Stdio::null()).stderr(full);
        assert_eq!(command.status().unwrap().code(), Some(code), "{line}");
    }
}

#[test]
fn compressed_text_and_utf_16_are_refused_by_name() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::create_dir(folder.join("logs")).unwrap();
    fs::write(folder.join("logs/app.log"), "ERROR\n").unwrap();
    for (content, what) in [
        (&b"\x1f\x8b\x08\0"[..], "compressed with gzip"),
        (b"BZh91AY&SY\x01", "compressed with bzip2"),
        (b"\xfd7zXZ\0\0", "compressed with xz"),
        (b"\x28\xb5\x2f\xfd\x04", "compressed with zstd"),
        (b"\xff\xfeE\0R\0", "in UTF-16"),
        (b"\0E\0R\0\n", "in UTF-16"),
    ] {
        fs::write(folder.join("logs/app.log.1"), content).unwrap();
        let said = mapreduce(folder, "grep ERROR logs --workers 1 -o out").wait().code(64);
        said.stderr(&format!("INPUT logs/app.log.1: it is {what}"));
    }
    assert!(!folder.join("out").exists());
}
