//! Lays one part of a manifest over another, much as `kubectl patch` does.

use serde_json::Value;

/// Merges `top` into `base`. Objects are merged field by field, and `null` removes a field. Lists are joined,
/// and an item replaces an earlier one with its name or mount path.
pub fn overlay(base: &mut Value, top: Value) {
    match (base, top) {
        (Value::Object(base), Value::Object(top)) => {
            for (name, value) in top {
                match value {
                    Value::Null => _ = base.remove(&name),
                    value => overlay(base.entry(name).or_insert(Value::Null), value),
                }
            }
        }
        (Value::Array(base), Value::Array(top)) => {
            base.retain(|earlier| !top.iter().any(|item| identity(item) == identity(earlier)));
            base.extend(top);
        }
        (base, top) => *base = top,
    }
}

fn identity(item: &Value) -> &Value {
    item.get("mountPath").or(item.get("name")).unwrap_or(item)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_merge_and_named_items_replace() {
        let mut base = json!({
            "context": { "user": 1, "group": 1, "root": false },
            "env": [{ "name": "A", "value": "a" }, { "name": "B", "value": "b" }],
            "mounts": [{ "name": "v", "mountPath": "/a" }, { "name": "v", "mountPath": "/b" }],
        });
        let top = json!({
            "context": { "user": 2, "group": null },
            "env": [{ "name": "A", "valueFrom": {} }],
            "mounts": [{ "name": "w", "mountPath": "/b" }],
        });
        overlay(&mut base, top);
        let merged = json!({
            "context": { "user": 2, "root": false },
            "env": [{ "name": "B", "value": "b" }, { "name": "A", "valueFrom": {} }],
            "mounts": [{ "name": "v", "mountPath": "/a" }, { "name": "w", "mountPath": "/b" }],
        });
        assert_eq!(base, merged);
    }
}
