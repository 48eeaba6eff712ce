//! What all write commands share: their write concern, and the errors within their successful replies.

use bson::{Bson, Document, doc};
use mongodb::options::Acknowledgment;

use crate::{
    collection::Collection,
    error::{DUPLICATE_KEY, Failure, FailureClass},
};

/// Returns the URI's write concern. Its `w` defaults to `majority`, because a checkpoint counts on rows that
/// survive a crash or an election.
pub fn write_concern(collection: &Collection) -> Document {
    let given = collection.options.uri.parsed.write_concern.clone().unwrap_or_default();
    let mut concern = match given.w {
        Some(Acknowledgment::Nodes(nodes)) => doc! { "w": i64::from(nodes) },
        Some(Acknowledgment::Custom(tag)) => doc! { "w": tag },
        _ => doc! { "w": "majority" },
    };
    concern.extend(given.journal.map(|journal| ("j".to_owned(), journal.into())));
    concern
        .extend(given.w_timeout.map(|timeout| ("wtimeout".to_owned(), (timeout.as_millis() as i64).into())));
    concern
}

/// A failure that a reply reports.
pub struct WriteFailure {
    pub failure: Failure,
    /// The position of the failed statement in its command, if only that one has failed.
    pub statement: Option<usize>,
}

/// Returns the first failure in a reply. `may_exist` accepts inserts whose `_id` is taken.
pub fn first_failure(reply: &Document, may_exist: bool) -> Option<WriteFailure> {
    let errors = reply.get_array("writeErrors").into_iter().flatten().filter_map(Bson::as_document);
    let mut errors = errors.filter(|error| !(may_exist && is_duplicate_id(error)));
    let error = errors.next().or_else(|| reply.get_document("writeConcernError").ok())?;
    let code = error.get_i32("code").unwrap_or_default();
    let mut failure = Failure::of_server(code, error.get_str("errmsg").unwrap_or_default());
    if let Some(name) = error.get("errInfo").and_then(invalid_field) {
        failure.reason = format!("{} in field `{name}`", failure.reason);
    }
    let statement = error.get_i32("index").ok().filter(|_| failure.class == FailureClass::Refused);
    Some(WriteFailure { failure, statement: statement.map(|index| index as usize) })
}

fn is_duplicate_id(error: &Document) -> bool {
    error.get_i32("code").is_ok_and(|code| code == DUPLICATE_KEY)
        && error.get_document("keyPattern").is_ok_and(|index| index.keys().eq(["_id"]))
}

/// Finds the first field that the details of a failed `$jsonSchema` validation name.
fn invalid_field(details: &Bson) -> Option<&str> {
    match details {
        Bson::Array(parts) => parts.iter().find_map(invalid_field),
        Bson::Document(details) => (details.get_str("propertyName").ok())
            .or_else(|| details.get_array("missingProperties").ok()?.first()?.as_str())
            .or_else(|| details.values().find_map(invalid_field)),
        _ => None,
    }
}
