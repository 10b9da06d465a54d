//! Parses the reports of ASan, LSan, MSan, TSan, UBSan and Go's race detector.

use stormglass_harness::internal::ErrorOrigin;

use super::place::Place;
use crate::output::errors::Races;
use crate::output::text::{contains_any, is_number};
use crate::stack::{Frame, top_names};

/// A report without its last line ends after this many.
const MAX_LINES: usize = 1000;

/// The kinds under which sanitizers report a fatal signal.
const SIGNALS: [&str; 4] = ["BUS", "ILL", "ABRT", "TRAP"];

/// The name of an option that the runtimes of all these detectors have. No report contains it.
const RUNTIME_MARK: &str = "strip_path_prefix";

const UBSAN: &str = "UndefinedBehaviorSanitizer";

/// How the functions begin that compiled code calls to report undefined behaviour.
pub(super) const UBSAN_HANDLERS: &str = "__ubsan_handle_";

pub(super) struct Report {
    pub(super) detector: String,
    /// The process that the report names as its author.
    pub(super) pid: Option<i32>,
    kind: String,
    pub(super) lines: Vec<String>,
    pub(super) body: Body,
}

pub(super) enum Body {
    /// Numbered frames, up to a summary line.
    Stacks {
        stacks: Vec<Vec<Frame>>,
        summary: Option<String>,
    },
    /// UBSan prints one line, which names no function.
    Line {
        place: Place,
        function: Option<String>,
    },
    /// Clang's minimal runtime of UBSan prints only the kind of error, and perhaps an address.
    Minimal,
    Go(Races),
}

impl Report {
    /// Returns a report if the line looks like the first of one.
    pub(super) fn begin(line: &str) -> Option<Report> {
        let report = |detector: &str, pid, text: &str, body| {
            let details = [" on ", " (", ": ", " 0x"].iter().filter_map(|start| text.find(start)).min();
            let kind = text[..details.unwrap_or(text.len())].to_owned();
            Some(Report { detector: detector.to_owned(), pid, kind, lines: vec![line.to_owned()], body })
        };
        let mut races = Races::default();
        if races.read(line) {
            return report("Go's race detector", None, "data race", Body::Go(races));
        }
        if let Some((place, text)) = line.split_once(": runtime error: ") {
            return report(UBSAN, None, text, Body::Line { place: Place::parse(place), function: None });
        }
        if let Some(text) = line.strip_prefix("ubsan: ") {
            let kind = text.split(" by 0x").next().filter(|it| it.contains('-') && !it.contains(' '))?;
            return report(UBSAN, None, kind, Body::Minimal);
        }
        let (pid, rest) = match line.strip_prefix("WARNING: ") {
            Some(rest) => (rest.strip_suffix(')')?.rsplit_once("(pid=")?.1, rest),
            None => {
                let (author, rest) =
                    line.split_once("==ERROR: ").or_else(|| line.split_once("==WARNING: "))?;
                (author.strip_prefix("==")?.rsplit('=').next()?, rest)
            }
        };
        let (detector, text) = rest.split_once(": ").filter(|(name, _)| name.ends_with("Sanitizer"))?;
        report(detector, Some(pid.parse().ok()?), text, Body::Stacks { stacks: Vec::new(), summary: None })
    }

    /// Returns the texts that the program and libraries of its author must contain.
    pub(super) fn marks(&self) -> Vec<&str> {
        match &self.body {
            Body::Stacks { .. } => vec![RUNTIME_MARK, self.detector.as_str()],
            Body::Line { .. } => vec![RUNTIME_MARK, "UBSAN_OPTIONS"],
            Body::Minimal => vec![UBSAN_HANDLERS, "_minimal\0", &self.kind],
            Body::Go(_) => vec![RUNTIME_MARK, "GORACE"],
        }
    }

    /// Returns whether no access has followed the heading of Go's detector.
    pub(super) fn is_only_heading(&self) -> bool {
        matches!(self.body, Body::Go(_)) && !self.lines.iter().any(|line| line.contains(" at 0x"))
    }

