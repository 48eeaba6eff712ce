//! Matches declared columns to the inputs or the outputs of a file, so that no column gets the values of
//! another name.

use arrow::datatypes::Schema;
use ort::value::Outlet;
use thalweg_connector_core::error::{Error, Result};

/// Returns the index of each column's outlet: by name if all names match, and else by position. `clause` is
/// `INPUT` or `OUTPUT`. There must be no more columns than outlets.
pub fn match_columns(clause: &str, declared: &Schema, outlets: &[Outlet]) -> Result<Vec<usize>> {
    let columns = Vec::from_iter(declared.fields().iter().map(|field| field.name().as_str()));
    match_names(clause, &columns, &Vec::from_iter(outlets.iter().map(Outlet::name)))
}

fn match_names(clause: &str, columns: &[&str], outlets: &[&str]) -> Result<Vec<usize>> {
    let find = |column: &&str| {
        let ignores_case = columns.iter().filter(|other| other.eq_ignore_ascii_case(column)).count() == 1;
        let exact = outlets.iter().position(|name| name == column);
        exact.or_else(|| outlets.iter().position(|name| ignores_case && name.eq_ignore_ascii_case(column)))
    };
    let named = Vec::from_iter(columns.iter().map(find));
    let misplaced = (0..named.len()).find(|column| named[*column].is_some_and(|outlet| outlet != *column));
    let Some(misplaced) = misplaced else { return Ok((0..columns.len()).collect()) };
    named.into_iter().collect::<Option<Vec<_>>>().ok_or_else(|| {
        Error::Invalid(format!(
            "{clause} has `{}` in another place than the file, which has `{}`; use the file's names for all \
             columns, or its order",
            columns[misplaced],
            outlets.join("`, `")
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_never_gets_the_values_of_another_name() {
        let matched = |columns: &[&str]| match_names("OUTPUT", columns, &["label", "scores"]);
        assert_eq!(matched(&["outlier", "scores"]).unwrap(), [0, 1]);
        assert_eq!(matched(&["Scores", "label"]).unwrap(), [1, 0]);
        assert_eq!(matched(&["label", "LABEL"]).unwrap(), [0, 1]);
        assert_eq!(matched(&["scores"]).unwrap(), [1]);
        let error = matched(&["scores", "outlier"]).unwrap_err().to_string();
        assert!(error.contains("OUTPUT has `scores` in another place"), "{error}");
    }
}
