package thalweg;

import java.lang.reflect.Field;
import java.math.BigDecimal;
import java.sql.Date;
import java.sql.Time;
import java.sql.Timestamp;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.Period;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import org.apache.flink.table.annotation.DataTypeHint;
import org.apache.flink.table.data.StringData;
import org.apache.flink.types.Row;

/** Derives the text of a SQL type from a Java type and its hints, by Flink's rules. The worker parses the text. */
final class TypeExtractor {
    private static final Map<Class<?>, String> PLAIN = new HashMap<>();
    private static final Map<Class<?>, String> WITH_SECONDS = new HashMap<>();

    static {
        PLAIN.put(Boolean.class, "BOOLEAN");
        PLAIN.put(Byte.class, "TINYINT");
        PLAIN.put(Short.class, "SMALLINT");
        PLAIN.put(Integer.class, "INT");
        PLAIN.put(Long.class, "BIGINT");
        PLAIN.put(Float.class, "FLOAT");
        PLAIN.put(Double.class, "DOUBLE");
        PLAIN.put(String.class, "STRING");
        PLAIN.put(StringData.class, "STRING");
        PLAIN.put(byte[].class, "BYTES");
        PLAIN.put(LocalDate.class, "DATE");
        PLAIN.put(Date.class, "DATE");
        PLAIN.put(Duration.class, "INTERVAL DAY TO SECOND(3)");
        PLAIN.put(Period.class, "INTERVAL YEAR TO MONTH");
        WITH_SECONDS.put(LocalTime.class, "TIME");
        WITH_SECONDS.put(Time.class, "TIME");
        WITH_SECONDS.put(LocalDateTime.class, "TIMESTAMP");
        WITH_SECONDS.put(Timestamp.class, "TIMESTAMP");
        WITH_SECONDS.put(Instant.class, "TIMESTAMP_LTZ");
    }

    /** The defaults of the enclosing hints, or -1. */
    private int decimalPrecision = -1;
    private int decimalScale = -1;
    private int secondPrecision = -1;
    private final Set<Class<?>> enclosing = new HashSet<>();

    /** `hint` may be null. */
    static String extract(JavaType type, DataTypeHint hint) {
        return new TypeExtractor().hinted(type, hint);
    }

    /** Returns the type that a hint asks for in place of the declared one. */
    static JavaType bridged(JavaType declared, DataTypeHint hint) {
        boolean isBridged = hint != null && hint.bridgedTo() != void.class && hint.bridgedTo() != declared.raw;
        return isBridged ? JavaType.of(hint.bridgedTo()) : declared;
    }

    private String hinted(JavaType declared, DataTypeHint hint) {
        if (hint != null && !hint.value().isEmpty()) {
            return hint.value();
        }
        JavaType type = bridged(declared, hint);
        DataTypeHint ofClass = type.raw.getAnnotation(DataTypeHint.class);
        if (ofClass != null && !ofClass.value().isEmpty()) {
            return ofClass.value();
        }
        return within(hint).within(ofClass).plain(type);
    }

    private TypeExtractor within(DataTypeHint hint) {
        TypeExtractor inner = new TypeExtractor();
        inner.decimalPrecision = or(hint == null ? -1 : hint.defaultDecimalPrecision(), decimalPrecision);
        inner.decimalScale = or(hint == null ? -1 : hint.defaultDecimalScale(), decimalScale);
        inner.secondPrecision = or(hint == null ? -1 : hint.defaultSecondPrecision(), secondPrecision);
        inner.enclosing.addAll(enclosing);
        return inner;
    }

    private String plain(JavaType type) {
        Class<?> raw = JavaType.boxed(type.raw);
        if (PLAIN.containsKey(raw)) {
            return PLAIN.get(raw);
        }
        if (WITH_SECONDS.containsKey(raw)) {
            return WITH_SECONDS.get(raw) + "(" + or(secondPrecision, raw == Time.class ? 0 : 9) + ")";
        }
        if (raw == BigDecimal.class && decimalPrecision >= 0) {
            return "DECIMAL(" + decimalPrecision + ", " + or(decimalScale, 0) + ")";
        }
        if (raw.isArray() || raw == List.class) {
            return "ARRAY<" + hinted(type.argument(0), null) + ">";
        }
        if (raw == Map.class) {
            return "MAP<" + hinted(type.argument(0), null) + ", " + hinted(type.argument(1), null) + ">";
        }
        Pojo pojo = raw == Row.class ? null : Pojo.of(raw);
        if (pojo == null || pojo.fields.isEmpty()) {
            throw new Invalid("the SQL type of `%s` is not known; declare it with `@DataTypeHint`", type);
        }
        // A generic class, such as a tuple, may hold itself with other arguments.
        if (!enclosing.add(raw) && raw.getTypeParameters().length == 0) {
            throw new Invalid("`%s` contains itself, which no SQL type can", type);
        }
        StringJoiner row = new StringJoiner(", ", "ROW<", ">");
        for (Field field : pojo.fields.values()) {
            try {
                String text = hinted(type.resolve(field.getGenericType()), field.getAnnotation(DataTypeHint.class));
                row.add("`" + field.getName() + "` " + text);
            } catch (Invalid invalid) {
                throw invalid.in("field `" + field.getName() + "`");
            }
        }
        return row.toString();
    }

    private static int or(int value, int otherwise) {
        return value < 0 ? otherwise : value;
    }
}
