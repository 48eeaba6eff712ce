import com.sun.management.OperatingSystemMXBean;
import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;

/**
 * Runs scripts as streaming jobs in this process, and prints the CPU seconds of each, or why it failed.
 * An argument is an option as key=value, or the file of a script, whose statements end with a line ";".
 */
public class RunTimed {
    public static void main(String[] arguments) throws Exception {
        OperatingSystemMXBean system = ManagementFactory.getPlatformMXBean(OperatingSystemMXBean.class);
        Configuration configuration = new Configuration();
        // By default, Flink listens on all interfaces.
        for (String key : new String[] {"rest.bind-address", "jobmanager.bind-host", "taskmanager.bind-host"}) {
            configuration.setString(key, "127.0.0.1");
        }
        for (String argument : arguments) {
            String[] option = argument.split("=", 2);
            if (option.length == 2) {
                configuration.setString(option[0], option[1]);
                continue;
            }
            // A script does not pay for the garbage of the one before.
            System.gc();
            long start = system.getProcessCpuTime();
            try {
                TableEnvironment tables = TableEnvironment.create(configuration);
                for (String statement : Files.readString(Path.of(argument)).split("\n;\n")) {
                    tables.executeSql(statement).await();
                }
                System.out.println((system.getProcessCpuTime() - start) / 1e9);
            } catch (Exception | LinkageError failure) {
                failure.printStackTrace();
                System.out.println("failed: " + failure.toString().lines().findFirst().orElseThrow());
            }
        }
        // The threads of a cluster that has failed to start would keep the JVM alive.
        System.exit(0);
    }
}
