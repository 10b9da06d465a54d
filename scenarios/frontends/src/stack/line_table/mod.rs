//! Reads the statements and functions of a program from its DWARF, for `fuzz --coverage`.

mod functions;
mod sources;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs::{self, File};
use std::ops::Range;
use std::path::PathBuf;

use gimli::{Dwarf, DwarfSections, EndianSlice, LittleEndian, SectionId};
use object::{Object, ObjectSection, ObjectSegment, ObjectSymbol, ReadCache, SectionKind};
use stormglass_harness::internal::coverage::{LineTable, NoCoverage, Statement};
use stormglass_harness::internal::os;

use super::is_runtime_library;
use super::module::{Elf, section};

/// Processes also see the rest of the last page that they map.
const PAGE: u64 = 4096;

type Slice<'a> = EndianSlice<'a, LittleEndian>;

/// A section with machine code.
struct Text {
    addresses: Range<u64>,
    offset: u64,
}

/// A compilation unit.
struct Unit<'a> {
    dwarf: gimli::Unit<Slice<'a>>,
    /// For each of its file numbers, the index of the file in the table.
    files: Vec<Option<u32>>,
}

struct Reader<'a> {
    dwarf: Dwarf<Slice<'a>>,
    texts: Vec<Text>,
    units: Vec<Unit<'a>>,
    paths: Vec<String>,
}

/// The line table of one unit, in ascending order.
#[derive(Default)]
struct Rows {
    statements: Vec<Statement>,
    /// The offsets of all rows. Only these are known to begin instructions.
    starts: Vec<u32>,
}

/// Reads the table of the program with this name, or of a library.
pub(crate) fn read(file: &File, program: Option<&str>) -> Result<LineTable, NoCoverage> {
    let path = os::shared_path(file).and_then(fs::read_link).unwrap_or_default();
    let data = ReadCache::new(file);
    let elf = Elf::parse(&data).or(Err(NoCoverage::NoLineTables))?;
    // Servers are often called `node` too. Node.js exports its namespace, or imports it from its library.
    let is_of_node_js = |name: &[u8]| name.starts_with(b"_ZN4node");
    let is_namesake = |program: &str| {
        program.starts_with("node")
            && !elf.dynamic_symbols().any(|it| it.name_bytes().is_ok_and(is_of_node_js))
    };
    if program.is_some_and(|program| sources::is_interpreter(program) && !is_namesake(program))
        || is_runtime_library(&path.file_name().unwrap_or_default().to_string_lossy())
    {
        return Err(NoCoverage::Interpreter);
    }
    let is_unused = |id| matches!(id, SectionId::DebugLoc | SectionId::DebugLocLists);
    let Ok(sections) =
        DwarfSections::load(|id| Ok::<_, Infallible>((!is_unused(id)).then(|| section(&elf, id.name()))));
    let dwarf = sections.borrow(|bytes| Slice::new(bytes.as_deref().unwrap_or_default(), LittleEndian));
    let texts = elf.sections().filter(|it| it.kind() == SectionKind::Text).filter_map(|it| {
        Some(Text {
            addresses: it.address()..it.address().checked_add(it.size())?,
            offset: it.file_range()?.0,
        })
    });
    let mut reader = Reader { dwarf, texts: texts.collect(), units: Vec::new(), paths: Vec::new() };
    let table =
        reader.table().map_err(|error| NoCoverage::Error(format!("its DWARF cannot be read: {error}")))?;
    if reader.units.is_empty() && elf.section_by_name(".debug_line").is_some() {
        return Err(NoCoverage::Error(
            "its DWARF is incomplete, or compressed with another method than zlib".into(),
        ));
    }
    if table.statements.is_empty() {
        return Err(NoCoverage::NoLineTables);
    }
    let ends = elf.segments().map(|it| it.file_range()).map(|(start, length)| start.saturating_add(length));
    Ok(LineTable { loaded_length: ends.max().unwrap_or(0).saturating_add(PAGE), ..table })
}

