//! Plain words in code, comments, messages and guides.

use super::Violation;
use super::source::line_of;
use super::tree::{File, Tree};

/// Words that readers stumble over, each with a plain replacement.
const WORDS: [(&str, &str); 20] = [
    (concat!("an", "ew"), "write `again`, or `new`"),
    (concat!("no", "body"), "name who: `no client`, `no other task`, `none`"),
    (concat!("some", "body"), "name who: `a caller`, `another process`"),
    (concat!("every", "body"), "name who: `all nodes`, `every client`"),
    (concat!("who", "ever"), "name who: `the sender`, `a client that`"),
    (concat!("for", " ever"), "write `indefinitely`"),
    (concat!("FE", "LL"), "write `VIOLATED`"),
    (concat!("re", "proach"), "write `warning`"),
    (concat!("re", "proached"), "write `warned about`"),
    (concat!("be", "reaved"), "write `to retry`"),
    (concat!("mour", "ning"), "write `grace period`"),
    (concat!("obi", "tuary"), "write `exit status`"),
    (concat!("how-", "manyeth"), "write `index of`"),
    (concat!("can", "vass"), "write `become_pre_candidate`"),
    (concat!("gives", " way"), "write `yields`"),
    (concat!("lies in", " wait"), "write `crashes nodes at chosen points`"),
    (concat!("loses", " patience"), "write `times out`"),
    (concat!("machine", " room"), "write `simulator`"),
    (concat!("of the", " house"), "write `of the project`"),
    (concat!("goes on", " and on"), "write `does not end`"),
];

/// Paraphrases of standard terms, which the framework's comments and the manual must not use.
const PARAPHRASES: [(&str, &str); 24] = [
    ("on its way", "write `in flight`"),
    ("on their way", "write `in flight`"),
    ("again and again", "write `repeatedly`"),
    ("go on", "write `continue`, or `pass to`"),
    ("goes on", "write `continues`, or `is passed to`"),
    ("so many", "name the number: `n`"),
    ("beside", "write `compared with`, or `next to`"),
    ("for real", "write `on real machines`"),
    ("for good", "write `permanently`"),
    ("without end", "write `endlessly`"),
    ("patience", "write `timeout`"),
    ("time limit", "write `timeout`, or `deadline`"),
    ("time limits", "write `timeouts`, or `deadlines`"),
    ("processor time", "write `CPU time`"),
    ("local socket", "write `Unix socket`"),
    ("this machine", "write `the host`"),
    ("ordinary node", "write `native node`"),
    ("mend", "write `fix`, or `heal`"),
    ("mends", "write `fixes`, or `heals`"),
    ("judge", "write `check`, or `checker`"),
    ("judges", "write `checks`"),
    ("judged", "write `checked`"),
    ("lying node", "write `Byzantine node`"),
    ("lying nodes", "write `Byzantine nodes`"),
];

/// The folders of the framework's crates.
const FRAMEWORK: [&str; 8] = [
    "scenarios/check/",
    "scenarios/frontends/",
    "checker/",
    "scenarios/mutants/",
    "scenarios/harness/",
    "scenarios/runner/",
    "sim/",
    "xtask/",
];

/// Reads only prose, since released names in code keep their words.
pub(super) fn terms_are_standard(tree: &Tree) -> Vec<Violation> {
    let mut found = Vec::new();
    for file in tree.files() {
        let is_page = file.path.ends_with(".md");
        let is_code = file.path.ends_with(".rs") && FRAMEWORK.iter().any(|top| file.path.starts_with(top));
        if !is_page && !is_code {
            continue;
        }
        for (number, line) in (1..).zip(file.text.lines()) {
            let Some(text) = (if is_page { Some(line) } else { line.trim_start().strip_prefix("//") }) else {
                continue;
            };
            // Without code spans.
            let text = text.split('`').step_by(2).collect::<Vec<_>>().join("`").to_ascii_lowercase();
            let used = PARAPHRASES.iter().filter(|(words, _)| occurrences(&text, words).next().is_some());
            found.extend(
                used.map(|(words, remedy)| file.violation(number, format!("says `{words}`"), remedy)),
            );
        }
    }
    found
}

