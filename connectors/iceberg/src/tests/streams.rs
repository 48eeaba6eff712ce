use thalweg_connector_core::{
    connector::TableSource as _,
    error::Result,
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition, Subtask},
};
use thalweg_plan::exec::ConnectorSourceExec;

use super::lake::{Lake, Row, options, rows_of};
use crate::IcebergConnector;

async fn plan(lake: &Lake, more: &[(&str, &str)]) -> ConnectorSourceExec {
    let mut table = lake.descriptor.clone();
    table.options.extend(
        options(&[("streaming", "true"), ("monitor-interval", "10 ms")]).into_iter().chain(options(more)),
    );
    let session = lake.session(&table).await;
    let plan =
        session.table_provider("t").await.unwrap().scan(&session.state(), None, &[], None).await.unwrap();
    plan.downcast_ref::<ConnectorSourceExec>().unwrap().clone()
}

async fn open(
    lake: &Lake,
    plan: &ConnectorSourceExec,
    subtask: Subtask,
    restored: Option<&[SplitPosition]>,
) -> Box<dyn SourceReader> {
    let schema = datafusion::physical_plan::ExecutionPlan::schema(plan);
    let request = OpenReader { scan: &plan.scan, schema, batch_rows: 2, subtask, splits: &[], restored };
    IcebergConnector.open_reader(&lake.env, request).await.unwrap().unwrap()
}

/// Runs each subtask until it is idle or has emitted `batches_max`. Returns the rows and the checkpoint.
async fn run(
    lake: &Lake,
    plan: &ConnectorSourceExec,
    parallelism: u32,
    restored: Option<&[SplitPosition]>,
    batches_max: usize,
) -> Result<(Vec<Row>, Vec<SplitPosition>)> {
    let (mut rows, mut positions) = (Vec::new(), Vec::new());
    for index in 0..parallelism {
        let (mut reader, mut batches) = (open(lake, plan, Subtask { index, parallelism }, restored).await, 0);
        while batches < batches_max {
            match reader.next().await?.unwrap() {
                SourceEvent::Rows { batch, .. } => {
                    rows.extend(rows_of(&batch));
                    batches += 1;
                    assert!(
                        !reader.may_be_idle(1, std::time::Duration::ZERO),
                        "unread rows must hold back the watermark"
                    );
                }
                SourceEvent::Idle { split } => {
                    assert!(reader.may_be_idle(split, std::time::Duration::ZERO));
                    break;
                }
                SourceEvent::Begin { .. } | SourceEvent::End { .. } | SourceEvent::Snapshot { .. } => {}
            }
        }
        positions.extend(reader.positions()?);
    }
    rows.sort_unstable();
    Ok((rows, positions))
}

#[tokio::test]
async fn each_row_comes_once_across_restores_rescaling_and_a_compaction() {
    let lake = Lake::new(&[]).await;
    lake.insert(&Vec::from_iter((0..12).map(|id| (id, 0)))).await;
    lake.upsert(&[(0, 1)]).await;
    let (mut seen, mut checkpoint) = run(&lake, &plan(&lake, &[]).await, 2, None, 1).await.unwrap();
    for round in 1..6 {
        lake.insert(&Vec::from_iter((0..10).map(|id| (100 * round + id, 0)))).await;
        if round == 2 {
            lake.commit(&lake.call("rewrite_data_files", &[]).await).await.unwrap();
        }
        let batches_max = if round == 5 { usize::MAX } else { 2 };
        let (rows, positions) =
            run(&lake, &plan(&lake, &[]).await, 2 + round as u32 % 3, Some(&checkpoint), batches_max)
                .await
                .unwrap();
        seen.extend(rows);
        checkpoint = positions;
    }
    seen.sort_unstable();
    assert_eq!(seen, lake.rows().await);
}

#[tokio::test]
async fn a_stream_survives_the_expiry_of_what_it_has_read_and_no_more() {
    let lake = Lake::new(&[]).await;
    lake.insert(&[(1, 0)]).await;
    let plan = plan(&lake, &[]).await;
    let (_, checkpoint) = run(&lake, &plan, 2, None, usize::MAX).await.unwrap();
    lake.insert(&[(2, 0)]).await;
    lake.expire_all().await;
    assert_eq!(run(&lake, &plan, 2, Some(&checkpoint), usize::MAX).await.unwrap().0, [(2, 0)]);
    lake.insert(&[(3, 0)]).await;
    lake.expire_all().await;
    let error = run(&lake, &plan, 2, Some(&checkpoint), usize::MAX).await.unwrap_err().to_string();
    assert!(error.contains("have expired"), "{error}");
}

#[tokio::test]
async fn a_stream_starts_where_it_is_told_and_refuses_updates() {
    let lake = Lake::new(&[]).await;
    for id in 1..=3 {
        lake.insert(&[(id, 0)]).await;
    }
    let first = lake.table().await.metadata().snapshots[0].snapshot_id.to_string();
    let ids = async |given: &[(&str, &str)]| {
        let read = run(&lake, &plan(&lake, given).await, 2, None, usize::MAX).await;
        read.map(|(rows, _)| Vec::from_iter(rows.into_iter().map(|row| row.0)))
            .map_err(|error| error.to_string())
    };
    assert_eq!(ids(&[("starting-strategy", "INCREMENTAL_FROM_LATEST_SNAPSHOT")]).await, Ok(vec![3]));
    assert_eq!(ids(&[("starting-strategy", "INCREMENTAL_FROM_LATEST_SNAPSHOT_EXCLUSIVE")]).await, Ok(vec![]));
    assert_eq!(ids(&[("starting-strategy", "INCREMENTAL_FROM_EARLIEST_SNAPSHOT")]).await, Ok(vec![1, 2, 3]));
    assert_eq!(ids(&[("start-snapshot-timestamp", "1")]).await, Ok(vec![1, 2, 3]));
    let (after_first, skips) =
        (("start-snapshot-id", first.as_str()), ("streaming-skip-overwrite-snapshots", "true"));
    lake.upsert(&[(1, 1)]).await;
    assert!(ids(&[after_first]).await.unwrap_err().contains(skips.0));
    assert_eq!(ids(&[after_first, skips]).await, Ok(vec![2, 3]));
}
