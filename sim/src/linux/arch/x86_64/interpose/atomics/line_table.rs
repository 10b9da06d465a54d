//! Finds the code that the optimiser has inlined from `core::sync::atomic`.
//!
//! On x86-64, an atomic load, and a store that is not `SeqCst`, is an ordinary `mov`. Only the debug information tells it
//! from the other ones.

use std::ops::Range;

use gimli::{AttributeValue, DebugLine, DebugLineOffset, EndianSlice, IncompleteLineProgram, LittleEndian};

use super::image::Image;

type Bytes<'a> = EndianSlice<'a, LittleEndian>;

/// Returns the addresses of that code, in ascending order.
pub(super) fn atomic_code(image: &Image) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    // Without optimisation the operations are calls, and reading the table would take seconds.
    if !cfg!(is_optimised) {
        return found;
    }
    let [table, names] = ["line", "line_str"].map(|name| image.debug_section(name).unwrap_or_default());
    let (table, names) = (DebugLine::new(&table, LittleEndian), Bytes::new(&names, LittleEndian));
    let mut offset = 0;
    while let Ok(program) = table.program(DebugLineOffset(offset), 8, None, None) {
        let header = program.header();
        offset += usize::from(header.format().initial_length_size()) + header.unit_length();
        if let Some(file) = index_of_atomics(&program, names) {
            add_rows(program, file, image, &mut found);
        }
    }
    found.sort_unstable_by_key(|code| code.start);
    found
}

/// Returns the number by which the rows of a compilation unit name the file of that module.
fn index_of_atomics(program: &IncompleteLineProgram<Bytes<'_>>, names: Bytes<'_>) -> Option<u64> {
    let ends_with = |value: AttributeValue<Bytes<'_>>, end: &[u8]| match value {
        AttributeValue::String(text) => text.ends_with(end),
        AttributeValue::DebugLineStrRef(offset) => {
            gimli::DebugLineStr::from(names).get_str(offset).is_ok_and(|text| text.ends_with(end))
        }
        _ => false,
    };
    let header = program.header();
    (0..=header.file_names().len() as u64).find(|index| {
        header.file(*index).is_some_and(|file| {
            // The table may have split the path anywhere.
            let is_in_folder =
                || file.directory(header).is_some_and(|folder| ends_with(folder, b"core/src/sync"));
            let name = file.path_name();
            ends_with(name, b"core/src/sync/atomic.rs") || ends_with(name, b"atomic.rs") && is_in_folder()
        })
    })
}

fn add_rows(
    program: IncompleteLineProgram<Bytes<'_>>,
    file: u64,
    image: &Image,
    found: &mut Vec<Range<usize>>,
) {
    let (mut rows, mut start) = (program.rows(), None);
    while let Ok(Some((_, row))) = rows.next_row() {
        let address = image.base.wrapping_add(row.address() as usize);
        // The rows of a function that the linker has removed begin at address 0, and may reach beyond the text's start.
        found.extend(start.map(|start| start..address).filter(|code| image.text.contains(&code.start)));
        start = (row.file_index() == file && !row.end_sequence()).then_some(address);
    }
}
