//! The reservations of a resource, in the two formats that Mesos has for them.

use serde_json::{Value, json};

use crate::wire::Fields as _;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reservation {
    pub role: String,
    pub is_dynamic: bool,
    pub principal: Option<String>,
    labels: Vec<(String, Option<String>)>,
}

/// How reservations are written.
#[derive(Clone, Copy, PartialEq)]
pub enum Format {
    /// `role` and `reservation`, for frameworks without RESERVATION_REFINEMENT
    Old,
    Refined,
    /// Both, as the operator API has it
    Endpoint,
}

impl Reservation {
    /// Reads a resource's reservations in either format.
    pub fn read(resource: &Value) -> Vec<Self> {
        let read = |info: &Value, role: &str, is_dynamic| {
            let text = |value: &Value| value.as_str().map(str::to_owned);
            let labels = info["labels"]["labels"].items().iter();
            let mut labels: Vec<_> =
                labels.map(|l| (l["key"].text().to_owned(), text(&l["value"]))).collect();
            labels.sort();
            Self { role: role.to_owned(), is_dynamic, principal: text(&info["principal"]), labels }
        };
        match (resource["reservations"].items(), resource["role"].as_str()) {
            ([], None | Some("*")) => Vec::new(),
            ([], Some(role)) => vec![read(&resource["reservation"], role, resource.has("reservation"))],
            (all, _) => {
                all.iter().map(|one| read(one, one["role"].text(), one["type"] == "DYNAMIC")).collect()
            }
        }
    }

    /// Adds reservations to a `Resource` message.
    pub fn write(all: &[Self], format: Format, resource: &mut Value) {
        if format != Format::Refined && all.len() <= 1 {
            resource["role"] = json!(all.first().map_or("*", |only| &only.role));
            if let Some(only) = all.first().filter(|only| only.is_dynamic) {
                resource["reservation"] = only.owner();
            }
        }
        if format != Format::Old && !all.is_empty() {
            let write = |one: &Self| {
                let mut info = one.owner();
                info["type"] = json!(if one.is_dynamic { "DYNAMIC" } else { "STATIC" });
                info["role"] = json!(one.role);
                info
            };
            resource["reservations"] = all.iter().map(write).collect();
        }
    }

    fn owner(&self) -> Value {
        let labels: Vec<_> = self.labels.iter().map(|(k, v)| json!({"key": k, "value": v})).collect();
        let labels = (!labels.is_empty()).then(|| json!({"labels": labels}));
        json!({"principal": self.principal, "labels": labels})
    }
}
