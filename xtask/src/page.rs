//! Generated parts of the manual: the text between the lines `<!-- NAME -->` and `<!-- end of NAME -->`.

use std::fs;

use crate::{program, root};

/// Replaces the parts with this name in `docs/PAGE.md`, in order. Fails unless the page has one part for each text.
pub(crate) fn rewrite(page: &str, name: &str, texts: &[&str]) -> Result<(), String> {
    let page = format!("docs/{page}.md");
    let path = root().join(&page);
    let old = fs::read_to_string(&path).map_err(|error| format!("{page}: {error}"))?;
    program::write(&path, &replace(&old, name, texts).map_err(|error| format!("{page}: {error}"))?)?;
    println!("{page}");
    Ok(())
}

fn replace(page: &str, name: &str, texts: &[&str]) -> Result<String, String> {
    let begin = format!("<!-- {name} -->\n");
    let end = format!("<!-- end of {name} -->");
    let mut pieces = page.split(&begin);
    let mut new = pieces.next().unwrap_or_default().to_owned();
    let parts: Vec<&str> = pieces.collect();
    if parts.len() != texts.len() {
        return Err(format!("expected {} lines {begin:?}, found {}", texts.len(), parts.len()));
    }
    for (part, text) in parts.into_iter().zip(texts) {
        let (_, rest) = part.split_once(&end).ok_or_else(|| format!("a line {end:?} is missing"))?;
        new.extend([&begin, text.trim_end(), "\n", &end, rest]);
    }
    Ok(new)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "a\n<!-- x -->\nold\n<!-- end of x -->\nb\n<!-- x -->\n<!-- end of x -->\nc\n";

    #[test]
    fn only_the_marked_parts_are_replaced() {
        let expected = "a\n<!-- x -->\n1\n<!-- end of x -->\nb\n<!-- x -->\n2\n<!-- end of x -->\nc\n";
        assert_eq!(replace(PAGE, "x", &["1\n", "2"]).as_deref(), Ok(expected));
    }

    #[test]
    fn a_page_that_does_not_fit_is_refused() {
        assert!(replace(PAGE, "x", &["1"]).is_err());
        assert!(replace(PAGE, "y", &["1"]).is_err());
        assert!(replace(&PAGE.replacen("end of x", "", 1), "x", &["1", "2"]).is_err());
    }
}
