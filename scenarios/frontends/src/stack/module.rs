//! What an ELF file says about its code: functions, source lines, and how to find a caller.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::rc::Rc;

use addr2line::Context;
use gimli::{
    AArch64, BaseAddresses, CfaRule, CieOrFde, DebugFrame, Dwarf, EhFrame, EndianRcSlice,
    FrameDescriptionEntry, LittleEndian, Register, RegisterRule, UnwindContext, UnwindSection, Vendor,
    X86_64,
};
use object::read::elf::ElfFile64;
use object::{CompressionFormat, Object, ObjectSection, ObjectSegment, ObjectSymbol, ReadCache, SymbolKind};

use super::Frame;

const IS_ARM: bool = cfg!(target_arch = "aarch64");
const STACK_POINTER: Register = if IS_ARM { AArch64::SP } else { X86_64::RSP };
const FRAME_POINTER: Register = if IS_ARM { AArch64::X29 } else { X86_64::RBP };
/// The unwind tables of arm64 have an instruction of their own, for pointer authentication.
const VENDOR: Vendor = if IS_ARM { Vendor::AArch64 } else { Vendor::Default };

type Bytes = EndianRcSlice<LittleEndian>;
pub(super) type Elf<'a> = ElfFile64<'a, object::LittleEndian, &'a ReadCache<&'a File>>;

pub(super) struct Module {
    segments: Vec<Segment>,
    /// By address.
    functions: BTreeMap<u64, Function>,
    lines: Option<Context<Bytes>>,
    eh_frame: Table<EhFrame<Bytes>>,
    /// Go has only this one.
    debug_frame: Table<DebugFrame<Bytes>>,
    /// The functions at the addresses that were looked up. The stacks of one run mostly have the same calls.
    known: RefCell<BTreeMap<u64, Vec<Frame>>>,
}

struct Segment {
    offsets: Range<u64>,
    address: u64,
}

struct Function {
    name: String,
    length: u64,
}

/// An unwind table.
struct Table<S> {
    section: S,
    bases: BaseAddresses,
    entries: BTreeMap<u64, FrameDescriptionEntry<Bytes>>,
}

/// How the frame of a function is left.
pub(super) struct Rule {
    /// The caller's stack pointer is this far from the frame pointer, or else from the stack pointer.
    pub(super) is_from_frame: bool,
    pub(super) distance: i64,
    /// Where the caller's frame pointer is, from its stack pointer.
    pub(super) saved_frame: Option<i64>,
    /// The same for the return address. `None` if that is still in a register, or if there is no caller.
    pub(super) saved_return: Option<i64>,
}

/// Returns the content of a section; nothing if it is missing or cannot be read.
pub(super) fn section(elf: &Elf<'_>, name: &str) -> Bytes {
    let found = elf.section_by_name(name).or_else(|| elf.section_by_name(&name.replace(".debug", ".zdebug")));
    let content = found.and_then(|it| it.compressed_data().ok()).and_then(|it| match it.format {
        CompressionFormat::None => Some(Rc::from(it.data)),
        CompressionFormat::Zlib => miniz_oxide::inflate::decompress_to_vec_zlib(it.data).ok().map(Rc::from),
        _ => None,
    });
    Bytes::new(content.unwrap_or_default(), LittleEndian)
}

impl<S: UnwindSection<Bytes>> Table<S> {
    fn new(section: S, bases: BaseAddresses) -> Table<S> {
        let (mut all, mut entries) = (section.entries(&bases), BTreeMap::new());
        while let Ok(Some(entry)) = all.next() {
            if let CieOrFde::Fde(entry) = entry
                && let Ok(entry) = entry.parse(S::cie_from_offset)
            {
                entries.insert(entry.initial_address(), entry);
            }
        }
        drop(all);
        Table { section, bases, entries }
    }

