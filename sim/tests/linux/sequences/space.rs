//! Random operations on a file system that fills up: each must have the same result in a world as on ext4.
//!
//! The results of ext4 are recorded in `space.txt`. A host that can mount a small ext4 checks the record too, and
//! rewrites it with `UPDATE_GOLDENFILES=1`.
//!
//! The sequences stay clear of these known differences, which the manual lists:
//! - ext4 takes blocks for large directories and for files of more than four extents. So files have four blocks.
//! - Recent kernels copy a write of several pages in larger units, and end it earlier. So a buffered write is shorter
//!   than two pages, and nothing is read ahead.
//! - A store that finds no space raises `SIGBUS` later in a world. So the sequences store only while there is
//!   space, and a second test has the other case.

use std::fs;
use std::process::Command;

use libc::*;

use super::table::Table;
use super::{START, split};
use crate::calls::{Answer, Fd, Plain, c};
use crate::entrance;
use crate::probe::{ATTEMPTS, Probe, Transcript};

const SEQUENCES: u64 = 32;
const STEPS: usize = 40;
const BLOCK: usize = 4096;
const FILE_SIZE: usize = 4 * BLOCK;
const FILES: [&str; 3] = ["a", "b", "c"];
/// The free blocks at the start of a sequence, which are too few for all files.
const FREE: usize = 5;
const RECORD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/linux/sequences/space.txt");

#[repr(align(4096))]
struct Aligned([u8; FILE_SIZE]);

fn free_blocks() -> usize {
    let mut status = statvfs::zeroed();
    call!(statvfs(c(".").as_ptr(), &raw mut status)).unwrap();
    status.f_bavail as usize
}

fn open(name: &str, flags: c_int) -> Fd {
    let file = Fd::open(name, O_RDWR | O_CREAT | flags).unwrap();
    call!(posix_fadvise(file.number(), 0, 0, POSIX_FADV_RANDOM)).unwrap();
    file
}

fn allocate(file: &Fd, mode: c_int, offset: usize, length: usize) -> Answer {
    call!(fallocate(file.number(), mode, offset as i64, length as i64))
}

/// Stores a byte through a shared mapping, and calls `then` before it removes the mapping.
fn store(file: &Fd, offset: usize, byte: u8, then: fn()) {
    // SAFETY: the mapping is new, and the caller has checked that the offset lies within the file.
    unsafe {
        let start =
            mmap(std::ptr::null_mut(), FILE_SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, file.number(), 0);
        assert_ne!(start, MAP_FAILED);
        madvise(start, FILE_SIZE, MADV_RANDOM);
        start.cast::<u8>().add(offset).write_volatile(byte);
        then();
        munmap(start, FILE_SIZE);
    }
}

/// Removes a file. The sync comes first because a write-back in flight would keep the file's blocks for a while.
fn remove(file: Fd, name: &str) -> Answer {
    call!(syncfs(file.number())).unwrap();
    drop(file);
    call!(unlink(c(name).as_ptr()))
}

/// Makes one call, and returns it with its result. `byte` is what it writes.
fn operate(table: &mut Table, name: &str, byte: u8) -> Option<String> {
    let (file, data) = (open(name, 0), Box::new(Aligned([byte; FILE_SIZE])));
    let size = file.status().st_size as usize;
    let within = table.pick(&[0, 0, 0, 512, 1001, 3584]);
    let offset = if table.below(4) == 0 { size } else { table.below(4) * BLOCK + within };
    let length = table.pick(&[1, 512, 3000, BLOCK, BLOCK, 7680, 2 * BLOCK, 3 * BLOCK]);
    let length = Some(length.min(FILE_SIZE - offset)).filter(|length| *length > 0)?;
    let write = |file: &Fd| call!(pwrite(file.number(), data.0.as_ptr().cast(), length, offset as i64));
    let (call, result) = match table.below(16) {
        0..=3 if length < 2 * BLOCK => ("write", write(&file)),
        4..=6 if (offset | length).is_multiple_of(512) => ("direct", write(&open(name, O_DIRECT))),
        7 => ("allocate", allocate(&file, 0, offset, length)),
        8 => ("reserve", allocate(&file, FALLOC_FL_KEEP_SIZE, offset, length)),
        9 => ("punch", allocate(&file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, length)),
        10 => ("zero", allocate(&file, FALLOC_FL_ZERO_RANGE, offset, length)),
        11 | 12 => ("truncate", call!(ftruncate(file.number(), offset as i64))),
        13 if offset < size && free_blocks() > 0 => {
            store(&file, offset, byte, || {});
            ("store", Ok(0))
        }
        14 => ("sync", call!(fsync(file.number()))),
        15 => match table.below(3) {
            0 => ("unlink", remove(file, name)),
            _ if fs::exists("folder").unwrap() => ("rmdir", call!(rmdir(c("folder").as_ptr()))),
            _ => ("mkdir", call!(mkdir(c("folder").as_ptr(), 0o755))),
        },
        _ => return None,
    };
    let result = result.map_or_else(|errno| format!("errno {}", errno.0), |count| count.to_string());
    Some(format!("{call} {name} {offset}+{length} -> {result}"))
}

