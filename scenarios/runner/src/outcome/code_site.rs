//! Names a place in Rust or JavaScript code by its function and its expression, which stay the same when other code is edited.
//!
//! Both come from the source file, since a test may be built without debug information. A parser such as `syn` would
//! lengthen the build of every test, and matching brackets is enough here.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::{env, fs};

use stormglass_sim::guard;

use super::Project;

/// The columns that the compiler counts for a tab.
const TAB_WIDTH: usize = 4;

/// A call is cut off after this many lines, in case a string has an unmatched bracket.
const MAX_LINES_OF_CALL: usize = 10;

/// A place of the form `FILE:LINE` or `FILE:LINE:COLUMN`.
struct SourcePlace<'a> {
    file: &'a str,
    line: usize,
    column: Option<usize>,
}

impl<'a> SourcePlace<'a> {
    fn parse(place: &'a str) -> Option<Self> {
        let without_number =
            |text: &'a str| text.rsplit_once(':').and_then(|(rest, last)| Some((rest, last.parse().ok()?)));
        let (rest, last) = without_number(place)?;
        Some(match without_number(rest) {
            Some((file, line)) => Self { file, line, column: Some(last) },
            None => Self { file: rest, line: last, column: None },
        })
    }
}

/// Returns whether a place is in the standard library, whose lines depend on the compiler.
pub(crate) fn is_in_std(place: &str) -> bool {
    let starts = ["/rustc/", "/rust/deps/", "library/alloc/src/", "library/core/src/", "library/std/src/"];
    starts.iter().any(|start| place.starts_with(start)) || place.contains("/rustlib/src/")
}

/// Returns whether a place is in a package that Cargo has downloaded.
pub(crate) fn is_in_dependency(place: &str) -> bool {
    place.contains("/registry/src/") || place.contains("/git/checkouts/")
}

/// Returns the file of a place.
pub(super) fn file_of(place: &str) -> &str {
    SourcePlace::parse(place).map_or(place, |place| place.file)
}

/// Returns a place without the folders that differ between hosts.
pub(super) fn portable(place: &str) -> &str {
    // A backtrace has `./` in place of the working directory.
    if !place.starts_with('/') && !place.starts_with("./") && place.get(1..3) != Some(":/") {
        return place;
    }
    place.rsplit_once("/src/").or_else(|| place.rsplit_once('/')).map_or(place, |(_, rest)| rest)
}

/// Returns the file, the function and the expression of a place in this process, or `None` if its source is not found.
pub(crate) fn name(place: &str) -> Option<String> {
    let starts = guard::unguarded(|| {
        let package = env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
        [package, env::current_dir().ok(), env::current_exe().ok()]
    });
    names(place, starts.iter().flatten()).into_iter().next()
}

/// Like [`name`], for a place that a program has printed. Its package is unknown, so all matching files must agree.
pub(super) fn name_in(project: &Project, place: &str) -> Option<String> {
    let mut names = names(place, project.programs.iter().chain([&project.folder]));
    names.dedup();
    names.pop().filter(|_| names.is_empty())
}

/// Names a place in each file that fits. The compiler's paths begin at the workspace, which may be above any of `starts`.
fn names<'a>(place: &str, starts: impl Iterator<Item = &'a PathBuf>) -> Vec<String> {
    // The place may come from the output of a program, which must not get other files of the host into a finding.
    let Some(parsed) = SourcePlace::parse(place).filter(|_| !is_in_std(place)) else { return Vec::new() };
    let is_script = match parsed.file.rsplit('.').next() {
        Some("rs") => false,
        Some("js" | "cjs" | "mjs" | "ts") => true,
        _ => return Vec::new(),
    };
    let file =
        if is_script { parsed.file.rsplit('/').next().unwrap_or_default() } else { portable(parsed.file) };
    let starts = starts.filter(|start| start.is_absolute());
    let mut paths: Vec<_> = if is_script {
        starts.filter_map(|start| find_script(start, parsed.file)).collect()
    } else {
        starts.flat_map(|start| start.ancestors()).map(|folder| folder.join(parsed.file)).collect()
    };
    let mut seen = BTreeSet::new();
    paths.retain(|path| seen.insert(path.clone()));
    let site_in = if is_script { call_in_script } else { site_in };
    guard::unguarded(|| {
        let files = paths.iter().filter(|path| path.is_file());
        let sources = files.filter_map(|path| fs::read_to_string(path).ok());
        let sites = sources.filter_map(|source| site_in(&source, &parsed));
        sites.map(|site| format!("{file}: {site}")).collect()
    })
}

