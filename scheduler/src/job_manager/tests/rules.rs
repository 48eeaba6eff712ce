//! Tests of the queues and access rules that change while a cluster runs.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use serde_json::{Value, json};
use thalweg_graph::{
    Options, RuntimeMode, VertexOutput,
    catalog::TABLE_AS_OPTION,
    checkpoint::Manifest,
    function::{Code, Function, Language, SqlFunction},
    options::{OWNER, OWNER_NO_USER_CODE, OWNER_PATHS, RECOVERY_PATH},
    table::TablePath,
};

use super::{
    dashboard::{Events, call},
    fakes::FakeWorker,
    rest_access::create_token,
    rest_bad_input::head,
    rest_paths::manifest,
    server::Server,
};
use crate::{
    DispatcherHandle, JobManagerConfig, Role,
    access::{Identity, groups::GroupMapping},
    rest::{route::Responder, routes::ROUTES},
    testing::{graph, query, sink},
};

#[derive(Debug)]
struct Directory;

#[async_trait]
impl GroupMapping for Directory {
    async fn groups_of(&self, user: &str) -> Result<Vec<String>, String> {
        match user {
            "ada" | "bob" => Ok(vec!["analysts".to_owned()]),
            "olga" => Ok(vec!["ops".to_owned()]),
            "remote" => Err("the directory is down".to_owned()),
            _ => Ok(Vec::new()),
        }
    }

    async fn lacks(&self, group: &str) -> bool {
        !["analysts", "ops"].contains(&group)
    }
}

struct Site {
    server: Server,
    tokens: BTreeMap<&'static str, String>,
}

impl Site {
    async fn start(options: &[(&str, &str)], rules: Value) -> Self {
        let options = options.iter().copied().collect();
        let config = JobManagerConfig { options, groups: Some(Arc::new(Directory)), ..Default::default() };
        let server = Server::start_with_config(config, Default::default(), Default::default()).await;
        let mut tokens = BTreeMap::from([("root", create_token(&server, "root", Role::Admin, None).await)]);
        for name in ["ada", "bob", "olga"] {
            tokens.insert(name, create_token(&server, name, Role::Submit, None).await);
        }
        let site = Self { server, tokens };
        assert_eq!(site.send("root", "put", "/rules", rules).await, (200, json!({})));
        site
    }

    async fn send(&self, user: &str, method: &str, path: &str, body: Value) -> (u16, Value) {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let headers =
            format!("authorization: Bearer {}\r\ncontent-length: {}\r\n", self.tokens[user], body.len());
        let request = format!("{}{headers}\r\n{body}", head(method, path));
        let (status, _, answer) = self.server.raw(request.as_bytes()).await.unwrap();
        (status, serde_json::from_slice(&answer).unwrap_or_default())
    }

    async fn get(&self, user: &str, path: &str) -> Value {
        self.send(user, "get", path, Value::Null).await.1
    }

    async fn upload(&self, user: &str, content: &str) -> Value {
        let field = "content-disposition: form-data; name=\"jarfile\"; filename=\"a.sql\"";
        let form = format!("--b\r\n{field}\r\n\r\n{content}\r\n--b--\r\n");
        let request = format!(
            "POST /jars/upload HTTP/1.1\r\nhost: test\r\nconnection: close\r\nauthorization: Bearer {}\r\n\
             content-type: multipart/form-data; boundary=b\r\ncontent-length: {}\r\n\r\n{form}",
            self.tokens[user],
            form.len()
        );
        serde_json::from_slice(&self.server.raw(request.as_bytes()).await.unwrap().2).unwrap()
    }

    fn as_user(&self, name: &str) -> DispatcherHandle {
        self.server.manager.dispatcher().on_behalf_of(&Identity::User { name: name.to_owned(), token: None })
    }
}

fn schedule() -> Value {
    json!({ "name": "nightly", "script": "insert", "cron": "0 0 29 2 *" })
}

