//! Shows a verdict as an HTML report: a single file that loads nothing else.
//!
//! The report is a timeline with one row per client. Bars are operations, and dots are
//! linearization points. It can be panned and zoomed, and shows one key at a time. To stay within
//! [`LARGEST`] bytes, a large history is cut down to the part around the violation, with a notice.

mod data;
mod points;
mod window;

use crate::client_names::ClientNames;
use crate::history::Operation;
use crate::model::Model;
use crate::verdict::Verdict;

#[doc(hidden)]
pub use data::states_after;

/// The maximum size of a report in bytes.
pub const LARGEST: usize = 1 << 20;

/// Facts about the history that the report shows with the verdict.
#[derive(Clone, Copy, Debug)]
pub struct About<'a> {
    /// The name of the file.
    pub title: &'a str,
    /// The name of the model.
    pub model: &'a str,
    /// Whether times are nanoseconds. If not, they count events.
    pub timed: bool,
}

/// Returns the report as HTML. Clients are labelled with their numbers, not their names.
///
/// ```
/// # #![expect(deprecated)]
/// use stormglass_checker::page::{About, page};
/// use stormglass_checker::{Operation, check, models::register::{Input, Output, Register}};
///
/// let history = [
///     Operation::completed(0, Input::write("x", "1"), 0, Output::Done, 10),
///     Operation::completed(1, Input::read("x"), 20, Output::Value(None), 30),
/// ];
/// let verdict = check(&Register, &history, Default::default());
/// let about = About { title: "stale", model: "register", timed: true };
/// let html = page(&Register, &history, &verdict, &about);
/// assert!(html.starts_with("<!doctype html>") && html.contains("NOT LINEARIZABLE"));
/// ```
#[deprecated(note = "`stormglass check --html` writes a more complete report")]
#[expect(deprecated, reason = "it forwards to the other deprecated function")]
pub fn page<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    verdict: &Verdict,
    about: &About<'_>,
) -> String {
    page_with_clients(model, history, verdict, about, &ClientNames::default())
}

/// Returns the report as HTML, with the names of clients.
#[deprecated(note = "`stormglass check --html` writes a more complete report")]
pub fn page_with_clients<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    verdict: &Verdict,
    about: &About<'_>,
    clients: &ClientNames,
) -> String {
    let data = data::gather(model, history, verdict, about, clients);
    [
        HEAD,
        "<title>",
        &text(&data.title),
        "</title>\n<style>\n",
        include_str!("style.css"),
        "</style>\n",
        include_str!("body.html"),
        "<script type=\"application/json\" id=\"data\">",
        &script(&data.to_json()),
        "</script>\n<script>\n",
        include_str!("layout.js"),
        include_str!("view.js"),
        "</script>\n</html>\n",
    ]
    .concat()
}

/// The content security policy blocks all network access, whatever the history contains.
const HEAD: &str = "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
<meta http-equiv=\"Content-Security-Policy\" \
content=\"default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'\">\n";

/// Makes JSON safe inside a script element: `<` occurs in strings only, where it can be escaped.
fn script(json: &str) -> String {
    json.replace('<', "\\u003c").replace('\u{2028}', "\\u2028").replace('\u{2029}', "\\u2029")
}

/// Escapes text between tags.
fn text(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
