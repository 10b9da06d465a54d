//! Parses the `[[invariant]]` tables: rules that the log lines of all nodes must obey.

use std::time::Duration;

use stormglass_harness::cluster::Invariant;
use stormglass_harness::internal::cluster::{CompiledInvariant, InvariantError};

use super::member::value;
use super::messages::unknown_name;
use super::schema::{InvariantTable, StoryFileError, forbid};

pub(super) fn parse(table: &InvariantTable) -> Result<CompiledInvariant, StoryFileError> {
    let line = table.line.get_ref();
    let within = value(&table.within).map_or(Duration::MAX, |time| time.0);
    let mut invariant = match (&table.one, &table.never_decreases, table.at_most, table.never) {
        (Some(name), None, None, false) => Invariant::one(line, name.get_ref()),
        (None, Some(name), None, false) => Invariant::never_decreases(line, name.get_ref()),
        (None, None, Some(lines), false) => Invariant::at_most(line, lines, within),
        (None, None, None, true) => Invariant::never(line),
        _ => {
            let why =
                "an invariant has exactly one of `one`, `never-decreases`, `at-most` and `never = true`";
            return Err(StoryFileError::at(&table.line, why));
        }
    };
    let compared = table.one.as_ref().or(table.never_decreases.as_ref());
    forbid(table.within.as_ref().filter(|_| table.at_most.is_none()), "`within` needs `at-most`")?;
    forbid(
        table.once_sent.as_ref().filter(|_| compared.is_none()),
        "`once-sent` needs `one` or `never-decreases`",
    )?;
    invariant = invariant.per(table.per.iter().map(|name| name.get_ref().as_str()));
    invariant = table.name.as_deref().into_iter().fold(invariant, Invariant::named);
    if value(&table.once_sent) == Some(true) {
        invariant = invariant.once_sent();
    }
    if table.rare {
        invariant = invariant.rare();
    }
    invariant.compile().map_err(|error| match &error {
        InvariantError::UnknownValue { name, known } => {
            let place = table.per.iter().chain(compared).find(|it| it.get_ref() == name);
            let known = Vec::from_iter(known.iter().map(String::as_str));
            StoryFileError::at(place.unwrap_or(&table.line), unknown_name("group", name, &known))
        }
        InvariantError::ComparedValueInPer => {
            StoryFileError::at(compared.unwrap_or(&table.line), error.to_string())
        }
        InvariantError::Pattern(_) | InvariantError::OnceSentWithoutValue => {
            StoryFileError::at(&table.line, error.to_string())
        }
    })
}
