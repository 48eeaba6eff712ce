//! Implements [`Connection`] for MySQL and MariaDB.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use async_trait::async_trait;
use futures::stream::BoxStream;
use tokio::sync::Mutex;

use super::{
    binlog_search, change_log::MySqlLog, client::Client, connect::connect, describe, read, url::Url,
    write::Statement,
};
use crate::{
    driver::{
        Connection, DriverResult, Select,
        change_log::{ChangeLog, LogStart, OpenLog},
    },
    schema::{Column, Mapped, Table, TableName, Target},
};

/// A session, which serves one request at a time.
pub struct MySqlConnection {
    pub client: Mutex<Client>,
    pub url: Arc<Url>,
}

impl MySqlConnection {
    async fn control(&self, sql: &str) -> DriverResult<()> {
        self.client.lock().await.execute(sql.as_bytes()).await.map(drop)
    }
}

#[async_trait]
impl Connection for MySqlConnection {
    async fn execute(&self, sql: &str) -> DriverResult<u64> {
        let mut client = self.client.lock().await;
        // The statement may copy instants from a staging table.
        client.fix_time_zone().await?;
        client.execute(sql.as_bytes()).await
    }

    async fn query(&self, sql: &str) -> DriverResult<Vec<Vec<Option<String>>>> {
        self.client.lock().await.query(sql).await
    }

    async fn begin(&self) -> DriverResult<()> {
        self.control("START TRANSACTION").await
    }

    async fn begin_to_clear(&self) -> DriverResult<()> {
        // Only this level locks the gaps between rows, and so keeps others from inserting.
        self.control("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
        self.begin().await
    }

    async fn commit(&self) -> DriverResult<()> {
        self.control("COMMIT").await
    }

    async fn rollback(&self) -> DriverResult<()> {
        self.control("ROLLBACK").await
    }

    async fn describe(&self, table: &TableName) -> DriverResult<Table> {
        describe::table(&mut *self.client.lock().await, &self.url, table).await
    }

    async fn describe_subquery(&self, subquery: &str) -> DriverResult<Vec<Column>> {
        describe::subquery(&mut *self.client.lock().await, &self.url, subquery).await
    }

    async fn tables(&self) -> DriverResult<Vec<TableName>> {
        describe::tables(&mut *self.client.lock().await).await
    }

    async fn scan(
        self: Box<Self>,
        select: Select,
    ) -> DriverResult<BoxStream<'static, DriverResult<RecordBatch>>> {
        read::scan(self.client.into_inner(), select, self.url.zero_dates).await
    }

    async fn lookup(
        &self,
        select: &Select,
        key: &[Mapped],
        values: &[ArrayRef],
    ) -> DriverResult<Vec<RecordBatch>> {
        read::lookup(&mut *self.client.lock().await, select, key, values, self.url.zero_dates).await
    }

    async fn open_log(self: Box<Self>, request: OpenLog<'_>) -> DriverResult<Box<dyn ChangeLog>> {
        let mut client = self.client.into_inner();
        let mut settings = request.settings.clone();
        if let (None, &LogStart::Timestamp(time_ms)) = (request.restored, &settings.start) {
            let at =
                binlog_search::offset_at(&mut client, || connect(&self.url), request.tables, time_ms).await?;
            settings.start = LogStart::Offset { file: at.file, offset: at.offset };
        }
        let request = OpenLog { settings: &settings, ..request };
        let replica = connect(&self.url).await?;
        Ok(Box::new(MySqlLog::open(client, replica, self.url, request).await?))
    }

    async fn insert(&self, target: &Target, rows: &RecordBatch) -> DriverResult<u64> {
        Statement::insert(target).run(&mut *self.client.lock().await, rows).await
    }

    async fn upsert(&self, target: &Target, rows: &RecordBatch) -> DriverResult<u64> {
        Statement::upsert(target).run(&mut *self.client.lock().await, rows).await
    }

    async fn delete(&self, target: &Target, keys: &RecordBatch) -> DriverResult<u64> {
        Statement::delete(target).run(&mut *self.client.lock().await, keys).await
    }
}
