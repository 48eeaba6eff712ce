package site;

import java.math.BigDecimal;
import java.time.*;
import java.util.*;
import java.util.stream.Collectors;
import org.apache.flink.metrics.Counter;
import org.apache.flink.table.annotation.*;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.functions.*;
import org.apache.flink.types.Row;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Scalar functions as a site writes them. */
public class Scalars {
    /** Takes its arguments as the function of Nexmark's q14 does. */
    public static class CountChar extends ScalarFunction {
        public long eval(@DataTypeHint("STRING") StringData text, @DataTypeHint("STRING") StringData letter) {
            return text == null ? 0 : text.toString().chars().filter(it -> it == letter.toBytes()[0]).count();
        }
    }

    /** Says which overload was called. */
    public static class Which extends ScalarFunction {
        public String eval() {
            return "nothing";
        }

        public String eval(Integer value) {
            return "int " + value;
        }

        public String eval(Long value) {
            return "long " + value;
        }

        public String eval(Double value) {
            return "double " + value;
        }

        public String eval(String value) {
            return "string " + value;
        }

        public int eval(String first, String second, Integer... values) {
            return first.length() + values.length;
        }
    }

    public static class Primitives extends ScalarFunction {
        public double eval(boolean a, byte b, short c, int d, long e, float f, double... rest) {
            return (a ? 1 : 0) + b + c + d + e + f + Arrays.stream(rest).sum();
        }
    }

    /** Returns its argument, in each class that has a type of its own. */
    public static class Same extends ScalarFunction {
        public Boolean eval(Boolean value) {
            return value;
        }

        public Byte eval(Byte value) {
            return value;
        }

        public Short eval(Short value) {
            return value;
        }

        public Float eval(Float value) {
            return value;
        }

        public String eval(String value) {
            return value;
        }

        public byte[] eval(byte[] value) {
            return value;
        }

        public @DataTypeHint("DECIMAL(38, 4)") BigDecimal eval(@DataTypeHint("DECIMAL(38, 4)") BigDecimal value) {
            return value;
        }
    }

    public static class Tomorrow extends ScalarFunction {
        public LocalDate eval(LocalDate value) {
            return value == null ? null : value.plusDays(1);
        }

        public @DataTypeHint("TIME(0)") LocalTime eval(@DataTypeHint("TIME(0)") LocalTime value) {
            return value == null ? null : value.plusHours(1);
        }

        public LocalDateTime eval(LocalDateTime value) {
            return value == null ? null : value.plusDays(1).plusNanos(1);
        }

        public Instant eval(Instant value) {
            return value == null ? null : value.plus(Duration.ofDays(1));
        }
    }

    public static class SqlTimes extends ScalarFunction {
        public java.sql.Date eval(java.sql.Date value) {
            return value == null ? null : java.sql.Date.valueOf(value.toLocalDate().withDayOfMonth(1));
        }

        public java.sql.Time eval(java.sql.Time value) {
            return value;
        }

        public @DataTypeHint("TIMESTAMP(3)") java.sql.Timestamp eval(
                @DataTypeHint("TIMESTAMP(3)") java.sql.Timestamp value) {
            return value == null ? null : new java.sql.Timestamp(value.getTime() + 1);
        }
    }

    public static class Doubled extends ScalarFunction {
        public @DataTypeHint("INTERVAL SECOND(3)") Duration eval(
                @DataTypeHint("INTERVAL SECOND(3)") Duration value) {
            return value.multipliedBy(2);
        }
    }

    public static class NextMonth extends ScalarFunction {
        @DataTypeHint("INTERVAL MONTH")
        public Period eval(@ArgumentHint(name = "months", type = @DataTypeHint("INT")) Object months) {
            return Period.ofMonths((Integer) months + 1);
        }
    }

    public static class Bridged extends ScalarFunction {
        @DataTypeHint(value = "TIMESTAMP_LTZ(3)", bridgedTo = Long.class)
        public Long eval(@DataTypeHint(value = "DATE", bridgedTo = Integer.class) Integer day) {
            return day == null ? null : day * 86_400_000L + 1;
        }
    }