    pub(super) fn read(&mut self, line: &str) {
        self.lines.push(line.to_owned());
        match &mut self.body {
            Body::Go(races) if !line.is_empty() => _ = races.read(line),
            Body::Stacks { stacks, summary } => {
                *summary = line.strip_prefix("SUMMARY: ").map(str::to_owned);
                let numbered = line.trim_start().strip_prefix('#').and_then(|it| it.split_once(' '));
                if let Some((number, text)) = numbered.filter(|(number, _)| is_number(number)) {
                    stacks.extend((number == "0").then(Vec::new));
                    stacks.last_mut().into_iter().for_each(|stack| stack.extend(frame(text)));
                }
            }
            Body::Go(_) | Body::Line { .. } | Body::Minimal => {}
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        match &self.body {
            _ if self.lines.len() >= MAX_LINES => true,
            Body::Stacks { summary, .. } => summary.is_some(),
            Body::Line { .. } | Body::Minimal => true,
            Body::Go(races) => !races.found.is_empty(),
        }
    }

    pub(super) fn is_of_signal(&self) -> bool {
        SIGNALS.contains(&self.kind.as_str())
    }

    /// Returns the kind and the frames, which identify the report.
    pub(super) fn origin(&self) -> ErrorOrigin {
        let frames = match &self.body {
            Body::Stacks { stacks, .. } if self.detector == "ThreadSanitizer" && stacks.len() > 1 => {
                // The order of the two accesses depends on the schedule.
                let mut tops =
                    Vec::from_iter(stacks[..2].iter().filter_map(|it| top_names(it).into_iter().next()));
                tops.sort();
                tops.dedup();
                tops
            }
            Body::Stacks { stacks, .. } => stacks.first().map(|it| top_names(it)).unwrap_or_default(),
            Body::Line { place, function } => match (function, place.file_and_column()) {
                (Some(function), Some(file)) => vec![format!("{function} ({file})")],
                (_, file) => Vec::from_iter(file),
            },
            Body::Minimal => Vec::new(),
            Body::Go(races) => races.found.first().map(|it| it.frames.clone()).unwrap_or_default(),
        };
        ErrorOrigin { frames, ..ErrorOrigin::of(&self.kind) }
    }

    /// Returns the origin that an exit or a failed test has if this report is its reason.
    pub(super) fn origin_of_exit(&self) -> ErrorOrigin {
        match &self.body {
            Body::Stacks { summary: Some(summary), .. } => ErrorOrigin::of(summary),
            Body::Stacks { .. } | Body::Line { .. } | Body::Minimal => ErrorOrigin::of(&self.lines[0]),
            Body::Go(_) => self.origin(),
        }
    }
}

/// Parses `ADDRESS in FUNCTION FILE:LINE (MODULE+OFFSET) (BuildId: …)`, of which any part may be missing.
fn frame(text: &str) -> Option<Frame> {
    let text = text.split(" (BuildId: ").next()?;
    let (text, module) = text.rsplit_once(" (").filter(|(_, it)| it.contains("+0x")).unwrap_or((text, ""));
    let module = module.trim_end_matches(')').rsplit('/').next()?;
    if crate::stack::is_runtime_library(module) || contains_any(text, &["/compiler-rt/", "/csu/"]) {
        return None;
    }
    let text =
        if text.starts_with("0x") { text.split_once(" in ").map_or("", |(_, rest)| rest) } else { text };
    let text = text.trim_end_matches(" <null>");
    let located = text
        .rsplit_once(' ')
        .filter(|(_, it)| it.rsplit(':').next().is_some_and(is_number) || it.contains('/'));
    let (function, source) = located.unzip();
    let function = Some(function.unwrap_or(text)).filter(|it| !["", "<null>"].contains(it)).unwrap_or(module);
    Some(Frame { function: function.to_owned(), source: source.map(str::to_owned) })
}