impl<'a> Reader<'a> {
    fn table(&mut self) -> gimli::Result<LineTable> {
        self.paths = self.read_units()?;
        let mut statements = Vec::new();
        let mut functions = functions::Functions::default();
        for unit in self.units.iter().filter(|unit| unit.files.iter().any(Option::is_some)) {
            let rows = self.rows(unit)?;
            if !rows.statements.is_empty() {
                statements.extend(functions.read(self, unit, &rows)?);
                statements.extend(rows.statements);
            }
        }
        Ok(LineTable {
            files: self.paths.clone(),
            statements,
            functions: functions.finish(self),
            loaded_length: 0,
        })
    }

    /// Reads the headers of all units, and returns the paths of their source files.
    fn read_units(&mut self) -> gimli::Result<Vec<String>> {
        let mut paths = Vec::new();
        let mut indices = BTreeMap::new();
        let mut headers = self.dwarf.units();
        while let Some(header) = headers.next()? {
            let dwarf = self.dwarf.unit(header)?;
            let count = dwarf.line_program.as_ref().map_or(0, |it| it.header().file_names().len() + 1);
            let index_of = |number| {
                Some(*indices.entry(self.path(&dwarf, number)?).or_insert_with_key(|path| {
                    paths.push(path.clone());
                    paths.len() as u32 - 1
                }))
            };
            let files = (0..count as u64).map(index_of).collect();
            self.units.push(Unit { dwarf, files });
        }
        let is_chosen = sources::choose(&paths);
        for file in self.units.iter_mut().flat_map(|unit| &mut unit.files) {
            file.take_if(|index| !is_chosen[*index as usize]);
        }
        Ok(paths)
    }

    fn path(&self, unit: &gimli::Unit<Slice<'a>>, number: u64) -> Option<String> {
        let header = unit.line_program.as_ref()?.header();
        // Before DWARF 5, the numbers begin at 1. Directory 0 is always that of the compilation.
        let file = header.file(number).filter(|_| number > 0 || header.version() >= 5)?;
        let directory = file.directory(header).filter(|_| file.directory_index() > 0);
        let mut path = PathBuf::from_iter(unit.comp_dir.map(|it| it.to_string_lossy().into_owned()));
        for part in directory.into_iter().chain([file.path_name()]) {
            path.push(&*self.dwarf.attr_string(unit, part).ok()?.to_string_lossy());
        }
        Some(sources::normalized(&path))
    }

    /// Returns the offset in the file of an address in its code.
    fn offset_of(&self, address: u64) -> Option<u32> {
        let text = self.texts.iter().find(|text| text.addresses.contains(&address))?;
        text.offset.checked_add(address - text.addresses.start)?.try_into().ok()
    }

    fn rows(&self, unit: &Unit<'a>) -> gimli::Result<Rows> {
        let mut found = Rows::default();
        let Some(mut rows) = unit.dwarf.line_program.clone().map(|it| it.rows()) else { return Ok(found) };
        let mut sequence = Vec::<gimli::LineRow>::new();
        while let Some((_, last)) = rows.next_row()? {
            if !last.end_sequence() {
                sequence.push(*last);
                continue;
            }
            // The linker moves the rows of discarded code to address 0, from where they may reach into other code.
            let is_linked = sequence.first().is_some_and(|it| self.offset_of(it.address()).is_some());
            for row in sequence.drain(..).filter(|row| is_linked && row.address() < last.address()) {
                let Some(offset) = self.offset_of(row.address()) else { continue };
                found.starts.push(offset);
                if let Some((file, line)) =
                    unit.file(row.file_index()).zip(row.line()).filter(|_| row.is_stmt())
                {
                    found.statements.push(Statement { offset, file, line: line.get() as u32 });
                }
            }
        }
        found.starts.sort();
        found.statements.sort_by_key(|it| it.offset);
        Ok(found)
    }
}

impl Unit<'_> {
    /// Returns the index in the table of one of its files, if that is covered.
    fn file(&self, number: u64) -> Option<u32> {
        *self.files.get(number as usize)?
    }
}
