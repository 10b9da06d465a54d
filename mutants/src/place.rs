//! Places of a source file, and what can be changed there.

use std::ops::Range;

use crate::accepted::Acceptance;

/// Replaces a part of a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Edit {
    /// The part, in bytes of the file.
    pub(crate) range: Range<usize>,
    pub(crate) text: String,
}

impl Edit {
    pub(crate) fn new(range: Range<usize>, text: impl Into<String>) -> Edit {
        Edit { range, text: text.into() }
    }

    /// Inserts a text.
    pub(crate) fn insert(at: usize, text: impl Into<String>) -> Edit {
        Edit::new(at..at, text)
    }
}

/// Returns a part of the text with edits, which are in ascending order and do not overlap.
pub(crate) fn apply(text: &str, part: Range<usize>, edits: &[Edit]) -> String {
    let (mut changed, mut at) = (String::new(), part.start);
    for Edit { range, text: new } in edits {
        changed.push_str(&text[at..range.start]);
        changed.push_str(new);
        at = range.end;
    }
    changed + &text[at..part.end]
}

/// One mistake at a place.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    /// What the mistake is, in a few words.
    pub(crate) operator: &'static str,
    /// The edits that a programmer would make.
    pub(crate) edits: Vec<Edit>,
}

/// How a place asks for its changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// Nothing can be switched: the edits are always made, and change nothing by themselves.
    Always,
    /// A statement is inserted at the place, which is empty.
    Insertion,
    /// A statement, or an expression without a value, is replaced.
    Statement,
    /// An expression is replaced.
    Expression,
}

/// A part of a file with the changes that are possible there.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) range: Range<usize>,
    pub(crate) kind: Kind,
    /// The function that contains it: `Store::write`.
    pub(crate) function: String,
    pub(crate) changes: Vec<Change>,
    /// Why the changes of some operators are accepted. No operator means all of them.
    pub(crate) accepted: Vec<Acceptance>,
}

impl Place {
    /// Orders places so that each comes before those that it contains, and an insertion before what follows it.
    pub(crate) fn order(&self) -> (usize, bool, std::cmp::Reverse<usize>, Kind) {
        let is_part = self.kind >= Kind::Statement;
        (self.range.start, is_part, std::cmp::Reverse(self.range.end), self.kind)
    }

    /// Returns the reason for which a change is accepted, if it is.
    pub(crate) fn reason(&self, change: &Change) -> Option<&str> {
        self.accepted.iter().find(|it| it.covers(change)).map(|it| it.reason.as_str())
    }
}
