//! Hears the assertions of programs: the JSON lines of the Antithesis SDKs, protocol 1.1.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use memchr::memmem;
use serde::Deserialize;
use serde_json::Value;
use stormglass_harness::internal::{Failure, FailureSignature, LogLine, printable};
use stormglass_harness::{Stage, Verdict, Violation};
use stormglass_sim::process::{Program, REPORTS};

use crate::output::failing_stack::trace_writers;

/// The environment variable that names the program with which a test requests a period without faults.
pub(crate) const STOP_FAULTS: &str = "ANTITHESIS_STOP_FAULTS";

const MAX_LINE: usize = 16 << 20;
/// The most characters of a message or of details that a result shows.
const MAX_SHOWN: usize = 2000;

/// Other keys are guidance, the version of the SDK, or events of the user.
#[derive(Deserialize)]
struct Message {
    antithesis_assert: Option<Assertion>,
    antithesis_setup: Option<Setup>,
    /// The number of seconds that the program of [`STOP_FAULTS`] was given.
    stormglass_stop_faults: Option<String>,
}

#[derive(Deserialize)]
struct Setup {
    #[serde(default)]
    status: Value,
}

#[derive(Deserialize)]
struct Assertion {
    assert_type: Kind,
    display_type: Option<String>,
    message: Option<String>,
    id: Option<String>,
    /// False in a catalog, which only declares the assertion.
    hit: Option<bool>,
    must_hit: Option<bool>,
    condition: Option<bool>,
    #[serde(default)]
    location: Value,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Always,
    Sometimes,
    Reachability,
}

/// The listener of one node or client.
pub(crate) struct Listener {
    stage: Stage,
    name: &'static str,
    pub(crate) has_completed_setup: Cell<bool>,
    /// The end of the period without faults that its programs have requested.
    pub(crate) quiet_until: Cell<Duration>,
    /// The incomplete line of each open file.
    pending: RefCell<BTreeMap<u64, Vec<u8>>>,
}

/// Returns whether a line of a standard stream is a message.
pub(crate) fn is_message(line: &[u8]) -> bool {
    LogLine::is_sdk_message(line)
}

/// Returns whether a program or script has the words with which it would report that the setup is complete.
pub(crate) fn mentions_setup(content: &[u8]) -> bool {
    let has = |word: &str| memmem::find(content, word.as_bytes()).is_some();
    has("ntithesis") && ["antithesis_setup", "setup_complete", "etupComplete"].into_iter().any(has)
}

fn shown(text: &str) -> String {
    printable(&format!("{text:.MAX_SHOWN$}").replace('\n', " "))
}

impl Listener {
    pub(crate) fn new(stage: &Stage, name: &'static str) -> Rc<Listener> {
        Rc::new(Listener {
            stage: stage.clone(),
            name,
            has_completed_setup: Cell::default(),
            quiet_until: Cell::default(),
            pending: RefCell::default(),
        })
    }

    pub(crate) fn listen(self: &Rc<Listener>, program: Program) -> Program {
        let (of_file, of_streams) = (self.clone(), self.clone());
        // The last line of a program has no break if a signal has cut it.
        let breaks = Rc::new(Cell::new(0));
        let counted = breaks.clone();
        program
            .env("ANTITHESIS_SDK_LOCAL_OUTPUT", REPORTS)
            .env("ANTITHESIS_OUTPUT_DIR", Path::new(REPORTS).parent().unwrap_or(Path::new("/")))
            .on_report(move |file, bytes| of_file.receive(file, bytes))
            .on_output(move |_, bytes| counted.set(memchr::memchr_iter(b'\n', bytes).count()))
            .on_line(move |_, line| {
                let is_whole = breaks.replace(breaks.get().saturating_sub(1)) > 0;
                if is_message(line) {
                    of_streams.read(line, is_whole);
                }
            })
    }

