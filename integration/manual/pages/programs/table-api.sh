take 'Table::from_path'
# It is a documentation test of that crate.
grep -q 'include_str!("../../docs/programs/table-api.md")' "$repository/cli/src/lib.rs"
skip 'thalweg' '`make test-python` runs the Python examples'
