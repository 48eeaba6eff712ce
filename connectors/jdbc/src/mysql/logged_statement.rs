//! Finds what a statement in the binlog does to a table. The log's rows have no column names, so `ALTER TABLE` is
//! followed as far as it moves columns. The server has accepted the statement, so its syntax is not checked.

use datafusion::sql::sqlparser::{
    dialect::MySqlDialect,
    tokenizer::{Token, Tokenizer},
};

use super::stated_type;
use crate::{
    driver::change_log::{ColumnDefinition, REPLACED, TRUNCATED, converted},
    schema::{Column, TableName},
};

/// The words after `ADD`, `DROP` or `RENAME` that name no column.
const NO_COLUMN: [&str; 12] = [
    "CHECK",
    "CONSTRAINT",
    "FOREIGN",
    "FULLTEXT",
    "INDEX",
    "KEY",
    "PARTITION",
    "PRIMARY",
    "SPATIAL",
    "SYSTEM",
    "UNIQUE",
    "VECTOR",
];

const NOT_ROWS: &str = "may have been changed by a session with `binlog_format` STATEMENT or MIXED, also through a \
                        trigger or a view, and the log lacks such rows: ask the administrator for ROW in all \
                        sessions, and start the job without state. If the session has only written a table that has no \
                        triggers, as `pt-table-checksum` does, name that in `tables-without-triggers` and restore the job";
const IGNORED: &str = "may have rows that `ALTER TABLE` has converted or deleted because of `IGNORE`, and the log does \
                       not have them: start the job without state";
pub const VERSIONED: &str = "is system-versioned, so the log mixes its history with its rows: leave it out, or ask its \
                             owner for `DROP SYSTEM VERSIONING`";

/// The name of each column that a statement has defined, and its type as the server would show it.
pub type StatedTypes = Vec<(String, String)>;

/// The tokens of a statement.
pub struct LoggedStatement {
    tokens: Vec<Token>,
    /// The session's current database.
    database: String,
    /// `lower_case_table_names`.
    ignores_case: bool,
    /// Whether the session's `sql_mode` refuses a value that does not fit, rather than replacing it.
    pub is_strict: bool,
    /// `tables-without-triggers`. The user may not see triggers, and the server shows only today's.
    pub without_triggers: Vec<TableName>,
}

impl LoggedStatement {
    pub fn new(sql: &str, database: &str, ignores_case: bool) -> Self {
        let mut tokens = Vec::new();
        // Under another `sql_mode` a string may end elsewhere. The tokens before it still name the table.
        let _ = Tokenizer::new(&MySqlDialect {}, sql).tokenize_with_location_into_buf(&mut tokens);
        let tokens = tokens.into_iter().map(|token| token.token);
        let mut tokens = Vec::from_iter(tokens.filter(|token| !matches!(token, Token::Whitespace(_))));
        if starts(&tokens, &["SET", "STATEMENT"]) {
            tokens.drain(..tokens.iter().position(|token| is(token, "FOR")).map_or(0, |at| at + 1));
        }
        Self {
            tokens,
            database: database.to_owned(),
            ignores_case,
            is_strict: true,
            without_triggers: Vec::new(),
        }
    }

    /// Returns the names of the tables that the statement may have created.
    pub fn created(&self) -> Vec<TableName> {
        let after = |words: &[&str]| {
            let found =
                (0..self.tokens.len()).filter(|at| words.iter().any(|word| is(&self.tokens[*at], word)));
            Vec::from_iter(found.filter_map(|at| Some(self.table(optional(&self.tokens[at + 1..]))?.0)))
        };
        match self.tokens.first() {
            Some(verb) if is(verb, "CREATE") => after(&["TABLE"]),
            Some(verb) if is(verb, "RENAME") || is(verb, "ALTER") => after(&["TO", "AS", "RENAME"]),
            _ => Vec::new(),
        }
    }

    /// Returns whether this is an `ALTER TABLE` of the table.
    pub fn alters(&self, table: &TableName) -> bool {
        let rest = skip(self.tokens.get(1..).unwrap_or_default(), &["ONLINE", "IGNORE"]);
        starts(&self.tokens, &["ALTER"])
            && starts(rest, &["TABLE"])
            && self
                .table(optional(&rest[1..]))
                .is_some_and(|(altered, _)| self.is_same_table(&altered, table))
    }

    /// Returns whether the table's columns are unknown after [`apply`](Self::apply) has failed with `what`.
    pub fn loses_columns(&self, table: &TableName, what: &str) -> bool {
        what == REPLACED || (self.alters(table) && what != TRUNCATED)
    }

