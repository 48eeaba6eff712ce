//! The options of an `openai` model. Those up to `retry-fallback-strategy` are Flink's.

use std::time::Duration;

use arrow::datatypes::DataType;
use reqwest::Url;
use serde_json::{Map, Value, json};
use thalweg_connector_core::{
    error::{Error, Result},
    options::{
        OptionSpec, TableOptions,
        ValueType::{self, Number, OneOf, Text},
        option, refused,
    },
};
use thalweg_graph::{secret::masked_urls, table::TableDescriptor};
use thalweg_plan::model::{CONCURRENCY, TIMEOUT};

use crate::predictor::declared_columns;

const NO_TOKENIZER: &str = "Thalweg does not count tokens; shorten the text with `LEFT`";
const PASSED_ON: &str = "Passed on. `stop` is a comma-separated list. Default: the server's";

pub const OPTIONS: &[OptionSpec] = &[
    option("endpoint", Text, "The full URL, ending in `/chat/completions` or `/embeddings`. Required"),
    option("api-key", Text, "Sent as a bearer token"),
    option("model", Text, "The server's name for the model. Required"),
    option("system-prompt", Text, "The system message of each chat. Default: `You are a helpful assistant.`"),
    option("temperature", Text, PASSED_ON),
    option("top-p", Text, PASSED_ON),
    option("presence-penalty", Text, PASSED_ON),
    option("stop", Text, PASSED_ON),
    option("max-tokens", Number, PASSED_ON),
    option("seed", Number, PASSED_ON),
    option("n", OneOf(&["1"]), "The number of answers for a row"),
    option("response-format", OneOf(&["text", "json_object"]), PASSED_ON),
    option("dimension", Number, PASSED_ON),
    refused("max-context-size", NO_TOKENIZER),
    refused("context-overflow-action", NO_TOKENIZER),
    option(
        "error-handling-strategy",
        OneOf(&["RETRY", "FAILOVER", "IGNORE"]),
        "After a failed request, `FAILOVER` fails the task, and `IGNORE` gives NULL where Flink drops the \
         row. Default: `RETRY`",
    ),
    option("retry-num", Number, "The most retries of a request. Default: 100"),
    option(
        "retry-fallback-strategy",
        OneOf(&["FAILOVER", "IGNORE"]),
        "It applies after the last retry, and to failures that are not retried. Default: `FAILOVER`",
    ),
    option("max-completion-tokens", Number, PASSED_ON),
    option("requests-per-minute", Number, "Per worker, including retries. Default: no limit"),
    option("request-timeout", ValueType::Duration, "For one response. Default: 1 min"),
    option(
        "batch-size",
        Number,
        "Texts per embedding request, up to 2048. Default: 32, or 1 if errors are ignored",
    ),
    option(
        TIMEOUT,
        ValueType::Duration,
        "For a request with its retries, without waits for the rate limit. Default: 3 min",
    ),
    option(CONCURRENCY, Number, "Open requests per subtask, up to 2048. Default: 10"),
];

/// The limit of OpenAI's API for the texts in one request. It serves for the open requests too.
const COUNT_MAX: u64 = 2048;
/// Longer times would overflow a deadline.
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3600);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum EndpointKind {
    Chat,
    Embeddings,
}

/// A model's options, with their defaults.
pub struct Settings {
    /// The model's name in the catalog.
    pub name: String,
    pub endpoint: Url,
    pub endpoint_kind: EndpointKind,
    pub api_key: Option<String>,
    pub system_prompt: String,
    /// The fields of each request's body, besides the texts.
    pub fields: Map<String, Value>,
    pub texts_per_request: usize,
    pub concurrency: usize,
    pub requests_per_minute: Option<u64>,
    pub request_timeout: Duration,
    pub timeout: Duration,
    pub retries: u64,
    /// Whether a request that has failed for good gives NULL.
    pub ignores_errors: bool,
}

