//! Implements [`Driver`] and [`Connection`] for PostgreSQL.

use std::{
    path::Path,
    sync::{Arc, atomic::Ordering},
};

use arrow::array::{ArrayRef, RecordBatch};
use async_trait::async_trait;
use futures::stream::BoxStream;
use tokio_postgres::SimpleQueryMessage;

use super::{
    change_log::PostgresLog,
    client::{Server, Session},
    describe,
    dialect::Postgres,
    lookup, scan, slot, write,
};
use crate::{
    dialect::Dialect as _,
    driver::{
        Connection, Driver, DriverResult, Select,
        change_log::{ChangeLog, OpenLog},
    },
    schema::{Column, Mapped, Table, TableName, Target},
};

#[async_trait]
impl Driver for Server {
    fn server(&self) -> String {
        self.url.server()
    }

    fn user(&self) -> &str {
        self.url.user.as_deref().unwrap_or_default()
    }

    fn files(&self) -> Vec<&Path> {
        [&self.url.authorities, &self.url.certificate, &self.url.key]
            .into_iter()
            .filter_map(|file| file.as_deref())
            .collect()
    }

    async fn connect(self: Arc<Self>) -> DriverResult<Box<dyn Connection>> {
        Ok(Box::new(Session::open(self).await?))
    }
}

#[async_trait]
impl Connection for Session {
    async fn execute(&self, sql: &str) -> DriverResult<u64> {
        match self.run(sql).await?.pop() {
            Some(SimpleQueryMessage::CommandComplete(rows)) => Ok(rows),
            _ => Ok(0),
        }
    }

    async fn query(&self, sql: &str) -> DriverResult<Vec<Vec<Option<String>>>> {
        self.rows(sql).await
    }

    async fn begin(&self) -> DriverResult<()> {
        let access = if self.server.url.is_read_only { ", READ ONLY" } else { "" };
        self.run(&format!("BEGIN ISOLATION LEVEL READ COMMITTED{access}")).await.map(drop)
    }

    async fn commit(&self) -> DriverResult<()> {
        self.answer(self.client.batch_execute("COMMIT")).await
    }

    async fn rollback(&self) -> DriverResult<()> {
        self.answer(self.client.batch_execute("ROLLBACK")).await
    }

    async fn describe(&self, table: &TableName) -> DriverResult<Table> {
        describe::table(self, Postgres.quote_table(table)).await
    }

    async fn describe_subquery(&self, subquery: &str) -> DriverResult<Vec<Column>> {
        describe::subquery(self, subquery).await
    }

    async fn tables(&self) -> DriverResult<Vec<TableName>> {
        describe::tables(self).await
    }

    async fn scan(
        self: Box<Self>,
        select: Select,
    ) -> DriverResult<BoxStream<'static, DriverResult<RecordBatch>>> {
        scan::open(*self, select).await
    }

    async fn lookup(
        &self,
        select: &Select,
        key: &[Mapped],
        values: &[ArrayRef],
    ) -> DriverResult<Vec<RecordBatch>> {
        lookup::rows(self, select, key, values).await
    }

    /// A pipeline needs transactions. PgBouncer in statement mode disconnects a client that begins one.
    async fn takes_concurrent_lookups(&self) -> bool {
        let is_allowed = self.run("BEGIN").await.is_ok() && self.rollback().await.is_ok();
        self.allows_transactions.store(is_allowed, Ordering::Relaxed);
        is_allowed
    }

    async fn open_log(self: Box<Self>, request: OpenLog<'_>) -> DriverResult<Box<dyn ChangeLog>> {
        Ok(Box::new(PostgresLog::open(*self, request).await?))
    }

    async fn check_log(self: Box<Self>, request: OpenLog<'_>) -> DriverResult<()> {
        slot::check_rights(&self, request.tables, request.settings).await
    }

    async fn drop_slot(&self, name: &str, server: Option<&str>) -> DriverResult<bool> {
        slot::remove(self, name, server).await
    }

    async fn insert(&self, target: &Target, rows: &RecordBatch) -> DriverResult<u64> {
        write::insert(self, target, rows).await
    }

    async fn upsert(&self, target: &Target, rows: &RecordBatch) -> DriverResult<u64> {
        write::upsert(self, target, rows).await
    }

    async fn delete(&self, target: &Target, keys: &RecordBatch) -> DriverResult<u64> {
        write::delete(self, target, keys).await
    }
}
