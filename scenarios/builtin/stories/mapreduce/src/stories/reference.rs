//! A sequential implementation of MapReduce, which computes the expected output.

use std::collections::BTreeMap;

use stormglass_mapreduce::app::{Application, Emit, Record};
use stormglass_mapreduce::message::Bytes;
use stormglass_mapreduce::spec::Expected;

/// The path and content of an input file.
pub(super) type File = (String, Vec<u8>);

#[derive(Default)]
struct Pairs {
    by_key: BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
    emitted: u64,
    /// The counters of the application.
    counts: BTreeMap<&'static str, u64>,
}

impl Emit for Pairs {
    fn emit(&mut self, key: &[u8], value: &[u8]) {
        self.emitted += 1;
        self.by_key.entry(key.to_vec()).or_default().push(value.to_vec());
    }

    fn count(&mut self, name: &'static str, by: u64) {
        *self.counts.entry(name).or_default() += by;
    }
}

/// Returns the output and counters of a sequential run, without the records that `skip` selects.
pub(super) fn sequential(
    app: &dyn Application,
    files: &[File],
    reduces: u32,
    skip: impl Fn(&[u8]) -> bool,
) -> Expected {
    let (mut pairs, mut records) = (Pairs::default(), 0);
    for (file, content) in files {
        let mut offset = 0;
        for line in content.split_inclusive(|byte| *byte == b'\n') {
            let bytes = line.strip_suffix(b"\n").unwrap_or(line);
            if !skip(bytes) {
                records += 1;
                app.map(&Record { file, offset, line: bytes }, &mut pairs);
            }
            offset += line.len() as u64;
        }
    }
    let mut output: BTreeMap<u32, Vec<u8>> = (0..reduces).map(|reduce| (reduce, Vec::new())).collect();
    let mut counted = pairs.counts;
    counted.extend([
        ("records read", records),
        ("pairs emitted", pairs.emitted),
        ("keys reduced", pairs.by_key.len() as u64),
    ]);
    if !app.combines() {
        counted.insert("values reduced", pairs.emitted);
    }
    for (key, values) in pairs.by_key {
        let out = output.entry(app.partition(&key, reduces)).or_default();
        let mut state = Vec::new();
        values.iter().for_each(|value| app.reduce(&key, value, &mut state, out));
        app.finish(&key, &state, out);
    }
    Expected { output, counters: counted.into_iter().map(|(name, times)| (name.to_owned(), times)).collect() }
}

/// Returns the sorted lines that a built-in application must write, by its definition and not by its code.
pub(super) fn definition(app: &str, args: &[Bytes], files: &[File]) -> Vec<String> {
    let lines = |content: &[u8]| {
        String::from_utf8_lossy(content).split_terminator('\n').map(str::to_owned).collect::<Vec<_>>()
    };
    let last_part = |path: &str| path.rsplit('/').next().unwrap_or(path).to_owned();
    let name = |path: &str| {
        let is_unique = files.iter().filter(|(other, _)| last_part(other) == last_part(path)).count() == 1;
        if is_unique { last_part(path) } else { path.to_owned() }
    };
    let text = args.first().map(|Bytes(text)| String::from_utf8_lossy(text)).unwrap_or_default();
    let mut words: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut written = Vec::new();
    for (path, content) in files {
        let name = name(path).replace('\n', " ");
        match app {
            "sort" => written.extend(lines(content)),
            "grep" => {
                let found = lines(content).into_iter().filter(|line| line.contains(&*text));
                written.extend(found.map(|line| format!("{path}:{line}")));
            }
            _ => lines(content)
                .iter()
                .flat_map(|line| line.split(|letter: char| !letter.is_alphabetic()))
                .filter(|word| !word.is_empty())
                .for_each(|word| words.entry(word.to_owned()).or_default().push(name.clone())),
        }
    }
    written.extend(words.into_iter().map(|(word, mut files)| {
        let count = files.len();
        files.sort_unstable();
        files.dedup();
        if app == "wc" {
            format!("{word} {count}")
        } else {
            format!("{word} {} {}", files.len(), files.join(","))
        }
    }));
    written.sort_unstable();
    written
}
