package org.apache.flink.table.functions;

/** A function with `accumulate`, and optionally `retract` and `merge`. */
public abstract class AggregateFunction<T, A> extends ImperativeAggregateFunction<T, A> {
    public abstract T getValue(A accumulator);
}
