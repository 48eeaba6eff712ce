package org.apache.flink.table.functions;

import org.apache.flink.util.Collector;

/** A function whose `eval` collects rows. */
public abstract class TableFunction<T> extends UserDefinedFunction {
    private transient Collector<T> target;

    public final void setCollector(Collector<T> collector) {
        target = collector;
    }

    protected final void collect(T row) {
        target.collect(row);
    }
}
