//! Refuses text that the database's character set cannot hold. Oracle would replace its characters silently.

use std::collections::BTreeSet;

use super::{encode::Binds, error::permanent, thread::Session};
use crate::{driver::DriverResult, schema::Mapped};

/// So many characters fit a `VARCHAR2` bind in any character set.
const CHARACTERS_MAX: usize = 500;

/// Has the server return each character that the session has not sent before, and compares the two.
pub fn check(session: &mut Session, mapped: &Mapped, binds: &Binds<'_>) -> DriverResult<()> {
    let Binds::Text(values) = binds else { return Ok(()) };
    let characters = values.iter().flatten().filter(|text| !text.is_ascii()).flat_map(|text| text.chars());
    let is_new = |character: &char| !character.is_ascii() && !session.known_characters.contains(character);
    let new = Vec::from_iter(characters.filter(is_new).collect::<BTreeSet<_>>());
    for sent in new.chunks(CHARACTERS_MAX) {
        let returned = session.texts("SELECT :1 FROM dual", &[&String::from_iter(sent)])?.concat();
        let mut returned = returned.iter().flatten().flat_map(|text| text.chars());
        if let Some(lost) = sent.iter().find(|character| returned.next() != Some(**character)) {
            return Err(permanent(format!(
                "column `{}` has the character `{lost}` (U+{:04X}), which the database's character set lacks: \
                 replace the character in the query, or use a database in AL32UTF8",
                mapped.field.name(),
                u32::from(*lost)
            )));
        }
        session.known_characters.extend(sent);
    }
    Ok(())
}
