//! What the server says about its SQL and its types. Arrow's JDBC driver fails on a question without an
//! answer, so nearly all of Flight SQL's are answered.

use std::collections::BTreeMap;

use arrow::array::RecordBatch;
use arrow_flight::{
    error::Result,
    sql::{
        CommandGetSqlInfo, CommandGetXdbcTypeInfo, Nullable, Searchable, SqlInfo, XdbcDataType,
        metadata::{SqlInfoDataBuilder, XdbcTypeInfo, XdbcTypeInfoDataBuilder},
    },
};
use thalweg_client::completion::keywords::KEYWORDS;
use thalweg_sql::parser::STATEMENT_BYTES_MAX;

const TEXTS: [(SqlInfo, &str); 9] = [
    (SqlInfo::FlightSqlServerName, "Thalweg"),
    (SqlInfo::FlightSqlServerVersion, env!("CARGO_PKG_VERSION")),
    (SqlInfo::FlightSqlServerArrowVersion, arrow::ARROW_VERSION),
    (SqlInfo::SqlIdentifierQuoteChar, "`"),
    (SqlInfo::SqlSearchStringEscape, "\\"),
    (SqlInfo::SqlExtraNameCharacters, "$"),
    (SqlInfo::SqlSchemaTerm, "database"),
    (SqlInfo::SqlProcedureTerm, "procedure"),
    (SqlInfo::SqlCatalogTerm, "catalog"),
];

const SUPPORTED: [SqlInfo; 18] = [
    SqlInfo::FlightSqlServerSql,
    SqlInfo::FlightSqlServerCancel,
    SqlInfo::FlightSqlServerBulkIngestion,
    SqlInfo::SqlDdlCatalog,
    SqlInfo::SqlDdlSchema,
    SqlInfo::SqlDdlTable,
    SqlInfo::SqlAllTablesAreSelectable,
    SqlInfo::SqlSupportsColumnAliasing,
    SqlInfo::SqlNullPlusNullIsNull,
    SqlInfo::SqlSupportsTableCorrelationNames,
    SqlInfo::SqlSupportsExpressionsInOrderBy,
    SqlInfo::SqlSupportsOrderByUnrelated,
    SqlInfo::SqlSupportsLikeEscapeClause,
    SqlInfo::SqlSupportsNonNullableColumns,
    SqlInfo::SqlCatalogAtStart,
    SqlInfo::SqlCorrelatedSubqueriesSupported,
    SqlInfo::SqlMaxRowSizeIncludesBlobs,
    SqlInfo::SqlBatchUpdatesSupported,
];

const UNSUPPORTED: [SqlInfo; 14] = [
    SqlInfo::FlightSqlServerReadOnly,
    SqlInfo::FlightSqlServerSubstrait,
    SqlInfo::FlightSqlServerIngestTransactionsSupported,
    SqlInfo::SqlSupportsDifferentTableCorrelationNames,
    SqlInfo::SqlSupportsIntegrityEnhancementFacility,
    SqlInfo::SqlSelectForUpdateSupported,
    SqlInfo::SqlStoredProceduresSupported,
    SqlInfo::SqlTransactionsSupported,
    SqlInfo::SqlDataDefinitionCausesTransactionCommit,
    SqlInfo::SqlDataDefinitionsInTransactionsIgnored,
    SqlInfo::SqlSavepointsSupported,
    SqlInfo::SqlNamedParametersSupported,
    SqlInfo::SqlLocatorsUpdateCopy,
    SqlInfo::SqlStoredFunctionsUsingCallSyntaxSupported,
];

/// The number of a choice, or one bit for each choice that applies.
const CHOICES: [(SqlInfo, i32); 15] = [
    (SqlInfo::FlightSqlServerTransaction, 0),
    // Names are case-sensitive, for which Flight SQL has only "unknown".
    (SqlInfo::SqlIdentifierCase, 0),
    (SqlInfo::SqlQuotedIdentifierCase, 0),
    // NULL sorts low.
    (SqlInfo::SqlNullOrdering, 1),
    (SqlInfo::SqlSupportedGroupBy, 0b11),
    (SqlInfo::SqlSupportedGrammar, 0b1),
    (SqlInfo::SqlAnsi92SupportedLevel, 0b1),
    (SqlInfo::SqlOuterJoinsSupportLevel, 0b110),
    (SqlInfo::SqlSchemasSupportedActions, 0),
    (SqlInfo::SqlCatalogsSupportedActions, 0),
    (SqlInfo::SqlSupportedPositionedCommands, 0),
    (SqlInfo::SqlSupportedSubqueries, 0b111),
    (SqlInfo::SqlSupportedUnions, 0b11),
    (SqlInfo::SqlSupportedTransactionsIsolationLevels, 0b1),
    // Forward only.
    (SqlInfo::SqlSupportedResultSetTypes, 0b10),
];

