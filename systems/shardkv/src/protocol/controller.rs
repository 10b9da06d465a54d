//! The replicated state of the controller: all configurations.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};
use crate::message::{ChangeConfig, Config, InvalidChange, Num, Query};

/// The last request of a clerk, with its answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Answered {
    number: u64,
    answer: Result<Num, InvalidChange>,
}

/// All configurations, and the last request of each clerk. Neither is ever dropped: each client takes a few
/// bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Controller {
    configs: Vec<Config>,
    answered: BTreeMap<u64, Answered>,
}

impl Controller {
    /// Creates a controller for `shards` shards that no group serves yet.
    pub fn new(shards: usize) -> Self {
        Controller { configs: vec![Config::empty(shards)], answered: BTreeMap::new() }
    }

    /// Returns all configurations, from number 0.
    pub fn configs(&self) -> &[Config] {
        &self.configs
    }

    /// Returns the requested configuration, or the latest one if that does not exist yet.
    pub fn query(&self, query: &Query) -> &Config {
        let latest = self.configs.len() - 1;
        let num = query.num.and_then(|num| usize::try_from(num).ok()).unwrap_or(latest);
        &self.configs[num.min(latest)]
    }

    /// Executes a request once. `salt` differs between servers; only a planted bug uses it.
    ///
    /// # Errors
    /// Returns the reason if the configuration was not changed.
    pub fn change(&mut self, request: &ChangeConfig, bugs: Bugs, salt: u64) -> Result<Num, InvalidChange> {
        let by = request.by;
        match self.answered.get(&by.clerk) {
            _ if bugs.has(Bug::ForgetsDecrees) => {}
            Some(last) if last.number == by.number => return last.answer.clone(),
            Some(last) if last.number > by.number => return Err(InvalidChange::Old),
            _ => {}
        }
        let answer = self.query(&Query { num: None }).after(&request.rule, bugs, salt).map(|next| {
            let num = next.num;
            self.configs.push(next);
            num
        });
        self.answered.insert(by.clerk, Answered { number: by.number, answer: answer.clone() });
        answer
    }
}
