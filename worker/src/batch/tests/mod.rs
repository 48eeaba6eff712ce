//! Compares the operators with DataFusion's own, which get all the memory they want. The operators run with
//! plenty too, and with so little that they spill, divide their parts again and merge in several passes.

mod aggregates;
mod joins;
mod received_keys;
mod scans;
mod shared;
mod sorts;
mod windows;

use std::sync::Arc;

use arrow::{
    array::{
        ArrayRef, Float64Array, Int32Array, Int64Array, RecordBatch, StringArray, StringViewArray,
        StructArray,
    },
    util::display::{ArrayFormatter, FormatOptions},
};
use datafusion::{
    datasource::MemTable,
    error::Result,
    execution::{TaskContext, runtime_env::RuntimeEnvBuilder},
    physical_plan::collect_partitioned,
    prelude::{SessionConfig, SessionContext},
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{held::slices, lower, node::Plan};

const PLENTY_BYTES: usize = 1 << 30;
const LITTLE_BYTES: usize = 256 << 10;
const HARDLY_ANY_BYTES: usize = 16 << 10;
const BATCH_ROWS: usize = 64;

/// Creates rows with an ascending `id` and up to `keys` values in each other column, NULL among them.
fn table(rows: u64, keys: u64, seed: u64) -> RecordBatch {
    let values = |column: u64| {
        let random = move |row: u64| xxh3_64_with_seed(&row.to_le_bytes(), seed * 100 + column);
        (0..rows).map(random).map(move |random| (random % 31 != 0).then_some((random % keys) as i64 - 3))
    };
    let text =
        |value: i64| format!("{}{value}", "a long common prefix ".repeat(value.rem_euclid(5) as usize));
    let float = |value: i64| match value {
        -3 => f64::NAN,
        -2 => -0.0,
        other => other as f64 / 2.0,
    };
    let view = |column| {
        Arc::new(StringViewArray::from_iter(values(column).map(|value| value.map(text)))) as ArrayRef
    };
    let columns: [(&str, ArrayRef); 8] = [
        ("id", Arc::new(Int64Array::from_iter_values(0..rows as i64))),
        ("dense", Arc::new(Int32Array::from_iter(values(1).map(|value| value.map(|value| value as i32))))),
        ("sparse", Arc::new(Int64Array::from_iter(values(2).map(|value| value.map(|value| value << 50))))),
        ("few", Arc::new(Int64Array::from_iter(values(3).map(|value| value.map(|value| value % 2))))),
        ("string", Arc::new(StringArray::from_iter(values(4).map(|value| value.map(text))))),
        ("viewed", view(5)),
        ("float", Arc::new(Float64Array::from_iter(values(6).map(|value| value.map(float))))),
        ("nested", Arc::new(StructArray::try_from(vec![("inner", view(7))]).unwrap())),
    ];
    RecordBatch::try_from_iter(columns).unwrap()
}

/// Deals the rows out to partitions in small batches.
fn partitioned(table: &RecordBatch, partitions: usize) -> Vec<Vec<RecordBatch>> {
    let batches = |first| slices(table.clone(), BATCH_ROWS).skip(first).step_by(partitions).collect();
    (0..partitions).map(batches).collect()
}

fn config() -> SessionConfig {
    SessionConfig::new().with_batch_size(BATCH_ROWS)
}

/// Plans a query over `t` and `u`.
async fn plan(sql: &str, config: SessionConfig, tables: &[&RecordBatch]) -> Plan {
    let partitions = config.target_partitions();
    let session = SessionContext::new_with_config(config);
    for (name, table) in ["t", "u"].into_iter().zip(tables) {
        let table = MemTable::try_new(table.schema(), partitioned(table, partitions)).unwrap();
        session.register_table(name, Arc::new(table)).unwrap();
    }
    session.sql(sql).await.unwrap().create_physical_plan().await.unwrap()
}

struct Output {
    /// Each row as text, one partition after the other.
    rows: Vec<String>,
    spilled_bytes: usize,
}

impl Output {
    fn sorted(mut self) -> Vec<String> {
        self.rows.sort();
        self.rows
    }
}

async fn expected(plan: Plan) -> Output {
    run(plan, PLENTY_BYTES).await.unwrap()
}

async fn actual(plan: Plan, pool_bytes: usize) -> Output {
    run(lower(plan, true).unwrap(), pool_bytes).await.unwrap()
}

async fn run(plan: Plan, pool_bytes: usize) -> Result<Output> {
    let pool = Arc::new(crate::spill_pool::SpillPool::new(pool_bytes));
    let runtime = RuntimeEnvBuilder::new().with_memory_pool(pool).build_arc()?;
    let context = TaskContext::default().with_session_config(config()).with_runtime(Arc::clone(&runtime));
    let batches = collect_partitioned(Arc::clone(&plan), Arc::new(context)).await?;
    let answer = Output {
        rows: batches.iter().flatten().flat_map(lines).collect(),
        spilled_bytes: spilled_bytes(&plan),
    };
    drop(plan);
    assert_eq!(runtime.disk_manager.spilling_progress().active_files_count, 0, "a spill file is left");
    Ok(answer)
}

fn lines(batch: &RecordBatch) -> Vec<String> {
    let options = FormatOptions::new().with_null("NULL");
    let columns: Vec<_> =
        batch.columns().iter().map(|column| ArrayFormatter::try_new(column, &options).unwrap()).collect();
    let line = |row| columns.iter().map(|column| column.value(row).to_string()).collect::<Vec<_>>().join("|");
    (0..batch.num_rows()).map(line).collect()
}

fn spilled_bytes(plan: &Plan) -> usize {
    let own = plan.metrics().and_then(|metrics| metrics.spilled_bytes()).unwrap_or(0);
    own + plan.children().into_iter().map(spilled_bytes).sum::<usize>()
}
