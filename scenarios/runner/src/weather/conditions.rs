//! The table of conditions. A seed draws one value of each dimension, so that seeds differ in kind.
//! `story/context/conditions.rs` draws them.

use std::collections::BTreeMap;

/// The number of consecutive seeds in which each value has exactly its share.
pub(crate) const ROUND: usize = 12;

/// A respect in which seeds differ, independently of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Dimension {
    /// Over how much virtual time the operations and faults of a storm are spread.
    TimeScale,
    /// How often faults strike.
    FaultPace,
    /// When clients act.
    Load,
    /// Whether messages are lost throughout the storm.
    Network,
    /// Whether clients abandon calls.
    Cancellation,
    /// When the first faults may strike.
    Start,
    /// For how long the system is watched after its recovery.
    Watch,
    /// How many CPUs the executables of a node see.
    Processors,
    /// How many servers may be down at once.
    MaxDown,
    /// Whether a rename writes the file's data first.
    FileSystem,
}

/// A value of a [`Dimension`]. The table below says what each means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the table describes the variants")]
pub enum Condition {
    UsualTime,
    TenfoldTime,
    HundredfoldTime,
    FrequentFaults,
    RareFaults,
    SteadyLoad,
    DenseLoad,
    Lockstep,
    UsualNetwork,
    LossyNetwork,
    PatientClients,
    AbandonedCalls,
    FormedCluster,
    FormingCluster,
    BriefWatch,
    LongWatch,
    OneProcessor,
    TwoProcessors,
    OneDown,
    AllDown,
    Ext4,
    Xfs,
}

struct ConditionRow {
    condition: Condition,
    dimension: Dimension,
    /// Its name in story files, options and JSON.
    name: &'static str,
    /// The seeds of a round that get it: first with several servers, and then with a single one.
    shares: [usize; 2],
    /// What a failure says about it. The plain value of a dimension comes first, and is not mentioned.
    text: &'static str,
}

const fn row(
    dimension: Dimension,
    condition: Condition,
    name: &'static str,
    shares: [usize; 2],
    text: &'static str,
) -> ConditionRow {
    ConditionRow { condition, dimension, name, shares, text }
}

#[rustfmt::skip]
const TABLE: &[ConditionRow] = {
    use {Condition::*, Dimension::*};
    &[
        row(TimeScale,    UsualTime,       "1",        [10, 6],  ""),
        row(TimeScale,    TenfoldTime,     "10",       [1, 3],   "idle periods make the storm 10 times as long"),
        row(TimeScale,    HundredfoldTime, "100",      [1, 3],   "idle periods make the storm 100 times as long"),
        row(FaultPace,    FrequentFaults,  "frequent", [11, 5],  ""),
        row(FaultPace,    RareFaults,      "rare",     [1, 7],   "a long calm comes before the faults"),
        row(Load,         SteadyLoad,      "steady",   [8, 3],   ""),
        row(Load,         DenseLoad,       "dense",    [1, 5],   "clients work without pauses"),
        row(Load,         Lockstep,        "lockstep", [3, 4],   "all clients act at the same instant"),
        row(Network,      UsualNetwork,    "usual",    [11, 11], ""),
        row(Network,      LossyNetwork,    "lossy",    [1, 1],   "a fifth of all messages are lost"),
        row(Cancellation, PatientClients,  "off",      [9, 8],   ""),
        row(Cancellation, AbandonedCalls,  "on",       [3, 4],   "clients abandon some calls"),
        row(Start,        FormedCluster,   "formed",   [10, 10], ""),
        row(Start,        FormingCluster,  "forming",  [2, 2],   "faults begin before the cluster has formed and settled its disks"),
        row(Watch,        BriefWatch,      "brief",    [4, 4],   ""),
        row(Watch,        LongWatch,       "long",     [8, 8],   "sparse requests continue for minutes after the recovery"),
        row(Processors,   OneProcessor,    "1",        [6, 6],   ""),
        row(Processors,   TwoProcessors,   "2",        [6, 6],   "nodes have two CPUs"),
        row(MaxDown,      OneDown,         "one",      [4, 4],   ""),
        row(MaxDown,      AllDown,         "all",      [8, 8],   "all servers may be down at once"),
        row(FileSystem,   Ext4,            "ext4",     [8, 8],   ""),
        row(FileSystem,   Xfs,             "xfs",      [4, 4],   "a rename does not write the file's data first"),
    ]
};

