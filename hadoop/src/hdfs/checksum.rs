//! The checksums of a packet: four bytes for each chunk of its data.

use crate::proto::hdfs::{ChecksumProto, ChecksumTypeProto};

impl ChecksumProto {
    pub(super) fn chunk_bytes(&self) -> usize {
        (self.bytes_per_checksum as usize).max(1)
    }

    pub(super) fn compute(&self, mut data: &[u8]) -> Vec<u8> {
        let mut checksums = Vec::with_capacity(4 * data.len().div_ceil(self.chunk_bytes()));
        let checksum = match self.r#type() {
            ChecksumTypeProto::ChecksumNull => return Vec::new(),
            ChecksumTypeProto::ChecksumCrc32 => crc32fast::hash,
            ChecksumTypeProto::ChecksumCrc32c => {
                data = compute_leading(data, self.chunk_bytes(), &mut checksums);
                crc32c::crc32c
            }
        };
        checksums.extend(data.chunks(self.chunk_bytes()).flat_map(|chunk| checksum(chunk).to_be_bytes()));
        checksums
    }
}

/// Appends the CRC32C of the chunks that a faster way can take, and returns the other chunks.
fn compute_leading<'a>(data: &'a [u8], chunk_bytes: usize, checksums: &mut Vec<u8>) -> &'a [u8] {
    #[cfg(target_arch = "x86_64")]
    if chunk_bytes.is_multiple_of(8) && is_x86_feature_detected!("sse4.2") {
        // SAFETY: the processor has SSE 4.2.
        return unsafe { compute_in_fours(data, chunk_bytes, checksums) };
    }
    let _ = (chunk_bytes, checksums);
    data
}

/// The instruction takes three cycles, but one can start in each. A chunk is too short for the `crc32c` crate
/// to make use of that, so four chunks are summed side by side.
#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "sse4.2")]
fn compute_in_fours<'a>(data: &'a [u8], chunk_bytes: usize, checksums: &mut Vec<u8>) -> &'a [u8] {
    use std::arch::x86_64::_mm_crc32_u64;

    let (mut groups, words) = (data.chunks_exact(4 * chunk_bytes), chunk_bytes / 8);
    for group in groups.by_ref() {
        let group = group.as_chunks::<8>().0;
        let [a, b, c, d] = [0, 1, 2, 3].map(|chunk| &group[chunk * words..][..words]);
        let mut sums = [u64::from(u32::MAX); 4];
        for (((a, b), c), d) in a.iter().zip(b).zip(c).zip(d) {
            sums[0] = _mm_crc32_u64(sums[0], u64::from_le_bytes(*a));
            sums[1] = _mm_crc32_u64(sums[1], u64::from_le_bytes(*b));
            sums[2] = _mm_crc32_u64(sums[2], u64::from_le_bytes(*c));
            sums[3] = _mm_crc32_u64(sums[3], u64::from_le_bytes(*d));
        }
        checksums.extend_from_slice(sums.map(|sum| (!(sum as u32)).to_be_bytes()).as_flattened());
    }
    groups.remainder()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_of_any_size_and_number_have_the_checksums_of_the_crate() {
        let data: Vec<u8> = (0..9_000_u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
        for bytes_per_checksum in [8, 100, 512] {
            let kind = ChecksumProto { r#type: ChecksumTypeProto::ChecksumCrc32c.into(), bytes_per_checksum };
            for length in [0, 1, 511, 2_047, 2_048, 2_049, 8_999] {
                let data = &data[1..=length];
                let chunks = data.chunks(kind.chunk_bytes());
                let expected: Vec<u8> =
                    chunks.flat_map(|chunk| crc32c::crc32c(chunk).to_be_bytes()).collect();
                assert_eq!(kind.compute(data), expected, "{length} bytes in chunks of {bytes_per_checksum}");
            }
        }
    }
}
