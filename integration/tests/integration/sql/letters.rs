//! Checks the type letters after `query`: one for each column. `I` is an integer, `R` another number and `B`
//! a boolean. `T` is any value, compared as text. `THALWEG_UPDATE_LETTERS=1` corrects wrong letters.

use std::{env, fs};

use arrow::datatypes::DataType;
use sqllogictest::{ColumnType, TestError, TestErrorKind};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Letter(char);

impl ColumnType for Letter {
    fn from_char(letter: char) -> Option<Self> {
        Some(Self(letter))
    }

    fn to_char(&self) -> char {
        self.0
    }
}

impl Letter {
    pub fn of(data_type: &DataType) -> Self {
        match data_type {
            DataType::Dictionary(_, values) => Self::of(values),
            DataType::Boolean => Self('B'),
            integer if integer.is_integer() => Self('I'),
            number if number.is_numeric() => Self('R'),
            _ => Self('T'),
        }
    }
}

/// A result without rows may have no batch to take the types from, so it fits any letters.
pub fn fit(actual: &[Letter], expected: &[Letter]) -> bool {
    let is_same =
        actual.iter().zip(expected).all(|(actual, expected)| expected.0 == 'T' || actual == expected);
    actual.is_empty() || actual.len() == expected.len() && is_same
}

/// Rewrites the letters of a failed record, if they are the failure and the caller has asked for that.
pub fn update(error: &TestError) {
    if env::var_os("THALWEG_UPDATE_LETTERS").is_some()
        && let TestErrorKind::QueryResultColumnsMismatch { expected, actual, .. } = error.kind()
    {
        let location = error.location();
        let text = fs::read_to_string(location.file()).expect("the file was read before");
        let mut lines: Vec<String> = text.split('\n').map(str::to_owned).collect();
        let header = &mut lines[location.line() as usize - 1];
        *header = header.replacen(format!("query {expected}").trim_end(), &format!("query {actual}"), 1);
        fs::write(location.file(), lines.join("\n")).expect("cannot write the file");
    }
}

#[test]
fn the_count_and_the_classes_must_fit() {
    let actual = [DataType::Int64, DataType::Decimal128(5, 2), DataType::Boolean].map(|of| Letter::of(&of));
    for (letters, fits) in [("IRB", true), ("TTT", true), ("IIB", false), ("IR", false), ("IRBT", false)] {
        assert_eq!(fit(&actual, &Vec::from_iter(letters.chars().map(Letter))), fits, "{letters}");
    }
}
