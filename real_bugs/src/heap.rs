//! An allocator that overwrites freed memory, so that a use after a free shows, in a world and in the stress loop alike.

use std::alloc::{GlobalAlloc, Layout, System};

struct Overwriting;

#[global_allocator]
static HEAP: Overwriting = Overwriting;

/// Larger blocks are only overwritten at their start.
const MOST: usize = 1024;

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
            block.write_bytes(0xdd, layout.size().min(MOST));
            System.dealloc(std::hint::black_box(block), layout);
        }
    }
}
