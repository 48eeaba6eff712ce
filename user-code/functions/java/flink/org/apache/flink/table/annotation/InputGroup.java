package org.apache.flink.table.annotation;

/** `ANY` lets a parameter take every type. */
public enum InputGroup {
    UNKNOWN,
    ANY
}
