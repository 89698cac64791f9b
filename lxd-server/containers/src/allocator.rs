//! The settings of glibc's allocator for a process that runs for a long time.

#![allow(unsafe_code, reason = "the allocator is part of the C library")]

/// The size from which a free block returns to the kernel. The chunks of streams are smaller, so they are reused.
const LARGE_BYTES: i32 = 2 << 20;

/// Makes the allocator return large free blocks to the kernel. Call it before starting threads.
///
/// By default, glibc raises both thresholds after a large block is freed, such as the window of a transfer. Each of its
/// eight arenas per core then keeps up to twice that size, even after `malloc_trim`.
pub fn release_large_blocks() {
    for threshold in [libc::M_MMAP_THRESHOLD, libc::M_TRIM_THRESHOLD] {
        // SAFETY: the call takes no pointers, and existing blocks stay valid.
        unsafe { libc::mallopt(threshold, LARGE_BYTES) };
    }
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    #[test]
    fn large_blocks_stay_out_of_the_arenas_after_one_was_freed() {
        release_large_blocks();

        for _ in 0..3 {
            let block = black_box(vec![1u8; 16 << 20]);
            // SAFETY: the call only reads counters.
            let mapped_bytes = unsafe { libc::mallinfo2() }.hblkhd;
            assert!(mapped_bytes >= block.len());
        }
    }
}
