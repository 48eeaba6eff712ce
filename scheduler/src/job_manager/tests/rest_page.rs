//! Checks `docs/operations/rest.md` and the OpenAPI document against the route table.

use std::{collections::BTreeSet, env, fs};

use super::server::Server;
use crate::{
    rest::{
        route::{Responder, Route},
        routes::ROUTES,
    },
    testing::in_crate,
};

const START: &str = "| Operation | Description |\n| --- | --- |\n";

fn served() -> BTreeSet<String> {
    ROUTES.iter().map(|route| format!("{} {}", route.method.to_uppercase(), route.path)).collect()
}

/// To regenerate the table, run `THALWEG_UPDATE_DOCS=1 cargo test --workspace rest_page`.
#[test]
fn the_page_lists_every_operation_and_no_other() {
    let path = in_crate("../docs/operations/rest.md");
    let page = fs::read_to_string(&path).unwrap();
    let (head, _) = page.split_once(START).expect("the page has the table's head");
    let rows: String = ROUTES.iter().map(row).collect();
    let current = format!("{head}{START}{rows}");
    if env::var_os("THALWEG_UPDATE_DOCS").is_some() {
        fs::write(&path, current).unwrap();
    } else {
        assert!(page == current, "rest.md is out of date: set THALWEG_UPDATE_DOCS=1 and run this test");
    }
}

fn row(route: &Route) -> String {
    let description = match route.responder {
        Responder::Handler(_) => route.summary.to_owned(),
        Responder::Unsupported(why) => format!("Unsupported (501): {why}."),
    };
    format!("| `{} {}` | {description} |\n", route.method.to_uppercase(), route.path)
}

#[tokio::test]
async fn the_description_lists_every_operation_and_no_other() {
    let server = Server::start().await;
    let (_, description) = server.get("/v1/openapi.json").await;
    let paths = description["paths"].as_object().unwrap();
    let mut described = BTreeSet::new();
    for (path, operations) in paths {
        for (method, operation) in operations.as_object().unwrap() {
            described.insert(format!("{} {path}", method.to_uppercase()));
            assert!(operation["summary"].as_str().is_some_and(|text| text.ends_with('.')), "{method} {path}");
        }
    }
    assert_eq!(described, served());
}

#[tokio::test]
async fn unsupported_operations_name_an_alternative() {
    let server = Server::start().await;
    for route in ROUTES.iter() {
        let Responder::Unsupported(why) = route.responder else { continue };
        let path = route.path.replace(['{', '}'], "");
        let (status, response) = server.json(route.method.to_uppercase().parse().unwrap(), &path, "").await;
        assert_eq!((status, &response["code"]), (501, &"unsupported".into()), "{path}");
        let text = response["errors"][0].as_str().unwrap();
        assert!(text.contains(route.path) && text.contains(why), "{text}");
    }
}