    fn rule(&self, address: u64) -> Option<Rule> {
        let (_, entry) = self.entries.range(..=address).next_back()?;
        let mut context = UnwindContext::new();
        let row = entry.unwind_info_for_address(&self.section, &self.bases, &mut context, address).ok()?;
        let CfaRule::RegisterAndOffset { register: base @ (STACK_POINTER | FRAME_POINTER), offset } =
            *row.cfa()
        else {
            return None;
        };
        let saved = |register| {
            if let Some(RegisterRule::Offset(at)) = row.register(register) { Some(at) } else { None }
        };
        Some(Rule {
            is_from_frame: base == FRAME_POINTER,
            distance: offset,
            saved_frame: saved(FRAME_POINTER),
            saved_return: saved(entry.cie().return_address_register()),
        })
    }
}

impl Module {
    pub(super) fn read(file: &File) -> Option<Module> {
        let data = ReadCache::new(file);
        let elf = Elf::parse(&data).ok()?;
        let segments = elf.segments().map(|segment| {
            let (start, length) = segment.file_range();
            Segment { offsets: start..start.saturating_add(length), address: segment.address() }
        });
        let symbols = elf
            .dynamic_symbols()
            .chain(elf.symbols())
            .filter(|it| it.kind() == SymbolKind::Text && it.size() > 0);
        let functions = symbols.filter_map(|it| {
            Some((it.address(), Function { name: it.name().ok()?.into(), length: it.size() }))
        });
        let Ok(dwarf) = Dwarf::load(|id| Ok::<_, std::convert::Infallible>(section(&elf, id.name())));
        let bases = BaseAddresses::default()
            .set_eh_frame(elf.section_by_name(".eh_frame").map_or(0, |it| it.address()));
        let mut eh_frame = EhFrame::from(section(&elf, ".eh_frame"));
        let mut debug_frame = DebugFrame::from(section(&elf, ".debug_frame"));
        eh_frame.set_vendor(VENDOR);
        debug_frame.set_vendor(VENDOR);
        Some(Module {
            segments: segments.collect(),
            functions: functions.collect(),
            lines: Context::from_dwarf(dwarf).ok(),
            eh_frame: Table::new(eh_frame, bases.clone()),
            debug_frame: Table::new(debug_frame, bases),
            known: RefCell::default(),
        })
    }

    /// Returns the address that the file's tables have for one of its bytes.
    pub(super) fn address_of(&self, offset: u64) -> Option<u64> {
        let segment = self.segments.iter().find(|segment| segment.offsets.contains(&offset))?;
        segment.address.checked_add(offset - segment.offsets.start)
    }

    pub(super) fn rule(&self, address: u64) -> Option<Rule> {
        self.eh_frame.rule(address).or_else(|| self.debug_frame.rule(address))
    }

    /// Returns the functions at an address, the innermost inlined one first.
    pub(super) fn frames(&self, address: u64) -> Vec<Frame> {
        self.known.borrow_mut().entry(address).or_insert_with(|| self.look_up(address)).clone()
    }

    fn look_up(&self, address: u64) -> Vec<Frame> {
        let function =
            self.functions.range(..=address).next_back().filter(|(start, it)| address - *start < it.length);
        let symbol =
            function.map(|(_, it)| addr2line::demangle_auto(it.name.as_str().into(), None).into_owned());
        let mut found =
            self.lines.as_ref().and_then(|lines| lines.find_frames(address).skip_all_loads().ok());
        let mut frames = Vec::new();
        while let Some(frame) = found.as_mut().and_then(|found| found.next().ok()?) {
            let function =
                frame.function.and_then(|it| Some(it.demangle().ok()?.into_owned())).or(symbol.clone());
            let source = frame.location.and_then(|it| Some(format!("{}:{}", it.file?, it.line?)));
            frames.extend(function.map(|function| Frame { function, source }));
        }
        if frames.is_empty() {
            frames.extend(symbol.map(|function| Frame { function, source: None }));
        }
        frames
    }
}
