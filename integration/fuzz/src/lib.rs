//! The code under test, the shared checks and the seed corpus for the targets in `fuzz_targets`.
//!
//! The product's decoders of untrusted input are included by `#[path]`, so that the build needs neither
//! DataFusion nor a server. A target includes them itself if their names would clash with those here. See
//! `docs/internals/testing/fuzzing.md`.

// The included files import each other under the names of their crates.
#[cfg(not(feature = "formats"))]
extern crate self as thalweg_formats;
extern crate self as thalweg_hadoop;
extern crate self as thalweg_plan;

pub mod allocation;
pub mod decoding;

// SQL parsing.
#[path = "../../../sql/plan/src/words.rs"]
pub mod words;
#[path = "../../../sql/src/file_name.rs"]
pub mod file_name;
#[path = "../../../sql/src/deep_stack.rs"]
pub mod deep_stack;
#[path = "../../../sql/plan/src/walk.rs"]
pub mod walk;
#[path = "../../../sql/plan/src/sql_type/mod.rs"]
pub mod sql_type;
#[path = "../../../sql/src/error/syntax.rs"]
pub mod error;
#[path = "../../../sql/plan/src/functions"]
pub mod functions {
    //! Only the syntax rewrites of SQL functions.
    pub mod syntax;
}
#[path = "../../../sql/plan/src/versions"]
pub mod versions {
    //! Only the lookup hints of temporal joins.
    mod async_lookup;
    pub use self::async_lookup::{AsyncLookup, AsyncLookupHint, LookupRetry};
}
#[path = "../../../sql/plan/src/mutation.rs"]
pub mod mutation;
#[path = "../../../sql/plan/src/check.rs"]
pub mod check;
#[path = "../../../sql/plan/src/table_as.rs"]
pub mod table_as;
#[path = "../../../sql/plan/src/model.rs"]
pub mod model;
#[path = "../../../sql/plan/src/partition_field.rs"]
pub mod partition_field;
#[path = "../../../sql/plan/src/dialect"]
pub mod dialect {
    //! Only the traits, without a translator.
    mod front_end;
    pub use self::front_end::*;
    pub fn front_end() -> Option<&'static dyn FrontEnd> {
        None
    }
}
pub mod external_catalog {
    //! Only the name of the trait, which a catalog holds and the parser never calls.
    pub trait ExternalCatalog: std::fmt::Debug + Send + Sync {}
}
#[path = "../../../sql/src/catalog/mod.rs"]
pub mod catalog;
#[path = "../../../sql/src/parser/mod.rs"]
pub mod parser;

// The data exchange between workers.
#[path = "../../../sql/plan/src/unchecked.rs"]
pub mod unchecked;
#[path = "../../../worker/src/watermark.rs"]
pub mod watermark;
#[path = "../../../worker/src/own_bytes.rs"]
pub mod own_bytes;
#[path = "../../../worker/src/with_schema.rs"]
pub mod with_schema;
#[path = "../../../worker/src/exchange"]
pub mod exchange {
    //! Only the wire formats of the exchange.
    pub mod credit;
    pub mod event;
    pub mod fetch_failed;
    pub mod frame;
    pub mod block;
    pub mod block_check;
    pub mod packed;
}

// The session between JobManager and worker.
#[path = "../../../core/rpc/src/message.rs"]
pub mod message;
#[path = "../../../core/rpc/src/session.rs"]
pub mod session;

pub use thalweg_scheduler_quorum::quorum;

// Hadoop's tokens and RPC.
#[path = "../../../hadoop/src/proto/mod.rs"]
pub mod proto;
#[path = "../../../hadoop/src/writable.rs"]
pub mod writable;
#[path = "../../../hadoop/src/token.rs"]
pub mod token;
#[path = "../../../hadoop/src/credentials.rs"]
pub mod credentials;
#[path = "../../../hadoop/src/rpc"]
pub mod rpc {
    //! Only the wire formats of Hadoop RPC.
    pub mod exception;
    pub mod error;
    pub mod protection;
    pub mod codec;
    pub mod digest;
    pub mod sasl {
        pub use super::{error::Fault, protection::SecurityLayer};
    }

    /// Calls the constructor, which only this module may.
    pub fn security_layer(
        wrapper: impl protection::Wrapper + 'static,
        buffer_bytes: u32,
    ) -> Option<protection::SecurityLayer> {
        protection::SecurityLayer::new(wrapper, buffer_bytes).ok()
    }
}

// The Hive metastore's Thrift.
#[path = "../../../hadoop/metastore/src/value.rs"]
pub mod value;
#[path = "../../../hadoop/metastore/src/model.rs"]
pub mod metastore_model;
#[path = "../../../hadoop/metastore/src/transport.rs"]
pub mod transport;
#[path = "../../../hadoop/metastore/src/protocol.rs"]
pub mod protocol;

// Flume's Avro RPC.
#[path = "../../../connectors/formats/src/varint.rs"]
pub mod varint;
#[path = "../../../connectors/formats/src/avro"]
pub mod avro {
    //! Only the binary encoding.
    pub mod binary;
}
#[path = "../../../connectors/flume/src/rpc"]
pub mod flume {
    //! Only what needs no socket.
    pub mod binary;
    pub mod message;
    pub mod frame;
    pub mod deflate;
}

// YARN's aggregated logs.
#[path = "../../../deploy/yarn/src/logs/tfile.rs"]
pub mod tfile;

pub mod seeds;
