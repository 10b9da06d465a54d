//! Settings of the system under test that each seed draws.

use std::fmt::Debug;

use super::stage::Stage;
use crate::outcome::{Verdict, Violation};
use crate::support::streams::RandomStream;

/// A setting that a run has drawn.
pub(crate) struct Drawn {
    values: Vec<String>,
    index: usize,
}

impl Drawn {
    pub(crate) fn value(&self) -> &str {
        &self.values[self.index]
    }
}

impl Stage {
    /// Draws one of `values` for this run, such as a snapshot threshold or the number of servers. A failure shows it,
    /// and `shrink` moves it towards the first value. A further call with this name returns the same.
    ///
    /// `let size = stage.setting("size", [3, 5]);`
    pub fn setting<T: Debug, const N: usize>(&self, name: &str, values: [T; N]) -> T {
        const { assert!(N > 0, "a setting needs a value") };
        let index = self.setting_index(name, &values.each_ref().map(|value| format!("{value:?}")));
        values.into_iter().nth(index).expect("the index is that of a value")
    }

    /// Draws a setting whose values are given as reports show them, and returns the position of its value.
    #[doc(hidden)]
    pub fn setting_index(&self, name: &str, values: &[String]) -> usize {
        let earlier =
            self.record.borrow().settings.get(name).map(|it| (it.values == values).then_some(it.index));
        if let Some(index) = earlier {
            return index.unwrap_or_else(|| {
                let witness = format!("the setting `{name}` is drawn from two different lists");
                self.end(
                    Verdict::Broken,
                    Violation::new("harness", "each setting has a name of its own", witness),
                );
                0
            });
        }
        // Each step to the next value is a decision that `shrink` can take back. All values are equally likely.
        let stream = self.world().stream(&RandomStream::Setting(name).to_string());
        let index = (2..=values.len() as u64).rev().take_while(|left| stream.below(*left) > 0).count();
        self.world().note(&format!("setting {name} = {}", values[index]));
        self.record.borrow_mut().settings.insert(name.to_owned(), Drawn { values: values.to_vec(), index });
        index
    }
}
