use arrow::datatypes::SchemaRef;
use datafusion::{
    execution::SendableRecordBatchStream,
    physical_plan::{collect, memory::MemoryStream},
};
use thalweg_graph::{EdgeId, exchange::Partitioning};
use thalweg_plan::exec::{
    Channel, ExchangeReader, OpenExchange,
    key_filter::{JoinKeys, KeyFilterExec},
};

use super::*;
use crate::{exchange::partitioner::Partitioner, own_bytes::key_bytes, with_schema::with_schema};

/// What the producers have sent.
struct Sent(Vec<RecordBatch>);

impl OpenExchange for Sent {
    fn open(&self, _: EdgeId, _: Channel, schema: SchemaRef) -> Result<SendableRecordBatchStream> {
        let batches = self.0.iter().map(|batch| with_schema(batch, &schema).unwrap()).collect();
        Ok(Box::pin(MemoryStream::try_new(batches, schema, None)?))
    }
}

/// Returns the groups of `t` that pass the keys of `u`, which two producers send.
async fn filtered(
    tables: [&RecordBatch; 2],
    key: &[&str],
    nulls_match: bool,
    bytes_max: usize,
) -> Vec<String> {
    let ([_, build], bytes_max) = (tables, bytes_max as u32);
    let columns = key.iter().map(|name| build.schema().index_of(name).unwrap()).collect();
    let (partitioning, mut sent) = (Partitioning::Keys { columns, bytes_max }, Vec::new());
    for batches in partitioned(build, 2) {
        let mut partitioner =
            Partitioner::new(&partitioning, 1, 0, 0, &build.schema(), &TaskContext::default()).unwrap();
        let dealt = batches.into_iter().map(|batch| partitioner.deal(batch).unwrap());
        sent.extend(dealt.filter(|dealt| !dealt.parts.is_empty()).map(|dealt| dealt.batch));
    }
    let input = plan(&groups(key), config().with_target_partitions(1), &tables).await;
    let columns = (0..key.len()).collect();
    let keys = JoinKeys { edge: EdgeId(0), columns, nulls_match, is_below_aggregate: false, bytes_max };
    let lowered = lower(Arc::new(KeyFilterExec::try_new(input, vec![keys]).unwrap()), true).unwrap();
    let config = config().with_extension(Arc::new(ExchangeReader(Arc::new(Sent(sent)))));
    let context = Arc::new(TaskContext::default().with_session_config(config));
    let batches = collect(Arc::clone(&lowered), Arc::clone(&context)).await.unwrap();
    assert_eq!(context.memory_pool().reserved(), 0);
    Output { rows: batches.iter().flat_map(lines).collect(), spilled_bytes: 0 }.sorted()
}

fn groups(key: &[&str]) -> String {
    format!("SELECT {0}, count(*) FROM t GROUP BY {0}", key.join(", "))
}

async fn answer(sql: &str, tables: [&RecordBatch; 2]) -> Vec<String> {
    expected(plan(sql, config().with_target_partitions(1), &tables).await).await.sorted()
}

#[tokio::test]
async fn received_keys_keep_the_whole_groups_that_have_a_match() {
    let (probe, build) = (table(3_000, 1_000, 1), table(200, 1_000, 2));
    for key in [&["dense"][..], &["sparse"], &["string"], &["viewed", "few"]] {
        let all = answer(&groups(key), [&probe, &build]).await;
        for (nulls_match, equals) in [(false, "="), (true, "IS NOT DISTINCT FROM")] {
            let same: Vec<_> = key.iter().map(|name| format!("(g.{name} {equals} u.{name})")).collect();
            let sql =
                format!("SELECT g.* FROM ({}) g LEFT SEMI JOIN u ON {}", groups(key), same.join(" AND "));
            let needed = answer(&sql, [&probe, &build]).await;
            let found = filtered([&probe, &build], key, nulls_match, 1 << 20).await;
            assert!(!needed.is_empty() && needed.iter().all(|group| found.contains(group)), "{sql}");
            assert!(found.iter().all(|group| all.contains(group)) && found.len() < all.len() / 2, "{sql}");
        }
        assert_eq!(filtered([&probe, &build.slice(0, 0)], key, true, 1 << 20).await, Vec::<String>::new());
    }
}

#[tokio::test]
async fn too_many_keys_filter_nothing() {
    let (probe, build) = (table(3_000, 1_000, 1), table(200, 1_000, 2));
    for key in ["dense", "viewed"] {
        let all = answer(&groups(&[key]), [&probe, &build]).await;
        let bytes = key_bytes(&build.project(&[build.schema().index_of(key).unwrap()]).unwrap());
        assert!(filtered([&probe, &build], &[key], false, bytes).await.len() < all.len() / 2);
        // Below the smaller limits, the producers leave keys out.
        for bytes_max in [bytes - 1, bytes / 4, 0] {
            assert_eq!(filtered([&probe, &build], &[key], false, bytes_max).await, all);
        }
    }
}
