//! An allocator that overwrites freed memory, so that a use-after-free shows, in a world and in the stress loop alike.

use std::alloc::{GlobalAlloc, Layout, System};

struct Overwriting;

#[global_allocator]
static HEAP: Overwriting = Overwriting;

/// Larger blocks are only overwritten at their start.
const MOST: usize = 1024;

/// The bytes by which glibc knows a block that is freed twice.
const MARK: std::ops::Range<usize> = 8..16;

// SAFETY: all memory is that of `System`, and is only written while the caller still owns it.
unsafe impl GlobalAlloc for Overwriting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's own argument.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as above.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: as above.
        unsafe { System.realloc(block, layout, size) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the block has this size, and was allocated by `System`.
        unsafe {
            let size = layout.size().min(MOST);
            block.write_bytes(0xdd, size.min(MARK.start));
            block.add(size.min(MARK.end)).write_bytes(0xdd, size.saturating_sub(MARK.end));
            System.dealloc(std::hint::black_box(block), layout);
        }
    }
}