/// Finds a script below `folder`. A node has the project's scripts in a folder such as `/usr/src/app`.
fn find_script(folder: &Path, file: &str) -> Option<PathBuf> {
    let ends = std::iter::successors(Some(file), |path| Some(path.split_once('/')?.1));
    let is_below = |end: &&str| !end.starts_with('/') && !end.contains("..");
    let mut paths = ends.filter(is_below).map(|end| folder.join(end));
    guard::unguarded(|| paths.find(|path| path.is_file()))
}

/// Returns `None` if no token begins at the place, since the text is then not the one that was compiled.
fn site_in(source: &str, place: &SourcePlace<'_>) -> Option<String> {
    let tokens = tokens(source);
    let is_at_place =
        |token: &Token<'_>| token.line == place.line && place.column.is_none_or(|it| it == token.column);
    let own = tokens.iter().position(is_at_place)?;
    let (scopes, text) = (scopes(&tokens), expression(&tokens, own));
    let is_twin = |index: &usize| {
        tokens[*index].text == tokens[own].text
            && scopes[*index] == scopes[own]
            && expression(&tokens, *index) == text
    };
    let twins: Vec<_> = (0..tokens.len()).filter(is_twin).collect();
    // Number identical expressions, as in `1 of 2`. With the total, a new copy cannot inherit the name of an old one.
    let rank = match twins.len() {
        1 => String::new(),
        count => format!(", {} of {count}", twins.partition_point(|index| *index <= own)),
    };
    Some(format!("{}: `{text}` at `{}`{rank}", scopes[own], tokens[own].text))
}

/// Returns the JavaScript call that begins in the line of a place. The signature has the name of its test.
fn call_in_script(source: &str, place: &SourcePlace<'_>) -> Option<String> {
    let lines: Vec<_> = source.lines().map(str::trim).collect();
    let call = |start: usize| {
        let is_open =
            |text: &String| text.is_empty() || text.matches('(').count() > text.matches(')').count();
        let add = |text: String, line: &&str| if is_open(&text) { text + line } else { text };
        lines[start..].iter().take(MAX_LINES_OF_CALL).fold(String::new(), add)
    };
    let own = place.line.checked_sub(1).filter(|own| lines.get(*own).is_some_and(|line| !line.is_empty()))?;
    // Equal calls in one test are told apart by their order, and those in one line by their columns.
    let is_in_test = |index: &usize| !["it(", "test("].iter().any(|start| lines[*index].starts_with(start));
    let is_twin = |index: &usize| lines[*index] == lines[own] && call(*index) == call(own);
    let earlier = (0..=own).rev().take_while(is_in_test).filter(is_twin).count();
    let later = (own + 1..lines.len()).take_while(is_in_test).filter(is_twin).count();
    let column = place.column?.checked_sub(source.lines().nth(own)?.find(lines[own])?)?;
    Some(format!("`{}` at column {column}, {earlier} of {}", call(own), earlier + later))
}

struct Token<'a> {
    text: &'a str,
    line: usize,
    column: usize,
}

/// Splits source code into words, literals and single punctuation marks.
fn tokens(source: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut rest = source.trim_start_matches('\u{feff}');
    let mut line = 1;
    let mut column = 1;
    while let Some(first) = rest.chars().next() {
        let (text, after) = rest.split_at(token_length(rest).unwrap_or(first.len_utf8()));
        if !first.is_whitespace() && !text.starts_with("//") && !text.starts_with("/*") {
            tokens.push(Token { text, line, column });
        }
        for character in text.chars() {
            match character {
                '\n' => (line, column) = (line + 1, 1),
                '\t' => column += TAB_WIDTH,
                _ => column += 1,
            }
        }
        rest = after;
    }
    tokens
}

