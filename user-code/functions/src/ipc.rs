//! A function in a child process that speaks Arrow IPC.
//!
//! The first part of each frame is a [`Request`] or a [`Response`] as JSON. Each further part is one batch.

use std::{process::Command, sync::Arc};

use arrow::{
    array::{
        Array as _, ArrayRef, AsArray as _, BinaryArray, BooleanArray, RecordBatch, RecordBatchOptions,
        UInt32Array, new_null_array,
    },
    compute::cast,
    datatypes::{DataType, Field, FieldRef, Schema},
};
use serde::{Deserialize, Serialize};
use thalweg_graph::{
    Options,
    function::{Description, Kind},
};
use thalweg_plan::sql_type::SqlType;
use thalweg_subprocess::{Child, Limits, rows};

use crate::runtime::{Error, Instance, Overload, Source};

/// What the child is asked to do. The last four are the methods of [`Instance`], and return one column.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "kebab-case")]
pub enum Request {
    /// Finds the function, and returns its description. `path` lists where to look. A program needs
    /// `options` to build itself. Python gets the job's parameters in them.
    Load {
        identifier: String,
        path: Vec<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        options: Option<Options>,
    },
    /// Has a batch whose column has the type of the results. `result` is that type in SQL, for errors.
    Open { kind: Kind, result: String },
    /// Calls the function's `close`. Only a child that has answered `Open` with `has_close` gets it.
    Close,
    /// Has the arguments.
    Call,
    /// Has the accumulators, each row's group and whether it is a retraction, and the arguments.
    Accumulate,
    /// Has the accumulators, and the group and the value of each that is merged into them.
    Merge,
    /// Has the accumulators.
    Values,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Response {
    pub description: Option<Description>,
    pub error: Option<Fault>,
    #[serde(default, skip_serializing)]
    pub has_close: bool,
}

/// An [`Error`] as the child reports it.
#[derive(Debug, Serialize, Deserialize)]
pub struct Fault {
    pub message: String,
    pub is_thrown: bool,
    pub row: Option<usize>,
}

/// A child process that has loaded its function. Dropping it calls the function's `close`.
pub struct Process {
    child: Child,
    name: String,
    needs_close: bool,
}

impl Process {
    /// Starts the child. `not_started` says what to do if that fails.
    pub fn start(
        source: &Source,
        command: Command,
        load: &Request,
        not_started: &str,
    ) -> Result<(Self, Description), Error> {
        let program = command.get_program().display().to_string();
        let child =
            Child::spawn(&format!("function `{}`", source.name), command, Limits::of(&source.options)?);
        let child = child
            .map_err(|error| Error::invalid(format!("cannot start `{program}`: {error}; {not_started}")))?;
        let mut process = Self { child, name: source.name.clone(), needs_close: false };
        let (response, _) = process.ask(load, &[])?;
        Ok((process, response.description.ok_or_else(|| Error::invalid("its process did not describe it"))?))
    }

    /// Prepares the child for calls.
    pub fn open(mut self, overload: &Overload) -> Result<Box<dyn Instance>, Error> {
        let result = SqlType::from_arrow(&overload.result).map_err(Error::invalid)?;
        let result = result.child(0).filter(|_| overload.kind == Kind::Table).unwrap_or(&result).to_string();
        let model = batch(&[new_null_array(&overload.result, 1)], 1)?;
        self.needs_close = self.ask(&Request::Open { kind: overload.kind, result }, &[model])?.0.has_close;
        Ok(Box::new(self))
    }

