//! The writer of a file, and which of its statistics and Bloom filters are known to be wrong.

use orc_rust::{proto::stream::Kind, schema::DataType as OrcType};

pub const JAVA: u64 = 0;
/// The id of the C++ library, which pyarrow uses.
const CPP: u64 = 1;

// Versions of Java's writer. The other writers start at 6.
/// Has corrected the maxima of stripes, and the order of strings.
const HIVE_8732: u64 = 1;
/// Hashes strings as UTF-8, and not in the JVM's character set.
const HIVE_12055: u64 = 3;
/// ORC 1.4 to 1.5.5. Has the bounds of timestamps in UTC, but wrong bounds of short decimals.
pub const ORC_135: u64 = 6;

/// What a file says of its writer.
pub struct FileOrigin {
    pub writer: u64,
    pub version: u64,
    /// Such as `1.7.0-SNAPSHOT`. Empty in older files.
    pub release: String,
}

impl FileOrigin {
    /// Returns whether the statistics of a column may be used.
    pub fn has_statistics(&self, stored: &OrcType) -> bool {
        match stored {
            _ if self.version < HIVE_8732 => false,
            // Writers differ in whether the bounds are padded.
            OrcType::Char { .. } => false,
            OrcType::Timestamp { .. } => self.version >= ORC_135,
            OrcType::Decimal { precision: ..=18, .. } => self.writer != JAVA || self.version != ORC_135,
            _ => true,
        }
    }

    /// Returns whether a column's Bloom filters in a stream of this kind may be used.
    pub fn has_bloom_filters(&self, stored: &OrcType, kind: Kind) -> bool {
        let release = self.release.split(['.', '-']).map_while(|number| number.parse().ok());
        match stored {
            // These releases hash differently.
            _ if self.writer == CPP
                && matches!(release.collect::<Vec<u32>>()[..], [] | [1, 6, ..=11] | [1, 7, 0]) =>
            {
                false
            }
            // The C++ library overwrites the values before it hashes them.
            OrcType::Byte { .. } => self.writer != CPP,
            OrcType::Short { .. } | OrcType::Int { .. } | OrcType::Long { .. } | OrcType::Date { .. } => true,
            OrcType::String { .. } | OrcType::Varchar { .. } => {
                kind == Kind::BloomFilterUtf8 || self.version >= HIVE_12055
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_faults_of_writers_are_avoided() {
        let origin =
            |writer, version, release: &str| FileOrigin { writer, version, release: release.to_owned() };
        let string = OrcType::String { column_index: 1 };
        for (release, is_right) in
            [("", false), ("1.6.11", false), ("1.7.0-SNAPSHOT", false), ("1.6.12", true)]
        {
            assert_eq!(origin(CPP, 6, release).has_bloom_filters(&string, Kind::BloomFilterUtf8), is_right);
        }
        assert!(!origin(JAVA, 2, "").has_bloom_filters(&string, Kind::BloomFilter));
        let decimal = OrcType::Decimal { column_index: 1, precision: 18, scale: 2 };
        assert_eq!(
            [0, 5, 6, 7].map(|version| origin(JAVA, version, "").has_statistics(&decimal)),
            [false, true, false, true]
        );
    }
}
