//! The provider `openai`: chat completions and embeddings from any server that has OpenAI's API.

mod settings;
mod rate_limit;
mod response;
mod client;

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, ListArray, RecordBatch, StringViewArray},
    compute::cast,
    datatypes::{DataType, Float32Type, SchemaRef},
};
use async_trait::async_trait;
use thalweg_connector_core::{
    error::{Error, Result},
    hosts::{AllowedHosts, Credentials},
    lookup::KeyedSource,
};
use thalweg_graph::table::TableDescriptor;
use tokio::{
    sync::{Mutex, Semaphore},
    task::{JoinError, JoinSet},
};
use tracing::Instrument as _;

pub use self::settings::OPTIONS;
use self::{
    client::Client,
    response::Output,
    settings::{EndpointKind, Settings},
};

/// Checks a model's options and columns.
pub fn validate(hosts: &AllowedHosts, model: &TableDescriptor) -> Result<()> {
    hosts.check_url(&Settings::of(model)?.endpoint, Credentials::Script)
}

/// One subtask's access to the server.
pub struct OpenAiModel {
    client: Arc<Client>,
    permits: Arc<Semaphore>,
    /// Held while a batch starts its requests. Batches that shared the permits would all finish late.
    submission: Mutex<()>,
}

impl OpenAiModel {
    /// Connects to nothing yet. The model's secrets must be decrypted.
    pub fn open(hosts: &AllowedHosts, model: &TableDescriptor) -> Result<Self> {
        let settings = Settings::of(model)?;
        hosts.check_url(&settings.endpoint, Credentials::Script)?;
        let permits = Arc::new(Semaphore::new(settings.concurrency));
        Ok(Self { client: Arc::new(Client::new(settings)?), permits, submission: Mutex::default() })
    }

    /// Returns the output for each text, and NULL for NULL. Dropping the future ends its requests.
    pub async fn predict(&self, texts: &ArrayRef) -> Result<ArrayRef> {
        let texts = cast(texts, &DataType::Utf8View).map_err(|error| Error::Rows(error.into()))?;
        let given = texts.as_string_view().iter().enumerate();
        let given = given.filter_map(|(row, text)| Some((row, text?)));
        // A server may refuse a whole request for one empty text.
        let (empty, given): (Vec<_>, Vec<_>) = given.partition(|(_, text)| text.is_empty());
        let texts_per_request = self.client.settings.texts_per_request;
        let mut outputs = vec![Output::Missing; texts.len()];
        let mut keep = |ended: Result<Result<Vec<(usize, Output)>>, JoinError>| -> Result<()> {
            let found = ended.map_err(|error| Error::Internal(error.to_string()))??;
            found.into_iter().for_each(|(row, output)| outputs[row] = output);
            Ok(())
        };
        let (submission, mut requests) = (self.submission.lock().await, JoinSet::new());
        for part in given.chunks(texts_per_request).chain(empty.chunks(texts_per_request)) {
            let permit = Arc::clone(&self.permits).acquire_owned().await;
            std::iter::from_fn(|| requests.try_join_next()).try_for_each(&mut keep)?;
            let (rows, texts): (Vec<_>, Vec<_>) =
                part.iter().map(|(row, text)| (*row, (*text).to_owned())).unzip();
            let client = Arc::clone(&self.client);
            let request = async move {
                let _permit = permit;
                Ok(rows.into_iter().zip(client.request_with_retries(&texts).await?).collect())
            };
            requests.spawn(request.in_current_span());
        }
        drop(submission);
        while let Some(ended) = requests.join_next().await {
            keep(ended)?;
        }
        Ok(match self.client.settings.endpoint_kind {
            EndpointKind::Chat => Arc::new(StringViewArray::from_iter(outputs.iter().map(Output::text))),
            EndpointKind::Embeddings => {
                let vectors = outputs.iter().map(|output| Some(output.vector()?.iter().copied().map(Some)));
                Arc::new(ListArray::from_iter_primitive::<Float32Type, _, _>(vectors))
            }
        })
    }
}

/// The model as the table of a lookup join, whose key is the text.
pub struct OpenAiLookup {
    pub model: OpenAiModel,
    /// The names of the input columns.
    pub inputs: Vec<String>,
    /// The columns that the join reads.
    pub columns: SchemaRef,
}

#[async_trait]
impl KeyedSource for OpenAiLookup {
    async fn rows_of(&self, keys: &[ArrayRef]) -> Result<Vec<RecordBatch>> {
        let outputs = self.model.predict(&keys[0]).await?;
        let columns = self.columns.fields().iter().map(|field| {
            cast(if self.inputs.contains(field.name()) { &keys[0] } else { &outputs }, field.data_type())
        });
        let rows = columns
            .collect::<Result<_, _>>()
            .and_then(|columns| RecordBatch::try_new(self.columns.clone(), columns));
        Ok(vec![rows.map_err(|error| Error::Rows(error.into()))?])
    }
}
