//! `stormglass mapreduce` with real processes. Its output is compared with that of plain loops, also while
//! workers and the coordinator are killed.

mod accidents;
mod errors;
mod failures;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use crate::processes::{Process, free_address, until};

const WORDS: [&str; 12] = [
    "alpha",
    "Beta",
    "gamma-ray",
    "delta's",
    "e",
    "ζeta",
    "eta42theta",
    "",
    "iota",
    "kappa",
    "lambda",
    "mu\tnu",
];

/// Writes text files whose content depends only on `seed`.
fn inputs(folder: &Path, files: usize, lines: usize, seed: u64) -> Vec<(String, Vec<u8>)> {
    let mut state = seed;
    let mut next = |n: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % n
    };
    let made = (0..files).map(|file| {
        let mut content = Vec::new();
        for _ in 0..lines {
            for _ in 0..next(9) {
                content.extend_from_slice(WORDS[next(WORDS.len())].as_bytes());
                content.push([b' ', b',', 0xff][next(3)]);
            }
            content.push(b'\n');
        }
        // The last line has no line end.
        content.extend_from_slice(b"omega");
        let name = format!("in-{file}.txt");
        fs::write(folder.join(&name), &content).unwrap();
        (name, content)
    });
    made.collect()
}

fn words(content: &[u8]) -> impl Iterator<Item = String> {
    let runs =
        content.utf8_chunks().flat_map(|chunk| chunk.valid().split(|letter: char| !letter.is_alphabetic()));
    runs.filter(|word| !word.is_empty()).map(str::to_owned)
}

/// Returns the expected output of `wc`, as sorted lines.
fn word_counts(files: &[(String, Vec<u8>)]) -> String {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for word in files.iter().flat_map(|(_, content)| words(content)) {
        *counts.entry(word).or_default() += 1;
    }
    counts.iter().map(|(word, count)| format!("{word} {count}\n")).collect()
}

/// Returns the expected output of `indexer`, as sorted lines.
fn index(files: &[(String, Vec<u8>)]) -> String {
    let mut index: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for (name, content) in files {
        words(content).for_each(|word| _ = index.entry(word).or_default().insert(name));
    }
    let joined = |names: &BTreeSet<&str>| names.iter().copied().collect::<Vec<_>>().join(",");
    index.iter().map(|(word, names)| format!("{word} {} {}\n", names.len(), joined(names))).collect()
}

/// Returns all output lines, sorted, and expects no other files in the directory.
fn output(folder: &Path, out: &str, reduces: usize) -> String {
    let mut lines: Vec<String> = Vec::new();
    for reduce in 0..reduces {
        let text = fs::read_to_string(folder.join(out).join(format!("mr-out-{reduce}"))).unwrap();
        assert!(text.lines().is_sorted(), "output {reduce} is not sorted");
        lines.extend(text.lines().map(|line| format!("{line}\n")));
    }
    let names: BTreeSet<_> =
        fs::read_dir(folder.join(out)).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(names.len(), reduces, "{names:?}");
    // Sorted by word alone, like the expected output.
    lines.sort_by(|a, b| a.split(' ').next().cmp(&b.split(' ').next()));
    lines.concat()
}

fn mapreduce(folder: &Path, line: &str) -> Process {
    Process::start(folder, &format!("mapreduce {line}"))
}

fn names(files: &[(String, Vec<u8>)]) -> String {
    files.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_application_gives_the_output_of_a_plain_loop() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let files = inputs(folder, 3, 400, 1);
    let names = names(&files);
    let said =
        mapreduce(folder, &format!("wc {names} --reduce 3 --workers 2 --split 2K --memory 4K -o wc")).wait();
    said.code(0).stdout("maps and 3 reduces in").stdout("records read").stdout("wc/mr-out-0 to mr-out-2");
    assert_eq!(output(folder, "wc", 3), word_counts(&files));

    mapreduce(folder, &format!("indexer {names} --reduce 2 --workers 2 -o index")).wait().code(0);
    assert_eq!(output(folder, "index", 2), index(&files));

    mapreduce(folder, &format!("sort {names} --reduce 4 --workers 2 --split 3K --memory 2K -o sorted"))
        .wait()
        .code(0);
    let parts = (0..4).map(|part| fs::read(folder.join(format!("sorted/mr-out-{part}"))).unwrap());
    let mut lines: Vec<&[u8]> = Vec::new();
    for (_, content) in &files {
        lines.extend(content.split(|byte| *byte == b'\n'));
    }
    lines.sort_unstable();
    let expected = lines.iter().flat_map(|line| [line, &b"\n"[..]].concat()).collect::<Vec<u8>>();
    assert_eq!(parts.collect::<Vec<_>>().concat(), expected);

    let said = mapreduce(folder, &format!("grep Beta {names} --reduce 1 --workers 1 -o found --json"))
        .wait()
        .code(0);
    let report: serde_json::Value = serde_json::from_str(&said.out).unwrap();
    let hits = lines.iter().filter(|line| line.windows(4).any(|part| part == b"Beta")).count() as u64;
    assert_eq!(report["counters"]["matches"], hits);
}

#[test]
fn small_files_share_tasks_and_keep_their_names() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let files = inputs(folder, 300, 3, 5);
    let line = format!("indexer {} --reduce 2 --workers 2 -o out --json", names(&files));
    let report: serde_json::Value =
        serde_json::from_str(&mapreduce(folder, &line).wait().code(0).out).unwrap();
    assert!((8..=16).contains(&report["maps"].as_u64().unwrap()), "{report}");
    assert_eq!(output(folder, "out", 2), index(&files));
}