/// Returns the length of the comment, literal or word with which a text begins.
fn token_length(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    match bytes {
        [b'/', b'/', ..] => Some(text.find('\n').unwrap_or(text.len())),
        [b'/', b'*', ..] => {
            let mut end = 2;
            let mut depth = 1;
            while depth > 0 {
                let (step, change) = match bytes.get(end..end + 2)? {
                    b"/*" => (2, 1),
                    b"*/" => (2, -1),
                    _ => (1, 0),
                };
                end += step;
                depth += change;
            }
            Some(end)
        }
        [quote @ b'"', ..] | [quote @ b'\'', b'\\', ..] => {
            let mut end = 1;
            while bytes.get(end)? != quote {
                end += if bytes[end] == b'\\' { 2 } else { 1 };
            }
            Some(end + 1)
        }
        // A lifetime has no second quote.
        [b'\'', ..] => text.char_indices().nth(2).filter(|(_, third)| *third == '\'').map(|(at, _)| at + 1),
        _ => {
            let word = text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
            let quoted = text[word..].trim_start_matches('#');
            if matches!(&text[..word], "r" | "br" | "cr") && quoted.starts_with('"') {
                let start = text.len() - quoted.len();
                let closing = format!("\"{}", &text[word..start]);
                return Some(start + 1 + quoted[1..].find(&closing)? + closing.len());
            }
            (word > 0).then_some(word)
        }
    }
}

/// Returns for each token the items around it, such as `impl Log > fn append`.
fn scopes(tokens: &[Token<'_>]) -> Vec<Rc<str>> {
    let mut open = vec![Rc::<str>::from("")];
    // The index of the keyword that has begun an item whose body is still to come.
    let mut item = None;
    let mut brackets = 0_usize;
    let mut scopes = Vec::with_capacity(tokens.len());
    for (index, token) in tokens.iter().enumerate() {
        let outer = open[open.len() - 1].clone();
        match token.text {
            // Without a name, `fn` is a type.
            "fn" if tokens.get(index + 1).is_none_or(|next| next.text == "(") => {}
            "fn" | "impl" | "mod" | "trait" if item.is_none() => (item, brackets) = (Some(index), 0),
            "[" => brackets += 1,
            "]" => brackets = brackets.saturating_sub(1),
            ";" if brackets == 0 => item = None,
            "{" => open.push(item.take().map_or(outer.clone(), |start| {
                // The parameters of a function may change, while the type after `impl` is its name.
                let end = if tokens[start].text == "impl" { index } else { index.min(start + 2) };
                let heading = joined(tokens[start..end].iter().map(|token| token.text));
                if outer.is_empty() { heading.into() } else { format!("{outer} > {heading}").into() }
            })),
            "}" if open.len() > 1 => drop(open.pop()),
            _ => {}
        }
        scopes.push(outer);
    }
    scopes
}

/// Returns the statement or argument around a token. Blocks within it are left out, since they are other code.
fn expression(tokens: &[Token<'_>], index: usize) -> String {
    let before = extent(tokens[..index].iter().rev(), [")", "]", "}"], ["(", "[", "{"]);
    let after = extent(tokens[index..].iter(), ["(", "[", "{"], [")", "]", "}"]);
    let mut parts = Vec::new();
    let mut blocks = 0_usize;
    for token in &tokens[index - before..index + after] {
        blocks = blocks.saturating_sub(usize::from(token.text == "}"));
        // A formatter adds a comma when it breaks a list into lines.
        if matches!(token.text, ")" | "]") && parts.last() == Some(&",") {
            parts.pop();
        }
        if blocks == 0 {
            parts.push(token.text);
        }
        blocks += usize::from(token.text == "{");
    }
    joined(parts.into_iter())
}

/// Counts the tokens up to the first separator, brace or unmatched bracket that is outside of brackets.
fn extent<'a>(tokens: impl Iterator<Item = &'a Token<'a>>, opening: [&str; 3], closing: [&str; 3]) -> usize {
    let mut depth = 0_usize;
    let is_within = |token: &&Token<'_>| {
        let closes = closing.contains(&token.text);
        if depth == 0 && (closes || matches!(token.text, ";" | "," | "{" | "}")) {
            return false;
        }
        depth = depth + usize::from(opening.contains(&token.text)) - usize::from(closes);
        true
    };
    tokens.take_while(is_within).count()
}

