//! Runs statements for Flight calls, and connects their operations to tickets.

use std::sync::Arc;

use arrow_flight::{FlightData, FlightEndpoint, FlightInfo, Ticket};
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use tokio::sync::mpsc;
use uuid::Uuid;

use super::{connection::Connection, results, status::malformed};
use crate::{
    error::{Result, internal},
    operation::{Kind, Operation, Outcome},
    runner::{JobPolicy, Request},
    session::{InUse, Session},
    threads,
};

/// Messages that are ready before the client takes them.
const MESSAGES_AHEAD: usize = 2;

pub fn request(text: String) -> Request {
    Request { text, jobs: JobPolicy::AwaitBounded, can_ingest: true, ..Request::default() }
}

/// Waits for an operation's outcome. If the client cancels its call first, the statement is cancelled.
pub async fn outcome(operation: &Operation) -> Result<Outcome> {
    let canceling = operation.cancel_on_drop();
    let outcome = operation.outcome().await;
    canceling.disarm();
    outcome
}

/// Runs a statement whose rows nobody wants.
pub async fn run(session: &Arc<Session>, request: Request) -> Result<Outcome> {
    let operation = session.execute(request, None)?;
    let outcome = outcome(&operation).await;
    operation.close().await;
    outcome
}

/// Runs a statement, and returns the number of rows that it has written. That is never -1 for "unknown",
/// because Arrow's JDBC driver would then run the statement again as a query.
pub async fn update(session: &Arc<Session>, request: Request) -> Result<u64> {
    Ok(match run(session, request).await?.kind {
        Kind::Insert { rows_written, .. } => rows_written,
        Kind::Done | Kind::Listing | Kind::Query { .. } => 0,
    })
}

/// Waits for an operation's outcome, and says how to fetch its rows.
pub async fn flight_info(session: &Session, operation: &Operation, keeps_views: bool) -> Result<FlightInfo> {
    let Outcome { kind, schema } = outcome(operation).await?;
    let ticket = Ticket::new([session.handle.into_bytes(), operation.handle.into_bytes()].concat());
    let info = FlightInfo::new().with_endpoint(FlightEndpoint::new().with_ticket(ticket)).with_ordered(true);
    match kind {
        // Only the rows show whether they are updates, and so have the column `op`.
        Kind::Query { is_streaming: true, .. } => Ok(info),
        _ => info.try_with_schema(&results::sent_schema(&schema, keeps_views)).map_err(internal),
    }
}

pub fn operation_of(connection: &Connection, ticket: &Ticket) -> Result<(InUse, Arc<Operation>)> {
    let ([session, operation], []) = ticket.ticket.as_chunks() else {
        return Err(malformed("the ticket is not from this server"));
    };
    let session = connection.session_of_ticket(Uuid::from_bytes(*session))?;
    let operation = session.operation(Uuid::from_bytes(*operation))?;
    Ok((session, operation))
}

/// Returns an operation's rows. The operation is closed when they end, or when the client leaves.
pub async fn rows(
    session: InUse,
    operation: Arc<Operation>,
    keeps_views: bool,
) -> Result<BoxStream<'static, Result<FlightData>>> {
    let (Outcome { schema, .. }, chunks) = (operation.outcome().await?, operation.chunks()?);
    let (client, mut messages) = mpsc::channel(MESSAGES_AHEAD);
    let sender = client.clone();
    let sending = threads::run(async move {
        tokio::select! {
            sent = results::send(chunks, &schema, keeps_views, &sender) => sent,
            () = sender.closed() => Ok(()),
        }
    });
    threads::spawn(async move {
        if let Err(error) = sending.await {
            // This fails only if the client has left.
            let _ = client.send(Err(error)).await;
        }
        operation.close().await;
        drop(session);
    });
    Ok(stream::poll_fn(move |context| messages.poll_recv(context)).boxed())
}