/// Returns the length of a file, its number of blocks, and a checksum of its content.
fn describe(name: &str) -> String {
    let file = open(name, 0);
    let content = file.bytes(FILE_SIZE).unwrap();
    let sum = content.iter().fold(0_u32, |sum, byte| (sum * 31 + u32::from(*byte)) % 9973);
    format!("size {} blocks {} sum {sum}", content.len(), file.status().st_blocks / 8)
}

/// Fills the file system until `FREE` blocks are left.
fn fill() {
    // The large piece leaves room for the blocks that ext4 needs to describe it.
    let filler = open("filler", 0);
    allocate(&filler, 0, 0, (free_blocks() - 2 * FREE) * BLOCK).unwrap();
    while free_blocks() > FREE {
        allocate(&filler, 0, filler.status().st_size as usize, BLOCK).unwrap();
    }
}

fn run(t: &Transcript) {
    fill();
    for seed in 0..SEQUENCES {
        t.say(START, seed);
        let mut table = Table::new(seed);
        for step in 1..=STEPS {
            let name = table.pick(&FILES);
            let call = std::iter::repeat_with(|| operate(&mut table, name, step as u8)).flatten().next();
            t.0(format!("{}; {}; free {}", call.unwrap(), describe(name), free_blocks()));
        }
        FILES.into_iter().for_each(|name| _ = remove(open(name, 0), name));
        _ = fs::remove_dir("folder");
    }
}

/// Runs a probe on a new, small ext4. Returns `None` if the host cannot mount one, which needs root and loop devices.
fn on_ext4(probe: Probe) -> Option<Vec<String>> {
    // The mount vanishes with its namespace.
    const MOUNT: &str =
        "mkfs.ext4 -q -b 4096 -m 0 image 16M >&2 && mkdir disk && mount -o loop image disk && cd disk";
    let script = format!("{MOUNT} && exec \"$@\"");
    let launcher = ["unshare", "--mount", "sh", "-c", &script, "sh"];
    let folder = tempfile::tempdir().expect("a scratch folder");
    let trial =
        entrance::output(Command::new(launcher[0]).args(&launcher[1..]).arg("true").current_dir(&folder));
    trial.is_ok_and(|trial| trial.status.success()).then(|| entrance::machine_behind(&launcher, probe))
}

/// Panics with the first difference of each sequence.
fn assert_same(recorded: &[String], place: &str, lines: &[String]) {
    let first_difference = |(ext4, other): (&[String], &[String])| {
        let same = ext4.iter().zip(other).take_while(|(one, other)| one == other).count();
        let before = ext4[..same].join("\n  ");
        (ext4 != other)
            .then(|| format!("{before}\nrecord: {:?}\nactual: {:?}", ext4.get(same), other.get(same)))
    };
    let mut reports: Vec<String> =
        split(recorded).into_iter().zip(split(lines)).filter_map(first_difference).collect();
    reports.sort_by_key(String::len);
    let shortest = reports[..reports.len().min(6)].join("\n");
    assert!(recorded == lines, "{} sequences differ in {place}. The shortest:\n{shortest}", reports.len());
}

#[test]
fn of_a_disk_that_fills_up() {
    let probe = Probe { name: concat!(module_path!(), "::of_a_disk_that_fills_up"), body: run };
    entrance::serve(probe);
    if std::env::var_os("UPDATE_GOLDENFILES").is_some()
        && let Some(lines) = on_ext4(probe)
    {
        fs::write(RECORD, lines.join("\n") + "\n").unwrap();
    }
    let recorded: Vec<String> = fs::read_to_string(RECORD).unwrap().lines().map(str::to_owned).collect();
    assert_eq!(
        recorded.len(),
        SEQUENCES as usize * (STEPS + 1) + 1,
        "the record ends with {:?}",
        recorded.last()
    );
    // A commit of the journal may come at any moment, and changes when freed blocks can be used again.
    let attempts = (1..=ATTEMPTS).map_while(|attempt| Some((attempt, on_ext4(probe)?)));
    if let Some((_, lines)) = { attempts }.find(|(attempt, lines)| *lines == recorded || *attempt == ATTEMPTS)
    {
        assert_same(&recorded, "the host's ext4", &lines);
    }
    for world in entrance::worlds_with(probe, |disk| disk.leave_blocks(Some(64))) {
        assert_same(&recorded, world.entrance, &world.lines);
    }
}

fn store_without_space(t: &Transcript) {
    call!(signal(SIGBUS, SIG_DFL)).unwrap();
    fill();
    let file = open("a", 0);
    call!(ftruncate(file.number(), FILE_SIZE as i64)).unwrap();
    allocate(&file, 0, 0, BLOCK).unwrap();
    allocate(&open("b", 0), 0, 0, (FREE - 1) * BLOCK).unwrap();
    for (what, offset) in [("reserved", 0), ("hole", BLOCK)] {
        store(&file, offset, 1, || _ = call!(usleep(1000)));
        t.say(what, free_blocks());
    }
}

#[test]
fn a_store_into_a_hole_of_a_full_disk_raises_sigbus() {
    let name = concat!(module_path!(), "::a_store_into_a_hole_of_a_full_disk_raises_sigbus");
    let probe = Probe { name, body: store_without_space };
    entrance::serve(probe);
    let worlds = entrance::worlds_with(probe, |disk| disk.leave_blocks(Some(64)));
    for lines in worlds.into_iter().map(|world| world.lines).chain(on_ext4(probe)) {
        assert_eq!(lines, ["reserved: 0", "signal 7"]);
    }
}
