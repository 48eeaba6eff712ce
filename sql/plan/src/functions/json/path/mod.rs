//! JSON paths in Flink's (Jayway) syntax, such as `[lax | strict] $.key['key'][0][1:3][*]..key[?(@.n > 1)]`.
//!
//! As in Flink, the default mode is strict. In lax mode, a missing value is an empty result instead of an
//! error. Lax mode does not unwrap arrays.

mod function;
mod operator;
mod step;
mod parse;

use self::step::{Document, Selector};
use super::{read::Child, value::Json};

/// A parsed JSON path.
#[derive(Debug)]
pub struct Path {
    /// Whether a missing value is an error.
    pub strict: bool,
    selector: Selector,
    /// The same way, if it is so simple that the reader can follow it.
    route: Option<Vec<Child>>,
}

/// The result of evaluating a path.
#[derive(Debug, Clone, PartialEq)]
pub enum PathResult<T> {
    /// A lax path found no value, or found `null`. The `ON EMPTY` clause applies.
    Empty,
    Value(T),
    /// A strict path found no value or `null`, or a function failed. The `ON ERROR` clause applies.
    Missing,
}

impl Path {
    /// Parses a path. Returns `None` if it is malformed.
    pub fn parse(text: &str) -> Option<Path> {
        let (strict, path) = match text.trim().split_once(' ') {
            Some((mode, path)) if mode.eq_ignore_ascii_case("strict") => (true, path),
            Some((mode, path)) if mode.eq_ignore_ascii_case("lax") => (false, path),
            _ => (true, text),
        };
        let selector = parse::selector(path.trim())?;
        Some(Path { strict, route: selector.route(), selector })
    }

    /// Evaluates the path on a document. Returns `None` if that is not JSON. A path that can match several
    /// values returns them as an array.
    pub fn evaluate<'a>(&self, text: &'a str) -> Option<PathResult<Json<'a>>> {
        let selected = match &self.route {
            Some(route) => Some(Json::parse_at(text, route)?),
            None => {
                let root = Json::parse_first(text)?;
                self.selector.evaluate(&root, Document { root: &root, strict: self.strict })
            }
        };
        Some(match selected {
            Some(Json::Null) => self.of_null(),
            Some(value) => PathResult::Value(value),
            None => PathResult::Missing,
        })
    }

    /// Like [`evaluate`](Self::evaluate), but writes the value into the empty `out`. If there is no value, `out`
    /// may hold anything.
    pub fn write(&self, text: &str, out: &mut String) -> Option<PathResult<()>> {
        if let Some(route) = &self.route {
            Json::write_at(text, route, out)?;
            return Some(if out == "null" { self.of_null() } else { PathResult::Value(()) });
        }
        Some(match self.evaluate(text)? {
            PathResult::Value(value) => {
                value.write(out);
                PathResult::Value(())
            }
            PathResult::Empty => PathResult::Empty,
            PathResult::Missing => PathResult::Missing,
        })
    }

    fn of_null<T>(&self) -> PathResult<T> {
        if self.strict { PathResult::Missing } else { PathResult::Empty }
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*, sample::select};

    use super::*;

    /// Documents with few names, so that many are duplicates. One piece may be inserted anywhere.
    fn documents() -> impl Strategy<Value = String> {
        let scalars = select(vec!["1", "-0.5e3", "true", "false", "null", "\"x\"", r#""\"\u00e9""#, " 2 "]);
        let values = scalars.prop_map(String::from).prop_recursive(4, 30, 4, |value| {
            let member = (select(vec!["a", "b", r"\u0061"]), value.clone());
            prop_oneof![
                vec(value, 0..4).prop_map(|items| format!("[{}]", items.join(","))),
                vec(member.prop_map(|(name, value)| format!(" \"{name}\" :{value}")), 0..4)
                    .prop_map(|members| format!("{{{}}}", members.join(","))),
            ]
        });
        (values, 0_usize..60, r#"()|[\[\]{}",: 0a\\]"#).prop_map(|(mut text, at, piece)| {
            text.insert_str(at.min(text.len()), &piece);
            text
        })
    }

    fn written(path: &Path, text: &str) -> Option<Result<String, PathResult<()>>> {
        let mut out = String::new();
        let result = path.write(text, &mut out)?;
        Some(if result == PathResult::Value(()) { Ok(out) } else { Err(result) })
    }

    fn assert_agrees(text: &str) {
        assert_eq!(Json::is_valid(text), Json::parse_first(text).is_some(), "{text}");
        for steps in ["", ".a", ".a.b", "['b'].a", "[0]", "[1].a", ".a[2]", "[0][0]"] {
            for mode in ["lax", "strict"] {
                let path = Path::parse(&format!("{mode} ${steps}")).unwrap();
                assert!(path.route.is_some(), "{steps}");
                let found = (path.evaluate(text), written(&path, text));
                let slow = Path { route: None, ..path };
                assert_eq!(found, (slow.evaluate(text), written(&slow, text)), "{mode} ${steps} in {text}");
            }
        }
    }

    #[test]
    fn a_route_has_the_same_nesting_limit() {
        for (depth, is_valid) in [(256, true), (257, false)] {
            let text = "[".repeat(depth) + &"]".repeat(depth);
            assert_eq!(Json::is_valid(&text), is_valid);
            assert_agrees(&text);
        }
    }

    proptest! {
        #[test]
        fn a_route_finds_what_the_tree_has(text in documents()) {
            assert_agrees(&text);
        }
    }
}
