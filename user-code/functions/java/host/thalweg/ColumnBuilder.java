package thalweg;

import static java.nio.ByteOrder.LITTLE_ENDIAN;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.reflect.Array;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.math.RoundingMode;
import java.nio.ByteBuffer;
import java.sql.Date;
import java.sql.Time;
import java.sql.Timestamp;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.Period;
import java.time.ZoneOffset;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.flink.table.data.StringData;
import org.apache.flink.types.Row;

/** Collects results in Arrow's layout. It copies each value at once, because a function may reuse its objects. */
final class ColumnBuilder {
    final ColumnBuilder[] children;
    private final SqlType type;
    private final BitSet validity = new BitSet();
    private final BitSet truths = new BitSet();
    private ByteBuffer offsets = ByteBuffer.allocate(64).order(LITTLE_ENDIAN).putInt(0);
    private ByteBuffer values = ByteBuffer.allocate(64).order(LITTLE_ENDIAN);
    private int length;

    ColumnBuilder(SqlType type) {
        this.type = type;
        children = type.children.stream().map(ColumnBuilder::new).toArray(ColumnBuilder[]::new);
    }

    void add(Object value) {
        Object fitted = type.kind == SqlType.Kind.DECIMAL && value != null ? rounded(value) : value;
        values = withRoom(values, 16);
        try {
            if (fitted == null) {
                addNull();
            } else {
                addValue(fitted);
            }
        } catch (ArithmeticException overflow) {
            boolean isTimestamp = type.kind == SqlType.Kind.TIMESTAMP || type.kind == SqlType.Kind.TIMESTAMP_LTZ;
            String advice = isTimestamp && type.precision > 6 ? "; declare the precision 6 with `@DataTypeHint`" : "";
            throw new Invalid("it returned %s, which is outside the range of %s%s", value, type, advice);
        }
        endValue(fitted != null);
    }

    /** Ends a value whose parts were added to the children. */
    void endValue(boolean isValid) {
        if (type.hasOffsets()) {
            offsets = withRoom(offsets, 4).putInt(type.hasValues() ? values.position() : children[0].length);
        }
        validity.set(length++, isValid);
    }

    Frame writeTo(Frame frame) {
        frame.add(length);
        addBits(frame, validity, type.kind == SqlType.Kind.NULL ? 0 : length);
        if (type.hasOffsets()) {
            frame.add(offsets.array(), offsets.position());
        }
        if (type.kind == SqlType.Kind.BOOLEAN) {
            addBits(frame, truths, length);
        } else if (type.hasValues()) {
            frame.add(values.array(), values.position());
        }
        for (ColumnBuilder child : children) {
            child.writeTo(frame);
        }
        return frame;
    }

    private void addNull() {
        if (type.kind == SqlType.Kind.ROW) {
            for (ColumnBuilder child : children) {
                child.add(null);
            }
        } else if (type.hasValues() && !type.hasOffsets()) {
            values.put(new byte[width()]);
        }
    }

    private int width() {
        switch (type.kind) {
            case BOOLEAN:
                return 0;
            case TINYINT:
                return 1;
            case SMALLINT:
                return 2;
            case INT:
            case FLOAT:
            case DATE:
            case INTERVAL_YEAR:
                return 4;
            case TIME:
                return type.precision <= 3 ? 4 : 8;
            case DECIMAL:
            case INTERVAL_DAY:
                return 16;
            default:
                return 8;
        }
    }

    private void addValue(Object value) {
        switch (type.kind) {
            case BOOLEAN:
                truths.set(length, as(Boolean.class, value).booleanValue());
                break;
            case TINYINT:
                values.put(as(Byte.class, value));
                break;
            case SMALLINT:
                values.putShort(as(Short.class, value));
                break;
            case INT:
                values.putInt(as(Integer.class, value));
                break;
            case BIGINT:
                values.putLong(as(Long.class, value));
                break;
            case FLOAT:
                values.putFloat(as(Float.class, value));
                break;
            case DOUBLE:
                values.putDouble(as(Double.class, value));
                break;
            case DECIMAL:
                BigInteger unscaled = ((BigDecimal) value).unscaledValue();
                values.putLong(unscaled.longValue()).putLong(unscaled.shiftRight(64).longValue());
                break;
            case STRING:
            case BYTES:
                byte[] bytes = bytes(value);
                values = withRoom(values, bytes.length).put(bytes);
                break;
            case DATE:
                values.putInt(value instanceof Integer ? (Integer) value : Math.toIntExact(date(value).toEpochDay()));
                break;
            case TIME:
                long units = nanoOfDay(value) / type.unitNanos;
                values = width() == 4 ? values.putInt((int) units) : values.putLong(units);
                break;
            case TIMESTAMP:
                addInstant(dateTime(value).toInstant(ZoneOffset.UTC));
                break;
            case TIMESTAMP_LTZ:
                addInstant(instant(value));
                break;
            case INTERVAL_YEAR:
                long months = value instanceof Integer ? (Integer) value : as(Period.class, value).toTotalMonths();
                values.putInt(Math.toIntExact(months));
                break;
            case INTERVAL_DAY:
                long millis = value instanceof Long ? (Long) value : as(Duration.class, value).toMillis();
                values.putInt(0).putInt(Math.toIntExact(millis / 86_400_000)).putLong(millis % 86_400_000 * 1_000_000);
                break;
            case ARRAY:
                addElements(value);
                break;
            case MAP:
                addEntries(as(Map.class, value));
                break;
            case ROW:
                addFields(value);
                break;
            default:
                throw mismatch(value);
        }
    }

