package org.apache.flink.table.data;

import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/** A string as UTF-8. */
public interface StringData extends Comparable<StringData> {
    byte[] toBytes();

    static StringData fromString(String text) {
        return text == null ? null : fromBytes(text.getBytes(StandardCharsets.UTF_8));
    }

    static StringData fromBytes(byte[] bytes) {
        return new Utf8(bytes);
    }

    static StringData fromBytes(byte[] bytes, int offset, int length) {
        return fromBytes(Arrays.copyOfRange(bytes, offset, offset + length));
    }

    /** The only implementation. */
    final class Utf8 implements StringData {
        private final byte[] bytes;

        private Utf8(byte[] bytes) {
            this.bytes = bytes;
        }

        public byte[] toBytes() {
            return bytes;
        }

        public int compareTo(StringData other) {
            byte[] others = other.toBytes();
            for (int at = 0; at < Math.min(bytes.length, others.length); at++) {
                if (bytes[at] != others[at]) {
                    return (bytes[at] & 0xff) - (others[at] & 0xff);
                }
            }
            return bytes.length - others.length;
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof StringData && Arrays.equals(bytes, ((StringData) other).toBytes());
        }

        @Override
        public int hashCode() {
            return Arrays.hashCode(bytes);
        }

        @Override
        public String toString() {
            return new String(bytes, StandardCharsets.UTF_8);
        }
    }
}
