//! The methods of Flight's gRPC service, which unpack the commands and actions of Flight SQL.

use std::sync::Arc;

use arrow_flight::{
    Action, ActionType, CancelFlightInfoRequest, CancelFlightInfoResult, CancelStatus, Criteria, Empty,
    FlightData, FlightDescriptor, FlightInfo, HandshakeRequest, HandshakeResponse, PollInfo, PutResult,
    SchemaResult, Ticket,
    decode::FlightRecordBatchStream,
    error::FlightError,
    flight_service_server::FlightService,
    sql::{
        ActionClosePreparedStatementRequest, ActionCreatePreparedStatementRequest, Any, Command,
        DoPutPreparedStatementResult, DoPutUpdateResult, ProstMessageExt,
    },
};
use async_trait::async_trait;
use bytes::Bytes;
use futures::{
    StreamExt as _, TryStreamExt as _, future,
    stream::{self, BoxStream},
};
use prost::Message;
use tonic::{Request, Response, Status, Streaming};

use super::{
    catalog,
    connection::Connection,
    ingest::{ingest, restore},
    prepared, session_options, statements,
    status::{self, malformed, unsupported},
};
use crate::{
    error::{Error, Result},
    operation::{Kind, Operation, Outcome},
    session::{InUse, Session},
    threads,
};

const ACTIONS: [(&str, &str); 6] = [
    ("CreatePreparedStatement", "Prepares a statement, whose parameters are written `?`."),
    ("ClosePreparedStatement", "Frees a prepared statement."),
    ("CancelFlightInfo", "Cancels a query and its job."),
    ("SetSessionOptions", "Sets options, the current `catalog` or the current `schema`."),
    ("GetSessionOptions", "Returns the session's options."),
    ("CloseSession", "Closes the session and cancels its queries."),
];

type Reply<T> = std::result::Result<Response<T>, Status>;
type Messages<T> = BoxStream<'static, std::result::Result<T, Status>>;

/// Serves one call.
pub struct Service {
    pub connection: Connection,
    pub keeps_views: bool,
}

#[async_trait]
impl FlightService for Service {
    type HandshakeStream = Messages<HandshakeResponse>;
    type ListFlightsStream = Messages<FlightInfo>;
    type DoGetStream = Messages<FlightData>;
    type DoPutStream = Messages<PutResult>;
    type DoExchangeStream = Messages<FlightData>;
    type DoActionStream = Messages<arrow_flight::Result>;
    type ListActionsStream = Messages<ActionType>;

    /// The middleware has checked the token. A client that gave it as a password now learns to send it as such.
    async fn handshake(&self, request: Request<Streaming<HandshakeRequest>>) -> Reply<Self::HandshakeStream> {
        let mut response = Response::new(stream::iter([Ok(HandshakeResponse::default())]).boxed());
        if let Some(bearer) = request.metadata().get("authorization") {
            response.metadata_mut().insert("authorization", bearer.clone());
        }
        Ok(response)
    }

    async fn get_flight_info(&self, request: Request<FlightDescriptor>) -> Reply<FlightInfo> {
        let descriptor = request.into_inner();
        reply(self.start(&descriptor).await.map(|info| info.with_descriptor(descriptor)))
    }

    async fn do_get(&self, request: Request<Ticket>) -> Reply<Self::DoGetStream> {
        let (session, operation) =
            statements::operation_of(&self.connection, request.get_ref()).map_err(status::of)?;
        let rows = statements::rows(session, operation, self.keeps_views).await;
        reply(rows.map(|rows| rows.map_err(status::of).boxed()))
    }

    async fn do_put(&self, request: Request<Streaming<FlightData>>) -> Reply<Self::DoPutStream> {
        let session = self.connection.session().map_err(status::of)?;
        // Within the response's stream, so that a client that cancels its call cancels the statement.
        let putting = threads::run_while_awaited(put(session, request.into_inner()));
        let result = stream::once(putting).map_ok(|result| PutResult { app_metadata: result.into() });
        Ok(Response::new(result.map_err(status::of).boxed()))
    }

