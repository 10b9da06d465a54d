//! Recognises the line with which a program announces a fatal error.

use stormglass_harness::internal::{LogLevel, LogLine};

/// If the line `text` announces a fatal error, such as an uncaught exception or a failed assertion,
/// returns the error message.
pub(super) fn fatal_message(text: &str) -> Option<String> {
    // Java prints `Exception in thread "NAME" MESSAGE`. Sanitizers end their reports with a line
    // such as `SUMMARY: AddressSanitizer: MESSAGE`.
    let of_java = || Some(text.strip_prefix("Exception in thread \"")?.split_once("\" ")?.1);
    let of_sanitizer = || text.strip_prefix("SUMMARY: ").filter(|it| it.contains("Sanitizer"));
    let of_cpp = || text.strip_prefix("what():").map(str::trim);
    // glibc prints `program: file:line: function: Assertion …`.
    let of_c = || {
        let (place, _) = text.split_once(": Assertion `")?;
        Some(&text[place.rfind(": ").map_or(0, |at| at + 2)..])
    };
    if let Some(message) = of_java().or_else(of_sanitizer).or_else(of_cpp).or_else(of_c) {
        return Some(message.to_owned());
    }
    let first_word = text.split([' ', ':']).next()?;
    if ["Error", "Exception", "Assertion"].iter().any(|ending| first_word.ends_with(ending))
        && first_word != "Error"
        || text.starts_with("Error: ")
    {
        return Some(text.to_owned());
    }
    // To save time, parse the line as a log record only if it may have a fatal log level. "atal"
    // and "anic" match with either case of the first letter.
    let may_be_fatal = ["atal", "FATAL", "anic", "PANIC", "CRIT"].iter().any(|part| text.contains(part));
    let line = may_be_fatal.then(|| LogLine::parse(text))?;
    (line.level == Some(LogLevel::Fatal)).then_some(line.message)
}