    /// Applies the statement to the table's columns. Fails if it changes rows, or drops a column that is `read`.
    pub fn apply(
        &self,
        table: &TableName,
        columns: &mut Vec<ColumnDefinition>,
        read: &[&Column],
        stated: &mut StatedTypes,
    ) -> Result<(), String> {
        let Some((verb, rest)) = self.tokens.split_first() else { return Ok(()) };
        let ignores_errors = starts(skip(rest, &["ONLINE"]), &["IGNORE"]);
        let rest = skip(rest, &["ONLINE", "IGNORE"]);
        let is_table =
            |tokens: &[Token]| tokens.first().is_some_and(|word| is(word, "TABLE") || is(word, "TABLES"));
        let names = |tokens: &[Token]| self.names(tokens, table);
        let lost = match verb.to_string().to_uppercase().as_str() {
            "TRUNCATE" if names(rest) => TRUNCATED,
            "DROP" | "RENAME" if is_table(rest) && names(&rest[1..]) => REPLACED,
            "DROP" if starts(rest, &["DATABASE"]) || starts(rest, &["SCHEMA"]) => {
                let dropped = optional(&rest[1..]).first().and_then(name);
                if !dropped.zip(table.schema.as_deref()).is_some_and(|(one, other)| self.is_same(one, other))
                {
                    return Ok(());
                }
                REPLACED
            }
            "CREATE" if starts(rest, &["OR", "REPLACE", "TABLE"]) && names(before_values(&rest[3..])) => {
                REPLACED
            }
            "INSERT" | "REPLACE" | "UPDATE" | "DELETE"
                if names(before_values(rest)) || !self.has_no_triggers(rest) =>
            {
                NOT_ROWS
            }
            // `SELECT` stands for the call of a function that writes.
            "LOAD" | "SELECT" | "WITH" => NOT_ROWS,
            "ALTER" if is_table(rest) => {
                let Some((altered, clauses)) = self.table(optional(&rest[1..])) else { return Ok(()) };
                if self.is_same_table(&altered, table) {
                    if ignores_errors {
                        return Err(IGNORED.to_owned());
                    }
                    let changed = split(clauses).flat_map(|it| converted_by(it, columns, self.is_strict));
                    let changed = Vec::from_iter(changed);
                    let is_converted = |column: &&&Column| {
                        changed.iter().any(|it| column.is_generated || is_same_column(&it.name, &column.name))
                    };
                    if let Some(column) = read.iter().find(is_converted) {
                        return Err(converted(&column.name));
                    }
                    return split(clauses).try_for_each(|clause| alter(clause, columns, read, stated));
                }
                if !(starts(clauses, &["EXCHANGE"]) || starts(clauses, &["CONVERT", "TABLE"]))
                    || !names(clauses)
                {
                    return Ok(());
                }
                REPLACED
            }
            _ => return Ok(()),
        };
        Err(lost.to_owned())
    }

    /// Returns whether the tokens after the verb name one table without triggers. Amazon RDS writes statements to
    /// the database `mysql`, which cannot have any.
    fn has_no_triggers(&self, tokens: &[Token]) -> bool {
        let Some((table, [])) = self.table(skip(before_values(tokens), &["INTO", "FROM"])) else {
            return false;
        };
        table.schema.as_deref() == Some("mysql")
            || self.without_triggers.iter().any(|other| self.is_same_table(other, &table))
    }

    fn names(&self, mut tokens: &[Token], table: &TableName) -> bool {
        while !tokens.is_empty() {
            match self.table(tokens) {
                Some((found, _)) if self.is_same_table(&found, table) => return true,
                Some((_, rest)) => tokens = rest,
                None => tokens = &tokens[1..],
            }
        }
        false
    }

    /// Parses `table` or `database.table`.
    fn table<'a>(&self, tokens: &'a [Token]) -> Option<(TableName, &'a [Token])> {
        let (database, table, rest) = match tokens {
            [database, Token::Period, table, rest @ ..] => (name(database)?, name(table)?, rest),
            [table, rest @ ..] => (self.database.as_str(), name(table)?, rest),
            [] => return None,
        };
        Some((TableName { schema: Some(database.to_owned()), name: table.to_owned() }, rest))
    }

    fn is_same_table(&self, one: &TableName, other: &TableName) -> bool {
        let schemas = one.schema.as_deref().zip(other.schema.as_deref());
        self.is_same(&one.name, &other.name) && schemas.is_some_and(|(one, other)| self.is_same(one, other))
    }

    fn is_same(&self, one: &str, other: &str) -> bool {
        one == other || (self.ignores_case && one.to_lowercase() == other.to_lowercase())
    }
}

