//! Finds the functions of a program, and the places at which their copies are entered.

use std::collections::BTreeMap;
use std::ops::Range;

use gimli::{AttributeValue, DebugInfoOffset};
use stormglass_harness::internal::coverage::{SourceFunction, Statement};

use super::{Reader, Rows, Slice, Unit};

/// The most references that are followed from a copy of a function to its declaration.
const MAX_REFERENCES: usize = 8;

type Entry<'a> = gimli::DebuggingInformationEntry<Slice<'a>>;

/// The code of each function, by the entry that describes it.
#[derive(Default)]
pub(super) struct Functions(BTreeMap<DebugInfoOffset, Code>);

#[derive(Default)]
struct Code {
    entries: Vec<u32>,
    /// Without those of inlined calls.
    statements: Vec<Statement>,
}

impl Functions {
    /// Adds the functions of a unit. Returns a statement for each inlined call, whose line may have no other code.
    pub(super) fn read<'a>(
        &mut self,
        reader: &Reader<'a>,
        unit: &Unit<'a>,
        rows: &Rows,
    ) -> gimli::Result<Vec<Statement>> {
        let mut calls = Vec::new();
        let mut owners = vec![None; rows.statements.len()];
        let mut entries = unit.dwarf.entries();
        // The depth of the enclosing function, if the linker has kept it.
        let mut linked = None;
        while let Some(entry) = entries.next_dfs()? {
            linked.take_if(|depth| *depth >= entry.depth());
            if entry.tag() != gimli::DW_TAG_subprogram
                && (entry.tag() != gimli::DW_TAG_inlined_subroutine || linked.is_none())
            {
                continue;
            }
            let ranges = reader.ranges(unit, entry)?;
            let origin = unit
                .reference(entry, gimli::DW_AT_abstract_origin)
                .or(entry.offset().to_debug_info_offset(&unit.dwarf.header));
            let Some(origin) = origin.filter(|_| !ranges.is_empty()) else { continue };
            linked.get_or_insert(entry.depth());
            let mut starts = match entry.attr_value(gimli::DW_AT_entry_pc) {
                Some(AttributeValue::Addr(address)) => Vec::from_iter(reader.offset_of(address)),
                _ => ranges.iter().filter(|it| !it.is_empty()).map(|it| it.start).collect(),
            };
            starts.retain(|offset| rows.starts.binary_search(offset).is_ok());
            calls.extend(starts.iter().filter_map(|offset| unit.call(entry, *offset)));
            self.0.entry(origin).or_default().entries.extend(starts);
            // An inlined call comes after its caller, and takes its statements from it.
            let index = |offset| rows.statements.partition_point(|it| it.offset < offset);
            ranges.iter().for_each(|range| owners[index(range.start)..index(range.end)].fill(Some(origin)));
        }
        for (owner, statement) in owners.into_iter().zip(&rows.statements) {
            owner.inspect(|owner| self.0.entry(*owner).or_default().statements.push(*statement));
        }
        Ok(calls)
    }

    pub(super) fn finish(self, reader: &Reader<'_>) -> Vec<SourceFunction> {
        let entered = self.0.into_iter().filter(|(_, code)| !code.entries.is_empty());
        with_distinct_names(entered.filter_map(|(origin, code)| reader.function(origin, code)).collect())
    }
}

/// A function whose name may also be that of others in its file.
struct Described {
    function: SourceFunction,
    column: Option<u64>,
    /// Whether all functions of this name are copies of one, whichever line their code begins on.
    has_unique_name: bool,
}

impl Described {
    fn place(&self) -> String {
        let line = self.function.line;
        self.column.map_or_else(|| format!("line {line}"), |column| format!("line {line}:{column}"))
    }
}

/// Appends the source position to names that several functions of a file share, such as those of closures. Otherwise
/// the coverage report would merge these functions into one.
fn with_distinct_names(mut all: Vec<Described>) -> Vec<SourceFunction> {
    all.sort_by(|one, other| {
        one.function.file.cmp(&other.function.file).then_with(|| one.function.name.cmp(&other.function.name))
    });
    let are_namesakes = |one: &Described, next: &Described| {
        one.function.file == next.function.file && one.function.name == next.function.name
    };
    for namesakes in all.chunk_by_mut(are_namesakes) {
        if namesakes[1..].iter().any(|it| !it.has_unique_name && it.place() != namesakes[0].place()) {
            for described in namesakes {
                described.function.name = format!("{} at {}", described.function.name, described.place());
            }
        }
    }
    all.into_iter().map(|it| it.function).collect()
}

