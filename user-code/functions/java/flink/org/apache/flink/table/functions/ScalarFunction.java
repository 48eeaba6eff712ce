package org.apache.flink.table.functions;

/** A function whose `eval` returns one value. */
public abstract class ScalarFunction extends UserDefinedFunction {}
