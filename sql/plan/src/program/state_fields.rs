//! Decides whether a program can read the state that an earlier version has stored.
//!
//! A state type is described by one line for each value in it: `path: TYPE`, which may go on with ` NOT NULL`
//! and ` DEFAULT`. Paths look like `state`, `state.items`, `state.items[]` and `state.items[].price`. The type
//! of an enum is `ENUM(A, B)`. Checkpoints store these lines, which makes them part of their format.

use std::collections::{BTreeMap, BTreeSet};

struct Field<'a> {
    data_type: &'a str,
    is_nullable: bool,
    has_default: bool,
}

/// Returns why state with the `stored` fields cannot be read as the `planned` ones, if it cannot.
pub fn conflict(stored: &[String], planned: &[String]) -> Option<String> {
    let stored = parse(stored);
    parse(planned).into_iter().find_map(|(path, new)| match stored.get(path) {
        Some(old) if !holds(new.data_type, old.data_type) => {
            Some(format!("`{path}` was `{}` and is now `{}`", old.data_type, new.data_type))
        }
        Some(old) if old.is_nullable && !new.is_nullable => {
            Some(format!("`{path}` is no longer an `Option`"))
        }
        Some(_) => None,
        None if new.is_nullable || new.has_default => None,
        // The default of a new field covers all values within the field.
        None if path.rfind(['.', '[']).is_some_and(|end| !stored.contains_key(&path[..end])) => None,
        None => Some(format!("`{path}` is new, and is neither an `Option` nor marked `#[row(default)]`")),
    })
}

/// Names the fields that the state has lost and gained. A renamed field is among both, and loses its values.
pub fn changes(stored: &[String], planned: &[String]) -> Option<String> {
    let [stored, planned] = [stored, planned].map(|lines| parse(lines).into_keys().collect::<BTreeSet<_>>());
    let only_in = |one: &BTreeSet<&str>, other: &BTreeSet<&str>, what: &str| -> Vec<String> {
        let is_outermost =
            |path: &&&str| path.rfind(['.', '[']).is_none_or(|end| other.contains(&path[..end]));
        one.difference(other).filter(is_outermost).map(|path| format!("`{path}` {what}")).collect()
    };
    let changes =
        [only_in(&stored, &planned, "is dropped"), only_in(&planned, &stored, "starts with its default")];
    Some(changes.concat().join(", ")).filter(|text| !text.is_empty())
}

fn parse(lines: &[String]) -> BTreeMap<&str, Field<'_>> {
    let fields = lines.iter().filter_map(|line| line.rsplit_once(": ")).map(|(path, text)| {
        let without_default = text.trim_end_matches(" DEFAULT");
        let data_type = without_default.trim_end_matches(" NOT NULL");
        (
            path,
            Field {
                data_type,
                is_nullable: data_type == without_default,
                has_default: without_default != text,
            },
        )
    });
    fields.collect()
}

/// Returns whether every value of the type `old` is one of the type `new`.
fn holds(new: &str, old: &str) -> bool {
    const INTEGERS: [&str; 4] = ["TINYINT", "SMALLINT", "INT", "BIGINT"];
    let width = |name: &str| INTEGERS.iter().position(|integer| *integer == name);
    match (variants(new), variants(old)) {
        (Some(new), Some(old)) => old.iter().all(|variant| new.contains(variant)),
        _ => new == old || width(old).is_some() && width(new) > width(old),
    }
}

fn variants(data_type: &str) -> Option<Vec<&str>> {
    Some(data_type.strip_prefix("ENUM(")?.strip_suffix(')')?.split(", ").collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed_to(planned: &[&str]) -> Option<String> {
        let lines = |lines: &[&str]| {
            ["state: ROW NOT NULL"].iter().chain(lines).map(|line| (*line).to_owned()).collect::<Vec<_>>()
        };
        let stored =
            ["state.count: INT NOT NULL", "state.note: STRING", "state.step: ENUM(New, Paid) NOT NULL"];
        conflict(&lines(&stored), &lines(planned))
    }

    #[test]
    fn a_type_may_lose_fields_and_gain_those_with_defaults() {
        assert_eq!(changed_to(&[]), None);
        assert_eq!(changed_to(&["state.count: BIGINT", "state.step: ENUM(Lost, New, Paid) NOT NULL"]), None);
        let items = [
            "state.items: ARRAY NOT NULL DEFAULT",
            "state.items[]: ROW NOT NULL",
            "state.items[].id: INT NOT NULL",
        ];
        assert_eq!(changed_to(&items), None);
        assert_eq!(changed_to(&["state.last: DATE"]), None);
    }

    #[test]
    fn what_cannot_be_read_is_named() {
        let conflict = |line| changed_to(&[line]).unwrap();
        assert_eq!(
            conflict("state.count: SMALLINT NOT NULL"),
            "`state.count` was `INT` and is now `SMALLINT`"
        );
        assert_eq!(conflict("state.note: STRING NOT NULL DEFAULT"), "`state.note` is no longer an `Option`");
        assert!(conflict("state.step: ENUM(New) NOT NULL").contains("was `ENUM(New, Paid)`"));
        assert!(conflict("state.total: INT NOT NULL").starts_with("`state.total` is new"));
    }
}