/// Returns the columns to which a clause of `ALTER TABLE` may give other values, even if their types hold the old ones.
fn converted_by<'a>(
    clause: &[Token],
    columns: &'a [ColumnDefinition],
    is_strict: bool,
) -> Vec<&'a ColumnDefinition> {
    let column = |token: &Token| Some(&columns[position(columns, name(token)?)?]);
    let Some((verb, rest)) = clause.split_first() else { return Vec::new() };
    if is(verb, "ADD") && has(rest, &["PRIMARY", "KEY"]) {
        return rest.iter().filter_map(column).filter(|column| column.is_nullable && !is_strict).collect();
    }
    let definition = optional(skip(rest, &["COLUMN"]));
    let old = definition.first().and_then(column).filter(|_| is(verb, "MODIFY") || is(verb, "CHANGE"));
    Vec::from_iter(old.filter(|old| {
        let new =
            defined(&old.name, definition.get(if is(verb, "CHANGE") { 2 } else { 1 }..).unwrap_or_default());
        let is_generated = definition.windows(2).any(|pair| is(&pair[0], "AS") && pair[1] == Token::LParen);
        let loses_sign = ["UNSIGNED", "ZEROFILL"].iter().any(|word| has(definition, &[word]))
            && !old.type_name.contains("unsigned");
        is_generated
            || (new.is_auto_increment && !old.is_auto_increment)
            || (!is_strict && (loses_sign || (old.is_nullable && !new.is_nullable)))
    }))
}

/// Returns a column without its type, which is described later.
fn defined(name: &str, definition: &[Token]) -> ColumnDefinition {
    let is_auto_increment = has(definition, &["AUTO_INCREMENT"]) || has(definition, &["SERIAL"]);
    let is_required = is_auto_increment || has(definition, &["NOT", "NULL"]) || has(definition, &["PRIMARY"]);
    ColumnDefinition {
        name: name.to_owned(),
        is_nullable: !is_required,
        is_auto_increment,
        ..Default::default()
    }
}

/// Applies one clause of `ALTER TABLE`.
fn alter(
    clause: &[Token],
    columns: &mut Vec<ColumnDefinition>,
    read: &[&Column],
    stated: &mut StatedTypes,
) -> Result<(), String> {
    let Some((verb, rest)) = clause.split_first() else { return Ok(()) };
    let verb = verb.to_string().to_uppercase();
    let is_column = !rest.first().is_some_and(|word| NO_COLUMN.iter().any(|other| is(word, other)));
    let definition = optional(skip(rest, &["COLUMN"]));
    let is_conditional = definition.len() < skip(rest, &["COLUMN"]).len();
    let old = definition.first().and_then(name).unwrap_or_default();
    let is_known = position(columns, old).is_some();
    let (new, definition) = match verb.as_str() {
        "DROP" | "TRUNCATE" | "EXCHANGE" | "CONVERT" if starts(rest, &["PARTITION"]) => {
            return Err(TRUNCATED.to_owned());
        }
        "ADD" | "WITH" if starts(rest, &["SYSTEM", "VERSIONING"]) => return Err(VERSIONED.to_owned()),
        "DISCARD" | "IMPORT" => return Err(REPLACED.to_owned()),
        "CONVERT" => {
            let has_members = |type_name: &str| type_name.starts_with("enum") || type_name.starts_with("set");
            for column in
                columns.iter_mut().filter(|it| it.collation.is_some() && !has_members(&it.type_name))
            {
                column.type_name.clear();
            }
            return Ok(());
        }
        _ if !is_column || (is_conditional && is_known == (verb == "ADD")) => return Ok(()),
        "ADD" if definition.first() == Some(&Token::LParen) => {
            let list = split(definition.get(1..definition.len() - 1).unwrap_or_default());
            return list
                // An item begins with a name and not with another list, which limits the recursion.
                .filter(|one| optional(skip(one, &["COLUMN"])).first().and_then(name).is_some())
                .try_for_each(|one| alter(&[&clause[..1], one].concat(), columns, read, stated));
        }
        "ADD" | "MODIFY" => (Some(old), definition),
        "CHANGE" => (definition.get(1).and_then(name), definition.get(1..).unwrap_or_default()),
        "RENAME" if starts(rest, &["COLUMN"]) => (definition.get(2).and_then(name), &[][..]),
        "RENAME" => return Err(REPLACED.to_owned()),
        "DROP" => (None, definition),
        _ => return Ok(()),
    };
    let is_kept = new.is_some_and(|new| is_same_column(new, old));
    if is_known && !is_kept && read.iter().any(|column| is_same_column(&column.name, old)) {
        return Err(format!(
            "has lost its column `{old}`, which was dropped or renamed: declare the table without it, and restore \
             the job"
        ));
    }
    let earlier = position(columns, old);
    let type_name = match verb.as_str() {
        "RENAME" => earlier.map(|at| columns[at].type_name.clone()),
        _ => stated_type::parse(definition.get(1..).unwrap_or_default()),
    };
    stated.extend(new.map(str::to_owned).zip(type_name));
    let new = new.map(|new| match earlier.filter(|_| verb == "RENAME") {
        Some(at) => {
            ColumnDefinition { name: new.to_owned(), type_name: String::new(), ..columns[at].clone() }
        }
        None => defined(new, definition.get(1..).unwrap_or_default()),
    });
    columns.retain(|column| !is_same_column(&column.name, old));
    let at = match definition {
        [.., first] if is(first, "FIRST") => Some(0),
        [.., after, other] if is(after, "AFTER") => {
            name(other).and_then(|other| position(columns, other)).map(|at| at + 1)
        }
        _ => earlier.filter(|_| verb != "ADD"),
    };
    if let Some(new) = new {
        columns.insert(at.unwrap_or(columns.len()), new);
    }
    Ok(())
}