/// Joins tokens, with a space only between two words.
fn joined<'a>(parts: impl Iterator<Item = &'a str>) -> String {
    let is_of_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut text = String::new();
    for part in parts {
        if text.ends_with(is_of_word) && part.starts_with(is_of_word) {
            text.push(' ');
        }
        // Git may convert the ends of lines, also within a string.
        text.extend(part.split('\r'));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Names the place that `@` marks.
    fn site(marked: &str) -> Option<String> {
        let before = &marked[..marked.find('@').unwrap()];
        let column = before.rsplit('\n').next().unwrap().replace('\t', "    ").chars().count() + 1;
        let place = SourcePlace { file: "", line: before.split('\n').count(), column: Some(column) };
        site_in(&marked.replace('@', ""), &place)
    }

    #[test]
    fn a_site_is_a_function_and_an_expression() {
        for (marked, expected) in [
            ("fn a() { x(); @assert_eq!(n, 3); }", "fn a: `assert_eq!(n,3)` at `assert_eq`"),
            ("fn a() {\r\n\t@assert_eq!(\n n, // }\n 3,\n) }", "fn a: `assert_eq!(n,3)` at `assert_eq`"),
            (
                "mod m { impl<'a> Log<'a> { fn get(f: fn(), b: [u8; 2]) -> impl Eq { if x { @v[i] } } } }",
                "mod m > impl<'a>Log<'a> > fn get: `v[i]` at `v`",
            ),
            (
                r##"fn a() { '{'; '\''; "\"{"; r#""{"#; /* /* { */ ä { */ } fn b() { let é = f().@unwrap(); }"##,
                "fn b: `let é=f().unwrap()` at `unwrap`",
            ),
            (
                "fn a() { run(async { b(); }).await.@unwrap() }",
                "fn a: `run(async{}).await.unwrap()` at `unwrap`",
            ),
            (
                "trait T { fn a(); fn b() { match x { A => 1, B => @todo!(), } } }",
                "trait T > fn b: `B=>todo!()` at `todo`",
            ),
            ("fn a() { x.unwrap().y.@unwrap() }", "fn a: `x.unwrap().y.unwrap()` at `unwrap`, 2 of 2"),
            ("fn a() { @ok!(); b(); ok!(); } fn b() { ok!() }", "fn a: `ok!()` at `ok`, 1 of 2"),
        ] {
            assert_eq!(site(marked).as_deref(), Some(expected));
        }
    }

    #[test]
    fn a_call_in_a_script_is_told_from_its_twins_in_one_test() {
        let source =
            "it('a', () => {\n  eq(1);\n});\nit('b', () => {\n  eq(1);\n  eq(\n 2);\n    eq(1);\n});";
        let call =
            |line, column| call_in_script(source, &SourcePlace { file: "", line, column: Some(column) });
        assert_eq!(call(2, 3).unwrap(), "`eq(1);` at column 1, 1 of 1");
        assert_eq!(call(6, 3).unwrap(), "`eq(2);` at column 1, 1 of 1");
        assert_eq!(call(8, 5).unwrap(), "`eq(1);` at column 1, 2 of 2");
        assert_eq!(call(99, 1), None);
    }

    #[test]
    fn a_script_is_found_only_below_the_project() {
        let outer = tempfile::tempdir().unwrap();
        let project = outer.path().join("project");
        fs::create_dir_all(project.join("test")).unwrap();
        for file in ["project/test/a.js", "other.js"] {
            fs::write(outer.path().join(file), "").unwrap();
        }
        assert_eq!(find_script(&project, "/usr/src/app/test/a.js"), Some(project.join("test/a.js")));
        for outside in ["/app/other.js", "../other.js", outer.path().join("other.js").to_str().unwrap()] {
            assert_eq!(find_script(&project, outside), None);
        }
    }

    #[test]
    fn other_text_than_the_compiled_one_has_no_site() {
        assert_eq!(site("fn a() { ass@ert!(x) }"), None);
        assert_eq!(site("// @assert!(x)"), None);
        assert_eq!(name("no/such/file.rs:1:1"), None);
        assert_eq!(name("Cargo.toml:1:1"), None);
        assert!(
            name(&format!("{}:{}", file!(), line!())).unwrap().contains("mod tests > fn other_text_than")
        );
        for damaged in ["} } ) @x \"ä\\", "@x /* ä", "@x r#\"", "@x '\\", "fn { @x"] {
            assert!(site(damaged).is_some());
        }
    }

    #[test]
    fn a_place_is_the_same_on_all_hosts() {
        for place in ["/me/dep/src/a.rs:3:5", "C:/ci/dep/src/a.rs:3:5", "/me/tests/a.rs:3:5"] {
            assert_eq!(portable(place), "a.rs:3:5");
        }
        assert_eq!(portable("db/src/a.rs:3:5"), "db/src/a.rs:3:5");
    }
}