#[tokio::test]
async fn no_route_shows_a_job_or_schedule_that_the_rules_hide() {
    let site = Site::start(&[], json!({ "view": " ops", "modify": "" })).await;
    let job = site.as_user("ada").submit(query(1)).await.unwrap();
    assert_eq!(site.send("ada", "post", "/schedules", schedule()).await.1["owner"], "ada");
    for route in ROUTES.iter().filter(|route| matches!(route.responder, Responder::Handler(_))) {
        let path = route.path.replace("{jobid}", &job.to_string()).replace("{schedule}", "nightly");
        if path != route.path || path.starts_with("/jobmanager/log") {
            let (status, refusal) =
                site.send("bob", route.method, &path.replace(['{', '}'], ""), Value::Null).await;
            assert_eq!((status, &refusal["code"]), (403, &json!("access-denied")), "{path}");
        }
    }
    assert_eq!(site.as_user("bob").cancel(job).await.unwrap_err().code(), "access-denied");
    assert_eq!(site.get("olga", &format!("/sql/jobs/{job}/result")).await["code"], "access-denied");
    site.as_user("olga").cancel(job).await.unwrap();
    site.as_user("ada").wait(job).await.unwrap();
    for (path, field) in [("/jobs", "jobs"), ("/schedules", "schedules"), ("/dashboard/history", "rows")] {
        for (user, count) in [("ada", 1), ("bob", 0), ("olga", 1), ("root", 1)] {
            assert_eq!(site.get(user, path).await[field].as_array().unwrap().len(), count, "{user} {path}");
        }
    }
    let keyed = json!({ "script": "insert", "idempotencyKey": "k" });
    assert_eq!(site.send("ada", "post", "/sql/jobs", keyed.clone()).await.0, 202);
    assert_eq!(site.send("bob", "post", "/sql/jobs", keyed).await.0, 409);
}

#[tokio::test]
async fn under_impersonation_only_owners_change_schedules_and_tables() {
    let site = Site::start(&[("security.impersonation.enabled", "true")], json!({})).await;
    assert_eq!(site.send("ada", "post", "/schedules", schedule()).await.0, 201);
    assert_eq!(site.send("bob", "put", "/schedules/nightly", schedule()).await.0, 403);
    assert_eq!(site.send("bob", "post", "/schedules/nightly/trigger", json!({})).await.0, 403);
    assert_eq!(site.send("ada", "post", "/schedules/nightly/trigger", json!({})).await.0, 202);

    let key = json!({ "database": "d" });
    for (user, version, status) in [("ada", 0, 200), ("bob", 1, 403), ("root", 1, 200), ("ada", 2, 200)] {
        let definition = json!({ "kind": "database", "comment": user, "options": {} });
        let change = json!({ "basedOn": version, "edits": [{ "key": key, "definition": definition }] });
        assert_eq!(site.send(user, "patch", "/catalogs/lake", change).await.0, status, "{user}");
    }
    assert_eq!(site.get("bob", "/catalogs/lake").await["owners"], json!([{ "key": key, "owner": "ada" }]));
    assert!(site.as_user("ada").owner_options().await.unwrap().0.contains_key(OWNER_NO_USER_CODE));

    let sql =
        Function::Sql(SqlFunction { parameters: Vec::new(), result: "INT".into(), expression: "1".into() });
    let code = Code { language: Language::Python, identifier: "m.f".into(), resources: Vec::new() };
    let python = Function::External { code, description: sql.description() };
    let operator = json!({ "kind": "table", "statement": "", "options": { "connector.type": "program" } });
    for (name, user, definition, status) in [
        ("a", "ada", json!({ "kind": "function", "function": sql }), 200),
        ("b", "ada", json!({ "kind": "function", "function": python }), 403),
        ("c", "ada", operator, 403),
        ("d", "root", json!({ "kind": "function", "function": python }), 200),
    ] {
        let catalog = site.get(user, "/catalogs/lake").await;
        let key = json!({ "database": "d", "name": name, "function": definition["kind"] == "function" });
        let change =
            json!({ "basedOn": catalog["version"], "edits": [{ "key": key, "definition": definition }] });
        assert_eq!(site.send(user, "patch", "/catalogs/lake", change).await.0, status, "{name}");
    }
}

#[tokio::test]
async fn a_group_gets_its_queue_and_limits_whatever_a_graph_says() {
    let analysts =
        json!({ "who": " analysts", "queues": ["adhoc"], "maxPriority": 1, "paths": ["/u/%user"] });
    let site = Site::start(&[], json!({ "queues": "adhoc; etl", "users": [analysts, { "who": "*" }] })).await;
    let ada = site.as_user("ada");
    let job = ada.submit(graph(1, &[1], &[], &[(OWNER_PATHS, "/")])).await.unwrap();
    let details = ada.job(job).await.unwrap();
    assert_eq!([&details.options.0["scheduler.queue"], &details.options.0[OWNER_PATHS]], ["adhoc", "/u/ada"]);
    for option in [("scheduler.queue", "etl"), ("scheduler.priority", "2")] {
        let refusal = ada.submit(graph(2, &[1], &[], &[option])).await.unwrap_err().to_string();
        assert!(refusal.contains(option.0) && refusal.contains("the rules"), "{refusal}");
    }
    for (user, why) in [("gone", "does not know `gone`"), ("remote", "the directory is down")] {
        let refusal = site.as_user(user).submit(query(3)).await.unwrap_err().to_string();
        assert!(refusal.contains(why), "{refusal}");
    }
}

