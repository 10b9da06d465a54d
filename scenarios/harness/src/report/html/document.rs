//! Assembles the HTML file of a report from its JSON data and the styles and scripts in this folder.

use serde::Serialize;

/// Whether an HTML report describes a single run or a whole campaign.
#[derive(Clone, Copy)]
pub(super) enum ReportKind {
    Run,
    Campaign,
}

/// The content security policy forbids loading anything, even if data were interpreted as HTML.
const HEAD: &str = "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'; \
script-src 'unsafe-inline'; base-uri 'none'; form-action 'none'\">\n";

const RUN_SCRIPTS: [&str; 11] = [
    include_str!("basics.js"),
    include_str!("rows.js"),
    include_str!("picture.js"),
    include_str!("overview.js"),
    include_str!("details.js"),
    include_str!("search.js"),
    include_str!("controls.js"),
    include_str!("cluster/cluster.js"),
    include_str!("cluster/latency.js"),
    include_str!("trail/trail.js"),
    include_str!("run.js"),
];

const CAMPAIGN_SCRIPTS: [&str; 2] = [include_str!("basics.js"), include_str!("campaign.js")];

/// Returns a self-contained HTML document with its styles, its scripts, and `data` embedded as JSON.
pub(super) fn page(title: &str, data: &impl Serialize, kind: ReportKind) -> String {
    let (body, scripts) = match kind {
        ReportKind::Run => (include_str!("run.html"), &RUN_SCRIPTS[..]),
        ReportKind::Campaign => (include_str!("campaign.html"), &CAMPAIGN_SCRIPTS[..]),
    };
    let json = serde_json::to_string(data).expect("texts, numbers and lists can be written");
    [
        HEAD,
        "<title>",
        &html_escape::encode_text(title),
        "</title>\n<style>\n",
        include_str!("style.css"),
        "</style>\n",
        body,
        "<script type=\"application/json\" id=\"data\">",
        &escape_for_script(&json),
        "</script>\n<script>\n'use strict';\n",
        &scripts.concat(),
        "</script>\n</html>\n",
    ]
    .concat()
}

/// Makes JSON safe inside a script element: `<` occurs only in strings, where it can be escaped.
/// Bidirectional control characters are shown as code points.
fn escape_for_script(json: &str) -> String {
    let mut safe = String::with_capacity(json.len());
    for c in json.chars() {
        match c {
            '<' => safe.push_str("\\u003c"),
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                safe.push_str(&format!("\\\\u{{{:x}}}", u32::from(c)));
            }
            c => safe.push(c),
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_cannot_leave_its_element() {
        let bad = "</script><script>alert(1)</script><!-- & </title>";
        for kind in [ReportKind::Run, ReportKind::Campaign] {
            let plain = page("", &"", kind);
            let html = page(bad, &bad, kind);
            let count = |html: &str, part: &str| html.matches(part).count();
            for part in ["<script", "</script", "<!--", "</title"] {
                assert_eq!(count(&html, part), count(&plain, part), "{part}");
            }
        }
    }
}
