package site;

import java.math.BigDecimal;
import java.time.LocalDate;
import java.util.*;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.table.annotation.*;
import org.apache.flink.table.api.dataview.*;
import org.apache.flink.table.functions.AggregateFunction;
import org.apache.flink.types.Row;

/** Aggregate functions as a site writes them. */
public class Aggregates {
    public static class Sums {
        public long sum;
        public int weight;
    }

    /** Has all optional methods. */
    public static class WeightedMean extends AggregateFunction<Double, Sums> {
        @Override
        public Sums createAccumulator() {
            return new Sums();
        }

        public void accumulate(Sums sums, Long value, Integer weight) {
            if (value != null && weight != null) {
                sums.sum += value * weight;
                sums.weight += weight;
            }
        }

        public void retract(Sums sums, Long value, Integer weight) {
            System.out.println("retracting");
            accumulate(sums, value, weight == null ? null : -weight);
        }

        public void merge(Sums sums, Iterable<Sums> others) {
            System.out.println("merging");
            for (Sums other : others) {
                sums.sum += other.sum;
                sums.weight += other.weight;
            }
        }

        @Override
        public Double getValue(Sums sums) {
            return sums.weight == 0 ? null : (double) sums.sum / sums.weight;
        }
    }

    public static class Seen {
        public MapView<String, Integer> counts = new MapView<>();
        public ListView<Scalars.Person> people = new ListView<>();
    }

    /** Has no optional method. */
    public static class Names extends AggregateFunction<String[], Seen> {
        @Override
        public Seen createAccumulator() {
            return new Seen();
        }

        public void accumulate(Seen seen, String name) throws Exception {
            if (name != null && !seen.counts.contains(name)) {
                seen.counts.put(name, 1);
                seen.people.add(new Scalars.Person(name, 0));
            }
        }

        @Override
        public String[] getValue(Seen seen) {
            TreeSet<String> names = new TreeSet<>();
            try {
                seen.people.get().forEach(person -> names.add(person.getName()));
            } catch (Exception error) {
                throw new IllegalStateException(error);
            }
            return names.toArray(new String[0]);
        }
    }

    @FunctionHint(
            accumulator = @DataTypeHint("ROW<total DECIMAL(20, 2), latest DATE>"),
            output = @DataTypeHint("ROW<total DECIMAL(20, 2), latest DATE>"))
    public static class Latest extends AggregateFunction<Row, Row> {
        @Override
        public Row createAccumulator() {
            return Row.of(BigDecimal.ZERO, LocalDate.of(1900, 1, 1));
        }

        public void accumulate(Row row, LocalDate day) {
            row.setField(0, ((BigDecimal) row.getField(0)).add(new BigDecimal("0.25")));
            if (day != null && day.isAfter((LocalDate) row.getField(1))) {
                row.setField(1, day);
            }
        }

        @Override
        public Row getValue(Row row) {
            return Row.copy(row);
        }
    }

    public static class Sorted {
        public @DataTypeHint("RAW") TreeSet<Integer> values = new TreeSet<>();
        public Tuple2<Long, int[]> rest = Tuple2.of(0L, new int[1]);
    }

    /** Keeps a class that has no SQL type. */
    public static class Median extends AggregateFunction<Integer, Sorted> {
        @Override
        public Sorted createAccumulator() {
            return new Sorted();
        }

        public void accumulate(Sorted sorted, Integer value) {
            if (value != null && sorted.values.add(value)) {
                sorted.rest.f1[0]++;
            }
        }

        @Override
        public Integer getValue(Sorted sorted) {
            return sorted.values.stream().skip(sorted.rest.f1[0] / 2).findFirst().orElse(null);
        }
    }
}
