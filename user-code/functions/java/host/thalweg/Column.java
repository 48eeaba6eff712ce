package thalweg;

import java.nio.ByteBuffer;
import java.util.Arrays;

/** An array in Arrow's layout, from a request. user-code/functions/src/java/frame.rs has the order of its parts. */
final class Column {
    final int length;
    final ByteBuffer values;
    final Column[] children;
    private final ByteBuffer validity;
    private final ByteBuffer offsets;

    Column(SqlType type, Frame frame) {
        length = frame.number();
        validity = frame.bytes();
        offsets = type.hasOffsets() ? frame.bytes() : null;
        values = type.hasValues() ? frame.bytes() : null;
        children = type.children.stream().map(child -> new Column(child, frame)).toArray(Column[]::new);
    }

    boolean isNull(int row) {
        return validity.limit() > 0 && !bit(validity, row);
    }

    boolean isTrue(int row) {
        return bit(values, row);
    }

    /** Returns where a row's bytes or elements start. They end where those of the next row start. */
    int start(int row) {
        return offsets.getInt(4 * row);
    }

    byte[] bytes(int row) {
        return Arrays.copyOfRange(values.array(), start(row), start(row + 1));
    }

    private static boolean bit(ByteBuffer bits, int at) {
        return (bits.get(at >> 3) >> (at & 7) & 1) != 0;
    }
}
