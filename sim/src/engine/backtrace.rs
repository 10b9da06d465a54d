//! Parses a printed backtrace, because stable Rust offers no other access to its frames.

/// The folder of this crate's sources.
const SIMULATOR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/");

/// A call in a backtrace.
pub(crate) struct Frame<'a> {
    pub(crate) function: &'a str,
    /// The source location as `PATH:LINE:COLUMN`, or empty if there is no debug information.
    pub(crate) source: &'a str,
}

impl Frame<'_> {
    /// Returns whether its source is a file of the standard library or of this crate.
    pub(crate) fn is_in_runtime_source(&self) -> bool {
        // The short form has paths from the working directory.
        let path = std::path::absolute(self.source).unwrap_or_default();
        // With the component `rust-src`, generic functions of std have their paths in the toolchain.
        path.starts_with(SIMULATOR)
            || self.source.starts_with("/rustc/")
            || self.source.starts_with("./rustc/")
            || self.source.contains("/rustlib/src/")
    }

    pub(crate) fn is_of_dependency(&self) -> bool {
        self.source.contains("/registry/src/") || self.source.contains("/git/checkouts/")
    }

    /// Returns the line with the end of its path, which is the same on all machines; otherwise the function.
    pub(crate) fn describe(&self) -> String {
        let Some((line, _column)) = self.source.rsplit_once(':') else {
            return self
                .function
                .rsplit_once("::h")
                .filter(|(_, hash)| is_hash(hash))
                .map_or(self.function, |(name, _)| name)
                .to_owned();
        };
        let parts: Vec<&str> = line.split('/').collect();
        let source = parts.iter().rposition(|part| matches!(*part, "src" | "tests" | "examples"));
        let first = source.unwrap_or(parts.len() - 1).saturating_sub(usize::from(self.is_of_dependency()));
        parts[first..].join("/")
    }
}

fn is_hash(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the frames, innermost first. The short form of a frame is `3: function`, and the full
/// form is `3: 0x55a1 - function`.
pub(crate) fn frames(backtrace: &str) -> impl Iterator<Item = Frame<'_>> {
    let mut lines = backtrace.lines().map(str::trim).peekable();
    std::iter::from_fn(move || {
        let line = lines.next()?;
        let function = line.split_once(" - ").or_else(|| line.split_once(": ")).map_or(line, |it| it.1);
        let source = lines.next_if(|line| line.starts_with("at ")).map_or("", |line| &line[3..]);
        Some(Frame { function, source })
    })
}