#[tokio::test]
async fn the_run_of_an_owner_who_no_longer_exists_fails_and_says_why() {
    let site = Site::start(&[], json!({ "users": [{ "who": " analysts" }, { "who": "*" }] })).await;
    let dispatcher = site.server.manager.dispatcher();
    let schedule = serde_json::from_value(schedule()).unwrap();
    let by = site.as_user("gone").caller.unwrap();
    let create = crate::schedules::Command::Create {
        schedule,
        by,
        paused: false,
        at: crate::clock::Timestamp::wall(),
    };
    dispatcher.change_schedule(create).await.unwrap();
    assert_eq!(site.send("root", "post", "/schedules/nightly/trigger", json!({})).await.0, 202);
    let failure = async {
        loop {
            let record = dispatcher.schedule("nightly").await.unwrap();
            if let Some(failure) = record.runs.values().find_map(|run| run.failure.clone()) {
                return failure;
            }
        }
    };
    let failure = tokio::time::timeout(std::time::Duration::from_secs(60), failure).await.unwrap();
    assert!(failure.contains("does not know `gone`"), "{failure}");
    site.as_user("ada").submit(query(1)).await.unwrap();
}

#[tokio::test]
async fn queues_change_while_jobs_wait_in_them() {
    let site = Site::start(&[("scheduler.queues", "etl: jobs=1")], json!({})).await;
    let mut worker = FakeWorker::attach(&site.server.manager, "a", 4).await;
    let ada = site.as_user("ada");
    let submit = |job| ada.submit(graph(job, &[1], &[], &[("scheduler.queue", "etl")]));
    for job in 1..=3 {
        submit(job).await.unwrap();
    }
    let first = worker.deployed().await[0];
    site.send("root", "put", "/rules", json!({ "queues": "etl: jobs=2" })).await;
    assert_eq!(worker.deployed().await[0].job.0, 2);

    site.send("root", "put", "/rules", json!({ "queues": "" })).await;
    assert_eq!(submit(4).await.unwrap_err().code(), "unknown-queue");
    assert_eq!(site.get("ada", "/queues").await["queues"][1]["users"][0]["waitingJobs"], 1);
    worker.finish(first).await;
    assert_eq!(worker.deployed().await[0].job.0, 3);
}

#[tokio::test]
async fn invalid_rules_change_nothing() {
    let rules = json!({ "view": "ada" });
    let site = Site::start(&[], rules.clone()).await;
    for (invalid, why) in [
        (json!({ "queues": "a: share=60%; b: share=50%" }), "100%"),
        (json!({ "users": [{ "who": "*", "queues": ["etl"] }] }), "no queue `etl`"),
        (json!({ "users": [{ "who": "*", "paths": ["data"] }] }), "`data` is relative"),
        (json!({ "users": [{ "who": "*", "paths": ["/data/*"] }] }), "is a pattern"),
        (json!({ "users": [{ "who": "*", "paths": ["/a%3Ab/%user", "/%usr"] }] }), "`/%usr` has an unknown"),
        (json!({ "users": [{ "who": "*", "paths": ["/%username"] }] }), "unknown placeholder"),
        (json!({ "cancel": " opps" }), "no group `opps`"),
        (json!({ "view": "ada, bob" }), "is no ACL"),
        (json!({ "veiw": "" }), "veiw"),
    ] {
        let (status, refusal) = site.send("root", "put", "/rules", invalid).await;
        assert!(status == 400 && refusal.to_string().contains(why), "{refusal}");
        assert_eq!(site.get("root", "/rules").await, rules);
    }
}

#[tokio::test]
async fn users_do_not_share_the_feeds_of_the_page() {
    let site = Site::start(&[], json!({ "view": "" })).await;
    site.as_user("ada").submit(query(1)).await.unwrap();
    let mut feeds = Vec::new();
    for (user, count) in [("root", 1), ("ada", 1), ("bob", 0)] {
        let bearer = format!("Bearer {}", site.tokens[user]);
        let headers = [("authorization", bearer.as_str())];
        let answer = call(site.server.address, "GET /dashboard/events?watch=/dashboard/jobs", &headers).await;
        feeds.push((Events(answer.into_body(), String::new()), count));
    }
    for (events, count) in &mut feeds {
        assert_eq!(events.next().await.unwrap()["body"]["rows"].as_array().unwrap().len(), *count);
    }
}