    private void addElements(Object value) {
        if (!value.getClass().isArray()) {
            for (Object element : as(List.class, value)) {
                children[0].add(element);
            }
            return;
        }
        for (int at = 0; at < Array.getLength(value); at++) {
            children[0].add(Array.get(value, at));
        }
    }

    private void addEntries(Map<?, ?> map) {
        ColumnBuilder entries = children[0];
        map.forEach((key, value) -> {
            if (key == null) {
                throw new Invalid("it returned a map with the key NULL, which is not supported");
            }
            entries.children[0].add(key);
            entries.children[1].add(value);
            entries.endValue(true);
        });
    }

    private void addFields(Object value) {
        if (value instanceof Row) {
            Row row = (Row) value;
            Set<String> names = row.getFieldNames(false);
            if (names == null ? row.getArity() != children.length : !type.names.containsAll(names)) {
                String fields = names == null ? row.getArity() + " fields" : "the fields " + names;
                throw new Invalid("it returned a row with %s where %s is declared", fields, type);
            }
            for (int at = 0; at < children.length; at++) {
                children[at].add(names == null ? row.getField(at) : row.getField(type.names.get(at)));
            }
            return;
        }
        // The object may be of a subclass, which is no POJO or has further fields.
        for (Class<?> owner = value.getClass(); owner != null; owner = owner.getSuperclass()) {
            Pojo pojo = Pojo.of(owner);
            if (pojo != null && pojo.fields.keySet().containsAll(type.names)) {
                for (int at = 0; at < children.length; at++) {
                    children[at].add(pojo.get(type.names.get(at), value));
                }
                return;
            }
        }
        throw mismatch(value);
    }

    /** Refuses a number with too many digits, which Flink turns into NULL. */
    private BigDecimal rounded(Object value) {
        BigDecimal number = as(BigDecimal.class, value).setScale(type.scale, RoundingMode.HALF_UP);
        if (number.precision() > type.precision) {
            throw new Invalid("it returned %s, which %s cannot hold; declare a larger precision", value, type);
        }
        return number;
    }

    private byte[] bytes(Object value) {
        if (type.kind == SqlType.Kind.BYTES || value instanceof byte[]) {
            return as(byte[].class, value);
        }
        return value instanceof StringData ? ((StringData) value).toBytes() : as(String.class, value).getBytes(UTF_8);
    }

    private LocalDate date(Object value) {
        return value instanceof Date ? ((Date) value).toLocalDate() : as(LocalDate.class, value);
    }

    private long nanoOfDay(Object value) {
        if (value instanceof Time) {
            return new Timestamp(((Time) value).getTime()).toLocalDateTime().toLocalTime().toNanoOfDay();
        }
        if (value instanceof Integer || value instanceof Long) {
            long nanos = value instanceof Long ? (Long) value : (Integer) value * 1_000_000L;
            if (nanos < 0 || nanos > LocalTime.MAX.toNanoOfDay()) {
                throw new ArithmeticException();
            }
            return nanos;
        }
        return as(LocalTime.class, value).toNanoOfDay();
    }

    private LocalDateTime dateTime(Object value) {
        return value instanceof Timestamp ? ((Timestamp) value).toLocalDateTime() : as(LocalDateTime.class, value);
    }

    private Instant instant(Object value) {
        if (value instanceof Long) {
            return Instant.ofEpochMilli((Long) value);
        }
        if (value instanceof Integer) {
            return Instant.ofEpochSecond((Integer) value);
        }
        return value instanceof Timestamp ? ((Timestamp) value).toInstant() : as(Instant.class, value);
    }

    private void addInstant(Instant instant) {
        long units = Math.multiplyExact(instant.getEpochSecond(), 1_000_000_000 / type.unitNanos);
        values.putLong(Math.addExact(units, instant.getNano() / type.unitNanos));
    }

    private <T> T as(Class<T> expected, Object value) {
        if (!expected.isInstance(value)) {
            throw mismatch(value);
        }
        return expected.cast(value);
    }

    private Invalid mismatch(Object value) {
        return new Invalid("it returned a `%s` where %s is declared", value.getClass().getTypeName(), type);
    }

    private static void addBits(Frame frame, BitSet bits, int count) {
        byte[] bytes = Arrays.copyOf(bits.toByteArray(), (count + 7) / 8);
        frame.add(bytes, bytes.length);
    }

    private static ByteBuffer withRoom(ByteBuffer buffer, int bytes) {
        if (buffer.remaining() >= bytes) {
            return buffer;
        }
        long needed = (long) buffer.position() + bytes;
        ByteBuffer larger = ByteBuffer.allocate((int) Math.min(needed + needed / 2, Integer.MAX_VALUE));
        return larger.order(LITTLE_ENDIAN).put(buffer.array(), 0, buffer.position());
    }
}
