package org.apache.flink.api.common.typeinfo;

/** Lets a class load that still declares `getResultType`, which `CREATE FUNCTION` ignores in Flink too. */
public abstract class TypeInformation<T> {}