#[test]
fn a_split_may_end_inside_a_letter() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("in"), "Über café\nмир мир\n世界").unwrap();
    mapreduce(folder, "wc in --split 1 --reduce 1 --workers 1 -o out").wait().code(0);
    assert_eq!(output(folder, "out", 1), "café 1\nÜber 1\nмир 2\n世界 1\n");
}

#[test]
fn an_empty_input_gives_an_empty_output() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("empty"), "").unwrap();
    mapreduce(folder.path(), "wc empty --reduce 2 --workers 1 -o out").wait().code(0);
    assert_eq!(output(folder.path(), "out", 2), "");
}

#[test]
fn only_a_worker_with_the_token_joins() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let files = inputs(folder, 1, 10, 3);
    let coordinator = mapreduce(folder, &format!("wc {} --reduce 1 --workers 0 -o out", names(&files)));
    let printed =
        || Some(coordinator.err().split_once("stormglass mapreduce ")?.1.split_once('\n')?.0.to_owned());
    let line = until("the command for workers", printed);
    let (without_token, _) = line.split_once(" --token ").unwrap();
    let stranger = mapreduce(folder, &format!("{without_token} --token guessed --timeout 1s")).wait();
    assert!(!stranger.code(1).stderr("requires another token").err.contains("joined job"));
    assert!(!folder.join("out/mr-out-0").exists());
    mapreduce(folder, &line).wait().code(0);
    coordinator.wait().code(0);
    assert_eq!(output(folder, "out", 1), word_counts(&files));
}

#[test]
fn a_folder_includes_its_subfolders() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::create_dir_all(folder.join("in/2026/12")).unwrap();
    for name in ["in/a", "in/2026/12/b", "in/.hidden"] {
        fs::write(folder.join(name), "alpha").unwrap();
    }
    mapreduce(folder, "wc in --reduce 1 --workers 1 -o out").wait().code(0).stderr("the hidden in/.hidden");
    assert_eq!(fs::read_to_string(folder.join("out/mr-out-0")).unwrap(), "alpha 2\n");
    std::os::unix::fs::symlink("..", folder.join("in/2026/up")).unwrap();
    mapreduce(folder, "wc in -o again")
        .wait()
        .code(64)
        .stderr("in/2026/up: it is a link to a folder that contains it");
}

#[test]
fn workers_join_by_address_and_share_no_disk() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let files = inputs(folder, 2, 300, 3);
    let address = free_address();
    let line = format!("wc {} --reduce 2 --workers 0 --listen {address} --split 1K -o out", names(&files));
    let coordinator = mapreduce(folder, &line);
    let elsewhere = tempfile::tempdir().unwrap();
    let workers =
        [1, 2].map(|_| mapreduce(elsewhere.path(), &format!("worker --join {address} --timeout 20s")));
    coordinator.wait().code(0);
    // A worker that starts after the job is done finds no coordinator.
    let asks = format!("asking the coordinator at {address} for work");
    let said = workers.map(|worker| worker.wait().stderr(&asks));
    let codes = said.each_ref().map(|said| said.code);
    assert!(codes.contains(&Some(0)) && codes.iter().all(|code| matches!(code, Some(0 | 1))), "{codes:?}");
    for said in said.into_iter().filter(|said| said.code == Some(0)) {
        let joined = format!("of the coordinator at {address}: wc, ");
        said.stderr("joined job ").stderr(&joined).stderr("the job has ended");
    }
    assert_eq!(output(folder, "out", 2), word_counts(&files));
}

#[test]
fn a_worker_needs_few_files_at_a_time() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let files = inputs(folder, 1, 3000, 4);
    // About two hundred map tasks with several spill files each; then one with about two hundred spill files.
    for (split, memory) in [("200", "600"), ("1G", "1K")] {
        let line =
            format!("mapreduce wc in-0.txt --reduce 2 --workers 1 --split {split} --memory {memory} -o out");
        Process::start_under(folder, "-n 200", &line).wait().code(0);
        assert_eq!(output(folder, "out", 2), word_counts(&files));
        fs::remove_dir_all(folder.join("out")).unwrap();
    }
}

#[test]
fn files_with_the_same_name_are_listed_by_their_paths() {
    let folder = tempfile::tempdir().unwrap();
    for (path, content) in [("a/x", "both"), ("b/x", "both one"), ("b/y", "both")] {
        fs::create_dir_all(folder.path().join(path).parent().unwrap()).unwrap();
        fs::write(folder.path().join(path), content).unwrap();
    }
    mapreduce(folder.path(), "indexer a/x b/x b/y --reduce 1 --workers 1 -o out").wait().code(0);
    assert_eq!(output(folder.path(), "out", 1), "both 3 a/x,b/x,y\none 1 b/x\n");
}

#[test]
fn a_folder_stands_for_the_files_in_it() {
    let folder = tempfile::tempdir().unwrap();
    let inputs = folder.path().join("texts");
    fs::create_dir_all(inputs.join("deeper")).unwrap();
    for (name, content) in [("b", "two"), ("a", "one two"), (".hidden", "three"), ("deeper/c", "four")] {
        fs::write(inputs.join(name), content).unwrap();
    }
    mapreduce(folder.path(), "indexer texts --reduce 1 --workers 1 -o out").wait().code(0);
    assert_eq!(output(folder.path(), "out", 1), "four 1 c\none 1 a\ntwo 2 a,b\n");
}
