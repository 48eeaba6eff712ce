//! Converts between SQL types and Hive's names for them, such as `map<string,array<int>>`.

use thalweg_plan::sql_type::{Element, RowField, SqlType, TYPE_DEPTH_MAX};

/// Hive has nanoseconds, but those end in 2262, and 9999-12-31 is common in its tables.
pub const TIMESTAMP: SqlType = SqlType::Timestamp(6);

const CHAR_LENGTH_MAX: u32 = 255;
const VARCHAR_LENGTH_MAX: u32 = 65_535;

/// Parses a type. `timestamp` is what Hive's type of that name stands for.
pub fn parse(text: &str, timestamp: &SqlType) -> Option<SqlType> {
    parse_nested(text, timestamp, 0)
}

fn parse_nested(text: &str, timestamp: &SqlType, depth: usize) -> Option<SqlType> {
    let text = text.trim();
    let Some((name, rest)) = text.split_once('<') else { return primitive(&text.to_lowercase(), timestamp) };
    if depth >= TYPE_DEPTH_MAX {
        return None;
    }
    let element = |text: &str| parse_nested(text, timestamp, depth + 1).map(nullable);
    let field = |text: &&str| {
        let (name, type_name) = match text.trim().strip_prefix('`') {
            Some(quoted) => quoted.split_once("`:")?,
            None => text.trim().split_once(':')?,
        };
        Some(RowField { name: name.to_owned(), element: element(type_name)? })
    };
    match (name.trim().to_lowercase().as_str(), arguments(rest.strip_suffix('>')?).as_slice()) {
        ("array", [item]) => Some(SqlType::Array(Box::new(element(item)?))),
        ("map", [key, value]) => Some(SqlType::Map(Box::new(element(key)?), Box::new(element(value)?))),
        ("struct", fields) => fields.iter().map(field).collect::<Option<_>>().map(SqlType::Row),
        _ => None,
    }
}

pub fn nullable(sql_type: SqlType) -> Element {
    Element { sql_type, nullable: true }
}

/// Splits at the commas outside of brackets and quotes.
fn arguments(text: &str) -> Vec<&str> {
    let (mut depth, mut is_quoted) = (0_isize, false);
    let is_separator = |character: char| {
        match character {
            '`' => is_quoted = !is_quoted,
            '<' | '(' if !is_quoted => depth += 1,
            '>' | ')' if !is_quoted => depth -= 1,
            _ => {}
        }
        character == ',' && depth == 0 && !is_quoted
    };
    text.split(is_separator).collect()
}

fn primitive(text: &str, timestamp: &SqlType) -> Option<SqlType> {
    match text.split('(').next()?.trim() {
        "timestamp" => Some(timestamp.clone()),
        // Only Spark has this type.
        "timestamp_ntz" => Some(TIMESTAMP),
        "timestamp with local time zone" => Some(SqlType::TimestampLtz(6)),
        "binary" => Some(SqlType::Bytes),
        "boolean" | "tinyint" | "smallint" | "int" | "integer" | "bigint" | "float" | "double"
        | "decimal" | "string" | "char" | "varchar" | "date" => text.parse().ok(),
        _ => None,
    }
}

/// Returns Hive's name for a type, if Hive and Spark can hold its values. Timestamps may have `digits_max`
/// fractional digits.
pub fn name(sql_type: &SqlType, digits_max: u8) -> Option<String> {
    let of = |element: &Element| name(&element.sql_type, digits_max);
    Some(match sql_type {
        SqlType::Char(length @ 1..=CHAR_LENGTH_MAX) => format!("char({length})"),
        SqlType::Varchar(length @ 1..=VARCHAR_LENGTH_MAX) => format!("varchar({length})"),
        SqlType::Char(_) | SqlType::Varchar(_) | SqlType::String => "string".to_owned(),
        SqlType::Binary(_) | SqlType::Varbinary(_) | SqlType::Bytes => "binary".to_owned(),
        SqlType::Decimal(precision, scale) => format!("decimal({precision},{scale})"),
        // Spark cannot read Hive's `timestamp with local time zone`.
        SqlType::Timestamp(digits) | SqlType::TimestampLtz(digits) if *digits <= digits_max => {
            "timestamp".to_owned()
        }
        SqlType::Array(item) => format!("array<{}>", of(item)?),
        SqlType::Map(key, value) if !is_nested(&key.sql_type) => format!("map<{},{}>", of(key)?, of(value)?),
        SqlType::Row(fields) => {
            let field = |RowField { name, element }: &RowField| {
                Some(format!("{}:{}", identifier(name)?, of(element)?))
            };
            format!("struct<{}>", fields.iter().map(field).collect::<Option<Vec<_>>>()?.join(","))
        }
        SqlType::Boolean
        | SqlType::TinyInt
        | SqlType::SmallInt
        | SqlType::Int
        | SqlType::BigInt
        | SqlType::Float
        | SqlType::Double
        | SqlType::Date => sql_type.to_string().to_lowercase(),
        _ => return None,
    })
}

pub fn is_nested(sql_type: &SqlType) -> bool {
    matches!(sql_type, SqlType::Array(_) | SqlType::Map(..) | SqlType::Row(_))
}

/// Returns a name as Hive stores it, if all versions of Hive accept it.
pub fn identifier(name: &str) -> Option<String> {
    let is_plain = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    is_plain.then(|| name.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_convert_both_ways() {
        for (hive, sql) in [
            ("tinyint", "TINYINT"),
            ("binary", "BYTES"),
            ("varchar(7)", "VARCHAR(7)"),
            ("timestamp", "TIMESTAMP(6)"),
            ("map<string,array<decimal(10,2)>>", "MAP<STRING, ARRAY<DECIMAL(10, 2)>>"),
            (
                "struct<a:decimal(3,1),b:struct<c:char(2),d:date>>",
                "ROW<`a` DECIMAL(3, 1), `b` ROW<`c` CHAR(2), `d` DATE>>",
            ),
        ] {
            assert_eq!(parse(hive, &TIMESTAMP).unwrap().to_string(), sql);
            assert_eq!(name(&sql.parse().unwrap(), 6).unwrap(), hive);
        }
    }

    #[test]
    fn other_spellings_are_read() {
        let parsed = parse("STRUCT< `a,b<`:Decimal, Up:INT >", &TIMESTAMP).unwrap();
        assert_eq!(parsed.to_string(), "ROW<`a,b<` DECIMAL(10, 0), `Up` INT>");
    }

    #[test]
    fn unknown_and_malformed_types_are_refused() {
        let deep = format!("{}int{}", "array<".repeat(10_000), ">".repeat(10_000));
        for text in
            ["", "void", "uniontype<int,string>", "array<int", "map<int>", "struct<>", "decimal(99,0)", &deep]
        {
            assert_eq!(parse(text, &TIMESTAMP), None);
        }
        for sql in ["TIME", "TIMESTAMP(9)", "ROW<`a b` INT>", "MAP<ARRAY<INT>, INT>"] {
            assert_eq!(name(&sql.parse().unwrap(), 6), None, "{sql}");
        }
    }
}
