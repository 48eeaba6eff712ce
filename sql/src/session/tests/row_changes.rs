//! Tests which rows `DELETE`, `UPDATE` and `MERGE` delete and insert. The target has `(1, a)`, `(2, b)` and
//! `(3, c)` at the positions 10 to 12.

use thalweg_plan::row_changes::{self, Changes};

use super::{
    lake::{batches, lines, session_with_lake, sink},
    *,
};

const MERGE: &str =
    "MERGE INTO orders t USING (VALUES (2, 'x'), (3, 'y'), (4, 'z')) AS s (id, name) ON t.id = s.id";

/// Returns the deleted positions and the inserted rows, as `10 11; 1,a`.
async fn changes(statement: &str) -> Result<String, String> {
    let (mut session, _) = session_with_lake().await;
    run(&mut session, "USE lake.sales").await.unwrap();
    let (mut all_deleted, mut all_inserted) = (Vec::new(), Vec::new());
    for batch in batches(&mut session, statement).await? {
        let Changes { deleted, inserted } = row_changes::split(&batch).unwrap();
        all_deleted.push(deleted.project(&[1]).unwrap());
        all_inserted.extend(inserted);
    }
    Ok(format!("{}; {}", lines(&all_deleted).join(" "), lines(&all_inserted).join(" ")))
}

#[tokio::test]
async fn deletes_and_updates_name_positions() {
    for (statement, expected) in [
        ("TRUNCATE TABLE orders", "10 11 12; "),
        ("DELETE FROM orders WHERE id IN (SELECT MAX(id) FROM orders)", "12; "),
        ("UPDATE orders o SET name = UPPER(o.name) WHERE id < 3", "10 11; 1,A 2,B"),
        ("UPDATE orders SET name = NULL, id = id + 5 WHERE name = 'c'", "12; 8,"),
    ] {
        assert_eq!(changes(statement).await.unwrap(), expected, "{statement}");
    }
}

#[tokio::test]
async fn the_first_clause_that_holds_applies() {
    for (clauses, expected) in [
        ("WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *", "11 12; 2,x 3,y 4,z"),
        ("WHEN MATCHED THEN DELETE", "11 12; "),
        ("WHEN NOT MATCHED THEN INSERT (id) VALUES (id * 10)", "; 40,"),
        ("WHEN MATCHED AND s.name = 'x' THEN DELETE WHEN MATCHED THEN UPDATE SET t.name = t.name || s.name", "11 12; 3,cy"),
        ("WHEN MATCHED AND s.id > 2 THEN UPDATE SET id = 6 / (s.id - 2)", "12; 6,c"),
        ("WHEN NOT MATCHED BY SOURCE THEN UPDATE SET name = name || '!'", "10; 1,a!"),
        (
            "WHEN MATCHED AND t.id = 2 THEN UPDATE SET name = 'm' WHEN NOT MATCHED THEN INSERT VALUES (s.id, 'n')
             WHEN NOT MATCHED BY SOURCE THEN DELETE",
            "10 11; 2,m 4,n",
        ),
    ] {
        assert_eq!(changes(&format!("{MERGE} {clauses}")).await.unwrap(), expected, "{clauses}");
    }
}

#[tokio::test]
async fn a_random_condition_is_evaluated_once() {
    let rows = Vec::from_iter((100..164).map(|id| format!("({id})"))).join(", ");
    let merge = format!(
        "MERGE INTO orders t USING (VALUES {rows}) AS s (id) ON t.id = s.id
         WHEN NOT MATCHED AND RAND() < 0.5 THEN INSERT VALUES (s.id / s.id, UPPER('a'))
         WHEN NOT MATCHED THEN INSERT VALUES (s.id / s.id + 1, UPPER('b'))"
    );
    let found = changes(&merge).await.unwrap();
    assert_eq!(found.matches(" 1,A").count() + found.matches(" 2,B").count(), 64, "{found}");
}

#[tokio::test]
async fn a_row_may_be_changed_only_once() {
    let merge = "MERGE INTO orders t USING (VALUES (2, 'x'), (2, 'y'), (5, 'z'), (5, 'z')) AS s (id, name) ON t.id = s.id";
    for clause in ["WHEN MATCHED THEN UPDATE SET *", "WHEN MATCHED THEN DELETE"] {
        assert!(changes(&format!("{merge} {clause}")).await.unwrap_err().contains("more than one row"));
    }
    let once =
        format!("{merge} WHEN MATCHED AND s.name = 'y' THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *");
    assert_eq!(changes(&once).await.unwrap(), "11; 2,y 5,z 5,z");
}

#[tokio::test]
async fn wrong_clauses_are_refused() {
    for (clauses, expected) in [
        ("", "WHEN"),
        ("WHEN MATCHED THEN DELETE WHEN MATCHED THEN DELETE", "no further clause"),
        ("WHEN MATCHED THEN UPDATE SET id = s.name", "column `id` is INT"),
        ("WHEN MATCHED THEN UPDATE SET nam = 'x'", "did you mean `name`"),
        ("WHEN MATCHED THEN UPDATE SET name = 'x', name = 'y'", "twice"),
        ("WHEN MATCHED THEN UPDATE SET s.name = 'x'", "column of the target"),
        ("WHEN NOT MATCHED THEN INSERT VALUES (1)", "1 values for 2 columns"),
    ] {
        let error = changes(&format!("{MERGE} {clauses}")).await.unwrap_err();
        assert!(error.contains(expected), "{clauses}: {error}");
    }
    let script =
        format!("CREATE TABLE orders (id INT) WITH ('connector' = 'stub'); {MERGE} WHEN MATCHED THEN DELETE");
    assert!(error_of(&mut session(), &script).await.message.contains("cannot merge"));
}

#[tokio::test]
async fn the_sink_knows_the_snapshot_that_was_read() {
    let (mut session, _) = session_with_lake().await;
    let graph = job(&mut session, &format!("USE lake.sales; {MERGE} WHEN MATCHED THEN UPDATE SET *")).await;
    assert!(row_changes::is_marked(sink(&graph)) && sink(&graph).table.options.contains_key("path"));
}
