//! `--join`: checks several files as one history.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::{self, BufRead, Cursor};
use std::path::Path;
use std::rc::Rc;

use serde::Serialize;
use stormglass_checker::decide::NAMED;
use stormglass_checker::format::join::{Part, join};
use stormglass_harness::internal::Remark;

use super::recording::ignored_evidence;
use super::source::{name_of, open_argument};
use super::store::History;
use super::{CheckError, CheckSpec, FileResult, Outcome, STDIN, Source, Verdict};

/// The number of entries of each file from which [`CheckSpec::look_like_parts`] decides.
const SAMPLE: usize = 32;

/// One of the files of a joined history.
#[derive(Serialize)]
pub(super) struct JoinedFile {
    file: String,
    /// The number that its first line has in the joined history.
    first_line: u64,
}

/// Returns the file and the line that a line of the joined history comes from, as in `b.json:3`.
fn locate(files: &[JoinedFile], line: u64) -> String {
    let part = files.iter().rfind(|part| part.first_line <= line).unwrap_or(&files[0]);
    format!("{}:{}", part.file.escape_debug(), line + 1 - part.first_line)
}

/// Returns the name of a joined history.
pub(super) fn name(histories: &[History]) -> String {
    match histories {
        [first, _, _, _, ..] => format!("{} + {} more files", first.file, histories.len() - 1),
        _ => Vec::from_iter(histories.iter().map(|history| history.file.as_str())).join(" + "),
    }
}

/// A file that can be read repeatedly.
struct Input {
    file: String,
    /// The content, if the file is a pipe.
    saved: Option<Rc<[u8]>>,
}

impl Input {
    fn of(history: &History) -> Result<Input, String> {
        history.error.clone().map_or(Ok(()), Err)?;
        let mut input = Input { file: history.file.clone(), saved: None };
        if !is_regular(history) {
            let mut content = Vec::new();
            let read = input.open().and_then(|mut pipe| pipe.read_to_end(&mut content));
            read.map_err(|error| CheckError::Open(error).in_file(input.name()))?;
            input.saved = Some(content.into());
        }
        Ok(input)
    }

    fn name(&self) -> &str {
        name_of(&self.file)
    }

    fn open(&self) -> io::Result<Box<dyn BufRead>> {
        match &self.saved {
            Some(content) => Ok(Box::new(Cursor::new(content.clone()))),
            None => open_argument(&self.file),
        }
    }
}

pub(super) fn is_regular(history: &History) -> bool {
    history.file != STDIN && Path::new(&history.file).is_file()
}

impl CheckSpec {
    fn part(&self, input: &Input, limit: usize) -> Result<Part, String> {
        let read = |content| Ok(Part::read(input.name(), self.options().format, content, limit)?);
        input.open().map_err(CheckError::Open).and_then(read).map_err(|error| error.in_file(input.name()))
    }

    /// Returns whether files that are checked separately seem to be the parts of one history.
    pub(super) fn look_like_parts(&self, histories: &[History]) -> bool {
        // A pipe cannot be read twice.
        let files = histories.iter().filter(|history| is_regular(history));
        let mut parts: Vec<Part> = Vec::new();
        for history in files {
            match Input::of(history).and_then(|input| self.part(&input, SAMPLE)) {
                Ok(part) if part.is_empty() => {}
                Ok(part) if parts.iter().all(|other| part.complements(other)) => parts.push(part),
                _ => return false,
            }
        }
        parts.len() > 1
    }

    /// Checks the files as one history. An error names the file that has caused it.
    pub(super) fn check_joined(&self, histories: &[History]) -> Result<FileResult, String> {
        let mut paths = BTreeSet::new();
        let is_repeated =
            |it: &&History| std::fs::canonicalize(&it.file).is_ok_and(|path| !paths.insert(path));
        if let Some(History { file, .. }) = histories.iter().find(is_repeated) {
            return Err(format!("{file}: it is given twice, so each of its operations would count twice"));
        }
        let inputs: Vec<Input> = histories.iter().map(Input::of).collect::<Result<_, _>>()?;
        let parts: Vec<Part> =
            inputs.iter().map(|input| self.part(input, usize::MAX)).collect::<Result<_, _>>()?;
        let empty = inputs.iter().zip(&parts).filter(|(_, part)| part.is_empty());
        let empty = empty.map(|(input, _)| input.name().escape_debug().to_string());
        let empty = Vec::from_iter(empty.map(|file| Remark::EmptyPart { file: &file }.to_string()));
        let ignored =
            Vec::from_iter(inputs.iter().filter_map(|it| ignored_evidence(it.name(), it.open().ok()?)));
        let joined =
            join(parts, Box::new(move |index| inputs[index].open())).map_err(|error| error.to_string())?;
        let file = |(history, offset): (&History, &u64)| JoinedFile {
            file: history.file.clone(),
            first_line: offset + 1,
        };
        let files = Vec::from_iter(histories.iter().zip(&joined.offsets).map(file));
        let name = name(histories);
        let spec = CheckSpec { joined_format: Some(joined.format), ..self.clone() };
        let input = &Cell::new(Some(joined.text));
        let result = spec.check_source(Source::Opened { name: &name, input }, &histories[0].test);
        let mut result = result.map_err(|error| match error {
            CheckError::Invalid { line, why } => format!("{}: {why}", locate(&files, line)),
            error => error.in_file(&name),
        })?;
        result.remarks.extend(empty.into_iter().chain(ignored));
        if joined.has_renamed_clients {
            let remark = "several files use the same client at once, so each has its own: f2/0 is client 0 of the second file";
            result.remarks.push(remark.to_owned());
        }
        if result.outcome != Outcome::Checked(Verdict::Holds) {
            let remark = line_remark(&result, &files);
            result.remarks.push(remark);
        }
        Ok(FileResult { joined: files, ..result })
    }
}

/// Locates the operations of a small counterexample, or else the first line of each file.
fn line_remark(result: &FileResult, files: &[JoinedFile]) -> String {
    let mut lines =
        BTreeSet::from_iter(result.lines.iter().chain(result.anomalies.iter().flat_map(|it| &it.lines)));
    if !(1..=NAMED).contains(&lines.len()) {
        lines = files.iter().map(|file| &file.first_line).collect();
    }
    let locations =
        Vec::from_iter(lines.into_iter().map(|line| format!("{line} is {}", locate(files, *line))));
    format!("lines are counted through all files: {}", locations.join(", "))
}
