//! Tells a debugger where the program and its libraries are, since their paths on a node may mean other files on the host.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use object::Endianness;
use object::elf::DT_SONAME;
use object::read::elf::{Dyn, ElfFile64};
use stormglass_harness::internal::coverage::content_of;
use stormglass_harness::internal::os;

use super::survey::{Choice, program_name};

pub(super) struct Symbols {
    pub(super) program: PathBuf,
    /// A folder with all libraries, unless those of the host serve.
    libraries: Option<PathBuf>,
}

impl Symbols {
    /// Copies the files that the host lacks to `folder`.
    pub(super) fn provide(choice: &Choice, recorded: Option<PathBuf>, folder: &Path) -> io::Result<Symbols> {
        let (file, mapped) =
            choice.files.split_first().ok_or_else(|| io::Error::other("the program's file is unknown"))?;
        let mut program = PathBuf::from(&choice.description.program);
        if !os::is_at(file, &program) {
            let content = content_of(file)?;
            // The host's file is better if it is equal, because separate debug information may be next to it.
            if !program.is_file() || !fs::read(&program).is_ok_and(|own| own == content) {
                fs::create_dir(folder.join("bin"))?;
                program = folder.join("bin").join(program_name(&choice.description));
                fs::write(&program, content)?;
            }
        }
        if !choice.description.is_in_container {
            return Ok(Symbols { program, libraries: recorded });
        }
        let libraries = folder.join("lib");
        fs::create_dir(&libraries)?;
        for library in mapped {
            let content = content_of(library)?;
            if let Some(name) = soname(&content).and_then(|name| Path::new(name).file_name()) {
                fs::write(libraries.join(name), &content)?;
            }
        }
        Ok(Symbols { program, libraries: Some(libraries) })
    }

    pub(super) fn gdb_arguments(&self) -> Vec<String> {
        let root = self.libraries.as_deref().unwrap_or(Path::new("/")).display();
        let mut words =
            vec![self.program.display().to_string(), "-iex".to_owned(), format!("set sysroot {root}")];
        if self.libraries.is_some() {
            words.extend(["-iex".to_owned(), format!("set solib-search-path {root}")]);
        }
        words
    }

    pub(super) fn lldb_arguments(&self) -> Vec<String> {
        let mut words = vec![self.program.display().to_string()];
        if let Some(folder) = &self.libraries {
            words.extend([
                "-O".to_owned(),
                format!("settings set target.exec-search-paths {}", folder.display()),
            ]);
        }
        words
    }
}

/// Returns the name by which programs load a library.
fn soname(content: &[u8]) -> Option<&str> {
    let file = ElfFile64::<Endianness>::parse(content).ok()?;
    let (sections, endian) = (file.elf_section_table(), file.endian());
    let (entries, strings) = sections.dynamic(endian, content).ok()??;
    let entry = entries.iter().find(|it| it.tag32(endian) == Some(DT_SONAME))?;
    str::from_utf8(entry.string(endian, sections.strings(endian, content, strings).ok()?).ok()?).ok()
}