    fn receive(&self, file: u64, bytes: &[u8]) {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            let mut line = self.pending.borrow_mut().remove(&file).unwrap_or_default();
            line.extend(part);
            if line.len() > MAX_LINE {
                return self.reject(&line, &format!("it is longer than {} MiB", MAX_LINE >> 20));
            }
            // The node may stop between a message and its line break.
            let is_whole = part.ends_with(b"\n");
            if !((is_whole || part.ends_with(b"}")) && self.read(&line, is_whole)) {
                self.pending.borrow_mut().insert(file, line);
            }
        }
    }

    /// Handles a line. Returns false if the rest of it must follow.
    fn read(&self, line: &[u8], is_whole: bool) -> bool {
        let text = String::from_utf8_lossy(line);
        let text = to_strict_json(text.trim_start_matches('\u{feff}'));
        match serde_json::from_str(&text) {
            Ok(Message { antithesis_assert, antithesis_setup, stormglass_stop_faults }) => {
                if let Some(seconds) = stormglass_stop_faults.and_then(|it| it.parse().ok()) {
                    let period = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
                    self.quiet_until.update(|end| end.max(self.stage.world().now().saturating_add(period)));
                }
                self.has_completed_setup
                    .update(|has| has || antithesis_setup.is_some_and(|it| it.status == "complete"));
                if let Some(Err(why)) = antithesis_assert.map(|assertion| self.check(&assertion, &text)) {
                    self.reject(line, why);
                }
            }
            Err(_) if !is_whole => return false,
            Err(error) if text.contains("antithesis_assert") || text.contains("antithesis_setup") => {
                self.reject(line, &error.to_string())
            }
            Err(_) => {}
        }
        true
    }

    fn check(&self, assertion: &Assertion, line: &str) -> Result<(), &'static str> {
        let name =
            shown(assertion.message.as_ref().or(assertion.id.as_ref()).ok_or("missing field `message`")?);
        let may_be_missed = assertion.display_type.as_ref().is_some_and(|it| it.ends_with("Unreachable"));
        let must_hit = assertion.must_hit.unwrap_or(!may_be_missed);
        if must_hit {
            self.stage.context().evidence.count_event(&name, 0);
        }
        let holds = match assertion.assert_type {
            _ if assertion.hit == Some(false) => return Ok(()),
            Kind::Reachability => must_hit,
            _ => assertion.condition.ok_or("missing field `condition`")?,
        };
        if holds || (must_hit && assertion.assert_type == Kind::Always) {
            self.stage.sometimes(&name);
        }
        if !holds && assertion.assert_type != Kind::Sometimes {
            let world = self.stage.world();
            if let Some(node) = world.printing_node().or_else(|| world.id(self.name)) {
                trace_writers(world, node);
            }
            let violation = Violation::new("claim", &name, assertion.witness(&name, self.name, line));
            self.stage.context().evidence.report(vec![
                Failure::new(Verdict::Safety, violation)
                    .identified_as(FailureSignature::Assertion { message: name }),
            ]);
        }
        Ok(())
    }

    fn reject(&self, line: &[u8], why: &str) {
        let witness = format!(
            "{}: an assertion must be one valid line of JSON: {}\n| {}",
            self.name,
            shown(why),
            shown(&String::from_utf8_lossy(line))
        );
        self.stage.context().evidence.end(
            Verdict::Broken,
            Violation::new("assertions", "each assertion is one valid line of JSON", witness),
        );
    }
}

/// Parses a `\uXXXX` escape at the start of `text`, and returns its UTF-16 code unit.
fn escaped_unit(text: &str) -> Option<u16> {
    u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok()
}

/// Repairs the invalid JSON that Antithesis SDKs write and serde rejects. `NaN` and `Infinity`
/// become strings, and unpaired surrogates become U+FFFD.
fn to_strict_json(mut rest: &str) -> String {
    let (mut text, mut is_quoted, mut is_escaped) = (String::new(), false, false);
    while let Some(next) = rest.chars().next() {
        if let Some(first) = escaped_unit(rest).filter(|unit| !is_escaped && *unit >= 0xd800) {
            const LENGTH: usize = "\\u0000".len();
            let units = [first].into_iter().chain(escaped_unit(&rest[LENGTH..]));
            let decoded =
                char::decode_utf16(units).next().and_then(Result::ok).unwrap_or(char::REPLACEMENT_CHARACTER);
            text.push(decoded);
            rest = &rest[LENGTH * decoded.len_utf16()..];
            continue;
        }
        let special =
            ["NaN", "Infinity", "-Infinity"].into_iter().find(|it| !is_quoted && rest.starts_with(it));
        match special {
            Some(word) => text.extend(["\"", word, "\""]),
            None => text.push(next),
        }
        is_quoted ^= next == '"' && !is_escaped;
        is_escaped = next == '\\' && !is_escaped;
        rest = &rest[special.map_or(next.len_utf8(), str::len)..];
    }
    text
}

impl Assertion {
    fn witness(&self, name: &str, node: &str, line: &str) -> String {
        let what = if self.assert_type == Kind::Always { "is false" } else { "was reached" };
        let field = |name: &str| self.location[name].as_str().filter(|it| !it.is_empty()).map(shown);
        let mut text = format!("\"{name}\" {what} on {node}");
        text.extend(
            field("file")
                .map(|file| format!(", at {file}:{}", self.location["begin_line"].as_u64().unwrap_or(0))),
        );
        text.extend(field("function").map(|function| format!(", in {function}")));
        // `details` is not a field of `Assertion`, because serde may reject it for deep nesting or
        // huge numbers. In that case, show the whole line instead.
        let details = match serde_json::from_str::<Value>(line) {
            Ok(message) => {
                message.pointer("/antithesis_assert/details").filter(|it| !it.is_null()).map(Value::to_string)
            }
            Err(_) => Some(line.trim_end().to_owned()),
        };
        text.extend(details.map(|details| format!("\n| details: {}", shown(&details))));
        text
    }
}
