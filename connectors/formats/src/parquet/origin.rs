//! What a footer says about the program that wrote it.

use parquet::file::metadata::FileMetaData;

/// The start of `created_by` in the files that we write.
pub const THALWEG: &str = "thalweg version";
/// The same in our files with shifted INT96. Hive shifts those back only if the name starts with `parquet-mr`.
pub const THALWEG_FOR_HIVE: &str = "parquet-mr-compatible thalweg version";
/// Hive's footer key for the zone from which INT96 was shifted.
pub const ZONE: &str = "writer.time.zone";
/// Hive's footer key for whether dates are Gregorian.
pub const GREGORIAN: &str = "writer.date.proleptic";
/// Hive's footer key for whether INT96 was shifted by the offsets of Java's old classes.
pub const JAVA_OFFSETS: &str = "writer.zone.conversion.legacy";
/// Spark's footer key for INT96 in the Julian calendar.
pub const JULIAN_INT96: &str = "org.apache.spark.legacyINT96";
/// The footer key by which our files say that they hold no NaN outside of lists and maps, by which nothing is
/// pruned.
pub const NO_NAN: &str = "thalweg.no-nan";
/// The footer key by which our files say that `TIMESTAMP` columns are stored as instants.
pub const INSTANTS: &str = "thalweg.instants";

/// Returns whether the writer's name and version start with `prefix`.
pub fn is_by(file: &FileMetaData, prefix: &str) -> bool {
    file.created_by().is_some_and(|writer| writer.starts_with(prefix))
}

/// Returns whether we wrote the file.
pub fn is_by_thalweg(file: &FileMetaData) -> bool {
    is_by(file, THALWEG) || is_by(file, THALWEG_FOR_HIVE)
}

/// Returns whether Flink wrote the file. It uses parquet-mr like Hive and Spark, but names the schema.
pub fn is_by_flink(file: &FileMetaData) -> bool {
    file.schema().name() == "flink_schema"
}

/// Returns whether we wrote the file and set `key`. Other writers may copy the keys of files they have read.
pub fn states(file: &FileMetaData, key: &str) -> bool {
    is_by_thalweg(file) && value(file, key).is_some()
}

/// Returns the value of a footer key, which may be empty.
pub fn value<'a>(file: &'a FileMetaData, key: &str) -> Option<&'a str> {
    let pair = file.key_value_metadata()?.iter().find(|pair| pair.key == key)?;
    Some(pair.value.as_deref().unwrap_or_default())
}
