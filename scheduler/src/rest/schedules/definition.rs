//! A schedule's definition on its way in and out: strict parsing, and secrets that are masked in responses
//! and restored when a client sends them back.

use serde_json::{Map, Value, json};
use thalweg_graph::secret::{MASK, is_plain_secret, is_secret};

use crate::{
    access::Role,
    rest::error::ApiError,
    schedules::{Schedule, Target},
};

/// Builds the response to a body that has the wrong shape.
pub fn malformed(found: &str) -> ApiError {
    ApiError::bad_request("malformed-body", format!("the body is not as expected: {found}"))
}

/// Parses a schedule and rejects unknown fields. `Schedule` cannot use `deny_unknown_fields`, because its
/// stored form has to tolerate them.
pub fn parse(body: Map<String, Value>) -> Result<Schedule, ApiError> {
    let body = Value::Object(body);
    let schedule: Schedule =
        serde::Deserialize::deserialize(&body).map_err(|error| malformed(&error.to_string()))?;
    match unknown_field(&body, &json!(schedule)) {
        None => Ok(schedule),
        Some(name) => Err(malformed(&format!("a schedule has no field `{name}`"))),
    }
}

/// Returns a field that is in `sent` and was dropped on the way to `known`, at any depth.
fn unknown_field<'a>(sent: &'a Value, known: &Value) -> Option<&'a str> {
    match sent {
        Value::Object(fields) => fields.iter().find_map(|(name, sent)| match known.get(name) {
            Some(known) => unknown_field(sent, known),
            None => Some(name.as_str()),
        }),
        Value::Array(items) => (0..).zip(items).find_map(|(index, sent)| unknown_field(sent, &known[index])),
        _ => None,
    }
}

/// Returns the schedule as a caller with `role` may see it. Nobody sees secret options.
pub fn shown_to(role: Role, schedule: &Schedule) -> Schedule {
    let mut shown = schedule.clone();
    for (_, value) in shown.configuration.0.iter_mut().filter(|(name, _)| is_secret(name)) {
        MASK.clone_into(value);
    }
    if role < Role::Submit {
        // The script's table options may contain passwords.
        MASK.clone_into(&mut shown.script);
        mask_targets(&mut shown);
    }
    shown
}

/// Returns the schedule as it appears in a difference, which often ends up in the log of a build server.
pub fn shown_in_difference(schedule: &Schedule) -> Schedule {
    let mut shown = shown_to(Role::Submit, schedule);
    mask_targets(&mut shown);
    shown.script = without_secrets(&shown.script);
    shown
}

/// Masks the value in each `'name' = 'value'` of a script that gives a secret. It does not track which quotes
/// open a string, so an apostrophe in a comment cannot mislead it.
fn without_secrets(script: &str) -> String {
    let parts: Vec<&str> = script.split('\'').collect();
    let (mut shown, mut rest) = (Vec::new(), parts.as_slice());
    while let [part, after @ ..] = rest {
        let is_hidden = matches!(shown[..], [.., name, equals] if str::trim(equals) == "=" && is_plain_secret(name, part));
        shown.push(if is_hidden { MASK } else { *part });
        rest = after;
        // A doubled quote continues the value.
        while is_hidden && matches!(rest, ["", _, ..]) {
            rest = &rest[2..];
        }
    }
    shown.join("'")
}

fn mask_targets(schedule: &mut Schedule) {
    schedule.notify.iter_mut().for_each(|notify| notify.to = Target::masked(&notify.to));
}

/// Fills in a replacement's masked secrets, and its group if it has none, from the stored schedule. A schedule
/// can thus be fetched, edited and sent back.
pub fn inherit(schedule: &mut Schedule, stored: &Schedule) {
    for (name, value) in &mut schedule.configuration.0 {
        if let Some(kept) = stored.configuration.0.get(name).filter(|_| is_masked(name, value)) {
            value.clone_from(kept);
        }
    }
    schedule.group = schedule.group.take().or_else(|| stored.group.clone());
}

/// Fails if a secret option still has the mask for its value, which would be stored as the password.
pub fn refuse_masks(schedule: &Schedule) -> Result<(), ApiError> {
    let mut options = schedule.configuration.0.iter();
    let Some((option, _)) = options.find(|(name, value)| is_masked(name, value)) else { return Ok(()) };
    let text = format!("`{option}` is masked, and this cluster does not have its value: give the value");
    Err(ApiError::bad_request("masked-secret", text).in_field(format!("configuration[{option}]")))
}

fn is_masked(name: &str, value: &str) -> bool {
    value == MASK && is_secret(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_of_a_webhook_is_shown_only_to_who_may_change_it() {
        let notify = json!([{ "on": ["failure"], "to": "https://example.com/s3cret" }]);
        let schedule =
            serde_json::from_value(json!({ "name": "a", "script": "", "notify": notify })).unwrap();
        assert_eq!(shown_to(Role::Submit, &schedule), schedule);
        for shown in [shown_to(Role::Read, &schedule), shown_in_difference(&schedule)] {
            assert_eq!(shown.notify[0].to, "https://example.com/******");
        }
    }

    #[test]
    fn a_difference_masks_the_secrets_of_a_script() {
        for (script, expected) in [
            ("-- Ada's\n('password' = 'x', 'user' = 'y')", "-- Ada's\n('password' = '******', 'user' = 'y')"),
            ("SET 'a.token'\n=\n'x'", "SET 'a.token'\n=\n'******'"),
            ("('password'='''x''y''', 'a'='')", "('password'='******', 'a'='')"),
            ("('url' = 'jdbc:postgresql://db/a?password=x')", "('url' = '******')"),
            ("SELECT 'password', 'x'", "SELECT 'password', 'x'"),
        ] {
            let schedule = serde_json::from_value(json!({ "name": "a", "script": script })).unwrap();
            assert_eq!(shown_in_difference(&schedule).script, expected);
        }
    }
}
