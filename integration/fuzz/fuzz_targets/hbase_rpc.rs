//! Fuzzes the responses of HBase's region servers: a header, a message and a cell block.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use prost::Message;
// Limits the size of allocations.
use thalweg_fuzz as _;

use crate::hbase::{
    cell::{Cells, Kind},
    proto::{MultiResponse, ResponseHeader, ScanResponse},
};

#[path = "../../../hadoop/hbase/src"]
mod hbase {
    pub mod cell;
    pub mod proto;
}
// The real module needs Kerberos and TLS.
mod error {
    pub type Result<T> = std::result::Result<T, Error>;

    #[derive(Debug, PartialEq)]
    pub enum Error {
        Protocol(String),
    }
}

fn check_response<R: Message + Default>(mut response: Bytes) -> Option<()> {
    ResponseHeader::decode_length_delimited(&mut response).ok()?;
    R::decode_length_delimited(&mut response).ok()?;
    for cell in Cells(&response) {
        let cell = cell.ok()?;
        let mut block = Vec::new();
        cell.write(Kind::Put, &mut block);
        assert_eq!(Vec::from_iter(Cells(&block)), [Ok(cell)]);
    }
    Some(())
}

fuzz_target!(|input: &[u8]| {
    let response = Bytes::copy_from_slice(input);
    check_response::<ScanResponse>(response.clone());
    check_response::<MultiResponse>(response);
});
