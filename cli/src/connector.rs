//! What a connector in another crate needs. Implement [`Connector`], and [`register`] it.
//!
//! The traits gain only methods with defaults. The types of Arrow and DataFusion follow those libraries.

pub use thalweg_connectors::{
    Environment,
    connector::refuse_overwrite,
    custom::Connector,
    error::{Error, Result},
    guarantees::{Fencing, LossPolicy, Resume, SinkGuarantees, SourceGuarantees, Visibility},
    lookup::{KEYED_OPTIONS, KeyedSource},
    options::{DeclaredOptions, OptionSpec, TableOptions, ValueType, check as check_options, option},
    register,
    source::{FetchInterval, OpenReader, OpenScan, SourceEvent, SourceReader, SplitPosition},
    writer::{CommitOutcome, OpenWriter, SinkOutcome, SinkWriter},
};
pub use thalweg_database::{
    ScalarValue, SendableRecordBatchStream, TableProvider,
    buffer::{BufferedWriter, FlushOptions, FlushTarget, written_columns},
    changes::Changes,
    predicate::{Comparison, Predicate},
    table::{ScanPlan, ScanPlanner, ScanRequest, provider, read_splits},
};
pub use thalweg_graph::{
    CheckpointId,
    source::Split,
    table::{Committable, SinkDescriptor, TableDescriptor},
};
pub use thalweg_plan::{changelog_mode::ChangelogMode, connect::LookupKind};
