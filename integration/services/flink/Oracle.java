import java.io.*;
import java.net.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.Stream;

import org.apache.flink.api.dag.Pipeline;
import org.apache.flink.client.deployment.executors.PipelineExecutorUtils;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.*;
import org.apache.flink.runtime.minicluster.*;
import org.apache.flink.runtime.minicluster.MiniClusterJobClient.JobFinalizationBehavior;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.*;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.api.internal.*;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.operations.*;
import org.apache.flink.table.operations.command.*;

/**
 * Answers SQL statements with one Flink cluster inside this JVM.
 *
 * <p>Each connection is a session. Its first line is BATCH or STREAMING, and every other line is a statement
 * as a JSON string. An answer is a line of JSON with `error`, or with `names`, `types` and `rows`. A row
 * holds its kind of change, such as `+I`, and then its values as Flink's SQL client prints them.
 */
public class Oracle {
    private static final int TIMEOUT_SECONDS = 60;
    /** Ends queries over unbounded tables. */
    private static final int ROWS_MAX = 5000;

    private static final Map<String, String> CLUSTER_OPTIONS = Map.of(
            "jobmanager.bind-host", "127.0.0.1",
            "taskmanager.bind-host", "127.0.0.1",
            "rest.bind-address", "127.0.0.1",
            "rest.bind-port", "0",
            "taskmanager.memory.managed.size", "4g",
            "taskmanager.memory.network.min", "256m",
            "taskmanager.memory.network.max", "256m",
            "taskmanager.network.sort-shuffle.min-parallelism", "1000",
            "heartbeat.timeout", "1h");
    private static final Map<String, String> SESSION_OPTIONS = Map.of(
            "execution.target", "oracle",
            "parallelism.default", "1",
            "restart-strategy.type", "none",
            "table.local-time-zone", "UTC");

    private static final ObjectMapper JSON = new ObjectMapper();
    private static final ExecutorService THREADS = Executors.newCachedThreadPool();
    private static MiniCluster cluster;

    public static void main(String[] arguments) throws Exception {
        ServerSocket server = new ServerSocket(0, 0, InetAddress.getLoopbackAddress());
        System.out.println(server.getLocalPort());
        // Nobody reads what the `print` connector writes.
        System.setOut(new PrintStream(OutputStream.nullOutputStream()));
        THREADS.submit(() -> {
            while (true) {
                Socket socket = server.accept();
                THREADS.submit(() -> serve(socket));
            }
        });
        System.in.readAllBytes();
        Runtime.getRuntime().halt(0);
    }

    /** Starts a cluster if none runs. Some queries, such as a batch join on maps, shut it down. */
    private static synchronized MiniCluster runningCluster() throws Exception {
        if (cluster != null && cluster.isRunning()) {
            return cluster;
        }
        cluster = new MiniCluster(new MiniClusterConfiguration.Builder()
                .setConfiguration(Configuration.fromMap(CLUSTER_OPTIONS))
                .setNumSlotsPerTaskManager(16)
                .build());
        cluster.start();
        return cluster;
    }

    /** A fatal error ends the TaskManager but not its cluster, which would then answer no further query. */
    private static synchronized boolean closeIfWithoutTaskManager() throws Exception {
        if (cluster == null || !cluster.isRunning()) {
            return false;
        }
        if (cluster.requestClusterOverview().get().getNumTaskManagersConnected() > 0) {
            return false;
        }
        cluster.close();
        return true;
    }

