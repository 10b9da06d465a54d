//! Files in memory.

use std::ptr::null_mut;

use libc::*;

use crate::calls::{Answer, Fd, answer};

/// A multiple of the page size on every supported architecture.
const PAGE: usize = 1 << 16;
const BOTH: c_int = PROT_READ | PROT_WRITE;

struct Mapping {
    start: *mut c_void,
    length: usize,
}

impl Mapping {
    fn new(file: &Fd, length: usize, access: c_int, flags: c_int, offset: usize) -> Answer<Mapping> {
        // SAFETY: the kernel chooses the address.
        let start = unsafe { mmap(null_mut(), length, access, flags, file.number(), offset as i64) };
        answer(start as isize).map(|_| Mapping { start, length })
    }

    fn shared(file: &Fd, length: usize) -> Mapping {
        Mapping::new(file, length, BOTH, MAP_SHARED, 0).unwrap()
    }

    fn get(&self, offset: usize) -> char {
        assert!(offset < self.length);
        // SAFETY: the byte is mapped.
        unsafe { self.start.cast::<u8>().add(offset).read_volatile().into() }
    }

    fn set(&self, offset: usize, byte: u8) {
        assert!(offset < self.length);
        // SAFETY: the byte is mapped, and no reference to it exists.
        unsafe { self.start.cast::<u8>().add(offset).write_volatile(byte) }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        call!(munmap(self.start, self.length)).unwrap();
    }
}

probe!(shared_mappings_and_calls_see_each_other, |t| {
    let file = Fd::file("file", "abc");
    let [one, other] = [(); 2].map(|()| Mapping::shared(&file, 100));
    one.set(0, b'A');
    file.write_at("B", 1).unwrap();
    t.say("at once", (other.get(0), one.get(1), one.get(50), file.read_at(9, 0)));
    one.set(60, b'x');
    t.say("sync", (call!(msync(one.start, 100, MS_SYNC)), file.status().st_size));
    call!(ftruncate(file.number(), 1)).and(call!(ftruncate(file.number(), 3))).unwrap();
    t.say("cut and grown", [one.get(0), one.get(1)]);
    other.set(2, b'C');
    drop((file, one, other));
    t.say("afterwards", std::fs::read_to_string("file").unwrap());
});

probe!(a_private_mapping_changes_nothing, |t| {
    std::fs::write("file", "abc").unwrap();
    let file = Fd::open("file", O_RDONLY).unwrap();
    let private = Mapping::new(&file, 3, BOTH, MAP_PRIVATE, 0).unwrap();
    private.set(0, b'A');
    t.say("apart", (private.get(0), private.get(1), call!(msync(private.start, 3, MS_SYNC)), file.read(9)));
});

probe!(a_mapping_outlives_its_file_and_sees_it_grow, |t| {
    let file = Fd::file("file", "a");
    let later = Mapping::new(&file, PAGE, BOTH, MAP_SHARED, PAGE).unwrap();
    file.write_at("far", PAGE as i64).unwrap();
    std::fs::remove_file("file").unwrap();
    drop(file);
    later.set(1, b'o');
    t.say("bytes", [0, 1, 2].map(|offset| later.get(offset)));
});

probe!(a_mapping_grows, |t| {
    let file = Fd::file("file", &"x".repeat(2 * PAGE));
    let mut mapping = Mapping::shared(&file, PAGE);
    mapping.set(0, b'a');
    // SAFETY: the old address is not used again.
    mapping.start = unsafe { mremap(mapping.start, PAGE, 2 * PAGE, MREMAP_MAYMOVE) };
    mapping.length = answer(mapping.start as isize).map(|_| 2 * PAGE).unwrap();
    mapping.set(PAGE + 1, b'b');
    t.say("bytes", (mapping.get(0), mapping.get(PAGE), file.read_at(3, PAGE as i64)));
});

probe!(what_cannot_be_mapped, |t| {
    let (file, [pipe, _writer]) = (Fd::file("file", "abc"), Fd::pipe(0));
    let [reading, writing] = [O_RDONLY, O_WRONLY].map(|flags| Fd::open("file", flags).unwrap());
    let folder = Fd::open(".", O_RDONLY).unwrap();
    for it in [&reading, &writing, &folder, &pipe] {
        t.say("access", [PROT_READ, BOTH].map(|access| Mapping::new(it, 3, access, MAP_SHARED, 0).err()));
    }
    let invalid = [(0, MAP_SHARED, 0), (3, 0, 0), (3, MAP_SHARED, 1)];
    t.say(
        "arguments",
        invalid.map(|(length, flags, offset)| Mapping::new(&file, length, BOTH, flags, offset).err()),
    );
});
