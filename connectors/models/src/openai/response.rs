//! Reads the body of a successful response, and checks that its answer is complete. An error is the reason
//! for which the request has failed.

use std::fmt::Display;

use serde::Deserialize;
use serde_json::Value;

use super::settings::Settings;

/// The output for one text.
#[derive(Clone)]
pub enum Output {
    /// The text was NULL, the model has declined, or an error was ignored.
    Missing,
    Text(String),
    Vector(Vec<f32>),
}

impl Output {
    pub fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    pub fn vector(&self) -> Option<&[f32]> {
        if let Self::Vector(vector) = self { Some(vector) } else { None }
    }
}

pub fn chat_completion(body: &[u8], settings: &Settings) -> Result<Output, String> {
    let response: Value = serde_json::from_slice(body).map_err(malformed)?;
    let choice = &response["choices"][0];
    let text = match &choice["message"]["content"] {
        Value::String(text) => Some(text.as_str()),
        Value::Null if choice["message"].is_object() => None,
        _ => return Err(malformed("it has no text in `choices[0].message.content`")),
    };
    match (choice["finish_reason"].as_str(), text) {
        (Some("length"), _) => cut_answer(text.unwrap_or_default(), settings),
        (Some(reason @ ("error" | "abort")), _) => {
            Err(format!("the server has not finished the answer: its `finish_reason` is `{reason}`"))
        }
        (Some("content_filter"), _) | (_, None) => {
            tracing::warn!(
                model = settings.name,
                "the server has refused or filtered an answer; its row gets NULL"
            );
            Ok(Output::Missing)
        }
        (_, Some(text)) => Ok(Output::Text(text.to_owned())),
    }
}

/// A script may set a limit to get only the first word. Any other cut loses data.
fn cut_answer(text: &str, settings: &Settings) -> Result<Output, String> {
    const CUT: &str =
        "the answer was cut at the limit of tokens; raise `max-tokens` or `max-completion-tokens`";
    let fields = &settings.fields;
    let has_limit = fields.contains_key("max_tokens") || fields.contains_key("max_completion_tokens");
    let is_usable = match fields.get("response_format") {
        Some(format) if format["type"] == "json_object" => {
            serde_json::from_slice::<Value>(text.as_bytes()).is_ok()
        }
        _ => has_limit && !text.is_empty(),
    };
    if !is_usable {
        return Err(CUT.to_owned());
    }
    tracing::warn!(model = settings.name, "{CUT}");
    Ok(Output::Text(text.to_owned()))
}

pub fn embeddings(body: &[u8], count: usize) -> Result<Vec<Output>, String> {
    #[derive(Deserialize)]
    struct List {
        data: Vec<Embedding>,
    }
    #[derive(Deserialize)]
    struct Embedding {
        /// A server may leave out index 0, or all indexes of a list that is in order.
        index: Option<usize>,
        embedding: Vec<f32>,
    }
    let List { mut data } = serde_json::from_slice(body).map_err(malformed)?;
    data.sort_by_key(|item| item.index);
    let is_in_order = data.iter().all(|item| item.index.is_none())
        || data.iter().map(|item| item.index.unwrap_or(0)).eq(0..count);
    if data.len() != count || !is_in_order {
        return Err(malformed(format!("it does not have one embedding for each of the {count} texts")));
    }
    Ok(data.into_iter().map(|item| Output::Vector(item.embedding)).collect())
}

fn malformed(why: impl Display) -> String {
    format!("the response is not in OpenAI's format: {why}")
}
