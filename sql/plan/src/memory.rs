//! Derives the memory pool size and the batch size from a process's memory limit.
//!
//! A fixed amount is set aside for untracked allocations, and the rest is one pool. Small pools get smaller
//! batches, so that a few batches of wide rows fit into each partition's share.

/// Memory outside the pool: code, stacks, metadata and decoder buffers.
const BASE_BYTES: u64 = 128 << 20;
/// No useful query runs in a smaller pool.
const POOL_BYTES_MIN: u64 = 32 << 20;

/// The batch size if memory is plentiful. Arrow's kernels are efficient at this size.
const BATCH_ROWS_MAX: u64 = 8192;
/// Below this size, the per-batch overhead outweighs the memory saved.
const BATCH_ROWS_MIN: u64 = 512;
/// A batch gets one row for this many bytes of a partition's share of the pool. A spilling sort reserves two
/// batches for each of at least two runs, so 1 KiB rows use a quarter of the share.
const SHARE_BYTES_PER_ROW: u64 = 16 << 10;

/// Returns the pool size for a process with a total memory limit of `process_bytes`.
pub fn pool_bytes(process_bytes: u64) -> u64 {
    process_bytes.saturating_sub(BASE_BYTES).max(POOL_BYTES_MIN)
}

/// Returns the batch size in rows for `partitions` partitions that share one pool.
pub fn batch_rows(pool_bytes: u64, partitions: u64) -> usize {
    let share = pool_bytes / partitions.max(1);
    (share / SHARE_BYTES_PER_ROW).clamp(BATCH_ROWS_MIN, BATCH_ROWS_MAX) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_pools_have_small_batches() {
        assert_eq!(pool_bytes(1728 << 20), 1600 << 20);
        assert_eq!(pool_bytes(100 << 20), 32 << 20);
        assert_eq!(batch_rows(pool_bytes(1728 << 20), 8), 8192);
        assert_eq!(batch_rows(32 << 20, 2), 1024);
        assert_eq!(batch_rows(32 << 20, 64), 512);
        assert_eq!(batch_rows(u64::MAX, 1), 8192);
    }
}