    fn ask(
        &mut self,
        request: &Request,
        batches: &[RecordBatch],
    ) -> Result<(Response, Option<ArrayRef>), Error> {
        let mut parts = vec![serde_json::to_vec(request).map_err(Error::invalid)?];
        for batch in batches {
            parts.push(rows::encode(batch)?);
        }
        let answered = self.child.call(&parts.iter().map(Vec::as_slice).collect::<Vec<_>>());
        // A child that has not answered is killed.
        self.needs_close &= answered.is_ok();
        let mut parts = answered?.into_iter();
        let response: Response = serde_json::from_slice(&parts.next().unwrap_or_default())
            .map_err(|error| Error::invalid(format!("its process gave no valid answer: {error}")))?;
        match response.error {
            Some(Fault { message, is_thrown: true, row }) => Err(Error::thrown(message, row)),
            Some(Fault { message, row, .. }) => Err(Error { row, ..Error::invalid(message) }),
            None => {
                let rows = parts.next().map(rows::decode).transpose()?;
                Ok((response, rows.and_then(|rows| rows.columns().first().cloned())))
            }
        }
    }

    fn column(&mut self, request: &Request, batches: &[RecordBatch]) -> Result<ArrayRef, Error> {
        self.ask(request, batches)?.1.ok_or_else(|| Error::invalid("its process returned no column"))
    }

    fn accumulators(&mut self, request: &Request, batches: &[RecordBatch]) -> Result<BinaryArray, Error> {
        let column = self.column(request, batches)?;
        column.as_binary_opt().cloned().ok_or_else(|| Error::invalid("its process returned no accumulators"))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.needs_close
            && let Err(error) = self.ask(&Request::Close, &[])
        {
            tracing::warn!("`close` of function `{}` failed: {error}", self.name);
        }
    }
}

impl Instance for Process {
    fn call(&mut self, arguments: &RecordBatch) -> Result<ArrayRef, Error> {
        self.column(&Request::Call, &[batch(arguments.columns(), arguments.num_rows())?])
    }

    fn accumulate(
        &mut self,
        accumulators: &BinaryArray,
        groups: &[u32],
        arguments: &RecordBatch,
        retractions: Option<&BooleanArray>,
    ) -> Result<BinaryArray, Error> {
        let rows = groups.len();
        let retractions = retractions.cloned().unwrap_or_else(|| vec![false; rows].into());
        let groups = batch(&[Arc::new(UInt32Array::from(groups.to_vec())), Arc::new(retractions)], rows)?;
        self.accumulators(
            &Request::Accumulate,
            &[stored(accumulators)?, groups, batch(arguments.columns(), rows)?],
        )
    }

    fn merge(
        &mut self,
        accumulators: &BinaryArray,
        groups: &[u32],
        others: &BinaryArray,
    ) -> Result<BinaryArray, Error> {
        let others =
            batch(&[Arc::new(UInt32Array::from(groups.to_vec())), Arc::new(others.clone())], groups.len())?;
        self.accumulators(&Request::Merge, &[stored(accumulators)?, others])
    }

    fn values(&mut self, accumulators: &BinaryArray) -> Result<ArrayRef, Error> {
        self.column(&Request::Values, &[stored(accumulators)?])
    }
}

fn stored(accumulators: &BinaryArray) -> Result<RecordBatch, Error> {
    batch(&[Arc::new(accumulators.clone())], accumulators.len())
}

/// Builds a batch that is fit to send.
pub fn batch(columns: &[ArrayRef], rows: usize) -> Result<RecordBatch, Error> {
    let columns = columns.iter().map(|column| cast(column, &without_views(column.data_type())));
    let columns = columns.collect::<Result<Vec<_>, _>>()?;
    let field =
        |(at, column): (usize, &ArrayRef)| Field::new(format!("f{at}"), column.data_type().clone(), true);
    let schema = Schema::new(columns.iter().enumerate().map(field).collect::<Vec<_>>());
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    Ok(RecordBatch::try_new_with_options(Arc::new(schema), columns, &options)?)
}

/// Most functions of pyarrow refuse string views, and IPC would copy all of the buffers that a view points
/// into.
pub fn without_views(data_type: &DataType) -> DataType {
    let child =
        |field: &FieldRef| Arc::new(Field::clone(field).with_data_type(without_views(field.data_type())));
    match data_type {
        DataType::Utf8View => DataType::Utf8,
        DataType::List(item) => DataType::List(child(item)),
        DataType::Map(entries, is_sorted) => DataType::Map(child(entries), *is_sorted),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(child).collect()),
        other => other.clone(),
    }
}