impl Unit<'_> {
    fn call(&self, entry: &Entry<'_>, offset: u32) -> Option<Statement> {
        let AttributeValue::FileIndex(number) = entry.attr_value(gimli::DW_AT_call_file)? else {
            return None;
        };
        let line = entry.attr_value(gimli::DW_AT_call_line)?.udata_value().filter(|line| *line > 0)?;
        Some(Statement { offset, file: self.file(number)?, line: line.try_into().ok()? })
    }

    fn reference(&self, entry: &Entry<'_>, name: gimli::DwAt) -> Option<DebugInfoOffset> {
        match entry.attr_value(name)? {
            AttributeValue::UnitRef(offset) => offset.to_debug_info_offset(&self.dwarf.header),
            AttributeValue::DebugInfoRef(offset) => Some(offset),
            _ => None,
        }
    }
}

/// An entry with its unit, to which its attributes refer.
struct Located<'r, 'a> {
    unit: &'r Unit<'a>,
    entry: Entry<'a>,
}

impl<'a> Reader<'a> {
    /// Returns the offsets of an entry's code.
    fn ranges(&self, unit: &Unit<'a>, entry: &Entry<'a>) -> gimli::Result<Vec<Range<u32>>> {
        let mut found = Vec::new();
        let mut ranges = self.dwarf.die_ranges(&unit.dwarf, entry)?;
        while let Some(gimli::Range { begin, end }) = ranges.next()? {
            found.extend(
                self.offset_of(begin)
                    .map(|start| start..start.saturating_add(end.saturating_sub(begin) as u32)),
            );
        }
        Ok(found)
    }

    fn locate(&self, offset: DebugInfoOffset) -> Option<Located<'_, 'a>> {
        let after = self.units.partition_point(|it| it.dwarf.header.debug_info_offset() <= Some(offset));
        let unit = self.units[..after].last()?;
        Some(Located { unit, entry: unit.dwarf.entry(offset.to_unit_offset(&unit.dwarf.header)?).ok()? })
    }

    /// Describes a function, if its source file is covered.
    fn function(&self, origin: DebugInfoOffset, code: Code) -> Option<Described> {
        let chain = std::iter::successors(self.locate(origin), |Located { unit, entry }| {
            let names = [gimli::DW_AT_abstract_origin, gimli::DW_AT_specification];
            self.locate(names.into_iter().find_map(|name| unit.reference(entry, name))?)
        });
        let chain = Vec::from_iter(chain.take(MAX_REFERENCES));
        let attribute = |name| chain.iter().find_map(|it| Some((it.unit, it.entry.attr_value(name)?)));
        let file = match attribute(gimli::DW_AT_decl_file) {
            Some((unit, AttributeValue::FileIndex(number))) => unit.file(number)?,
            _ => code.statements.first()?.file,
        };
        // After link-time optimisation with a prefix map, the statements have another path than the declaration.
        let name_of = |file: u32| self.paths[file as usize].rsplit('/').next();
        let files = || code.statements.iter().map(|it| it.file);
        let file = files()
            .find(|it| *it == file)
            .or_else(|| files().find(|it| name_of(*it) == name_of(file)))
            .unwrap_or(file);
        let mut lines = Vec::from_iter(code.statements.iter().filter(|it| it.file == file).map(|it| it.line));
        let declared =
            attribute(gimli::DW_AT_decl_line).and_then(|(_, it)| it.udata_value()?.try_into().ok());
        let line = declared.filter(|line| *line > 0).or(lines.first().copied())?;
        lines.retain(|it| *it >= line);
        lines.sort();
        lines.dedup();
        let (unit, name) = attribute(gimli::DW_AT_linkage_name).or_else(|| attribute(gimli::DW_AT_name))?;
        let name = self.dwarf.attr_string(&unit.dwarf, name).ok()?.to_string_lossy();
        // A short name of C, such as `f`, would be demangled as a type.
        let name = if name.starts_with('_') { addr2line::demangle_auto(name, None) } else { name };
        // Demangling removes the hash in which the closures of a Rust function differ.
        let has_unique_name = attribute(gimli::DW_AT_linkage_name).is_some() && !name.contains("{{closure}}");
        let column = attribute(gimli::DW_AT_decl_column).and_then(|(_, it)| it.udata_value());
        let function = SourceFunction {
            name: name.into_owned(),
            file,
            line,
            lines: lines.len().max(1) as u32,
            entries: code.entries,
        };
        Some(Described { function, column, has_unique_name })
    }
}
