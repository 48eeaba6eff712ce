package org.apache.flink.types;

/** A row's kind of change. */
public enum RowKind {
    INSERT,
    UPDATE_BEFORE,
    UPDATE_AFTER,
    DELETE;

    public String shortString() {
        return new String[] {"+I", "-U", "+U", "-D"}[ordinal()];
    }
}