    private static void serve(Socket socket) {
        // Calcite keeps a session's state in thread-locals.
        ExecutorService thread = Executors.newSingleThreadExecutor();
        try (socket) {
            BufferedReader lines = new BufferedReader(new InputStreamReader(socket.getInputStream()));
            Session session = thread.submit(() -> new Session(lines.readLine())).get();
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                String sql = JSON.readValue(line, String.class);
                Map<String, ?> answer = session.answer(sql, thread);
                if (answer.containsKey("error") && closeIfWithoutTaskManager()) {
                    session.submitter.jobs().clear();
                    answer = session.answer(sql, thread);
                }
                if (!session.submitter.cancelJobs()) {
                    // Flink may report this as the end of the rows.
                    answer = Map.of("error", "the cluster shut down");
                }
                socket.getOutputStream().write((JSON.writeValueAsString(answer) + "\n").getBytes());
            }
        } catch (Throwable failure) {
            failure.printStackTrace();
        } finally {
            thread.shutdown();
        }
    }

    private static class Session {
        private final Thread owner = Thread.currentThread();
        private final Submitter submitter;
        private final TableEnvironmentInternal tables;

        Session(String mode) {
            Configuration options = Configuration.fromMap(SESSION_OPTIONS);
            options.setString("execution.runtime-mode", mode);
            submitter = new Submitter(new ConcurrentLinkedQueue<>());
            tables = (TableEnvironmentInternal) StreamTableEnvironment.create(
                    new StreamExecutionEnvironment(submitter, options, Oracle.class.getClassLoader()),
                    EnvironmentSettings.newInstance().withConfiguration(options).build());
        }

        @SuppressWarnings("deprecation")
        Map<String, ?> answer(String sql, ExecutorService thread) throws InterruptedException {
            Future<Map<String, ?>> answer = thread.submit(() -> execute(sql));
            try {
                return answer.get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
            } catch (TimeoutException timeout) {
                // The planner loops forever on some queries, and ignores interrupts.
                owner.stop();
                return Map.of("error", "no answer within " + TIMEOUT_SECONDS + " s");
            } catch (ExecutionException failure) {
                Throwable root = failure;
                while (root.getCause() != null) {
                    root = root.getCause();
                }
                return Map.of("error", root.getClass().getSimpleName() + ": " + root.getMessage());
            }
        }

        private Map<String, ?> execute(String sql) throws Exception {
            Operation operation = tables.getParser().parse(sql).get(0);
            // Flink leaves SET and RESET to its SQL client.
            if (operation instanceof SetOperation set) {
                tables.getConfig().set(set.getKey().orElseThrow(), set.getValue().orElseThrow());
                return Map.of();
            }
            if (operation instanceof ResetOperation reset) {
                tables.getConfig().getConfiguration().removeKey(reset.getKey().orElseThrow());
                return Map.of();
            }
            TableResultInternal result = tables.executeInternal(operation);
            boolean writes =
                    operation instanceof ModifyOperation || operation instanceof StatementSetOperation;
            if (writes || result.getResultKind() == ResultKind.SUCCESS) {
                result.await();
                return Map.of();
            }
            var schema = result.getResolvedSchema();
            return Map.of(
                    "names", schema.getColumnNames(),
                    "types", schema.getColumnDataTypes().stream().map(String::valueOf).toList(),
                    "rows", rows(result));
        }

        private static List<List<String>> rows(TableResultInternal result) {
            List<List<String>> rows = new ArrayList<>();
            for (Iterator<RowData> changes = result.collectInternal(); changes.hasNext(); ) {
                if (rows.size() == ROWS_MAX) {
                    throw new IllegalStateException("more than " + ROWS_MAX + " rows");
                }
                RowData change = changes.next();
                List<String> row = new ArrayList<>(List.of(change.getRowKind().shortString()));
                Collections.addAll(row, result.getRowDataToStringConverter().convert(change));
                rows.add(row);
            }
            return rows;
        }
    }

    /** Submits jobs to the running cluster. Flink's own local executor starts a new cluster for each job. */
    private record Submitter(Queue<JobClient> jobs)
            implements PipelineExecutorServiceLoader, PipelineExecutorFactory, PipelineExecutor {
        @Override
        public CompletableFuture<JobClient> execute(
                Pipeline pipeline, Configuration options, ClassLoader classes) throws Exception {
            MiniCluster cluster = runningCluster();
            var graph = PipelineExecutorUtils.getStreamGraph(pipeline, options);
            var id = cluster.submitJob(graph).get().getJobID();
            JobClient job = new MiniClusterJobClient(id, cluster, classes, JobFinalizationBehavior.NOTHING);
            jobs.add(job);
            return CompletableFuture.completedFuture(job);
        }

        /** Returns false if a job's cluster has shut down. */
        boolean cancelJobs() {
            for (JobClient job = jobs.poll(); job != null; job = jobs.poll()) {
                try {
                    job.cancel();
                } catch (IllegalStateException shutDown) {
                    return false;
                }
            }
            return true;
        }

        @Override
        public PipelineExecutorFactory getExecutorFactory(Configuration options) {
            return this;
        }

        @Override
        public PipelineExecutor getExecutor(Configuration options) {
            return this;
        }

        @Override
        public boolean isCompatibleWith(Configuration options) {
            return true;
        }

        @Override
        public String getName() {
            return "oracle";
        }

        @Override
        public Stream<String> getExecutorNames() {
            return Stream.of(getName());
        }
    }
}
