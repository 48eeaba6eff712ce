//! Checks the kernels that prepare an argument or count bytes against plain ways to compute the same.

use arrow::{array::Array, datatypes::DataType, util::display::array_value_to_string};
use datafusion::{common::config::ConfigOptions, logical_expr::ColumnarValue, scalar::ScalarValue};
use proptest::prelude::*;

use super::{bytes, edit, inet, pad, position, split};
use crate::functions::{argument::Call, builtin::Kernel};

/// Calls a kernel on constants, and shows its result.
macro_rules! run {
    ($kernel:path $(, $argument:expr)*) => { run($kernel, &[$(ScalarValue::from($argument).into()),*]) };
}

fn run(kernel: Kernel, arguments: &[ColumnarValue]) -> String {
    let call = Call { arguments, rows: 1, return_type: &DataType::Null, config: &ConfigOptions::default() };
    let result = kernel(&call).expect("a result");
    if result.is_null(0) { "NULL".into() } else { array_value_to_string(&result, 0).expect("a text") }
}

#[test]
fn encodings_handle_odd_input() {
    assert_eq!(
        ["", "f", "1aF", "0g", "é"].map(|text| run!(bytes::unhex, text)),
        ["", "0f", "01af", "NULL", "NULL"]
    );
    assert_eq!(
        ["", "a", "abc", "abcé"].map(|text| run!(bytes::to_base64, text)),
        ["", "YQ==", "YWJj", "YWJjw6k="]
    );
    let addresses = ["7", "1.2", "0.0.1.1", "1.2.3.4.5", "1..2", "256"];
    assert_eq!(
        addresses.map(|text| run!(inet::to_number, text)),
        ["7", "16777218", "257", "NULL", "NULL", "NULL"]
    );
    assert_eq!(run!(inet::to_address, 0xFF00_0A01_i64), "255.0.10.1");
    assert_eq!(run!(edit::translate, "abcé€", "aéba", "€x"), "€cx€");
}

proptest! {
    #[test]
    fn searching_agrees(text in "[abé]{0,9}", search in "[abé]{0,2}", start in 1_usize..12, nth in 1_usize..3) {
        prop_assert_eq!(run!(edit::replace, &*text, &*search, "-"), text.replace(&search, "-"));
        let (all, wanted): (Vec<char>, Vec<char>) = (text.chars().collect(), search.chars().collect());
        let is_match = |at: &usize| all[*at..].starts_with(&wanted);
        let forwards = (start - 1..=all.len()).filter(is_match).nth(nth - 1);
        let backwards = (0..all.len()).rev().skip(start - 1).filter(is_match).nth(nth - 1);
        for (start, found) in [(start as i64, forwards), (-(start as i64), backwards)] {
            let expected = found.map_or(0, |at| at + 1).to_string();
            prop_assert_eq!(run!(position::instr, &*text, &*search, start, nth as i64), expected);
        }
    }

    #[test]
    fn padding_agrees(text in "[aé]{0,5}", padding in "[xy€]{1,3}", length in 0_usize..20) {
        let expected: String = text.chars().chain(padding.chars().cycle()).take(length).collect();
        prop_assert_eq!(run!(pad::rpad, &*text, length as i64, &*padding), expected);
    }

    #[test]
    fn plain_delimiters_split_as_regexes_do(text in "[ab,=]{0,12}") {
        prop_assert_eq!(run!(split::str_to_map, &*text), run!(split::str_to_map, &*text, "[,]", "[=]"));
    }
}
