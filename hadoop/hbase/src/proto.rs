//! The messages of HBase 2's `RPC.proto`, `Client.proto`, `HBase.proto`, `Filter.proto`, `ZooKeeper.proto` and
//! `Authentication.proto`, with only the fields that this client uses. An enumeration is given as its number.

use bytes::Bytes;
use prost::Message;

/// Declares messages, with one line for each field: `name: type = (prost's attribute)`.
macro_rules! messages {
    ($($name:ident { $($field:ident: $type:ty = $attribute:tt,)* })*) => {
        $(
            #[derive(Clone, Message)]
            pub struct $name { $(#[prost $attribute] pub $field: $type,)* }
        )*
    };
}

messages! {
    ConnectionHeader {
        user_info: Option<UserInformation> = (message, optional, tag = "1"),
        service_name: String = (string, required, tag = "2"),
        cell_block_codec_class: String = (string, required, tag = "3"),
        version_info: VersionInfo = (message, required, tag = "5"),
    }
    UserInformation {
        effective_user: String = (string, required, tag = "1"),
        real_user: Option<String> = (string, optional, tag = "2"),
    }
    VersionInfo {
        version: String = (string, required, tag = "1"),
        url: String = (string, required, tag = "2"),
        revision: String = (string, required, tag = "3"),
        user: String = (string, required, tag = "4"),
        date: String = (string, required, tag = "5"),
        src_checksum: String = (string, required, tag = "6"),
    }
    RequestHeader {
        call_id: u32 = (uint32, required, tag = "1"),
        method_name: String = (string, required, tag = "3"),
        request_param: bool = (bool, required, tag = "4"),
        cell_block_meta: Option<CellBlockMeta> = (message, optional, tag = "5"),
        timeout: u32 = (uint32, tag = "7"),
    }
    CellBlockMeta {
        length: u32 = (uint32, tag = "1"),
    }
    ResponseHeader {
        call_id: u32 = (uint32, tag = "1"),
        exception: Option<ExceptionResponse> = (message, optional, tag = "2"),
    }
    ExceptionResponse {
        exception_class_name: String = (string, tag = "1"),
        stack_trace: Bytes = (bytes = "bytes", tag = "2"),
        do_not_retry: bool = (bool, tag = "5"),
    }
    NameBytesPair {
        name: String = (string, required, tag = "1"),
        value: Bytes = (bytes = "bytes", tag = "2"),
    }

    ClusterId {
        cluster_id: String = (string, required, tag = "1"),
    }
    MetaRegionServer {
        server: ServerName = (message, required, tag = "1"),
    }
    ServerName {
        host_name: String = (string, required, tag = "1"),
        port: u32 = (uint32, tag = "2"),
    }
    RegionInfo {
        start_key: Bytes = (bytes = "bytes", tag = "3"),
        end_key: Bytes = (bytes = "bytes", tag = "4"),
        offline: bool = (bool, tag = "5"),
        split: bool = (bool, tag = "6"),
    }
    TableState {
        state: u32 = (uint32, tag = "1"),
    }
    RegionSpecifier {
        kind: u32 = (uint32, required, tag = "1"),
        value: Bytes = (bytes = "bytes", required, tag = "2"),
    }

    Column {
        family: Bytes = (bytes = "bytes", required, tag = "1"),
        qualifier: Vec<Bytes> = (bytes = "bytes", repeated, tag = "2"),
    }
    Scan {
        column: Vec<Column> = (message, repeated, tag = "1"),
        start_row: Bytes = (bytes = "bytes", tag = "3"),
        stop_row: Bytes = (bytes = "bytes", tag = "4"),
        filter: Option<NameBytesPair> = (message, optional, tag = "5"),
        cache_blocks: Option<bool> = (bool, optional, tag = "8"),
        max_result_size: u64 = (uint64, tag = "10"),
        reversed: bool = (bool, tag = "15"),
        include_start_row: Option<bool> = (bool, optional, tag = "21"),
        include_stop_row: bool = (bool, tag = "22"),
    }
    ScanRequest {
        region: Option<RegionSpecifier> = (message, optional, tag = "1"),
        scan: Option<Scan> = (message, optional, tag = "2"),
        scanner_id: Option<u64> = (uint64, optional, tag = "3"),
        number_of_rows: u32 = (uint32, required, tag = "4"),
        close_scanner: bool = (bool, tag = "5"),
        next_call_seq: Option<u64> = (uint64, optional, tag = "6"),
        client_handles_partials: bool = (bool, tag = "7"),
        client_handles_heartbeats: bool = (bool, tag = "8"),
    }
    ScanResponse {
        scanner_id: Option<u64> = (uint64, optional, tag = "2"),
        more_results: Option<bool> = (bool, optional, tag = "3"),
        partial_flag_per_result: Vec<bool> = (bool, repeated, tag = "7"),
        more_results_in_region: Option<bool> = (bool, optional, tag = "8"),
    }

    Get {
        row: Vec<u8> = (bytes = "vec", tag = "1"),
        column: Vec<Column> = (message, repeated, tag = "2"),
        filter: Option<NameBytesPair> = (message, optional, tag = "4"),
    }
    MutationProto {
        mutate_type: u32 = (uint32, required, tag = "2"),
        associated_cell_count: u32 = (uint32, required, tag = "8"),
    }
    Action {
        index: u32 = (uint32, required, tag = "1"),
        mutation: Option<MutationProto> = (message, optional, tag = "2"),
        encoded_get: Vec<u8> = (bytes = "vec", tag = "3"),
    }
    RegionAction {
        region: RegionSpecifier = (message, required, tag = "1"),
        action: Vec<Action> = (message, repeated, tag = "3"),
    }
    MultiRequest {
        region_action: Vec<RegionAction> = (message, repeated, tag = "1"),
    }
    MultiResponse {
        region_action_result: Vec<RegionActionResult> = (message, repeated, tag = "1"),
    }
    RegionActionResult {
        result_or_exception: Vec<ResultOrException> = (message, repeated, tag = "1"),
        exception: Option<NameBytesPair> = (message, optional, tag = "2"),
    }
    ResultOrException {
        index: u32 = (uint32, tag = "1"),
        exception: Option<NameBytesPair> = (message, optional, tag = "3"),
    }

    FilterList {
        operator: u32 = (uint32, required, tag = "1"),
        filters: Vec<NameBytesPair> = (message, repeated, tag = "2"),
    }
    KeyOnlyFilter {
        len_as_val: bool = (bool, required, tag = "1"),
    }
    NameFilter {
        compare_filter: CompareFilter = (message, required, tag = "1"),
    }
    CompareFilter {
        compare_op: u32 = (uint32, required, tag = "1"),
        comparator: NameBytesPair = (message, required, tag = "2"),
    }
    BinaryComparator {
        comparable: ByteArrayComparable = (message, required, tag = "1"),
    }
    ByteArrayComparable {
        value: Bytes = (bytes = "bytes", required, tag = "1"),
    }
    MultiRowRangeFilter {
        row_range_list: Vec<RowRange> = (message, repeated, tag = "1"),
    }
    RowRange {
        start_row: Bytes = (bytes = "bytes", required, tag = "1"),
        start_row_inclusive: bool = (bool, required, tag = "2"),
        stop_row: Bytes = (bytes = "bytes", required, tag = "3"),
    }

    CoprocessorServiceRequest {
        region: RegionSpecifier = (message, required, tag = "1"),
        call: CoprocessorServiceCall = (message, required, tag = "2"),
    }
    CoprocessorServiceCall {
        row: Bytes = (bytes = "bytes", required, tag = "1"),
        service_name: String = (string, required, tag = "2"),
        method_name: String = (string, required, tag = "3"),
        request: Bytes = (bytes = "bytes", required, tag = "4"),
    }
    CoprocessorServiceResponse {
        value: NameBytesPair = (message, required, tag = "2"),
    }
    GetAuthenticationTokenResponse {
        token: Option<Token> = (message, optional, tag = "1"),
    }
    Token {
        identifier: Vec<u8> = (bytes = "vec", tag = "1"),
        password: Vec<u8> = (bytes = "vec", tag = "2"),
        service: String = (string, tag = "3"),
    }
}

/// What precedes a message that HBase stores in ZooKeeper or in a cell.
pub const MAGIC: &[u8] = b"PBUF";

impl RegionSpecifier {
    pub fn named(name: Bytes) -> Self {
        const REGION_NAME: u32 = 1;
        Self { kind: REGION_NAME, value: name }
    }
}
