//! Tests the `/catalogs` routes. The fake planner admits every definition.

use http::Method;
use serde_json::{Value, json};

use super::server::Server;

async fn change(server: &Server, based_on: u64, key: &str, definition: Value) -> (u16, Value) {
    let edit = json!({ "key": { "database": "d" }, "definition": definition });
    let body = json!({ "basedOn": based_on, "edits": [edit], "idempotencyKey": key });
    server.json(Method::PATCH, "/catalogs/lake", body.to_string()).await
}

#[tokio::test]
async fn a_change_applies_once_and_only_to_its_version() {
    let server = Server::start().await;
    let database = json!({ "kind": "database", "comment": "sales", "options": {} });
    assert_eq!(server.get("/catalogs/lake").await.1, json!({ "version": 0, "objects": [] }));
    assert_eq!(change(&server, 0, "create", database.clone()).await.0, 200);
    let (status, refusal) = change(&server, 0, "rival", database.clone()).await;
    assert_eq!((status, &refusal["code"]), (409, &json!("catalog-outdated")));

    assert_eq!(server.get("/catalogs/lake?known=1").await.1, json!({ "version": 1 }));
    assert_eq!(server.get("/catalogs/lake?known=0").await.1["objects"][0]["definition"], database);
    let listed = json!([{ "name": "lake", "version": 1, "objects": 1 }, { "name": "thalweg", "version": 0, "objects": 0 }]);
    assert_eq!(server.get("/catalogs").await.1["catalogs"], listed);

    // The first client never got its response, and asks again after the database was dropped.
    assert_eq!(change(&server, 1, "drop", Value::Null).await.0, 200);
    assert_eq!(change(&server, 0, "create", database).await.0, 200);
    assert_eq!(server.get("/catalogs/lake").await.1, json!({ "version": 2, "objects": [] }));
}
