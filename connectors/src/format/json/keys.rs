//! Finds the field that a JSON key names.

use std::collections::HashMap;

use arrow::datatypes::Fields;

/// The field that a key names.
#[derive(Debug, Clone, Copy)]
pub enum Named {
    Exactly(usize),
    /// The key differs in case. It yields to an exact key in the same object.
    InOtherCase(usize),
    Nothing,
}

/// The names of one row type's fields.
pub struct Keys {
    exact: HashMap<String, Named>,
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
        Self { lower_case: lower_case.collect(), exact, recent: Vec::new() }
    }

    /// Looks up the key at `position` of an object. An object's keys must be looked up in order.
    pub fn find(&mut self, position: usize, key: &str) -> Named {
        match self.recent.get(position) {
            Some((recent, named)) if recent == key => return *named,
            Some(_) => {}
            None => self.recent.push((String::new(), Named::Nothing)),
        }
        let found = self.exact.get(key).or_else(|| self.lower_case.get(&key.to_lowercase()));
        let (recent, named) = &mut self.recent[position];
        key.clone_into(recent);
        *named = found.copied().unwrap_or(Named::Nothing);
        *named
    }
}
