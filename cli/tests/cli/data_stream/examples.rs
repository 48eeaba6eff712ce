//! Runs the example programs as a user would, in both modes.

use std::path::Path;

use super::sorted;
use crate::thalweg::command_of;

fn printed(example: &str, mode: &str) -> Vec<String> {
    let executable = crate::thalweg::binary().with_file_name(Path::new("thalweg-examples"));
    let mut command =
        command_of(&executable, &["run", "-p", "1", "-D", &format!("execution.runtime-mode={mode}")]);
    let output = command.env("THALWEG_EXAMPLE", example).output().unwrap();
    assert!(output.status.success(), "{example}: {}", String::from_utf8_lossy(&output.stderr));
    sorted(String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect())
}

#[test]
fn the_examples_print_what_they_say() {
    let windows = [
        "+I[attic, 1970-01-01T00:00:00, 1970-01-01T00:01:00, 21.5]",
        "+I[attic, 1970-01-01T00:01:00, 1970-01-01T00:02:00, 25.0]",
        "+I[cellar, 1970-01-01T00:00:00, 1970-01-01T00:01:00, 9.0]",
    ];
    let alerts = [
        "+I[0, 2026-01-01T00:00:27]",
        "+I[0, 2026-01-01T00:00:48]",
        "+I[1, 2026-01-01T00:00:15]",
        "+I[1, 2026-01-01T00:00:57]",
    ];
    for mode in ["BATCH", "STREAMING"] {
        assert_eq!(printed("alerts", mode), alerts);
        assert_eq!(printed("windows", mode), windows);
        assert_eq!(printed("joins", mode), ["+I[1, shoes]"]);
        assert_eq!(printed("own_connectors", mode), [format!("total: {}", 111_i64 * 10_000 * 10_001 / 2)]);
        assert_eq!(printed("tables", mode), ["+I[be, 2]", "+I[to, 2]"]);
    }
    assert_eq!(printed("functions", "BATCH"), ["+I[noitseuq]"]);
    // In a stream, a payment may come before the limits.
    assert_eq!(printed("rules", "BATCH"), ["+I[EUR, 120]"]);
}
