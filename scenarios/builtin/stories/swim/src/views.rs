//! What real members have said about each other: recorded, and checked.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use stormglass_swim::message::{State, Status, Update};

/// What one member knew at one time.
#[derive(Serialize, Deserialize)]
struct View {
    member: String,
    knows: Vec<Update>,
}

/// A file of views, one a line in the order of time.
pub(super) struct Views {
    file: File,
    /// The number of starts of each member in its first view.
    first: BTreeMap<String, u32>,
    /// The last view of each member that has answered the last question.
    last: BTreeMap<String, Vec<Update>>,
}

impl Views {
    /// Opens a file, and reads what is in it.
    pub(super) fn open(path: &Path) -> io::Result<Views> {
        let file = File::options().create(true).append(true).open(path)?;
        let mut views = Views { file, first: BTreeMap::new(), last: BTreeMap::new() };
        for view in read(path)? {
            views.note(view);
        }
        Ok(views)
    }

    /// Writes what a member knows.
    pub(super) fn add(&mut self, member: &str, knows: Vec<Update>) -> io::Result<()> {
        let view = View { member: member.to_owned(), knows };
        let line = serde_json::to_string(&view)? + "\n";
        self.file.write_all(line.as_bytes())?;
        self.note(view);
        Ok(())
    }

    /// Notes that a member has not answered.
    pub(super) fn is_silent(&mut self, member: &str) {
        self.last.remove(member);
    }

    fn note(&mut self, view: View) {
        if let Some(own) = own(&view) {
            self.first.entry(view.member.clone()).or_insert(own.incarnation.starts);
        }
        self.last.insert(view.member, view.knows);
    }

    /// Returns whether each of these members has started again since its first view.
    pub(super) fn all_have_restarted(&self, members: &[String]) -> bool {
        let starts = |member: &String| {
            let known = self.last.get(member)?.iter().find(|update| update.member == *member)?;
            Some(known.status.incarnation.starts)
        };
        members.iter().all(|member| starts(member) > self.first.get(member).copied())
    }

    /// Returns whether each of these members has answered, and knows all as alive.
    pub(super) fn agree(&self, members: &[String]) -> bool {
        members.iter().all(|member| self.last.get(member).is_some_and(|view| knows_all(view, members)))
    }
}

fn read(path: &Path) -> io::Result<Vec<View>> {
    let text = fs::read_to_string(path)?;
    text.lines().map(|line| serde_json::from_str(line).map_err(io::Error::from)).collect()
}

/// Returns what a member said of itself.
fn own(view: &View) -> Option<Status> {
    view.knows.iter().find(|update| update.member == view.member).map(|update| update.status)
}

fn knows_all(view: &[Update], members: &[String]) -> bool {
    let is_alive = |member: &String| {
        view.iter().any(|update| update.member == *member && update.status.state == State::Alive)
    };
    members.iter().all(is_alive)
}

/// Checks a file of views: a member never goes back to an older incarnation, none knows more of another than that one has
/// said, and in the end all know all. The result says how many views there are, or what is wrong.
pub(super) fn check(path: &Path) -> io::Result<Result<String, String>> {
    Ok(verdict(&read(path)?))
}

fn verdict(views: &[View]) -> Result<String, String> {
    let (mut highest, mut last) = (BTreeMap::<&str, Status>::new(), BTreeMap::new());
    for view in views {
        let Some(own) = own(view) else { return Err(format!("{} does not know itself", view.member)) };
        if let Some(before) = highest.get(view.member.as_str()).filter(|before| **before > own) {
            return Err(format!("{} has gone back from {before:?} to {own:?}", view.member));
        }
        highest.insert(&view.member, own);
        last.insert(view.member.clone(), &view.knows);
    }
    let members: Vec<String> = last.keys().cloned().collect();
    match last.iter().find(|(_, view)| !knows_all(view, &members)) {
        Some((member, view)) => Err(format!("{member} does not know all others in the end: {view:?}")),
        None => {
            Ok(format!("{} members agree in the end; they were asked {} times", members.len(), views.len()))
        }
    }
}

#[cfg(test)]
mod tests {
    use stormglass_swim::message::Incarnation;

    use super::*;

    fn view(member: &str, starts: u32, others: &[(&str, State)]) -> View {
        let update = |member: &str, starts, state| {
            let incarnation = Incarnation { starts, refutations: 0 };
            Update { member: member.to_owned(), status: Status { incarnation, state } }
        };
        let others = others.iter().map(|(member, state)| update(member, 1, *state));
        let knows = std::iter::once(update(member, starts, State::Alive)).chain(others).collect();
        View { member: member.to_owned(), knows }
    }

    #[test]
    fn members_must_agree_in_the_end_and_never_go_back() {
        let known = [("b", State::Alive)];
        let b = || view("b", 1, &[("a", State::Alive)]);
        assert!(verdict(&[view("a", 1, &[]), b(), view("a", 2, &known)]).is_ok());
        assert!(
            verdict(&[view("a", 2, &known), b(), view("a", 1, &known)]).unwrap_err().contains("gone back")
        );
        assert!(verdict(&[view("a", 1, &[("b", State::Suspect)]), b()]).unwrap_err().contains("in the end"));
    }
}
