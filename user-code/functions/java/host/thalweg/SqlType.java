package thalweg;

import java.util.ArrayList;
import java.util.List;

/** The type of a column, as the worker has resolved it. */
final class SqlType {
    enum Kind {
        NULL, BOOLEAN, TINYINT, SMALLINT, INT, BIGINT, FLOAT, DOUBLE, DECIMAL, STRING, BYTES, DATE, TIME, TIMESTAMP,
        TIMESTAMP_LTZ, INTERVAL_YEAR, INTERVAL_DAY, ARRAY, MAP, ROW
    }

    static final SqlType BOOLEAN = new SqlType("BOOLEAN");
    static final SqlType INT = new SqlType("INT");
    static final SqlType BYTES = new SqlType("BYTES");

    final Kind kind;
    final int precision;
    final int scale;
    /** How many nanoseconds one unit of a time or a timestamp has. */
    final long unitNanos;
    /** As in Arrow, a map has one child: the row of its key and its value. */
    final List<SqlType> children = new ArrayList<>();
    final List<String> names = new ArrayList<>();
    private final String text;

    private SqlType(String text) {
        this.text = text;
        String[] words = text.replaceFirst("^INTERVAL ", "INTERVAL_").split("\\W+");
        kind = Kind.valueOf(words[0]);
        precision = text.startsWith(kind + "(") ? Integer.parseInt(words[1]) : 0;
        scale = kind == Kind.DECIMAL ? Integer.parseInt(words[2]) : 0;
        unitNanos = precision <= 3 ? 1_000_000 : precision <= 6 ? 1_000 : 1;
    }

    /** Reads the type's text, the names of its children, and then the children. */
    static SqlType read(Frame frame) {
        SqlType type = new SqlType(frame.text());
        type.names.addAll(frame.texts());
        type.names.forEach(name -> type.children.add(read(frame)));
        return type;
    }

    SqlType child() {
        return children.get(0);
    }

    boolean hasOffsets() {
        return kind == Kind.STRING || kind == Kind.BYTES || kind == Kind.ARRAY || kind == Kind.MAP;
    }

    boolean hasValues() {
        return kind != Kind.NULL && kind != Kind.ARRAY && kind != Kind.MAP && kind != Kind.ROW;
    }

    @Override
    public String toString() {
        return text;
    }
}
