import java.util.List;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;

/** Runs SQL statements as streaming jobs in this process. The first argument is the parallelism. */
public class RunLocal {
    public static void main(String[] arguments) throws Exception {
        Configuration configuration = new Configuration();
        configuration.setString("execution.runtime-mode", "streaming");
        configuration.setString("parallelism.default", arguments[0]);
        // By default, Flink listens on all interfaces.
        for (String key : List.of("rest.bind-address", "jobmanager.bind-host", "taskmanager.bind-host")) {
            configuration.setString(key, "127.0.0.1");
        }
        TableEnvironment tables = TableEnvironment.create(configuration);
        for (String statement : List.of(arguments).subList(1, arguments.length)) {
            tables.executeSql(statement).await();
        }
    }
}
