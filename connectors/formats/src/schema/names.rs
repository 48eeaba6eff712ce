//! Finds a table's columns and nested fields among those of a file.

use std::collections::HashMap;

use arrow::datatypes::{FieldRef, Fields};

/// How the names begin that are to match nothing.
pub const UNMATCHED: &str = "$unmatched-";

/// Returns whether a mapping has decided that one of the fields matches nothing.
pub fn has_unmatched(fields: &[FieldRef]) -> bool {
    fields.iter().any(|field| field.name().starts_with(UNMATCHED))
}

/// Returns the position in `file` of each field of `table`.
///
/// Equal names match first. The rest match without regard to case, if that leaves no choice: Hive's tables
/// are in lower case, while Spark keeps the case in their files.
pub fn match_fields(file: &Fields, table: &Fields) -> Vec<Option<usize>> {
    let mut unmatched: HashMap<&String, usize> = file.iter().map(|field| field.name()).zip(0..).collect();
    let exact: Vec<_> = table.iter().map(|field| unmatched.remove(field.name())).collect();
    if !exact.contains(&None) {
        return exact;
    }
    let mut folded: HashMap<String, Option<usize>> = HashMap::new();
    for (name, position) in unmatched {
        folded.entry(name.to_lowercase()).and_modify(|only| *only = None).or_insert(Some(position));
    }
    let fields = table.iter().zip(exact);
    fields.map(|(field, exact)| exact.or_else(|| folded.remove(&field.name().to_lowercase())?)).collect()
}

/// Like [`match_fields`], but matches by position if the file has Hive's placeholders `_col0`, `_col1`, ...
/// for names. `table` must therefore hold all columns, not a projection.
pub fn match_columns(file: &Fields, table: &Fields) -> Vec<Option<usize>> {
    let by_name = match_fields(file, table);
    let is_placeholder = |name: &str| name.strip_prefix("_col").is_some_and(|n| n.parse::<u32>().is_ok());
    if by_name.iter().any(Option::is_some) || !file.iter().all(|field| is_placeholder(field.name())) {
        return by_name;
    }
    (0..table.len()).map(|position| (position < file.len()).then_some(position)).collect()
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field};

    use super::*;

    fn matched(file: &str, table: &str) -> Vec<Option<usize>> {
        let fields =
            |names: &str| names.split(' ').map(|name| Field::new(name, DataType::Int32, true)).collect();
        match_columns(&fields(file), &fields(table))
    }

    #[test]
    fn case_is_ignored_if_that_leaves_no_choice() {
        assert_eq!(matched("Ä B", "b ä c"), [Some(1), Some(0), None]);
        assert_eq!(matched("a", "A a"), [None, Some(0)]);
        assert_eq!(matched("Ab aB", "ab"), [None]);
    }

    #[test]
    fn placeholders_match_by_position_unless_the_table_names_them() {
        assert_eq!(matched("_col0 _col1", "x y z"), [Some(0), Some(1), None]);
        assert_eq!(matched("_col0 _col1", "_col1"), [Some(1)]);
    }
}