pub fn position(columns: &[ColumnDefinition], name: &str) -> Option<usize> {
    columns.iter().position(|column| is_same_column(&column.name, name))
}

fn is_same_column(one: &str, other: &str) -> bool {
    one == other || one.to_lowercase() == other.to_lowercase()
}

/// Splits at the commas outside parentheses.
fn split(tokens: &[Token]) -> impl Iterator<Item = &[Token]> {
    let mut depth = 0;
    tokens.split(move |token| {
        depth += i32::from(*token == Token::LParen) - i32::from(*token == Token::RParen);
        depth == 0 && matches!(token, Token::Comma | Token::SemiColon)
    })
}

/// Returns the part of a statement that names the tables it changes.
fn before_values(tokens: &[Token]) -> &[Token] {
    let ends = |token: &Token| {
        *token == Token::LParen
            || ["SELECT", "SET", "VALUES", "WHERE", "LIKE"].iter().any(|word| is(token, word))
    };
    &tokens[..tokens.iter().position(ends).unwrap_or(tokens.len())]
}

/// Skips `IF EXISTS` or `IF NOT EXISTS`.
fn optional(tokens: &[Token]) -> &[Token] {
    if starts(tokens, &["IF"]) { skip(tokens, &["IF", "NOT", "EXISTS"]) } else { tokens }
}

fn skip<'a>(tokens: &'a [Token], words: &[&str]) -> &'a [Token] {
    &tokens[tokens.iter().take_while(|token| words.iter().any(|word| is(token, word))).count()..]
}

fn starts(tokens: &[Token], words: &[&str]) -> bool {
    tokens.len() >= words.len() && tokens.iter().zip(words).all(|(token, word)| is(token, word))
}

fn has(tokens: &[Token], words: &[&str]) -> bool {
    (0..tokens.len()).any(|at| starts(&tokens[at..], words))
}

fn is(token: &Token, keyword: &str) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(keyword))
}