impl Settings {
    pub fn of(model: &TableDescriptor) -> Result<Self> {
        let given = TableOptions(&model.options);
        let (endpoint, endpoint_kind) = endpoint(required(model, "endpoint")?)?;
        check_columns(model, endpoint_kind)?;
        let is =
            |name: &str, word: &str| given.text(name).is_some_and(|text| text.eq_ignore_ascii_case(word));
        let retries = !is("error-handling-strategy", "FAILOVER") && !is("error-handling-strategy", "IGNORE");
        let ignores_errors =
            is(if retries { "retry-fallback-strategy" } else { "error-handling-strategy" }, "IGNORE");
        let count = |name: &str, default: u64| match given.value(name).unwrap_or(default) {
            count @ 1..=COUNT_MAX => Ok(count as usize),
            count => Err(Error::InvalidOption(format!(
                "option `{name}` cannot be `{count}`: expected 1 to {COUNT_MAX}"
            ))),
        };
        let time = |name: &str, seconds: u64| match given.value(name).unwrap_or(Duration::from_secs(seconds))
        {
            time if !time.is_zero() && time <= TIMEOUT_MAX => Ok(time),
            _ => Err(Error::InvalidOption(format!(
                "option `{name}` must be longer than zero, and at most a day"
            ))),
        };
        // The server refuses a whole request for one bad text, and the others would be ignored with it.
        let batch_size = count("batch-size", if ignores_errors { 1 } else { 32 })?;
        Ok(Self {
            name: model.path.to_string(),
            endpoint,
            endpoint_kind,
            api_key: given.text("api-key").map(str::to_owned),
            system_prompt: given.text("system-prompt").unwrap_or("You are a helpful assistant.").to_owned(),
            fields: fields(model, endpoint_kind)?,
            texts_per_request: if endpoint_kind == EndpointKind::Chat { 1 } else { batch_size },
            concurrency: count(CONCURRENCY, 10)?,
            requests_per_minute: given.value("requests-per-minute").filter(|rate| *rate > 0),
            request_timeout: time("request-timeout", 60)?,
            timeout: time(TIMEOUT, 180)?,
            retries: if retries { given.value("retry-num").unwrap_or(100) } else { 0 },
            ignores_errors,
        })
    }
}

fn required<'a>(model: &'a TableDescriptor, name: &str) -> Result<&'a str> {
    let missing = || Error::InvalidOption(format!("model `{}` needs the option `{name}`", model.path));
    model.options.get(name).map(String::as_str).ok_or_else(missing)
}

fn endpoint(text: &str) -> Result<(Url, EndpointKind)> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    match url {
        Some(url) if url.path().trim_end_matches('/').ends_with("/chat/completions") => {
            Ok((url, EndpointKind::Chat))
        }
        Some(url) if url.path().trim_end_matches('/').ends_with("/embeddings") => {
            Ok((url, EndpointKind::Embeddings))
        }
        _ => Err(Error::InvalidOption(format!(
            "option `endpoint` cannot be `{}`: expected an HTTP or HTTPS URL that ends with \
             `/chat/completions` or `/embeddings`",
            masked_urls(text)
        ))),
    }
}

fn check_columns(model: &TableDescriptor, endpoint_kind: EndpointKind) -> Result<()> {
    let (inputs, outputs) = declared_columns(model)?;
    let fits = match (&inputs.fields()[..], &outputs.fields()[..]) {
        ([input], [output]) if input.data_type().is_string() => match output.data_type() {
            DataType::List(element) => {
                endpoint_kind == EndpointKind::Embeddings && element.data_type().is_floating()
            }
            other => endpoint_kind == EndpointKind::Chat && other.is_string(),
        },
        _ => false,
    };
    let output = if endpoint_kind == EndpointKind::Chat { "answer STRING" } else { "embedding ARRAY<FLOAT>" };
    let message =
        || format!("model `{}` needs columns like INPUT (text STRING) OUTPUT ({output})", model.path);
    if fits { Ok(()) } else { Err(Error::Invalid(message())) }
}

fn fields(model: &TableDescriptor, endpoint_kind: EndpointKind) -> Result<Map<String, Value>> {
    let given = TableOptions(&model.options);
    let integer = |name: &str| given.value::<u64>(name).map(Value::from);
    let decimal = |name: &str| {
        let invalid =
            |text| Error::InvalidOption(format!("option `{name}` cannot be `{text}`: expected a number"));
        let parse =
            |text| given.value::<f64>(name).filter(|number| number.is_finite()).ok_or_else(|| invalid(text));
        given.text(name).map(|text| parse(text).map(Value::from)).transpose()
    };
    let optional = match endpoint_kind {
        EndpointKind::Chat => vec![
            ("temperature", decimal("temperature")?),
            ("top_p", decimal("top-p")?),
            ("presence_penalty", decimal("presence-penalty")?),
            ("stop", given.text("stop").map(|text| text.split(',').collect())),
            ("max_tokens", integer("max-tokens")),
            ("max_completion_tokens", integer("max-completion-tokens")),
            ("seed", integer("seed")),
            (
                "response_format",
                given.text("response-format").map(|kind| json!({ "type": kind.to_lowercase() })),
            ),
        ],
        EndpointKind::Embeddings => {
            vec![("encoding_format", Some(json!("float"))), ("dimensions", integer("dimension"))]
        }
    };
    let all = [("model", Some(json!(required(model, "model")?)))].into_iter().chain(optional);
    Ok(all.filter_map(|(name, value)| Some((name.to_owned(), value?))).collect())
}
