//! CSV as people and spreadsheets save it: local numbers and dates, spaces, and blank rows.

use futures::executor::block_on;

use super::{Table, file, table};
use crate::{
    FileFormat::Csv,
    csv::{CsvOptions, CsvSample, check_notation},
    sample,
};

fn semicolons(columns: &str) -> Table {
    table(Csv, columns).with("field-delimiter", ";")
}

/// Returns the warnings for a file whose column `v` has these values.
fn warnings(values: &[&str]) -> String {
    let rows: Vec<_> = values.iter().map(|value| format!("1;{value}")).collect();
    warnings_of_rows(&rows.join("\n"))
}

fn warnings_of_rows(rows: &str) -> String {
    let mut sample = CsvSample::new(CsvOptions::of(semicolons("v INT").with("header", "true").options()));
    let saved = file("f", format!("id;v\n{rows}\n").as_bytes());
    block_on(sample::add_file(&mut sample, &saved, 1 << 20, false)).unwrap();
    sample.warnings().join("\n")
}

#[test]
fn a_warning_names_the_column_and_the_options() {
    for (values, ending) in [
        (["7,25", "1250,5"], "'7,25' has a local number format: set 'csv.decimal-separator' = ','"),
        (["7.25", "1,250.5"], "set 'csv.thousands-separator' = ','"),
        (["7,25", "1.250"], "set 'csv.decimal-separator' = ',', 'csv.thousands-separator' = '.'"),
        (["7", "1,250"], "set 'csv.decimal-separator' = ',' or 'csv.thousands-separator' = ','"),
        ([" 7.25", " "], "' 7.25' has spaces: set 'csv.trim-spaces' = 'true'"),
        (["7.25", "n/a"], "set 'csv.null-literal' = 'n/a'"),
        (["1/2/2024", "1/31/2024"], "set 'csv.date-format' = 'MM/dd/yyyy'"),
        (["1/2/2024", "3/4/2024"], "'dd/MM/yyyy' or 'csv.date-format' = 'MM/dd/yyyy'"),
        (["31 Dec 2023 23:00:00", ""], "set 'csv.timestamp-format' = 'd MMM yyyy HH:mm:ss'"),
        (["$7.25", "(3.5)"], "`TRY_CAST`"),
        (["7.25", "about 3"], "`TRY_CAST`"),
    ] {
        let warning = warnings(&values);
        assert!(warning.starts_with("column `v`") && warning.ends_with(ending), "{values:?}: {warning}");
    }
    assert!(warnings_of_rows("1;2\n;").contains("'csv.ignore-blank-rows'"));
    assert!(warnings_of_rows("a;2\nTotal;2").contains("totals"));
}

#[test]
fn numbers_and_real_strings_get_no_warning() {
    for values in
        [["1", "2.5"], ["Ann", " Bo"], ["01067", "80331"], ["NA", "EU"], ["1.2.3", "1.4.1"], ["10.0.0.1", ""]]
    {
        assert_eq!(warnings(&values), "", "{values:?}");
    }
}

#[test]
fn local_numbers_are_read_strictly() {
    let commas = || semicolons("n INT, d DECIMAL(9, 2), s STRING").with("decimal-separator", ",");
    commas().refuses("1;1.250;a\n", "'1.250' is not a value");
    let t = commas().with("thousands-separator", ".");
    assert_eq!(t.read("1.250;-1.250,5;1,5\n;\"1.250\";\n"), ["1250|-1250.50|1,5", "NULL|1250.00|"]);
    for bad in ["7.25", "0.250", "1250.500", "1,250.5"] {
        t.refuses(format!("1;{bad};a\n"), &format!("'{bad}' is not a value"));
    }
    assert_eq!(commas().with("thousands-separator", " ").read("1 250;−1\u{a0}250,5;\n"), ["1250|-1250.50|"]);
    let inferred = t.with("header", "true").infer(&["a;b;c;d\n1.250;7,25;7.25;01067\n"]);
    assert_eq!(inferred, "a BIGINT, b DOUBLE, c STRING, d STRING");
    semicolons("d DOUBLE").refuses("7,25\n", "set 'csv.decimal-separator' = ','");
}

#[test]
fn local_dates_are_read_strictly() {
    let t = semicolons("d DATE, t TIMESTAMP(3)")
        .with("date-format", "dd.MM.yyyy")
        .with("timestamp-format", "M/d/yy h:mm:ss.SSS a");
    assert_eq!(
        t.read("1.2.2024;1/2/24 3:04:05.6 PM\n2024-03-04;31.12.2023\n"),
        ["2024-02-01|2024-01-02T15:04:05.600", "2024-03-04|2023-12-31T00:00:00"]
    );
    for bad in ["31.02.2024", "1.2.24", "1.2.2024 x"] {
        t.refuses(format!("{bad};\n"), &format!("'{bad}' is not a value"));
    }
    assert_eq!(
        t.with("header", "true").infer(&["d;t\n1.2.2024;1/2/24 3:04:05.6 PM\n"]),
        "d DATE, t TIMESTAMP(3)"
    );
}

#[test]
fn a_bad_notation_is_refused() {
    for (option, value) in [
        ("thousands-separator", "."),
        ("date-format", "dd.mm.yyyy"),
        ("date-format", "%d.%m.%Y"),
        ("timestamp-format", "dd.MM.yyyy hh:mm"),
    ] {
        let error = check_notation(semicolons("d DATE").with(option, value).options()).unwrap_err();
        assert!(error.to_string().contains(option), "{error}");
    }
}

#[test]
fn spaces_are_trimmed_outside_quotes() {
    let t = table(Csv, "a STRING, b STRING").with("trim-spaces", "true").with("header", "true");
    let saved = "a, b\n 1 , \" x, y\" \n2,\tz\n";
    assert_eq!(t.read(saved), ["1| x, y", "2|z"]);
    assert_eq!(t.infer(&[saved]), "a BIGINT, b STRING");
    t.with("multi-line", "true").refuses(saved, "spaces before its quote");
}

#[test]
fn blank_lines_are_skipped_unless_they_are_rows() {
    let t = || table(Csv, "a INT, b INT").with("header", "true");
    let saved = "a,b\n1,2\n \t\r\n,\n3,4\n  ";
    assert_eq!(t().read(saved), ["1|2", "NULL|NULL", "3|4"]);
    assert_eq!(t().infer(&[saved]), "a BIGINT, b BIGINT");
    assert_eq!(t().with("ignore-blank-rows", "true").read(saved), ["1|2", "3|4"]);
    assert_eq!(t().with("ignore-parse-errors", "true").read(saved).len(), 5);
    assert_eq!(table(Csv, "a STRING").read(" \n"), [" "]);
    assert_eq!(t().with("field-delimiter", "\\t").read("a\tb\n\t\n"), ["NULL|NULL"]);
}
