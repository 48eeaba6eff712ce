package thalweg;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.reflect.Array;
import java.lang.reflect.Field;
import java.math.BigDecimal;
import java.math.BigInteger;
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
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.table.annotation.DataTypeHint;
import org.apache.flink.table.data.StringData;
import org.apache.flink.types.Row;

/** Turns the values of a column into objects of the class that a method takes. */
final class Readers {
    interface Reader {
        Object read(Column column, int row) throws ReflectiveOperationException;
    }

    private Readers() {}

    static Reader of(SqlType type, JavaType target) {
        Reader reader = ofValues(type, target);
        return (column, row) -> {
            Object value = column.isNull(row) ? null : reader.read(column, row);
            if (value == null && target.raw.isPrimitive()) {
                String boxed = JavaType.boxed(target.raw).getSimpleName();
                throw new Invalid("a Java `%s` cannot hold NULL; take `%s`, or use COALESCE", target, boxed);
            }
            return value;
        };
    }

    private static Reader ofValues(SqlType type, JavaType target) {
        switch (type.kind) {
            case NULL:
                return (column, row) -> null;
            case ARRAY:
                return ofArrays(type, target);
            case MAP:
                return ofMaps(type, target);
            case ROW:
                return target.raw.isAssignableFrom(Row.class) ? ofRows(type) : ofPojos(type, target);
            default:
                for (Map.Entry<Class<?>, Reader> conversion : conversions(type).entrySet()) {
                    if (JavaType.boxed(target.raw).isAssignableFrom(conversion.getKey())) {
                        return conversion.getValue();
                    }
                }
                throw mismatch(type, target);
        }
    }

    /** Returns the classes that can hold a type without children. The first is Flink's default. */
    private static Map<Class<?>, Reader> conversions(SqlType type) {
        Map<Class<?>, Reader> all = new LinkedHashMap<>();
        switch (type.kind) {
            case BOOLEAN:
                all.put(Boolean.class, Column::isTrue);
                break;
            case TINYINT:
                all.put(Byte.class, (column, row) -> column.values.get(row));
                break;
            case SMALLINT:
                all.put(Short.class, (column, row) -> column.values.getShort(2 * row));
                break;
            case INT:
                all.put(Integer.class, Readers::integer);
                break;
            case BIGINT:
                all.put(Long.class, (column, row) -> column.values.getLong(8 * row));
                break;
            case FLOAT:
                all.put(Float.class, (column, row) -> column.values.getFloat(4 * row));
                break;
            case DOUBLE:
                all.put(Double.class, (column, row) -> column.values.getDouble(8 * row));
                break;
            case DECIMAL:
                all.put(BigDecimal.class, (column, row) -> decimal(column, row, type.scale));
                break;
            case STRING:
                all.put(String.class, Readers::string);
                all.put(StringData.class, (column, row) -> StringData.fromBytes(column.bytes(row)));
                all.put(byte[].class, Column::bytes);
                break;
            case BYTES:
                all.put(byte[].class, Column::bytes);
                break;
            case DATE:
                all.put(LocalDate.class, (column, row) -> LocalDate.ofEpochDay(integer(column, row)));
                all.put(Date.class, (column, row) -> Date.valueOf(LocalDate.ofEpochDay(integer(column, row))));
                all.put(Integer.class, Readers::integer);
                break;
            case TIME:
                all.put(LocalTime.class, (column, row) -> time(type, column, row));
                all.put(Time.class, (column, row) -> sqlTime(time(type, column, row)));
                all.put(Integer.class, (column, row) -> (int) (time(type, column, row).toNanoOfDay() / 1_000_000));
                all.put(Long.class, (column, row) -> time(type, column, row).toNanoOfDay());
                break;
            case TIMESTAMP:
                all.put(LocalDateTime.class, (column, row) -> dateTime(type, column, row));
                all.put(Timestamp.class, (column, row) -> Timestamp.valueOf(dateTime(type, column, row)));
                break;
            case TIMESTAMP_LTZ:
                all.put(Instant.class, (column, row) -> instant(type, column, row));
                all.put(Timestamp.class, (column, row) -> Timestamp.from(instant(type, column, row)));
                all.put(Long.class, (column, row) -> instant(type, column, row).toEpochMilli());
                all.put(Integer.class, (column, row) -> (int) instant(type, column, row).getEpochSecond());
                break;
            case INTERVAL_YEAR:
                all.put(Period.class, (column, row) -> Period.ofMonths(integer(column, row)));
                all.put(Integer.class, Readers::integer);
                break;
            default:
                all.put(Duration.class, Readers::duration);
                all.put(Long.class, (column, row) -> duration(column, row).toMillis());
        }
        return all;
    }