pub fn sql_info(request: CommandGetSqlInfo) -> Result<RecordBatch> {
    let mut answers = SqlInfoDataBuilder::new();
    // These are all the limits, and 0 means none. Two of them are replaced below.
    for limit in SqlInfo::SqlMaxBinaryLiteralLength as u32..=SqlInfo::SqlMaxUsernameLength as u32 {
        answers.append(limit, 0_i64);
    }
    answers.append(SqlInfo::SqlMaxStatementLength, STATEMENT_BYTES_MAX as i64);
    TEXTS.into_iter().for_each(|(question, text)| answers.append(question, text));
    SUPPORTED.into_iter().for_each(|question| answers.append(question, true));
    UNSUPPORTED.into_iter().for_each(|question| answers.append(question, false));
    CHOICES.into_iter().for_each(|(question, choice)| answers.append(question, choice));
    // Arrow's JDBC driver reads this one choice as a long.
    answers.append(SqlInfo::SqlDefaultTransactionIsolation, 0_i64);
    answers.append(SqlInfo::SqlKeywords, KEYWORDS);
    answers.append(SqlInfo::SqlSupportsConvert, BTreeMap::<i32, Vec<i32>>::new());
    // These list the functions of JDBC's `{fn ..}` escapes, which the parser does not have.
    for functions in SqlInfo::SqlNumericFunctions as u32..=SqlInfo::SqlDatetimeFunctions as u32 {
        answers.append(functions, Vec::<String>::new());
    }
    request.into_builder(&answers.build()?).build()
}

/// Each type with its largest precision or length, the start of its literals, and its parameters.
const TYPES: [(&str, XdbcDataType, i32, &str, &[&str]); 16] = [
    ("BOOLEAN", XdbcDataType::XdbcBit, 1, "", &[]),
    ("TINYINT", XdbcDataType::XdbcTinyint, 3, "", &[]),
    ("SMALLINT", XdbcDataType::XdbcSmallint, 5, "", &[]),
    ("INT", XdbcDataType::XdbcInteger, 10, "", &[]),
    ("BIGINT", XdbcDataType::XdbcBigint, 19, "", &[]),
    ("FLOAT", XdbcDataType::XdbcReal, 7, "", &[]),
    ("DOUBLE", XdbcDataType::XdbcDouble, 15, "", &[]),
    ("DECIMAL", XdbcDataType::XdbcDecimal, 38, "", &["precision", "scale"]),
    ("CHAR", XdbcDataType::XdbcChar, i32::MAX, "'", &["length"]),
    ("VARCHAR", XdbcDataType::XdbcVarchar, i32::MAX, "'", &["length"]),
    ("BINARY", XdbcDataType::XdbcBinary, i32::MAX, "X'", &["length"]),
    ("VARBINARY", XdbcDataType::XdbcVarbinary, i32::MAX, "X'", &["length"]),
    ("DATE", XdbcDataType::XdbcDate, 10, "DATE '", &[]),
    ("TIME", XdbcDataType::XdbcTime, 18, "TIME '", &["precision"]),
    ("TIMESTAMP", XdbcDataType::XdbcTimestamp, 29, "TIMESTAMP '", &["precision"]),
    ("TIMESTAMP_LTZ", XdbcDataType::XdbcTimestamp, 29, "", &["precision"]),
];

pub fn type_info(request: CommandGetXdbcTypeInfo) -> Result<RecordBatch> {
    let mut types = XdbcTypeInfoDataBuilder::new();
    for (name, data_type, size, prefix, parameters) in TYPES {
        let (is_quoted, is_string) = (!prefix.is_empty(), prefix == "'");
        types.append(XdbcTypeInfo {
            type_name: name.to_owned(),
            data_type,
            sql_data_type: data_type,
            column_size: Some(size),
            literal_prefix: is_quoted.then(|| prefix.to_owned()),
            literal_suffix: is_quoted.then(|| "'".to_owned()),
            create_params: Some(parameters.iter().map(|name| (*name).to_owned()).collect()),
            nullable: Nullable::NullabilityNullable,
            case_sensitive: is_string,
            searchable: if is_string { Searchable::Full } else { Searchable::Basic },
            ..XdbcTypeInfo::default()
        });
    }
    request.into_builder(&types.build()?).build()
}
