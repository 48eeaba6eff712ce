package org.apache.flink.table.functions;

import java.io.Serializable;

/** The base of all functions. */
public abstract class UserDefinedFunction implements Serializable {
    public void open(FunctionContext context) throws Exception {}

    public void close() throws Exception {}

    public boolean isDeterministic() {
        return true;
    }
}
