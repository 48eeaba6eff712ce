package org.apache.flink.types;

import java.io.Serializable;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Set;

/** A value of the type `ROW`. Its fields have positions or names, and those of an argument have both. */
public final class Row implements Serializable {
    private static final long serialVersionUID = 1;

    private RowKind kind;
    /** Null in a row that has only names. */
    private Object[] values;
    /** The position of each name, in an argument. */
    private Map<String, Integer> positions;
    /** Null unless the row has only names. */
    private Map<String, Object> byName;

    private Row() {}

    public Row(RowKind kind, int arity) {
        this.kind = kind;
        values = new Object[arity];
    }

    public Row(int arity) {
        this(RowKind.INSERT, arity);
    }

    /** Creates an argument. Flink has no such method. */
    public static Row ofArgument(Object[] values, Map<String, Integer> positions) {
        Row row = new Row();
        row.kind = RowKind.INSERT;
        row.values = values;
        row.positions = positions;
        return row;
    }

    public static Row of(Object... values) {
        return ofArgument(Arrays.copyOf(values, values.length, Object[].class), null);
    }

    public static Row ofKind(RowKind kind, Object... values) {
        Row row = of(values);
        row.kind = kind;
        return row;
    }

    public static Row withPositions(int arity) {
        return new Row(arity);
    }

    public static Row withPositions(RowKind kind, int arity) {
        return new Row(kind, arity);
    }

    public static Row withNames() {
        return withNames(RowKind.INSERT);
    }

    public static Row withNames(RowKind kind) {
        Row row = new Row();
        row.kind = kind;
        row.byName = new LinkedHashMap<>();
        return row;
    }

    public static Row copy(Row row) {
        Row copy = ofArgument(row.values == null ? null : row.values.clone(), row.positions);
        copy.kind = row.kind;
        copy.byName = row.byName == null ? null : new LinkedHashMap<>(row.byName);
        return copy;
    }

    public static Row project(Row row, int[] positions) {
        return ofKind(row.kind, Arrays.stream(positions).mapToObj(row::getField).toArray());
    }

    public static Row join(Row first, Row... others) {
        Object[] all = first.byPosition();
        for (Row other : others) {
            int start = all.length;
            all = Arrays.copyOf(all, start + other.getArity());
            System.arraycopy(other.byPosition(), 0, all, start, other.getArity());
        }
        return ofKind(first.kind, all);
    }

    public RowKind getKind() {
        return kind;
    }

    public void setKind(RowKind kind) {
        this.kind = kind;
    }

    public int getArity() {
        return values == null ? byName.size() : values.length;
    }

    public Object getField(int position) {
        return byPosition()[position];
    }

    public Object getField(String name) {
        return values == null ? byName.get(name) : values[position(name)];
    }

    @SuppressWarnings("unchecked")
    public <T> T getFieldAs(int position) {
        return (T) getField(position);
    }

    @SuppressWarnings("unchecked")
    public <T> T getFieldAs(String name) {
        return (T) getField(name);
    }

    public void setField(int position, Object value) {
        byPosition()[position] = value;
    }

    public void setField(String name, Object value) {
        if (values == null) {
            byName.put(name, value);
        } else {
            values[position(name)] = value;
        }
    }

    public Set<String> getFieldNames(boolean includesArguments) {
        if (values == null) {
            return byName.keySet();
        }
        return includesArguments && positions != null ? positions.keySet() : null;
    }

    public void clear() {
        if (values == null) {
            byName.clear();
        } else {
            Arrays.fill(values, null);
        }
    }

    @Override
    public boolean equals(Object other) {
        if (!(other instanceof Row)) {
            return false;
        }
        Row row = (Row) other;
        return kind == row.kind && Arrays.deepEquals(values, row.values) && Objects.equals(byName, row.byName);
    }

    @Override
    public int hashCode() {
        return Arrays.deepHashCode(values) ^ Objects.hashCode(byName);
    }

    @Override
    public String toString() {
        return kind.shortString() + (values == null ? byName.toString() : Arrays.deepToString(values));
    }

    private Object[] byPosition() {
        if (values == null) {
            throw new IllegalArgumentException("the fields of this row have names and no positions");
        }
        return values;
    }

    private int position(String name) {
        Integer position = positions == null ? null : positions.get(name);
        if (position == null) {
            throw new IllegalArgumentException("the row has no field with the name `" + name + "`");
        }
        return position;
    }
}
