//! Opens the tables of a task's lookup joins.
//!
//! A fully cached table is loaded before the first row and may be reloaded periodically. Other tables are
//! queried by key as rows arrive.

use std::{sync::Arc, time::Duration};

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::{
    error::{DataFusionError, Result},
    execution::TaskContext,
    physical_expr::PhysicalExpr,
};
use thalweg_connector_core::{
    ConnectorRegistry,
    lookup::{FullCache, KeyedLookup, LookupSource, PartialCache},
};
use thalweg_plan::{
    exec::codec,
    stream::{LookupByKey, LookupJoinSpec, OperatorKind, OperatorSpec},
};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, sleep_until},
};

use super::lookup_runner::LookupRunner;
use crate::operator::{
    build::Lookups,
    calc::Calc,
    lookup_join::{channels::LookupChannels, table::LookupTable},
};

/// The delay before the first retry of a failed load. It doubles with each further retry.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Opens the lookup tables of a chain and starts any periodic reloads.
pub async fn open(
    chain: &[OperatorSpec],
    connectors: &Arc<ConnectorRegistry>,
    context: &Arc<TaskContext>,
) -> Result<Lookups> {
    let mut lookups = Lookups::default();
    for operator in chain {
        let OperatorKind::LookupJoin(spec) = &operator.kind else { continue };
        if let Some(by_key) = &spec.by_key {
            let queues = open_by_key(spec, by_key, connectors, &lookups.response_ready)?;
            lookups.by_key.get_mut().insert(operator.uid.clone(), queues);
            continue;
        }
        let loader = Loader::new(spec, connectors, context).await?;
        let (sender, table) = watch::channel(Arc::new(loader.load().await?));
        lookups.whole.insert(operator.uid.clone(), table);
        if let Some(interval) = loader.cache.reload_interval {
            tokio::spawn(tracing::Instrument::in_current_span(loader.reload(interval, sender)));
        }
    }
    Ok(lookups)
}

/// Opens a table for lookups by key. Returns its request queues and its cache settings.
fn open_by_key(
    spec: &LookupJoinSpec,
    by_key: &LookupByKey,
    connectors: &Arc<ConnectorRegistry>,
    response_ready: &Arc<Notify>,
) -> Result<(LookupChannels, Option<PartialCache>)> {
    let projection: Vec<usize> = spec.projection.iter().map(|column| *column as usize).collect();
    let key: Vec<usize> = by_key.key.iter().map(|column| column.column as usize).collect();
    let (source, KeyedLookup { cache, max_retries }) =
        connectors.open_keyed_lookup(&spec.table, &projection, &key)?;
    let runner = LookupRunner { source, max_retries, table: spec.table.path.to_string() };
    Ok((runner.listen(by_key.async_lookup.capacity, response_ready), cache))
}

/// Loads a whole table into memory for a lookup join.
struct Loader {
    source: Box<dyn LookupSource>,
    cache: FullCache,
    calc: Calc,
    keys: Vec<Arc<dyn PhysicalExpr>>,
    /// The schema of the cached rows.
    schema: SchemaRef,
    table: String,
}

impl Loader {
    async fn new(
        spec: &LookupJoinSpec,
        connectors: &Arc<ConnectorRegistry>,
        context: &Arc<TaskContext>,
    ) -> Result<Self> {
        let projection = spec.projection.iter().map(|column| *column as usize).collect();
        let (source, cache) = connectors.open_lookup(&spec.table, projection, Arc::clone(context)).await?;
        let plan = codec::decode(&spec.rows, context)?;
        let schema = plan.schema();
        let keys = spec.right_keys.iter().map(|key| codec::decode_expr(key, &schema, context));
        let keys = keys.collect::<Result<_>>()?;
        Ok(Self { source, cache, calc: Calc::of(&plan)?, keys, schema, table: spec.table.path.to_string() })
    }

    /// Reads the whole table, with retries.
    async fn load(&self) -> Result<LookupTable> {
        let mut delay = RETRY_DELAY;
        for retries_left in (0..=self.cache.max_retries).rev() {
            match self.source.rows().await {
                Ok(rows) => return self.build_table(rows),
                Err(error) if retries_left == 0 => return Err(error.into()),
                Err(error) => {
                    tracing::warn!(table = self.table, %error, "cannot load the lookup table; retrying");
                    sleep(delay).await;
                    delay *= 2;
                }
            }
        }
        Err(DataFusionError::Internal("no attempt was made to load the lookup table".to_owned()))
    }

    fn build_table(&self, batches: Vec<RecordBatch>) -> Result<LookupTable> {
        let mut rows = Vec::with_capacity(batches.len());
        for batch in batches {
            rows.extend(self.calc.apply(batch)?);
        }
        LookupTable::new(&self.schema, &rows, &self.keys)
    }

    /// Publishes a fresh copy after each interval, until the join drops its receiver. If a reload fails, the
    /// previous copy stays in use.
    async fn reload(self, interval: Duration, sender: watch::Sender<Arc<LookupTable>>) {
        let mut interval_start = Instant::now();
        loop {
            tokio::select! {
                () = sender.closed() => return,
                () = sleep_until(interval_start + interval) => {}
            }
            let start = Instant::now();
            match self.load().await {
                Ok(table) => {
                    sender.send_replace(Arc::new(table));
                }
                Err(error) => {
                    tracing::warn!(table = self.table, %error, "cannot reload the lookup table; keeping the previous rows");
                }
            }
            interval_start = if self.cache.at_fixed_rate { start } else { Instant::now() };
        }
    }
}
