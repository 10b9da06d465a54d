//! The file of this program. Unlike the code in memory, it has neither patches nor a debugger's breakpoints.

use std::borrow::Cow;
use std::fs::File;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::ptr::null_mut;

use object::elf::{ELFCOMPRESS_ZLIB, ELFCOMPRESS_ZSTD, FileHeader64, SHT_SYMTAB, SectionHeader64, Sym64};
use object::read::elf::{FileHeader, SectionHeader, SectionTable};
use object::{CompressionFormat, LittleEndian as LE};

use super::compression::decompress;
use crate::linux::fork::executable::load_address;

pub(super) struct Image {
    file: Mapping,
    /// The number that the loader has added to the addresses in the file.
    pub(super) base: usize,
    /// The addresses of the section `.text`, and its offset in the file.
    pub(super) text: Range<usize>,
    text_offset: usize,
}

struct Mapping {
    start: *mut libc::c_void,
    length: usize,
}

impl Mapping {
    fn of(file: &File) -> Option<Mapping> {
        let length = file.metadata().ok()?.len() as usize;
        // SAFETY: asks for a new mapping.
        let start = unsafe {
            libc::mmap(null_mut(), length, libc::PROT_READ, libc::MAP_PRIVATE, file.as_raw_fd(), 0)
        };
        (start != libc::MAP_FAILED).then(|| Mapping { start, length })
    }

    fn bytes(&self) -> &[u8] {
        // SAFETY: the mapping is readable, and Linux lets no one write the file of a running program.
        unsafe { std::slice::from_raw_parts(self.start.cast(), self.length) }
    }

    fn sections(&self) -> Option<SectionTable<'_, FileHeader64<LE>>> {
        FileHeader64::<LE>::parse(self.bytes()).ok()?.sections(LE, self.bytes()).ok()
    }

    fn section(&self, name: &str) -> Option<&SectionHeader64<LE>> {
        Some(self.sections()?.section_by_name(LE, name.as_bytes())?.1)
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: this memory was mapped with this length, and nothing borrows it any more.
        unsafe { libc::munmap(self.start, self.length) };
    }
}

impl Image {
    pub(super) fn of_this_program() -> Option<Image> {
        let file = Mapping::of(&File::open("/proc/self/exe").ok()?)?;
        let text_offset = file.section(".text")?.sh_offset(LE) as usize;
        let image = Image { file, base: load_address(), text: 0..0, text_offset };
        Some(Image { text: image.addresses_of(".text"), ..image })
    }

    /// Returns where a section is in memory. The range is empty if there is none.
    pub(super) fn addresses_of(&self, section: &str) -> Range<usize> {
        self.file.section(section).map_or(0..0, |section| {
            let start = self.base + section.sh_addr(LE) as usize;
            start..start + section.sh_size(LE) as usize
        })
    }

    /// Returns the bytes of a section in the file. They are empty if it is missing.
    fn content_of(&self, section: &str) -> &[u8] {
        self.file.section(section).and_then(|it| it.data(LE, self.file.bytes()).ok()).unwrap_or_default()
    }

    /// Returns the content of the section `.debug_NAME`, unless it is missing or cannot be decompressed.
    pub(super) fn debug_section(&self, name: &str) -> Option<Cow<'_, [u8]>> {
        let file = self.file.bytes();
        let Some(section) = self.file.section(&format!(".debug_{name}")) else {
            // The older format of GNU has another name and another header.
            let content = self.content_of(&format!(".zdebug_{name}"));
            let (size, packed) = content.strip_prefix(b"ZLIB")?.split_first_chunk()?;
            return decompress(CompressionFormat::Zlib, packed, usize::from_be_bytes(*size)).map(Cow::Owned);
        };
        let Some((header, start, length)) = section.compression(LE, file).ok()? else {
            return section.data(LE, file).ok().map(Cow::Borrowed);
        };
        let format = match header.ch_type.get(LE) {
            ELFCOMPRESS_ZLIB => CompressionFormat::Zlib,
            ELFCOMPRESS_ZSTD => CompressionFormat::Zstandard,
            _ => return None,
        };
        let packed = file.get(start as usize..)?.get(..length as usize)?;
        decompress(format, packed, header.ch_size.get(LE) as usize).map(Cow::Owned)
    }

    /// Returns the code at some addresses within [`text`](Self::text).
    pub(super) fn code(&self, addresses: &Range<usize>) -> &[u8] {
        &self.file.bytes()[self.text_offset + addresses.start - self.text.start..][..addresses.len()]
    }

    /// Returns the symbols, and the table of their names.
    pub(super) fn symbols(&self) -> Option<(&[Sym64<LE>], &[u8])> {
        let table = self.file.sections()?.symbols(LE, self.file.bytes(), SHT_SYMTAB).ok()?;
        (!table.is_empty()).then(|| (table.symbols(), self.content_of(".strtab")))
    }
}
