//! The main of a program's child process that runs one function for a worker.

use std::{fs::File, io, os::fd::AsFd as _, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, RecordBatch},
    buffer::Buffer,
    datatypes::UInt32Type,
};
use thalweg_graph::FailureKind;
use thalweg_subprocess::{Progress, frame, rows};

use super::registry::create;
use crate::{
    ipc::{Fault, Request, Response, batch},
    runtime::{Error, Instance},
};

/// Answers the worker on the standard input until it hangs up. The program must be registered.
pub fn serve() -> io::Result<()> {
    let (progress, mut instance) = (Arc::new(Progress::of_parent()?), None);
    let mut parent = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    loop {
        let request = match frame::read(&mut parent) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            request => request?,
        };
        let (response, rows) =
            answer(request, &mut instance, &progress).unwrap_or_else(|Error { kind, message, row }| {
                let fault = Fault { message, is_thrown: kind != FailureKind::Deterministic, row };
                (Response { error: Some(fault), ..Response::default() }, None)
            });
        let response = serde_json::to_vec(&response)?;
        frame::write(
            &mut parent,
            &[response.as_slice()].into_iter().chain(rows.as_deref()).collect::<Vec<_>>(),
        )?;
    }
}

fn answer(
    parts: Vec<Buffer>,
    instance: &mut Option<Box<dyn Instance>>,
    progress: &Arc<Progress>,
) -> Result<(Response, Option<Vec<u8>>), Error> {
    let mut parts = parts.into_iter();
    let request = serde_json::from_slice(&parts.next().unwrap_or_default()).map_err(Error::invalid)?;
    let batches: Vec<RecordBatch> = parts.map(rows::decode).collect::<Result<_, _>>()?;
    let groups = |batch: &RecordBatch| batch.column(0).as_primitive::<UInt32Type>().values().clone();
    let column: ArrayRef = match (request, instance.as_mut(), &batches[..]) {
        (Request::Load { identifier, options, .. }, ..) => {
            let (description, created) =
                create(&identifier, &options.unwrap_or_default(), Arc::clone(progress))?;
            *instance = Some(created);
            return Ok((Response { description: Some(description), ..Response::default() }, None));
        }
        (Request::Open { .. }, ..) => return Ok((Response::default(), None)),
        (Request::Call, Some(instance), [arguments]) => instance.call(arguments)?,
        (Request::Accumulate, Some(instance), [stored, rows, arguments]) => {
            let retractions = Some(rows.column(1).as_boolean());
            Arc::new(instance.accumulate(
                stored.column(0).as_binary(),
                &groups(rows),
                arguments,
                retractions,
            )?)
        }
        (Request::Merge, Some(instance), [stored, others]) => Arc::new(instance.merge(
            stored.column(0).as_binary(),
            &groups(others),
            others.column(1).as_binary(),
        )?),
        (Request::Values, Some(instance), [stored]) => instance.values(stored.column(0).as_binary())?,
        _ => return Err(Error::invalid("its process got a request that it did not expect")),
    };
    let length = column.len();
    Ok((Response::default(), Some(rows::encode(&batch(&[column], length)?)?)))
}