#[tokio::test]
async fn a_savepoint_belongs_to_the_owner_of_its_job() {
    for (impersonates, rules) in [("true", json!({})), ("false", json!({ "modify": "" }))] {
        let site = Site::start(&[("security.impersonation.enabled", impersonates)], rules).await;
        let url = "file:///s/_metadata";
        let saved = Manifest { owner: Some("ada".to_owned()), ..manifest() };
        site.server.recorder.manifests.lock().insert(url.to_owned(), saved);
        let mut stream = graph(2, &[1], &[], &[(RECOVERY_PATH.name, url)]);
        stream.mode = RuntimeMode::Streaming;
        assert_eq!(site.as_user("bob").submit(stream.clone()).await.unwrap_err().code(), "access-denied");
        site.as_user("ada").submit(stream).await.unwrap();
        for (user, status) in [("bob", 403), ("ada", 200)] {
            let body = json!({ "savepoint-path": url });
            assert_eq!(site.send(user, "post", "/savepoint-disposal", body).await.0, status, "{user}");
        }
    }
}

#[tokio::test]
async fn impersonated_users_upload_only_scripts_and_remove_only_their_own() {
    let site = Site::start(&[("security.impersonation.enabled", "true")], json!({})).await;
    assert_eq!(site.upload("ada", "\x7fELF and a program").await["code"], "access-denied");
    let path = format!("/jars/{}", site.upload("ada", "insert").await["filename"].as_str().unwrap());
    for (user, status) in [("bob", 403), ("ada", 200)] {
        assert_eq!(site.send(user, "delete", &path, Value::Null).await.0, status, "{user}");
    }
}

#[tokio::test]
async fn neither_a_stored_script_nor_a_new_token_acts_as_the_cluster() {
    let site = Site::start(&[("security.impersonation.enabled", "true")], json!({})).await;
    let mut stored = Options::from_iter([(OWNER, "admin-token")]);
    site.as_user("ada").readmit_script(&mut stored).await.unwrap();
    assert_eq!(stored, Options::from_iter([(OWNER, "ada"), (OWNER_NO_USER_CODE, "true")]));
    let without_caller = DispatcherHandle { caller: None, ..site.as_user("ada") };
    assert_eq!(without_caller.readmit_script(&mut stored).await.unwrap_err().code(), "access-denied");
    let token = json!({ "role": "submit", "name": "admin-token" });
    assert_eq!(site.send("root", "post", "/tokens", token).await.0, 400);
}

#[tokio::test]
async fn only_a_modify_acl_refuses_jobs_that_write_to_the_objects_of_others() {
    for (rules, is_open) in
        [(json!({}), true), (json!({ "modify": " analysts" }), true), (json!({ "modify": "" }), false)]
    {
        let site = Site::start(&[("security.impersonation.enabled", "true")], rules).await;
        let database = json!({ "kind": "database", "comment": null, "options": {} });
        let table = json!({ "kind": "table", "statement": "", "options": {} });
        let change = json!({ "basedOn": 0, "edits": [
            { "key": { "database": "default" }, "definition": database },
            { "key": { "database": "b" }, "definition": database },
            { "key": { "database": "b", "name": "x" }, "definition": table },
        ] });
        assert_eq!(site.send("bob", "patch", "/catalogs/lake", change).await.0, 200);
        for (job, database, table, definition, is_accepted) in [
            (1, "b", "x", "null", is_open),
            (2, "b", "new", "{}", is_open),
            (3, "b", "temporary", "null", true),
            (4, "default", "new", "{}", true),
        ] {
            let mut target = sink();
            target.table.path =
                TablePath { catalog: "lake".into(), database: database.into(), table: table.into() };
            target.table.options.insert(TABLE_AS_OPTION.into(), definition.into());
            let mut insert = graph(job, &[1], &[], &[]);
            insert.vertices[0].output = VertexOutput::Sink(Box::new(target));
            let refusal = site.as_user("ada").submit(insert).await.err().map(|error| error.code());
            assert_eq!(refusal, (!is_accepted).then_some("access-denied"), "{database}.{table}");
        }
    }
}