    private static Reader ofArrays(SqlType type, JavaType target) {
        boolean isList = target.raw != Object.class && target.raw.isAssignableFrom(ArrayList.class);
        if (!isList && !target.raw.isArray() && target.raw != Object.class) {
            throw mismatch(type, target);
        }
        Reader elements = of(type.child(), target.argument(0));
        Class<?> declared = isList ? Object.class : target.argument(0).raw;
        Class<?> component = !isList && declared == Object.class ? defaultClass(type.child()) : declared;
        return (column, row) -> {
            int start = column.start(row);
            int length = column.start(row + 1) - start;
            Object array = Array.newInstance(component, length);
            for (int at = 0; at < length; at++) {
                Array.set(array, at, elements.read(column.children[0], start + at));
            }
            return isList ? new ArrayList<>(Arrays.asList((Object[]) array)) : array;
        };
    }

    private static Class<?> defaultClass(SqlType type) {
        switch (type.kind) {
            case NULL:
                return Object.class;
            case ARRAY:
                return Array.newInstance(defaultClass(type.child()), 0).getClass();
            case MAP:
                return Map.class;
            case ROW:
                return Row.class;
            default:
                return conversions(type).keySet().iterator().next();
        }
    }

    private static Reader ofMaps(SqlType type, JavaType target) {
        if (!target.raw.isAssignableFrom(HashMap.class)) {
            throw mismatch(type, target);
        }
        Reader keys = of(type.child().children.get(0), target.argument(0));
        Reader values = of(type.child().children.get(1), target.argument(1));
        return (column, row) -> {
            Column[] entries = column.children[0].children;
            Map<Object, Object> map = new HashMap<>();
            for (int at = column.start(row); at < column.start(row + 1); at++) {
                map.put(keys.read(entries[0], at), values.read(entries[1], at));
            }
            return map;
        };
    }

    private static Reader ofRows(SqlType type) {
        Map<String, Integer> positions = new LinkedHashMap<>();
        type.names.forEach(name -> positions.put(name, positions.size()));
        Map<String, Integer> shared = Collections.unmodifiableMap(positions);
        Reader[] fields = type.children.stream().map(child -> of(child, JavaType.OBJECT)).toArray(Reader[]::new);
        return (column, row) -> Row.ofArgument(readAll(fields, column.children, row), shared);
    }

    private static Reader ofPojos(SqlType type, JavaType target) {
        Pojo pojo = Pojo.of(target.raw);
        if (pojo == null || pojo.fields.size() != type.children.size()) {
            throw mismatch(type, target);
        }
        List<Reader> readers = new ArrayList<>();
        for (Field field : pojo.fields.values()) {
            JavaType declared = target.resolve(field.getGenericType());
            JavaType bridged = TypeExtractor.bridged(declared, field.getAnnotation(DataTypeHint.class));
            readers.add(of(type.children.get(readers.size()), declared.raw == Object.class ? bridged : declared));
        }
        Reader[] fields = readers.toArray(new Reader[0]);
        return (column, row) -> pojo.createArgument(readAll(fields, column.children, row));
    }

    static Object[] readAll(Reader[] readers, Column[] columns, int row) throws ReflectiveOperationException {
        Object[] values = new Object[readers.length];
        for (int at = 0; at < values.length; at++) {
            values[at] = readers[at].read(columns[at], row);
        }
        return values;
    }

    private static Invalid mismatch(SqlType type, JavaType target) {
        return new Invalid("a value of the type %s cannot be passed as `%s`", type, target);
    }

    private static int integer(Column column, int row) {
        return column.values.getInt(4 * row);
    }

    private static String string(Column column, int row) {
        return new String(column.values.array(), column.start(row), column.start(row + 1) - column.start(row), UTF_8);
    }

    private static BigDecimal decimal(Column column, int row, int scale) {
        long low = column.values.getLong(16 * row);
        long high = column.values.getLong(16 * row + 8);
        if (high == low >> 63) {
            return BigDecimal.valueOf(low, scale);
        }
        return new BigDecimal(new BigInteger(ByteBuffer.allocate(16).putLong(high).putLong(low).array()), scale);
    }

    private static LocalTime time(SqlType type, Column column, int row) {
        long units = type.precision <= 3 ? integer(column, row) : column.values.getLong(8 * row);
        return LocalTime.ofNanoOfDay(units * type.unitNanos);
    }

    private static Time sqlTime(LocalTime time) {
        return new Time(Time.valueOf(time).getTime() + time.getNano() / 1_000_000);
    }

    private static Instant instant(SqlType type, Column column, int row) {
        long units = column.values.getLong(8 * row);
        long perSecond = 1_000_000_000 / type.unitNanos;
        return Instant.ofEpochSecond(units / perSecond, units % perSecond * type.unitNanos);
    }

    private static LocalDateTime dateTime(SqlType type, Column column, int row) {
        Instant instant = instant(type, column, row);
        return LocalDateTime.ofEpochSecond(instant.getEpochSecond(), instant.getNano(), ZoneOffset.UTC);
    }

    /** Arrow has months, days and nanoseconds, of which the months are zero. */
    private static Duration duration(Column column, int row) {
        return Duration.ofDays(column.values.getInt(16 * row + 4)).plusNanos(column.values.getLong(16 * row + 8));
    }
}
