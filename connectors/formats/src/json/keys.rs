//! Finds the field that a JSON key names.

use arrow::datatypes::Fields;
use datafusion::common::HashMap;

/// No more keys are remembered, as some objects have data for keys.
const KNOWN_KEYS_MAX: usize = 1024;

/// The field that a key names.
#[derive(Debug, Clone, Copy)]
pub enum Named {
    Exactly(usize),
    /// The key differs in case. It yields to an exact key in the same object.
    InOtherCase(usize),
    /// The field is declared, but not read.
    Nothing,
    /// No field is declared with this name.
    Unknown,
}

/// The names of one row type's fields.
pub struct Keys {
    /// The fields' names, and the other keys that were looked up.
    known: HashMap<String, Named>,
    lower_case: HashMap<String, Named>,
    /// The last key at each position of an object. Most objects repeat them, which saves the lookup.
    recent: Vec<(String, Named)>,
}

impl Keys {
    /// Indexes the fields that are `read`. The name of another `declared` field matches none of them, so that
    /// a column's values do not depend on which other columns a query reads.
    pub fn new(read: &Fields, declared: &Fields) -> Self {
        let mut exact: HashMap<_, _> =
            declared.iter().map(|field| (field.name().clone(), Named::Nothing)).collect();
        exact.extend(
            read.iter().enumerate().map(|(index, field)| (field.name().clone(), Named::Exactly(index))),
        );
        let lower_case = declared.iter().rev().map(|field| match exact[field.name()] {
            Named::Exactly(index) => (field.name().to_lowercase(), Named::InOtherCase(index)),
            _ => (field.name().to_lowercase(), Named::Nothing),
        });
        Self { lower_case: lower_case.collect(), known: exact, recent: Vec::new() }
    }

    /// Looks up the key at `position` of an object. An object's keys must be looked up in order.
    pub fn find(&mut self, position: usize, key: &str) -> Named {
        match self.recent.get(position) {
            Some((recent, named)) if recent == key => return *named,
            Some(_) => {}
            None => self.recent.push((String::new(), Named::Nothing)),
        }
        let found = self.look_up(key);
        let (recent, named) = &mut self.recent[position];
        key.clone_into(recent);
        *named = found;
        found
    }

    /// Looks up a key wherever it stands.
    pub fn look_up(&mut self, key: &str) -> Named {
        self.known.get(key).copied().unwrap_or_else(|| self.find_in_other_case(key))
    }

    fn find_in_other_case(&mut self, key: &str) -> Named {
        let found = self.lower_case.get(&key.to_lowercase()).copied().unwrap_or(Named::Unknown);
        if self.known.len() < KNOWN_KEYS_MAX {
            self.known.insert(key.to_owned(), found);
        }
        found
    }
}