    async fn do_action(&self, request: Request<Action>) -> Reply<Self::DoActionStream> {
        let result = self.act(request.into_inner()).await;
        reply(result.map(|result| stream::iter(result.map(arrow_flight::Result::new).map(Ok)).boxed()))
    }

    async fn list_actions(&self, _: Request<Empty>) -> Reply<Self::ListActionsStream> {
        let actions =
            ACTIONS.map(|(name, text)| ActionType { r#type: name.into(), description: text.into() });
        Ok(Response::new(stream::iter(actions).map(Ok).boxed()))
    }

    async fn list_flights(&self, _: Request<Criteria>) -> Reply<Self::ListFlightsStream> {
        reply(Err(unsupported("`ListFlights`")))
    }

    async fn poll_flight_info(&self, _: Request<FlightDescriptor>) -> Reply<PollInfo> {
        reply(Err(unsupported("`PollFlightInfo`")))
    }

    async fn get_schema(&self, request: Request<FlightDescriptor>) -> Reply<SchemaResult> {
        reply(self.schema(request.get_ref()).await.map(|schema| SchemaResult { schema }))
    }

    async fn do_exchange(&self, _: Request<Streaming<FlightData>>) -> Reply<Self::DoExchangeStream> {
        reply(Err(unsupported("`DoExchange`")))
    }
}

impl Service {
    async fn start(&self, descriptor: &FlightDescriptor) -> Result<FlightInfo> {
        let (command, session) = (command(descriptor)?, self.connection.session()?);
        let operation = match command {
            Command::CommandStatementQuery(query) => {
                session.execute(statements::request(query.query), None)?
            }
            Command::CommandPreparedStatementQuery(query) => {
                execute_prepared(&session, &query.prepared_statement_handle)?
            }
            other => {
                let asked = Arc::clone(&session);
                session.start(None, |_| {
                    Box::pin(async move {
                        let rows = catalog::metadata(asked.rehearsal().await?, other).await?;
                        Ok((Outcome { kind: Kind::Listing, schema: rows.schema() }, vec![rows]))
                    })
                })?
            }
        };
        statements::flight_info(&session, &operation, self.keeps_views).await
    }

    async fn schema(&self, descriptor: &FlightDescriptor) -> Result<Bytes> {
        let (command, session) = (command(descriptor)?, self.connection.session()?);
        let text = match command {
            Command::CommandStatementQuery(query) => query.query,
            Command::CommandPreparedStatementQuery(query) => {
                prepared::find(&session, &query.prepared_statement_handle)?.template.text.clone()
            }
            _ => return Ok(self.start(descriptor).await?.schema),
        };
        let statement = prepared::create(Arc::clone(&session), text, self.keeps_views).await?;
        prepared::close(&session, &statement.prepared_statement_handle);
        Ok(statement.dataset_schema)
    }

    /// Returns the action's encoded result, if it has one.
    async fn act(&self, Action { r#type: name, body }: Action) -> Result<Option<Vec<u8>>> {
        if name == "CancelFlightInfo" {
            let info = CancelFlightInfoRequest::decode(body).map_err(malformed)?.info.unwrap_or_default();
            let ticket = info.endpoint.into_iter().find_map(|endpoint| endpoint.ticket).unwrap_or_default();
            let (_session, operation) = statements::operation_of(&self.connection, &ticket)?;
            operation.cancel().await;
            let has_finished = operation.outcome().await.is_ok();
            let status = if has_finished { CancelStatus::NotCancellable } else { CancelStatus::Cancelled };
            return Ok(Some(CancelFlightInfoResult::new(status).encode_to_vec()));
        }
        let session = self.connection.session()?;
        Ok(match name.as_str() {
            "CreatePreparedStatement" => {
                let ActionCreatePreparedStatementRequest { query, .. } = unpacked(body)?;
                Some(
                    prepared::create(Arc::clone(&session), query, self.keeps_views)
                        .await?
                        .as_any()
                        .encode_to_vec(),
                )
            }
            "ClosePreparedStatement" => {
                let ActionClosePreparedStatementRequest { prepared_statement_handle } = unpacked(body)?;
                prepared::close(&session, &prepared_statement_handle);
                None
            }
            "SetSessionOptions" => {
                session_options::set(&session, Message::decode(body).map_err(malformed)?).await?;
                // An empty list of errors.
                Some(Vec::new())
            }
            "GetSessionOptions" => Some(session_options::get(&session).encode_to_vec()),
            "CloseSession" => {
                session.closed.cancel();
                self.connection.forget_session();
                Some(session_options::CLOSED.encode_to_vec())
            }
            other => return Err(unsupported(format!("the action `{other:.64}`"))),
        })
    }
}

fn execute_prepared(session: &Arc<Session>, handle: &Bytes) -> Result<Arc<Operation>> {
    let statement = prepared::find(session, handle)?;
    let bound = statement.bound.lock().clone();
    let mut requests = bound.requests(&statement.template)?;
    match (requests.next(), requests.len()) {
        (Some(only), 0) => session.execute(only, None),
        _ => Err(Error::bad_request(
            "sql-invalid",
            "a query takes one row of parameters, but several are bound",
        )),
    }
}

/// Runs the command in the first message with the rows in all, and returns its encoded result.
async fn put(session: InUse, mut messages: Streaming<FlightData>) -> Result<Vec<u8>> {
    let Some(first) = messages.message().await.map_err(malformed)? else {
        if let Some(dropped) = session.take_dropped().await {
            restore(&session, &dropped).await?;
        }
        let text = "the client has sent no table name, mode or columns, as ADBC does for a frame without rows: \
                    pass an empty batch to `adbc_ingest`, such as `pyarrow.RecordBatch.from_pandas(frame)`";
        return Err(Error::bad_request("malformed-body", text));
    };
    let command =
        command(first.flight_descriptor.as_ref().ok_or_else(|| malformed("it has no descriptor"))?)?;
    let messages = stream::iter([Ok(first)]).chain(messages).map_err(FlightError::from);
    let with_rows = messages.try_filter(|data| future::ready(!data.data_header.is_empty()));
    let rows = FlightRecordBatchStream::new_from_flight_data(with_rows);
    let mut count = 0;
    match command {
        Command::CommandStatementUpdate(update) => {
            count = statements::update(&session, statements::request(update.query)).await?;
        }
        Command::CommandStatementIngest(command) => count = ingest(&session, command, rows).await?,
        Command::CommandPreparedStatementUpdate(update) => {
            let statement = prepared::find(&session, &update.prepared_statement_handle)?;
            let bound = statement.bind(&session, rows).await?;
            for request in bound.requests(&statement.template)? {
                count += statements::update(&session, request).await?;
            }
        }
        Command::CommandPreparedStatementQuery(query) => {
            prepared::find(&session, &query.prepared_statement_handle)?.bind(&session, rows).await?;
            let prepared_statement_handle = Some(query.prepared_statement_handle);
            return Ok(DoPutPreparedStatementResult { prepared_statement_handle }.encode_to_vec());
        }
        other => return Err(unsupported(format!("`DoPut` of `{}`", other.type_url()))),
    }
    Ok(DoPutUpdateResult { record_count: count as i64 }.encode_to_vec())
}

fn command(descriptor: &FlightDescriptor) -> Result<Command> {
    Any::decode(descriptor.cmd.clone()).map_err(malformed)?.try_into().map_err(malformed)
}

fn unpacked<M: ProstMessageExt>(body: Bytes) -> Result<M> {
    let message = Any::decode(body).map_err(malformed)?.unpack().map_err(malformed)?;
    message.ok_or_else(|| malformed(format!("expected `{}`", M::type_url())))
}

fn reply<T>(result: Result<T>) -> Reply<T> {
    result.map(Response::new).map_err(status::of)
}