    /** Its result is rounded, and may be too large. */
    public static class Third extends ScalarFunction {
        @DataTypeHint(defaultDecimalPrecision = 4, defaultDecimalScale = 2)
        public BigDecimal eval(Integer value) {
            return value == null ? null : BigDecimal.valueOf(value / 3.0);
        }
    }

    public static class Nested extends ScalarFunction {
        public long[] eval(Integer[] values) {
            return values == null ? null : Arrays.stream(values).mapToLong(it -> it == null ? -1 : it).toArray();
        }

        public Map<String, List<Integer>> eval(List<String> words) {
            Map<String, List<Integer>> lengths = new TreeMap<>();
            words.forEach(word -> lengths.put(word, Arrays.asList(word.length(), null)));
            return lengths;
        }

        public String[][] eval(Map<String, Integer> map) {
            return new String[][] {new TreeSet<>(map.keySet()).toArray(new String[0]), null, {}};
        }
    }

    public static class Swap extends ScalarFunction {
        @DataTypeHint("ROW<b STRING, a INT>")
        public Row eval(@DataTypeHint("ROW<a INT, b STRING>") Row row) {
            if (row.getField("a") == null) {
                return null;
            }
            Row swapped = Row.withNames();
            swapped.setField("a", row.getField(0));
            swapped.setField("b", row.getField("b") + " of " + row);
            return swapped;
        }
    }

    /** Its fields are in the order of the constructor. */
    public static class Person {
        private final String name;
        private final int age;

        public Person(String name, int age) {
            this.name = name;
            this.age = age;
        }

        public String getName() {
            return name;
        }

        public int getAge() {
            return age;
        }
    }

    /** Its fields are in alphabetical order. */
    public static class Account<T> {
        public T owner;
        public @DataTypeHint("DECIMAL(6, 2)") BigDecimal balance;
        public transient int cached;
    }

    public static class OpenAccount extends ScalarFunction {
        public Account<Person> eval(String name, Integer age) {
            Account<Person> account = new Account<>();
            account.owner = age == null ? null : new Person(name, age);
            account.balance = BigDecimal.TEN;
            return account;
        }
    }

    public static class Owner extends ScalarFunction {
        public String eval(Account<Person> account) {
            return account.owner == null ? "nobody" : account.owner.getName() + "/" + account.owner.getAge();
        }
    }

    /** Names the class that each argument has by default. */
    public static class Classes extends ScalarFunction {
        public String eval(@DataTypeHint(inputGroup = InputGroup.ANY) Object... values) {
            return Arrays.stream(values)
                    .map(value -> value == null ? "null" : value.getClass().getSimpleName())
                    .collect(Collectors.joining(" "));
        }
    }

    @FunctionHint(input = {@DataTypeHint("INT"), @DataTypeHint("INT")}, output = @DataTypeHint("INT"))
    @FunctionHint(input = @DataTypeHint("STRING"), isVarArgs = true, output = @DataTypeHint("STRING"))
    public static class Rightmost extends ScalarFunction {
        public Object eval(Object... values) {
            return values[values.length - 1];
        }
    }

    public abstract static class Base<T> extends ScalarFunction {
        public T eval(T value, T otherwise) {
            return value == null ? otherwise : value;
        }
    }

    public static class Inherited extends Base<String> {}

    public static class Greet extends ScalarFunction {
        private static final Logger LOG = LoggerFactory.getLogger(Greet.class);

        private transient String greeting;
        private transient Counter calls;

        @Override
        public void open(FunctionContext context) throws Exception {
            super.open(context);
            greeting = context.getJobParameter("greeting", "?") + context.getJobParameter("mark", "!");
            calls = context.getMetricGroup().addGroup("site").counter("calls");
            LOG.info("greeting with {}", greeting);
        }

        public String eval(String name) {
            calls.inc();
            return greeting + " " + name;
        }
    }

    public static class Fresh extends ScalarFunction {
        public String eval() {
            return UUID.randomUUID().toString();
        }

        @Override
        public boolean isDeterministic() {
            return false;
        }
    }
}
