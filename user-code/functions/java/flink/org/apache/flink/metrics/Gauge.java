package org.apache.flink.metrics;

/** A metric that is computed when it is read. */
public interface Gauge<T> {
    T getValue();
}
