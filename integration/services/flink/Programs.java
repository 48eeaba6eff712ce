import com.sun.management.OperatingSystemMXBean;
import java.lang.management.ManagementFactory;
import java.nio.file.Path;
import java.time.Duration;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.serialization.SimpleStringEncoder;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.streaming.api.functions.sink.filesystem.bucketassigners.BasePathBucketAssigner;
import org.apache.flink.streaming.api.functions.windowing.ProcessWindowFunction;
import org.apache.flink.streaming.api.windowing.assigners.TumblingEventTimeWindows;
import org.apache.flink.streaming.api.windowing.windows.TimeWindow;
import org.apache.flink.util.Collector;

/**
 * The DataStream jobs of integration/benchmarks/scripts/programs.py, which describes them and their input. Runs one job once
 * for each size in this process, and prints the CPU and wall seconds of each run.
 *
 * <p>usage: Programs count|timers FOLDER [key=value]... ROWS,KEYS...
 */
public class Programs {
    private static final long STRIDE = 2_654_435_761L;
    private static final long DAY_MS = 86_400_000;
    private static final long SPAN_S = 600;

    /** A POJO, so Flink needs no Kryo. */
    public static class Click {
        public long user;
        public String url;
        public long at;
    }

    public static class Payment {
        public long user;
        public long amount;
        public long at;
    }

    public static void main(String[] arguments) throws Exception {
        OperatingSystemMXBean system = ManagementFactory.getPlatformMXBean(OperatingSystemMXBean.class);
        Configuration configuration = new Configuration();
        // By default, Flink listens on all interfaces.
        for (String key : new String[] {"rest.bind-address", "jobmanager.bind-host", "taskmanager.bind-host"}) {
            configuration.setString(key, "127.0.0.1");
        }
        int runs = 0;
        for (int at = 2; at < arguments.length; at++) {
            String[] option = arguments[at].split("=", 2);
            if (option.length == 2) {
                configuration.setString(option[0], option[1]);
                continue;
            }
            String[] size = arguments[at].split(",");
            long rows = Long.parseLong(size[0]);
            long keys = Long.parseLong(size[1]);
            // A run does not pay for the garbage of the one before.
            System.gc();
            long cpu = system.getProcessCpuTime();
            long wall = System.nanoTime();
            StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(configuration);
            DataStream<String> lines = switch (arguments[0]) {
                case "count" -> count(clicks(env, rows, keys));
                default -> timers(env, rows, keys);
            };
            var folder = new org.apache.flink.core.fs.Path(Path.of(arguments[1], String.valueOf(runs++)).toUri());
            lines.sinkTo(FileSink.forRowFormat(folder, new SimpleStringEncoder<String>())
                    .withBucketAssigner(new BasePathBucketAssigner<>())
                    .build());
            env.execute();
            System.out.println((system.getProcessCpuTime() - cpu) / 1e9 + " " + (System.nanoTime() - wall) / 1e9);
        }
    }

    /** Flink gives each subtask one range. The numbers are interleaved, so all subtasks keep the same event time. */
    private static DataStream<Long> ids(StreamExecutionEnvironment env, long rows) {
        int subtasks = env.getParallelism();
        long share = rows / subtasks;
        return env.fromSequence(0, rows - 1).map(number -> number % share * subtasks + number / share);
    }

    private static DataStream<Click> clicks(StreamExecutionEnvironment env, long rows, long keys) {
        return ids(env, rows)
                .map(id -> {
                    Click click = new Click();
                    click.user = id * STRIDE % keys;
                    click.url = id % 7 == 0 ? "/health" : "/products";
                    click.at = id * SPAN_S / rows * 1000;
                    return click;
                })
                .assignTimestampsAndWatermarks(
                        WatermarkStrategy.<Click>forMonotonousTimestamps().withTimestampAssigner((it, old) -> it.at));
    }

    private static DataStream<String> count(DataStream<Click> clicks) {
        return clicks.filter(click -> !click.url.equals("/health"))
                .map(click -> click.user)
                .keyBy(user -> user, Types.LONG)
                .window(TumblingEventTimeWindows.of(Duration.ofMinutes(1)))
                .aggregate(new Count(), new WithKeyAndMinute());
    }

    private static DataStream<String> timers(StreamExecutionEnvironment env, long rows, long keys) {
        return ids(env, rows)
                .map(id -> {
                    Payment payment = new Payment();
                    payment.user = id * STRIDE % keys;
                    payment.amount = id % 100;
                    payment.at = id * SPAN_S / rows * 1000;
                    return payment;
                })
                .assignTimestampsAndWatermarks(
                        WatermarkStrategy.<Payment>forMonotonousTimestamps().withTimestampAssigner((it, old) -> it.at))
                .keyBy(payment -> payment.user, Types.LONG)
                .process(new DailyTotal());
    }

    private static class Count implements AggregateFunction<Long, Long, Long> {
        @Override
        public Long createAccumulator() {
            return 0L;
        }

        @Override
        public Long add(Long user, Long count) {
            return count + 1;
        }

        @Override
        public Long getResult(Long count) {
            return count;
        }

        @Override
        public Long merge(Long first, Long second) {
            return first + second;
        }
    }

    private static class WithKeyAndMinute extends ProcessWindowFunction<Long, String, Long, TimeWindow> {
        @Override
        public void process(Long user, Context context, Iterable<Long> counts, Collector<String> out) {
            out.collect(user + "," + context.window().getStart() / 60_000 + "," + counts.iterator().next());
        }
    }

    private static class DailyTotal extends KeyedProcessFunction<Long, Payment, String> {
        private transient ValueState<Long> total;

        @Override
        public void open(OpenContext context) {
            total = getRuntimeContext().getState(new ValueStateDescriptor<>("total", Types.LONG));
        }

        @Override
        public void processElement(Payment payment, Context context, Collector<String> out) throws Exception {
            Long before = total.value();
            if (before == null) {
                context.timerService().registerEventTimeTimer(payment.at + DAY_MS);
            }
            total.update(before == null ? payment.amount : before + payment.amount);
        }

        @Override
        public void onTimer(long time, OnTimerContext context, Collector<String> out) throws Exception {
            long sum = total.value();
            total.clear();
            if (context.getCurrentKey() % 997 == 0) {
                out.collect(context.getCurrentKey() + "," + sum);
            }
        }
    }
}
