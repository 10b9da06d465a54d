//! Checks that relative links in Markdown, and source paths in Markdown and Rust comments, refer to
//! existing files and headings.

use super::Violation;
use super::tree::{File, Tree};

pub(super) fn links_resolve(tree: &Tree) -> Vec<Violation> {
    let mut found = Vec::new();
    for page in tree.files().filter(|file| file.path.ends_with(".md")) {
        for (number, line) in prose(&page.text) {
            found.extend(links(line).filter(|link| !resolves(tree, page, link)).map(|link| {
                let remedy = "link to a file, folder or heading that exists";
                page.violation(number, format!("links to `{link}`"), remedy)
            }));
        }
    }
    found
}

/// On every page and in every comment, a path in backticks that starts with one of these folders must exist.
const TOP_FOLDERS: [&str; 6] = ["checker/", "docs/", "scenarios/", "sim/", "systems/", "xtask/"];

/// On pages with these path prefixes, every source path in backticks must exist. It may omit
/// leading folders, as in `traced/pace.rs`.
const PAGES_ABOUT_CODE: [&str; 4] = ["ARCHITECTURE.md", "checker/", "docs/internals/", "sim/"];

pub(super) fn quoted_paths_exist(tree: &Tree) -> Vec<Violation> {
    let mut found = Vec::new();
    for page in tree.files().filter(|file| file.path != "CHANGELOG.md") {
        let is_markdown = page.path.ends_with(".md");
        let is_comment = |line: &str| page.path.ends_with(".rs") && line.trim_start().starts_with("//");
        let is_about_code = is_markdown && PAGES_ABOUT_CODE.iter().any(|start| page.path.starts_with(start));
        let is_own = |text: &&str| {
            is_source_path(text) && (is_about_code || TOP_FOLDERS.iter().any(|top| text.starts_with(top)))
        };
        for (number, line) in prose(&page.text).filter(|(_, line)| is_markdown || is_comment(line)) {
            let paths = line.split('`').skip(1).step_by(2).filter(is_own);
            found.extend(paths.filter(|path| !tree.contains_anywhere(path)).map(|path| {
                page.violation(number, format!("names `{path}`"), "name a file or folder that exists")
            }));
        }
    }
    found
}

/// Finds the names of Rust files in comments that are not the end of any path in the workspace.
pub(super) fn comments_name_existing_files(tree: &Tree) -> Vec<Violation> {
    // These folders begin the examples of paths in a user's crate.
    let is_example = |name: &str| ["src/", "tests/"].iter().any(|folder| name.starts_with(folder));
    let is_file =
        |name: &&str| name.ends_with(".rs") && is_source_path(&format!("{name}/")) && !is_example(name);
    let mut found = Vec::new();
    for file in tree.rust() {
        for (number, line) in prose(&file.text).filter(|(_, line)| line.trim_start().starts_with("//")) {
            for name in line.split('`').skip(1).step_by(2).filter(is_file) {
                if !tree.contains_anywhere(name) {
                    found.push(file.violation(number, format!("names `{name}`"), "name a file that exists"));
                }
            }
        }
    }
    found
}

/// Returns whether `text` looks like a relative source path: it has no placeholders and is not
/// under `target/`.
fn is_source_path(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "_-./".contains(c);
    text.starts_with(char::is_alphabetic)
        && text.contains('/')
        && text.chars().all(is_plain)
        && !text.contains("target/")
}

/// Returns the lines outside of code blocks, with their numbers.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut in_code = false;
    (1..).zip(text.lines()).filter(move |(_, line)| {
        in_code ^= line.trim_start().starts_with("```");
        !in_code
    })
}

/// Returns the relative targets of the links and images in a line.
fn links(line: &str) -> impl Iterator<Item = &str> {
    let targets = line.match_indices("](").filter_map(|(at, _)| {
        let in_code = line[..at].matches('`').count() % 2 == 1;
        line[at + 2..].split_once(')').filter(|_| !in_code).map(|(target, _)| target)
    });
    targets.filter(|target| !target.contains(':'))
}

