package org.apache.flink.util;

/** Takes a table function's rows. */
public interface Collector<T> {
    void collect(T row);

    default void close() {}
}
