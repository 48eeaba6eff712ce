//! The parameters of MySQL's and MariaDB's Java drivers that `url` does not honour: those that are ignored,
//! and the advice for those that are refused.

/// Parameters that tune the Java driver, its API or its logging, or that ask for what is always done.
const IGNORED: &str = "\
    allowLoadLocalInfile allowLoadLocalInfileInPath allowLocalInfile allowMultiQueries allowNanAndInf \
    allowUrlInLocalInfile alwaysSendSetIsolation autoClosePStmtStreams autocommit autoDeserialize \
    autoReconnect autoReconnectForPools autoSlowLog blobSendChunkSize cacheCallableStmts cacheDefaultTimeZone \
    cachePrepStmts cacheResultSetMetadata cacheServerConfiguration callableStmtCacheSize characterEncoding \
    characterSetResults clobberStreamingResults compensateOnDuplicateKeyUpdateCounts connectionAttributes \
    connectionCollation continueBatchOnError databaseTerm defaultFetchSize detectCustomCollations \
    disconnectOnExpiredPasswords dontCheckOnDuplicateKeyUpdateInSQL dontTrackOpenResources \
    dumpQueriesOnException elideSetAutoCommits emptyStringsConvertToZero emulateLocators \
    emulateUnsupportedPstmts enableEscapeProcessing enablePacketDebug enableQueryTimeouts explainSlowQueries \
    failOverReadOnly functionsNeverReturnBlobs gatherPerfMetrics generateSimpleParameterMetadata \
    getProceduresReturnsFunctions holdResultsOpenOverStatementClose includeInnodbStatusInDeadlockExceptions \
    includeThreadDumpInDeadlockExceptions includeThreadNamesAsStatementComment initialTimeout \
    interactiveClient jdbcCompliantTruncation largeRowSizeThreshold locatorFetchBufferSize logger \
    logSlowQueries logXaCommands maintainTimeStats maxAllowedPacket maxQuerySizeToLog maxReconnects \
    metadataCacheSize noAccessToProcedureBodies noDatetimeStringSync nullCatalogMeansCurrent \
    nullDatabaseMeansCurrent nullNamePatternMatchesAll pedantic permitMysqlScheme \
    pinGlobalTxToPhysicalConnection prepStmtCacheSize prepStmtCacheSqlLimit preserveInstants profileSQL \
    queriesBeforeRetryMaster queriesBeforeRetrySource queryTimeoutKillsConnection readOnlyPropagatesToServer \
    reconnectAtTxEnd resultSetSizeThreshold retriesAllDown rewriteBatchedStatements rollbackOnPooledClose \
    secondsBeforeRetryMaster secondsBeforeRetrySource slowQueryThresholdMillis strictUpdates tcpKeepAlive \
    tcpNoDelay tcpRcvBuf tcpSndBuf traceProtocol trackSessionState transformedBitIsBoolean \
    treatMysqlDatetimeAsTimestamp treatUtilDateAsTimestamp useAffectedRows useBulkStmts useBulkStmtsForInserts \
    useColumnNamesInFindColumn useConfigs useCursorFetch useHostsInPrivileges useInformationSchema \
    useJDBCCompliantTimezoneShift useLegacyDatetimeCode useLocalSessionState useLocalTransactionState \
    useMysqlMetadata useOldAliasMetadataBehavior useOnlyServerErrorMessages useReadAheadInput \
    useServerPrepStmts useStreamLengthsInPrepStmts useTimezone useUnbufferedInput useUnicode useUsageAdvisor \
    yearIsDateType createDatabaseIfNotExist charset \
    clientCertificateKeyStoreType keyStoreType trustCertificateKeyStoreType trustStoreType";

/// Returns whether a parameter has no bearing on which rows are read or written, or on security.
pub fn is_ignored(name: &str, value: &str) -> bool {
    let version_lists = ["tlsVersions", "enabledTLSProtocols", "enabledSslProtocolSuites"];
    if version_lists.iter().any(|list| list.eq_ignore_ascii_case(name)) {
        // No older version is ever used.
        return value.contains("TLSv1.2");
    }
    IGNORED.split_whitespace().any(|ignored| ignored.eq_ignore_ascii_case(name))
}

/// Returns what to do instead of setting a parameter that is refused. `name` is in lower case.
pub fn advice(name: &str) -> &'static str {
    let begins = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
    if begins(&["tls", "enabledtls", "enabledssl"]) {
        "remove it; TLS 1.2 and 1.3 are used, with ciphers that have forward secrecy"
    } else if begins(&["serverrsapublickeyfile"]) {
        "set `sslMode=VERIFY_IDENTITY`, so that the server's RSA key is not needed"
    } else if begins(&["blobsarestrings"]) {
        "declare such columns STRING"
    } else if begins(&["maxrows"]) {
        "use LIMIT"
    } else {
        "remove it, or check its spelling"
    }
}
