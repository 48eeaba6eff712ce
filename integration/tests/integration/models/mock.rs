//! A server on loopback for the two operations of OpenAI's API that models use.
//!
//! It follows version 2.3.0 of OpenAI's OpenAPI document. A request may only have fields of
//! `CreateChatCompletionRequest` or `CreateEmbeddingRequest`, with their types, and each response has the
//! fields that the document requires.

use std::{collections::VecDeque, sync::Arc, time::Instant};

use axum::{
    Json, Router,
    extract::State,
    http::{HeaderMap, StatusCode, Uri},
    response::{IntoResponse as _, Response},
    routing::post,
};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{net::TcpListener, sync::watch};

pub const KEY: &str = "sk-never-shown";

/// What the server does instead of answering the next request.
pub enum Fault {
    Status { status: u16, code: &'static str, retry_after: Option<&'static str> },
    Silence,
    Garbage,
    Body(Value),
}

pub struct Mock {
    pub url: String,
    /// The body and the arrival of each request.
    pub requests: Mutex<Vec<(Value, Instant)>>,
    pub faults: Mutex<VecDeque<Fault>>,
    /// Requests wait while this is set.
    pub is_paused: watch::Sender<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(dead_code, reason = "deserializing checks the names and the types")]
struct ChatRequest {
    model: String,
    messages: Vec<Message>,
    temperature: Option<f64>,
    top_p: Option<f64>,
    presence_penalty: Option<f64>,
    stop: Option<Vec<String>>,
    max_tokens: Option<u64>,
    seed: Option<i64>,
    response_format: Option<ResponseFormat>,
}

#[derive(Deserialize)]
#[serde(tag = "role", content = "content", rename_all = "lowercase", deny_unknown_fields)]
enum Message {
    System(String),
    User(String),
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum ResponseFormat {
    Text,
    JsonObject,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EmbeddingRequest {
    model: String,
    input: Vec<String>,
    encoding_format: String,
    dimensions: Option<usize>,
}

impl Mock {
    pub async fn start() -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/v1", listener.local_addr().unwrap());
        let (requests, faults, is_paused) = Default::default();
        let mock = Arc::new(Self { url, requests, faults, is_paused });
        let routes =
            Router::new().route("/v1/chat/completions", post(serve)).route("/v1/embeddings", post(serve));
        tokio::spawn(axum::serve(listener, routes.with_state(Arc::clone(&mock))).into_future());
        mock
    }

    /// Returns the requests so far, and forgets them.
    pub fn take(&self) -> Vec<(Value, Instant)> {
        std::mem::take(&mut self.requests.lock())
    }
}

async fn serve(
    State(mock): State<Arc<Mock>>,
    uri: Uri,
    headers: HeaderMap,
    Json(body): Json<Value>,
) -> Response {
    mock.requests.lock().push((body.clone(), Instant::now()));
    mock.is_paused.subscribe().wait_for(|is_paused| !is_paused).await.unwrap();
    let given = headers.get("authorization").map_or("", |value| value.to_str().unwrap());
    if given != format!("Bearer {KEY}") {
        return error(401, "invalid_api_key", &format!("Incorrect API key provided: {given}"));
    }
    let fault = mock.faults.lock().pop_front();
    let answer = match fault {
        Some(Fault::Status { status, code, retry_after }) => {
            let mut response = error(status, code, code);
            response
                .headers_mut()
                .extend(retry_after.map(|wait| (axum::http::header::RETRY_AFTER, wait.parse().unwrap())));
            return response;
        }
        Some(Fault::Silence) => std::future::pending().await,
        Some(Fault::Garbage) => return "<html>".into_response(),
        Some(Fault::Body(body)) => Ok(body),
        None if body["input"].as_array().is_some_and(|texts| texts.contains(&json!(""))) => {
            return error(400, "invalid_request", "an input is empty");
        }
        None if uri.path().ends_with("/embeddings") => serde_json::from_value(body).map(embeddings),
        None => serde_json::from_value(body).map(chat_completion),
    };
    answer.map_or_else(
        |why| error(400, "invalid_request", &why.to_string()),
        |answer| Json(answer).into_response(),
    )
}

/// Answers with the system message, followed by the user's in upper case.
fn chat_completion(request: ChatRequest) -> Value {
    let text = |message: &Message| match message {
        Message::System(text) => text.clone(),
        Message::User(text) => text.to_uppercase(),
    };
    let content = String::from_iter(request.messages.iter().map(text));
    let message = json!({ "role": "assistant", "content": content, "refusal": null });
    let choice = json!({ "index": 0, "message": message, "finish_reason": "stop", "logprobs": null });
    let model = request.model;
    json!({ "id": "1", "object": "chat.completion", "created": 1, "model": model, "choices": [choice] })
}

/// Each element is the length of the text. The list is reversed, because only `index` tells what belongs to
/// what.
fn embeddings(request: EmbeddingRequest) -> Value {
    assert_eq!(request.encoding_format, "float");
    let item = |(index, text): (usize, &String)| {
        let embedding = vec![text.len() as f32; request.dimensions.unwrap_or(1)];
        json!({ "object": "embedding", "index": index, "embedding": embedding })
    };
    let data: Vec<Value> = request.input.iter().enumerate().rev().map(item).collect();
    let usage = json!({ "prompt_tokens": 1, "total_tokens": 1 });
    json!({ "object": "list", "model": request.model, "data": data, "usage": usage })
}

fn error(status: u16, code: &str, message: &str) -> Response {
    let error = json!({ "message": message, "type": "invalid_request_error", "param": null, "code": code });
    (StatusCode::from_u16(status).unwrap(), Json(json!({ "error": error }))).into_response()
}
