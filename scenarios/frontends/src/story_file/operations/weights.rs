//! Parses the `[workload]` table, which sets how often reads, writes and custom operations occur.

use stormglass_check::CheckSpec;
use stormglass_harness::cluster::Feature;
use stormglass_harness::internal::history::{BuiltIn, ModelName};
use stormglass_harness::internal::workloads::values::Values;
use stormglass_harness::weather::SmallRng;
use toml::Spanned;

use super::workload_of;
use crate::story_file::schema::{File, StoryFileError, forbid};

/// The default for both the read weight and the write weight.
const DEFAULT_WEIGHT: u32 = 10;

#[derive(Default)]
pub(crate) struct Weights {
    /// The percentage of generated operations that are reads, if the story has set it.
    pub(crate) read_percent: Option<u64>,
    /// The combined weight of generated reads and writes, relative to the custom ones in `own`.
    generated: u64,
    own: Vec<CustomOp>,
    /// Whether the rate and mix of operations are constant, instead of varying by seed and phase.
    pub(crate) is_steady: bool,
    pub(crate) values: Option<Values>,
    pub(crate) supports: Option<Vec<Feature>>,
}

/// A custom operation that the story defines. Adapters perform it, but the history omits it.
struct CustomOp {
    name: String,
    weight: u64,
}

impl Weights {
    pub(in crate::story_file) fn new(
        file: &File,
        check: Option<&CheckSpec>,
    ) -> Result<Weights, StoryFileError> {
        let has_adapter = file.client.iter().any(|client| client.adapter.is_some());
        forbid(
            file.workload.as_ref().filter(|_| !has_adapter),
            "[workload] needs a [[client]] with `adapter`",
        )?;
        let workload = check.filter(|_| has_adapter).and_then(|check| workload_of(check).ok());
        let values = Some(Values::Distinctive);
        let Some(table) = file.workload.as_ref().map(|table| table.get_ref()) else {
            return Ok(Weights { values, ..Weights::default() });
        };
        let supports =
            table.supports.as_ref().map_or(Ok(Vec::new()), |given| supported(given, file, check))?;
        let is_generated = |name: &str| {
            workload.is_some_and(|it| [it.verbs.read, it.verbs.write, "cas"].contains(&name))
                || serde_json::from_value(name.into()).is_ok_and(|feature| supports.contains(&feature))
        };
        if let Some((name, weight)) = table.operations.iter().find(|(name, _)| is_generated(name)) {
            return Err(StoryFileError::at(
                weight,
                format!("`{name}` is a generated operation; `reads` and `writes` set the weights of those"),
            ));
        }
        let [reads, writes] = [table.reads, table.writes.map(u32::from)]
            .map(|weight| u64::from(weight.unwrap_or(DEFAULT_WEIGHT)));
        let own = table
            .operations
            .iter()
            .map(|(name, weight)| CustomOp { name: name.clone(), weight: (*weight.get_ref()).into() });
        Ok(Weights {
            read_percent: (table.reads.is_some() || table.writes.is_some())
                .then(|| 100 * reads / (reads + writes)),
            generated: reads + writes,
            own: own.collect(),
            is_steady: table.steady,
            values: table.values.or(values),
            supports: table.supports.is_some().then_some(supports),
        })
    }

    /// Draws one of the story's custom operations by weight and returns its name. Returns `None` if
    /// a generated operation should run instead.
    pub(crate) fn draw_own(&self, random: u64) -> Option<&str> {
        let total = self.generated + self.own.iter().map(|own| own.weight).sum::<u64>();
        let mut position = SmallRng(!random).below(total);
        for own in &self.own {
            match position.checked_sub(own.weight) {
                Some(rest) => position = rest,
                None => return Some(&own.name),
            }
        }
        None
    }

    /// Returns the names of the custom operations.
    pub(crate) fn own_names(&self) -> impl Iterator<Item = &str> {
        self.own.iter().filter(|own| own.weight > 0).map(|own| own.name.as_str())
    }
}

/// Returns the features of `supports`, if the check can decide about their operations.
fn supported(
    given: &Spanned<Vec<Feature>>,
    file: &File,
    check: Option<&CheckSpec>,
) -> Result<Vec<Feature>, StoryFileError> {
    if check.and_then(CheckSpec::built_in) != Some(BuiltIn::Model(ModelName::Kv)) {
        return Err(StoryFileError::at(given, "`supports` needs model = \"kv\" in [check]"));
    }
    let level = file.check.as_ref().and_then(|table| table.get_ref().get("level"));
    let has_operations = given.get_ref().iter().any(|feature| *feature != Feature::LargeValues);
    forbid(
        level.filter(|level| has_operations && level.get_ref().as_str() != Some("linearizable")),
        "the operations of `supports` are only checked at the level linearizable",
    )?;
    Ok(given.get_ref().clone())
}
