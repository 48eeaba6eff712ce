//! An event-driven application: matches the orders and payments in Kafka, lets an order expire that is not paid in
//! time, and looks each customer up in PostgreSQL. Every order gets exactly one outcome, whatever fails.
//!
//! `-P kafka=HOST:PORT -P postgres='host=HOST user=USER dbname=DATABASE'`

use std::{sync::Arc, time::Duration};

use anyhow::Result;
use thalweg::stream::{AsyncOptions, Either, Env, KeyedContext, KeyedProcess, Row, Timer, Timestamp};
use tokio::sync::Mutex;
use tokio_postgres::{Client, NoTls};

const TIME_TO_PAY: Duration = Duration::from_secs(60);

#[derive(Clone, PartialEq, Row)]
struct Order {
    id: i64,
    customer: i64,
    placed: Timestamp,
}

#[derive(Row)]
struct Payment {
    order_id: i64,
    paid: Timestamp,
}

#[derive(Clone, Row)]
enum Status {
    Paid,
    Expired,
}

#[derive(Row)]
struct Outcome {
    id: i64,
    customer: String,
    status: Status,
}

#[derive(Default, PartialEq, Row)]
struct Pending {
    order: Option<Order>,
    /// A payment may overtake its order.
    paid: Option<Timestamp>,
}

#[derive(Clone)]
struct MatchPayments;

type Matching<'a> = KeyedContext<'a, i64, (Order, Status)>;

impl KeyedProcess<i64, Either<Order, Payment>> for MatchPayments {
    type Out = (Order, Status);
    type State = Pending;

    fn process(
        &mut self,
        event: Either<Order, Payment>,
        pending: &mut Pending,
        context: &mut Matching,
    ) -> Result<()> {
        match event {
            Either::Left(order) => {
                context.register_timer(Timer::EventTime(order.placed + TIME_TO_PAY));
                pending.order = Some(order);
            }
            Either::Right(Payment { paid, .. }) => {
                // This timer forgets a payment whose order has expired.
                context.register_timer(Timer::EventTime(paid + TIME_TO_PAY));
                pending.paid = Some(paid);
            }
        }
        let paid = pending.paid;
        if let Some(order) =
            pending.order.take_if(|order| paid.is_some_and(|paid| paid <= order.placed + TIME_TO_PAY))
        {
            context.emit((order, Status::Paid));
        }
        Ok(())
    }

    fn on_timer(&mut self, _: Timer, pending: &mut Pending, context: &mut Matching) -> Result<()> {
        if let Some(order) = std::mem::take(pending).order {
            context.emit((order, Status::Expired));
        }
        Ok(())
    }
}

/// A connection that is opened at the first call, and again after it has been lost.
#[derive(Clone)]
struct Customers {
    settings: String,
    client: Arc<Mutex<Option<Arc<Client>>>>,
}

impl Customers {
    async fn name(&self, customer: i64) -> Result<String> {
        let client = self.client().await?;
        Ok(client.query_one("SELECT name FROM customers WHERE id = $1", &[&customer]).await?.try_get(0)?)
    }

    async fn client(&self) -> Result<Arc<Client>> {
        let mut known = self.client.lock().await;
        if let Some(client) = known.as_ref().filter(|client| !client.is_closed()) {
            return Ok(Arc::clone(client));
        }
        let (client, connection) = tokio_postgres::connect(&self.settings, NoTls).await?;
        tokio::spawn(connection);
        Ok(Arc::clone(known.insert(Arc::new(client))))
    }
}

pub fn build(env: &Env) -> Result<()> {
    env.set("execution.checkpointing.interval", "1 s");
    let servers = env.parameter::<String>("kafka")?.replace('\'', "''");
    let kafka =
        format!("'connector' = 'kafka', 'properties.bootstrap.servers' = '{servers}', 'format' = 'json'");
    env.execute(format!(
        "CREATE TABLE orders (id BIGINT, customer BIGINT, placed TIMESTAMP(3), WATERMARK FOR placed AS placed - INTERVAL '5' SECOND)
           WITH ({kafka}, 'topic' = 'orders', 'scan.startup.mode' = 'earliest-offset');
         CREATE TABLE payments (order_id BIGINT, paid TIMESTAMP(3), WATERMARK FOR paid AS paid - INTERVAL '5' SECOND)
           WITH ({kafka}, 'topic' = 'payments', 'scan.startup.mode' = 'earliest-offset');
         CREATE TABLE outcomes (id BIGINT, customer STRING, status STRING)
           WITH ({kafka}, 'topic' = 'outcomes', 'sink.delivery-guarantee' = 'exactly-once',
                 'sink.transactional-id-prefix' = 'orders')"
    ))?;
    let orders = env.sql::<Order>("SELECT * FROM orders")?.key_by(|order| order.id);
    let payments = env.sql::<Payment>("SELECT * FROM payments")?.key_by(|payment| payment.order_id);
    let customers = Customers { settings: env.parameter("postgres")?, client: Arc::default() };
    let calls = AsyncOptions::new(100, Duration::from_secs(10)).with_retries(3, Duration::from_secs(1));
    let outcomes = orders.connect(&payments).process(MatchPayments).uid("match-payments");
    let outcomes = outcomes.async_map(calls, move |(order, status)| {
        let customers = customers.clone();
        async move { Ok(Outcome { id: order.id, customer: customers.name(order.customer).await?, status }) }
    });
    outcomes.insert_into("outcomes")
}