pub(super) fn words_are_plain(tree: &Tree) -> Vec<Violation> {
    let is_text = |file: &&File| file.path.ends_with(".rs") || file.path.ends_with(".md");
    tree.files().filter(is_text).flat_map(in_file).collect()
}

fn in_file(file: &File) -> Vec<Violation> {
    let lower = file.text.to_ascii_lowercase();
    let mut found = Vec::new();
    for (word, remedy) in WORDS {
        // A word in capitals is a headline of the output, and only that.
        let text = if word.starts_with(char::is_uppercase) { &file.text } else { &lower };
        let places = occurrences(text, word);
        let places = places.filter(|at| !is_stored_name(&file.text, *at));
        found.extend(
            places.map(|at| file.violation(line_of(&file.text, at), format!("says `{word}`"), remedy)),
        );
    }
    found
}

/// Returns the places of a word, also as a part of an identifier in snake case.
fn occurrences<'a>(text: &'a str, word: &'a str) -> impl Iterator<Item = usize> + 'a {
    let is_letter = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = text.as_bytes();
    text.match_indices(word).map(|(at, _)| at).filter(move |at| {
        let before = at.checked_sub(1).and_then(|before| bytes.get(before));
        !is_letter(before) && !is_letter(bytes.get(at + word.len()))
    })
}

/// Names in files and interfaces of earlier releases stay: they stand in attributes, code spans, and strings such as
/// "system/story" and "planted-bug". So does the name of Linux's account `nobody`, as a whole string.
fn is_stored_name(text: &str, at: usize) -> bool {
    let is_part = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '/');
    let before = text[..at].trim_end_matches(is_part);
    let after = text[at..].trim_start_matches(is_part);
    let name = &text[before.len()..text.len() - after.len()];
    let is_string =
        before.ends_with('"') && after.starts_with('"') && (name.contains(['-', '/']) || name == "nobody");
    before.ends_with('`') || before.ends_with("rename = \"") || before.ends_with("alias = \"") || is_string
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::caught;

    #[test]
    fn each_word_is_found() {
        for (word, _) in WORDS {
            let text = format!("fine\n// It says {word}.");
            assert_eq!(caught(words_are_plain, &[("a.rs", &text)]), ["a.rs:2"], "{word}");
        }
    }

    #[test]
    fn paraphrases_are_found_in_the_prose_of_the_framework() {
        for (words, _) in PARAPHRASES {
            let prose = format!("fine\n    /// It says {words}.");
            let code = format!("let a = \"{words}\";\n// `--{words}`");
            let files = [
                ("docs/a.md", prose.as_str()),
                ("sim/src/a.rs", &prose),
                ("sim/src/b.rs", &code),
                ("systems/raft/src/a.rs", &prose),
            ];
            assert_eq!(caught(terms_are_standard, &files), ["docs/a.md:2", "sim/src/a.rs:2"], "{words}");
        }
    }

    #[test]
    fn identifiers_are_read_and_stored_names_are_not() {
        let (word, stored) = (WORDS[1].0, WORDS[7].0);
        let name = format!("fn {word}_knows() {{}}");
        assert_eq!(caught(words_are_plain, &[("a.rs", &name)]), ["a.rs:1"]);
        let texts = [
            format!("#[serde(rename = \"{stored}\")]"),
            format!("The field `{stored}`"),
            format!("Planted = \"does-it-{word}\", caught_by \"kv/{word}_leaves\";"),
            format!("{word}x"),
            WORDS[6].0.to_lowercase(),
        ];
        for text in &texts {
            assert_eq!(caught(words_are_plain, &[("a.md", text)]), [""; 0], "{text}");
        }
    }
}
