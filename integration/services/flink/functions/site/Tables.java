package site;

import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.table.annotation.*;
import org.apache.flink.table.functions.TableFunction;
import org.apache.flink.types.Row;

/** Table functions as a site writes them. */
public class Tables {
    /** Reuses its row. */
    @FunctionHint(output = @DataTypeHint("ROW<word STRING, letters INT>"))
    public static class Words extends TableFunction<Row> {
        public void eval(String text) {
            eval(text, " ");
        }

        public void eval(String text, String separator) {
            Row row = new Row(2);
            for (String word : text == null ? new String[0] : text.split(separator)) {
                row.setField(0, word);
                row.setField(1, word.length());
                collect(row);
            }
        }
    }

    public static class Spread extends TableFunction<Integer> {
        public void eval(Integer... values) {
            for (Integer value : values) {
                collect(value);
            }
        }
    }

    public static class Pairs extends TableFunction<Tuple2<String, Long>> {
        public void eval(String text) {
            collect(Tuple2.of(text, 1L));
            collect(null);
        }
    }

    public static class People extends TableFunction<Scalars.Person> {
        public void eval(String name) {
            collect(new Scalars.Person(name, 7));
        }
    }

    @DataTypeHint("ROW<numbers ARRAY<INT NOT NULL> NOT NULL>")
    public static class Hinted extends TableFunction<Row> {
        public void eval(Integer value) {
            collect(Row.of((Object) new Integer[] {1, value == null ? 0 : value}));
        }
    }
}