fn resolves(tree: &Tree, page: &File, link: &str) -> bool {
    let (relative, anchor) = link.split_once('#').unwrap_or((link, ""));
    let path = if relative.is_empty() { Some(page.path.clone()) } else { join(&page.path, relative) };
    let Some(path) = path else { return false };
    if anchor.is_empty() {
        return tree.contains(&path);
    }
    let target = tree.files().find(|file| file.path == path);
    target.is_some_and(|file| prose(&file.text).any(|(_, line)| anchor_of(line).as_deref() == Some(anchor)))
}

/// Resolves a path against the folder of `page`; `None` if it leaves the workspace.
fn join(page: &str, relative: &str) -> Option<String> {
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in relative.split('/') {
        match part {
            "" | "." => {}
            ".." => _ = parts.pop()?,
            name => parts.push(name),
        }
    }
    Some(parts.join("/"))
}

/// Returns the anchor that GitHub gives a heading; `None` for other lines.
fn anchor_of(line: &str) -> Option<String> {
    let title = line.strip_prefix('#')?.trim_start_matches('#').trim();
    let title = title.split_once("](").map_or(title, |(text, _)| text);
    let kept = title.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    Some(kept.collect::<String>().to_lowercase().replace(' ', "-"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::caught;

    fn is_accepted(text: &str) -> bool {
        let target = "# Top\n## The `check` command: exit codes\n```\n# a comment\n```";
        let files = [("docs/a/from.md", text), ("docs/to.md", target), ("sim/src/lib.rs", "")];
        caught(links_resolve, &files).is_empty()
    }

    #[test]
    fn links_to_files_folders_and_headings_are_accepted() {
        for text in [
            "[a](../to.md) and [`b`](../../sim/src/lib.rs)",
            "[a](../../sim/)",
            "[a](../to.md#the-check-command-exit-codes)",
            "# Here\n[a](#here)",
            "[a](https://example.org/missing.md)",
            "`tasks[0](missing)`\n```\n[a](missing.md)\n```",
        ] {
            assert!(is_accepted(text), "{text}");
        }
    }

    #[test]
    fn dead_paths_in_backticks_are_found() {
        let text = "`sim/src/`, `src/lib.rs`, `sim/NAME/`, `/dev/null`\n`sim/gone.rs`\n`src/main.rs`";
        let files = [("ARCHITECTURE.md", text), ("docs/guide.md", text), ("sim/src/lib.rs", "")];
        assert_eq!(
            caught(quoted_paths_exist, &files),
            ["ARCHITECTURE.md:2", "ARCHITECTURE.md:3", "docs/guide.md:2"]
        );
    }

    #[test]
    fn dead_paths_in_comments_are_found() {
        let code = "//! `sim/src/lib.rs`, `data/log`\n  // `sim/gone.rs`\nconst A: &str = \"`sim/gone.rs`\";";
        assert_eq!(caught(quoted_paths_exist, &[("sim/src/lib.rs", code)]), ["sim/src/lib.rs:2"]);
    }

    #[test]
    fn missing_files_in_comments_are_found() {
        let code = "//! `a/b.rs`, `b.rs`, `tests/own.rs`, `NAME.rs`\n/// `c/b.rs`\n// `c.rs`\nf(\"`c.rs`\");";
        let found = caught(comments_name_existing_files, &[("sim/a/b.rs", code)]);
        assert_eq!(found, ["sim/a/b.rs:2", "sim/a/b.rs:3"]);
    }

    #[test]
    fn broken_links_are_found() {
        for link in
            ["to.md", "../../si", "../to.md#bottom", "../to.md#a-comment", "#top", "../../../docs/to.md"]
        {
            assert!(!is_accepted(&format!("[a](../to.md), ![b]({link})")), "{link}");
        }
    }
}
