package site;

import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.*;
import java.util.concurrent.CompletableFuture;
import org.apache.commons.lang3.StringUtils;
import org.apache.flink.table.annotation.DataTypeHint;
import org.apache.flink.table.catalog.DataTypeFactory;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.functions.*;
import org.apache.flink.table.types.inference.TypeInference;
import org.apache.flink.types.Row;

/** Functions that fail, or that use what is not supported. */
public class Faults {
    /** Does what `fault` says in row 3. */
    public static class Misbehave extends ScalarFunction {
        private static final List<long[]> LEAKED = new ArrayList<>();

        private String closedFile;

        @Override
        public void open(FunctionContext context) {
            closedFile = context.getJobParameter("closed-file", null);
            if (context.getJobParameter("fail-open", null) != null) {
                throw new IllegalStateException("cannot open");
            }
        }

        public @DataTypeHint("INT") Object eval(int row, String fault) {
            switch (row == 3 ? fault : "") {
                case "throw":
                    throw new IllegalStateException("a bad row", new ArithmeticException("the reason"));
                case "loop":
                    while (true) {}
                case "leak":
                    while (true) {
                        LEAKED.add(new long[1000]);
                    }
                case "recurse":
                    return (Integer) eval(row, fault) + 1;
                case "exit":
                    System.out.println("goodbye");
                    System.exit(7);
                    return null;
                case "print":
                    for (int line = 0; line < 200_000; line++) {
                        System.out.println("line " + line);
                    }
                    return row;
                case "type":
                    return "three";
                case "library":
                    return StringUtils.length(fault);
                default:
                    return row;
            }
        }

        @Override
        public void close() throws Exception {
            if (closedFile != null) {
                Files.write(Paths.get(closedFile), new byte[0]);
            }
        }
    }

    @DataTypeHint("ROW<a INT, b INT>")
    public static class ShortRow extends TableFunction<Row> {
        public void eval(Integer value) {
            try {
                collect(value == 3 ? Row.of(value) : Row.of(value, value));
            } catch (RuntimeException ignored) {
                // Sites do this.
            }
        }
    }

    public static class Unstorable extends AggregateFunction<Integer, Object[]> {
        @Override
        public Object[] createAccumulator() {
            return new Object[] {Optional.empty()};
        }

        public void accumulate(Object[] accumulator, Integer value) {}

        @Override
        public Integer getValue(Object[] accumulator) {
            return 0;
        }
    }

    public static class NoEval extends ScalarFunction {}

    public static class NoConstructor extends ScalarFunction {
        public NoConstructor(int argument) {}

        public int eval(int value) {
            return value;
        }
    }

    public static class NoPrecision extends ScalarFunction {
        public BigDecimal eval(int value) {
            return BigDecimal.ONE;
        }
    }

    public static class Raw extends ScalarFunction {
        public @DataTypeHint("RAW") Object eval(int value) {
            return value;
        }
    }

    public static class Internal extends ScalarFunction {
        public @DataTypeHint("ROW<a INT>") RowData eval(int value) {
            return null;
        }
    }

    public static class Inferring extends ScalarFunction {
        public int eval(int value) {
            return value;
        }

        @Override
        public TypeInference getTypeInference(DataTypeFactory types) {
            return super.getTypeInference(types);
        }
    }

    public static class Async extends AsyncScalarFunction {
        public void eval(CompletableFuture<Integer> result, Integer value) {
            result.complete(value);
        }
    }

    public static class Finishing extends TableFunction<Integer> {
        public void eval(int value) {}

        @Override
        public void finish() {
            collect(1);
        }
    }

    public static class Cached extends ScalarFunction {
        @Override
        public void open(FunctionContext context) {
            context.getCachedFile("cities");
        }

        public int eval(int value) {
            return value;
        }
    }
}
