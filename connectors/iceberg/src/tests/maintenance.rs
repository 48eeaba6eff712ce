use std::collections::BTreeSet;

use serde_json::json;

use super::lake::Lake;
use crate::{
    expiry::Expiry,
    spec::{metadata::Metadata, update::MetadataUpdate},
};

#[tokio::test]
async fn after_compaction_and_expiry_the_table_has_the_files_of_a_fresh_one() {
    let lake = Lake::new(&[]).await;
    for value in 0..6 {
        lake.upsert(&[(value % 4, value), (9, value)]).await;
    }
    lake.commit(&lake.merge("id = 0", &[]).await).await.unwrap();
    lake.commit(&lake.call("rewrite_data_files", &[]).await).await.unwrap();
    assert!(lake.call("rewrite_data_files", &[]).await.committables.is_empty());
    lake.expire_all().await;
    assert_eq!(lake.rows().await, [(1, 5), (2, 2), (3, 3), (9, 5)]);
    let table = lake.table().await;
    let manifests = table.manifests(table.metadata().current_snapshot_id).await.unwrap();
    assert_eq!((lake.files(".parquet").len(), lake.files(".avro").len()), (2, manifests.len() + 1));
    let summary = table.metadata().current_snapshot().unwrap().summary();
    assert_eq!(
        ["total-records", "total-data-files", "total-delete-files"].map(|name| &summary[name]),
        ["4", "2", "0"]
    );
}

#[tokio::test]
async fn an_expiry_keeps_the_files_of_staged_output() {
    let lake = Lake::new(&[]).await;
    let staged = lake.stage(lake.job(), &[super::lake::batch(&[(0, 0)])]).await;
    lake.insert(&[(1, 0)]).await;
    lake.insert(&[(2, 0)]).await;
    lake.expire_all().await;
    lake.commit(&staged).await.unwrap();
    assert_eq!(lake.rows().await, [(0, 0), (1, 0), (2, 0)]);
}

#[test]
fn branches_tags_and_young_snapshots_are_retained() {
    // A snapshot's time is its id. 1 to 5 are the main branch; 6 and 7 branch off 2; 8 and 9 are on no
    // branch.
    let parents = [None, Some(1), Some(2), Some(3), Some(4), Some(2), Some(6), Some(5), Some(5)];
    let snapshots = (1..)
        .zip(parents)
        .map(|(id, parent)| json!({"snapshot-id": id, "parent-snapshot-id": parent, "timestamp-ms": id}));
    let refs = json!({
        "main": {"snapshot-id": 5, "type": "branch"},
        "audit": {"snapshot-id": 7, "type": "branch", "min-snapshots-to-keep": 2},
        "first": {"snapshot-id": 1, "type": "tag"},
        "stale": {"snapshot-id": 3, "type": "tag", "max-ref-age-ms": 5},
    });
    let metadata: Metadata =
        serde_json::from_value(json!({"snapshots": Vec::from_iter(snapshots), "refs": refs})).unwrap();
    let expired = |older_than_ms, retain_last| match &(Expiry { older_than_ms, retain_last })
        .updates(&metadata, 10)[..]
    {
        [MetadataUpdate::RemoveSnapshotRef { ref_name }] if ref_name == "stale" => BTreeSet::new(),
        [MetadataUpdate::RemoveSnapshotRef { .. }, MetadataUpdate::RemoveSnapshots { snapshot_ids }] => {
            snapshot_ids.clone()
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(expired(None, None), [].into());
    assert_eq!(expired(Some(4), None), [2, 3].into());
    assert_eq!(expired(Some(9), None), [2, 3, 4, 8].into());
    assert_eq!(expired(Some(10), Some(3)), [2, 8, 9].into());
}