/// Double quotes enclose a name under `ANSI_QUOTES`.
fn name(token: &Token) -> Option<&str> {
    match token {
        Token::Word(word) => Some(&word.value),
        Token::DoubleQuotedString(text) => Some(text),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies a statement to `shop.t (a, b, c)`, of which `a` is read. A column that must be described has a `?`.
    fn after(sql: &str) -> String {
        let column = |name: &str| ColumnDefinition {
            name: name.to_owned(),
            type_name: "int".to_owned(),
            collation: (name == "c").then(|| "latin1_bin".to_owned()),
            ..ColumnDefinition::default()
        };
        let mut columns = ["a", "b", "c"].map(column).to_vec();
        let table = TableName { schema: Some("shop".to_owned()), name: "t".to_owned() };
        let shown = |column: &ColumnDefinition| {
            column.name.clone() + if column.type_name.is_empty() { "?" } else { "" }
        };
        let read = Column { name: "a".to_owned(), ..Column::default() };
        let mut statement = LoggedStatement::new(sql, "shop", false);
        let checksums = TableName { schema: Some("percona".to_owned()), name: "checksums".to_owned() };
        statement.without_triggers = vec![checksums, table.clone()];
        match statement.apply(&table, &mut columns, &[&read], &mut Vec::new()) {
            Ok(()) => Vec::from_iter(columns.iter().map(shown)).join(" "),
            Err(lost) => lost,
        }
    }

    #[test]
    fn columns_follow_alter_table() {
        for (sql, expected) in [
            (
                "/* x */ ALTER TABLE `shop`.`t` ADD d DECIMAL(5, 2) AFTER a, ADD COLUMN `key` INT FIRST",
                "key? a d? b c",
            ),
            ("alter table t add (d int, e enum('x,y'), index (d)), drop b", "a c d? e?"),
            ("ALTER TABLE t MODIFY A BIGINT COMMENT 'first' AFTER c, CHANGE b x INT", "x? c A?"),
            (
                "ALTER TABLE t RENAME COLUMN c TO d, RENAME INDEX i TO j, ADD UNIQUE (a), ALGORITHM = COPY",
                "a b d?",
            ),
            (
                "ALTER TABLE t ADD COLUMN IF NOT EXISTS b INT FIRST, MODIFY IF EXISTS z INT, DROP KEY a",
                "a b c",
            ),
            ("SET STATEMENT x = 1 FOR ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4", "a b c?"),
            ("ALTER TABLE other.t DROP a", "a b c"),
            ("ALTER TABLE t ADD (", "a b c"),
            ("ALTER TABLE t ADD ((d INT))", "a b c"),
            ("REPLACE INTO `percona`.`checksums` (db, tbl) SELECT COUNT(*) FROM t", "a b c"),
            ("INSERT INTO mysql.rds_heartbeat2 (id) VALUES (1)", "a b c"),
            ("DROP TEMPORARY TABLE t", "a b c"),
        ] {
            assert_eq!(after(sql), expected, "{sql}");
        }
    }

    #[test]
    fn a_statement_names_the_types_that_it_gives() {
        let table = TableName { schema: Some("shop".to_owned()), name: "t".to_owned() };
        for (clause, expected) in [
            (r#"MODIFY a ENUM('it''s ', "b,\\") NOT NULL"#, r"enum('it''s','b,\\')"),
            ("CHANGE b a INTEGER(11) UNSIGNED COMMENT 'x'", "int unsigned"),
            ("ADD COLUMN a BIGINT DEFAULT (CAST(b AS UNSIGNED))", "bigint"),
            ("ADD (a NUMERIC(5))", "decimal(5,0)"),
            ("MODIFY a DATETIME(0)", "datetime"),
            ("MODIFY a VARCHAR(3)", "varchar(3)"),
            ("MODIFY a SET(x'41')", ""),
        ] {
            let mut stated = Vec::new();
            let statement = LoggedStatement::new(&format!("ALTER TABLE t {clause}"), "shop", false);
            statement.apply(&table, &mut Vec::new(), &[], &mut stated).unwrap();
            let of_a = stated.into_iter().filter(|(name, _)| name == "a");
            assert_eq!(String::from_iter(of_a.map(|(_, type_name)| type_name)), expected, "{clause}");
        }
    }

    #[test]
    fn a_change_without_rows_is_reported() {
        for (sql, expected) in [
            ("TRUNCATE t", TRUNCATED),
            ("ALTER TABLE t DROP PARTITION p1", TRUNCATED),
            ("DROP TABLE IF EXISTS u, `t` /* generated by server */", REPLACED),
            ("rename /* gh-ost */ table shop.t to shop._t_del, shop._t_gho to shop.t", REPLACED),
            ("ALTER TABLE t RENAME TO u", REPLACED),
            ("ALTER TABLE u EXCHANGE PARTITION p WITH TABLE t", REPLACED),
            ("DROP DATABASE shop", REPLACED),
            ("UPDATE u JOIN t USING (a) SET b = 1", NOT_ROWS),
            ("INSERT INTO other.with_trigger VALUES (1)", NOT_ROWS),
            ("INSERT INTO heartbeat VALUES (1)", NOT_ROWS),
            ("REPLACE INTO checksums VALUES (1)", NOT_ROWS),
            ("DELETE FROM t", NOT_ROWS),
            ("DELETE FROM `shop`.`with_trigger`", NOT_ROWS),
            ("UPDATE mysql.db, shop.with_trigger SET b = 1", NOT_ROWS),
            ("SELECT `shop`.`f`(1)", NOT_ROWS),
            ("ALTER TABLE t CHANGE a z INT", "has lost its column `a`"),
        ] {
            assert!(after(sql).starts_with(expected), "{sql}: {}", after(sql));
        }
    }
}