impl Dimension {
    const ALL: [Self; 10] = [
        Self::TimeScale,
        Self::FaultPace,
        Self::Load,
        Self::Network,
        Self::Cancellation,
        Self::Start,
        Self::Watch,
        Self::Processors,
        Self::MaxDown,
        Self::FileSystem,
    ];

    /// Returns its name in story files and JSON.
    pub fn name(self) -> &'static str {
        [
            "time-scale",
            "fault-pace",
            "load",
            "network",
            "cancellation",
            "start",
            "watch",
            "processors",
            "max-down",
            "file-system",
        ][self as usize]
    }

    /// Returns its name for `--setting`, which is also that of its random stream.
    pub fn setting(self) -> String {
        format!("conditions.{}", self.name())
    }

    /// Returns its values, the plain one first.
    pub fn values(self) -> Vec<Condition> {
        self.rows().map(|row| row.condition).collect()
    }

    /// Returns the value of the seed that has this place in its round.
    pub(crate) fn at(self, place: usize, has_single_server: bool) -> Condition {
        let repeated = |row: &ConditionRow| vec![row.condition; row.shares[usize::from(has_single_server)]];
        self.rows().flat_map(repeated).nth(place).expect("the shares of a dimension fill a round")
    }

    fn rows(self) -> impl Iterator<Item = &'static ConditionRow> {
        TABLE.iter().filter(move |row| row.dimension == self)
    }
}

impl Condition {
    /// Looks up a value as the user writes it.
    ///
    /// # Errors
    /// If there is no such dimension or value. The message lists those that exist.
    pub fn named(dimension: &str, value: &str) -> Result<Self, String> {
        let wanted = dimension.replace('_', "-");
        let Some(known) = Dimension::ALL.into_iter().find(|known| known.name() == wanted) else {
            let all = Dimension::ALL.map(Dimension::name).join(", ");
            return Err(format!("there is no condition `{dimension}`, but only {all}"));
        };
        known.rows().find(|row| row.name == value).map(|row| row.condition).ok_or_else(|| {
            let all: Vec<_> = known.rows().map(|row| row.name).collect();
            format!("the condition `{dimension}` has no value `{value}`, but only {}", all.join(", "))
        })
    }

    /// Returns the dimension of which it is a value.
    pub fn dimension(self) -> Dimension {
        TABLE[self as usize].dimension
    }

    pub fn name(self) -> &'static str {
        TABLE[self as usize].name
    }

    /// Returns the factor by which it lengthens a storm.
    pub(crate) fn time_factor(self) -> u32 {
        match self {
            Self::TenfoldTime => 10,
            Self::HundredfoldTime => 100,
            _ => 1,
        }
    }

    /// Describes the conditions of a run, which are given by their names. Returns `None` if all are plain.
    pub fn describe_all(drawn: &BTreeMap<String, String>) -> Option<String> {
        let is_drawn =
            |row: &&ConditionRow| drawn.get(row.dimension.name()).is_some_and(|name| name == row.name);
        let texts: Vec<_> =
            TABLE.iter().filter(is_drawn).map(|row| row.text).filter(|text| !text.is_empty()).collect();
        (!texts.is_empty()).then(|| texts.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_in_order_and_fills_each_round() {
        for (index, row) in TABLE.iter().enumerate() {
            assert_eq!(row.condition as usize, index);
            assert_eq!(Condition::named(row.dimension.name(), row.name), Ok(row.condition));
            assert_eq!(row.text.is_empty(), row.dimension.values()[0] == row.condition);
        }
        for dimension in Dimension::ALL {
            for column in 0..2 {
                assert_eq!(dimension.rows().map(|row| row.shares[column]).sum::<usize>(), ROUND);
            }
        }
    }
}
