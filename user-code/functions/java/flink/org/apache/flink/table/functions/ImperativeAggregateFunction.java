package org.apache.flink.table.functions;

/** A function with an accumulator. */
public abstract class ImperativeAggregateFunction<T, A> extends UserDefinedFunction {
    public abstract A createAccumulator();
}
