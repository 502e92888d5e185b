//! The allocator of the program's Rust code: mimalloc, whose threads can be asked to give up their empty pages.
//!
//! Each thread owns pages for every size of block, and only the owner notices that other threads have emptied one. By
//! itself it looks for such pages so rarely that each of Tokio's blocking threads slowly collects about 4 MiB.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::sync::atomic::{AtomicU32, Ordering};

use conclave_faults::Count;
use mimalloc::MiMalloc;

static REQUESTS: AtomicU32 = AtomicU32::new(0);

thread_local! {
    /// The value of `REQUESTS` when this thread last gave up its empty pages.
    static SERVED: Cell<u32> = const { Cell::new(0) };
}

/// Makes each thread give up its empty pages at its next allocation.
pub fn request_empty_pages() {
    REQUESTS.fetch_add(1, Ordering::Relaxed);
}

#[derive(Debug)]
pub struct Allocator;

// SAFETY: each method passes its arguments to mimalloc, and returns its result. A collection frees no block in use,
// does not allocate, and cannot unwind.
#[expect(unsafe_code, reason = "an allocator has no safe interface")]
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let requests = REQUESTS.load(Ordering::Relaxed);
        if SERVED.get() != requests {
            SERVED.set(requests);
            unsafe { mimalloc::sys::mi_collect(false) };
        }
        Count::Allocations.add();
        unsafe { MiMalloc.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        Count::Allocations.add();
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        Count::Allocations.add();
        unsafe { MiMalloc.realloc(block, layout, new_size) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(block, layout) }
    }
}

#[cfg(test)]
#[expect(unsafe_code, reason = "an allocator has no safe interface")]
mod tests {
    use std::sync::atomic::AtomicPtr;

    use super::*;

    #[test]
    fn page_that_another_thread_has_emptied_is_given_up_on_request() {
        let (small, large) = (Layout::new::<u64>(), Layout::new::<[u8; 7_000]>());
        // SAFETY: no block is read or written, one is freed once, and `mi_any_heap_contains` takes any address.
        unsafe {
            Allocator.alloc(small);
            let block = AtomicPtr::new(Allocator.alloc(large));
            let free = || Allocator.dealloc(block.load(Ordering::Relaxed), large);
            std::thread::scope(|scope| scope.spawn(free).join().unwrap());
            let has_page_after_an_allocation = || {
                Allocator.alloc(small);
                mimalloc::sys::mi_any_heap_contains(block.load(Ordering::Relaxed).cast())
            };
            assert!(has_page_after_an_allocation());
            request_empty_pages();
            assert!(!has_page_after_an_allocation());
        }
    }
}
