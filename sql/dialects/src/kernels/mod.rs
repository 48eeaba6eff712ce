//! The internal functions that translations call where the default SQL's functions mean something else.
//!
//! A name starts with `hive_`, or with `spark_` for Spark's form of a function that differs.

mod parse_time;
mod from_text;
mod to_text;
mod casts;
mod arithmetic;
mod nested;
mod declare;
mod strings;
mod regexes;
mod urls;
mod pattern_parser;
mod date_texts;
mod repeated_hour;
mod dates;
mod arrays;
mod json_text;
mod json_paths;
mod json_values;
mod hashes;
mod encodings;

use thalweg_plan::functions::builtin::Builtin;

/// Returns all kernels.
pub fn functions() -> Vec<Builtin> {
    [
        casts::functions(),
        strings::functions(),
        regexes::functions(),
        urls::functions(),
        date_texts::functions(),
        repeated_hour::functions(),
        dates::functions(),
        arrays::functions(),
        json_paths::functions(),
        json_values::functions(),
        hashes::functions(),
        encodings::functions(),
        arithmetic::functions(),
        nested::functions(),
    ]
    .concat()
}
