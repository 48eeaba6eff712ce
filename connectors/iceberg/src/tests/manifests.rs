use std::fs;

use datafusion::prelude::{Expr, col, lit};
use serde_json::json;

use super::lake::Lake;
use crate::{
    manifest::{list, reader},
    options::TableName,
    spec::metadata::Metadata,
    storage::checked,
};

#[tokio::test]
async fn a_damaged_manifest_is_an_error_and_never_fewer_files() {
    let lake = Lake::new(&[]).await;
    lake.insert(&[(1, 0), (2, 0)]).await;
    let table = lake.table().await;
    let manifest = table.manifests(table.metadata().current_snapshot_id).await.unwrap().remove(0);
    let (file, spec) = (table.storage.read(&manifest.path).await.unwrap(), table.metadata().spec(0).unwrap());
    assert_eq!(reader::decode(&file, &manifest, &spec, |_| true).unwrap().len(), 2);
    assert!(list::decode(&file).is_err());
    for position in (0..file.len()).filter(|position| position % 50 == 0 || position + 400 > file.len()) {
        assert!(reader::decode(&file[..position], &manifest, &spec, |_| true).is_err(), "cut at {position}");
        let mut changed = file.to_vec();
        changed[position] ^= 0xa5;
        _ = reader::decode(&changed, &manifest, &spec, |_| true);
    }
}

#[test]
fn unknown_features_are_refused_and_unknown_members_are_kept() {
    let load = |more: serde_json::Value| {
        let field = json!({"id": 1, "name": "v", "required": false, "type": "variant"});
        let mut document =
            json!({"format-version": 1, "schema": {"type": "struct", "fields": [field]}, "future": [1]});
        document.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let metadata: Metadata = serde_json::from_value(document).unwrap();
        checked(&TableName::new("db", "t").unwrap(), "file", metadata).map_err(|error| error.chain())
    };
    let metadata = load(json!({"current-snapshot-id": -1})).unwrap();
    assert_eq!(json!(metadata)["future"], json!([1]));
    assert!(metadata.current_schema().fields[0].to_column().unwrap_err().to_string().contains("`variant`"));
    assert!(load(json!({"format-version": 4})).unwrap_err().contains("format version 4"));
    assert!(load(json!({"properties": {"encryption.key-id": "k"}})).unwrap_err().contains("encryption"));
    assert!(load(json!({"current-snapshot-id": 5})).unwrap_err().contains("current snapshot is missing"));
}

#[tokio::test]
async fn filters_skip_manifests_and_files() {
    let lake = Lake::new(&[]).await;
    lake.insert(&[(2, 20), (4, 40)]).await;
    let (even_files, even_manifests) = (lake.files(".parquet"), lake.files("-m0.avro"));
    lake.insert(&[(1, 10), (3, 15)]).await;
    let session = lake.session(&lake.descriptor).await;
    let count = async |filter: Expr| session.table("t").await?.filter(filter)?.count().await;
    fs::remove_file(&even_files[0]).unwrap();
    for filter in [
        col("v").lt(lit(20_i64)),
        col("id").in_list(vec![lit(1_i64), lit(0_i64)], false).or(col("v").eq(lit(15_i64))),
    ] {
        assert_eq!(count(filter).await.unwrap(), 2);
    }
    assert_eq!(count(col("v").is_null().or(col("v").gt(lit(40_i64)))).await.unwrap(), 0);
    assert!(count(col("v").lt_eq(lit(20_i64))).await.is_err());
    fs::remove_file(&even_manifests[0]).unwrap();
    assert_eq!(count(col("part").not_eq(lit("even"))).await.unwrap(), 2);
    assert!(count(col("v").lt(lit(20_i64))).await.unwrap_err().to_string().contains("may have expired"));
}

#[tokio::test]
async fn the_entries_of_maps_need_no_field_ids() {
    let lake = Lake::new(&[]).await;
    lake.insert(&[(1, 0)]).await;
    let path = lake.files("-m0.avro").remove(0);
    let mut file = fs::read(&path).unwrap();
    for id in [119, 120, 126, 127] {
        let member = format!("field-id\":{id}");
        let at = file.windows(member.len()).position(|bytes| bytes == member.as_bytes()).unwrap();
        file[at] = b'x';
    }
    fs::write(&path, file).unwrap();
    assert_eq!(lake.rows().await, [(1, 0)]);
}
