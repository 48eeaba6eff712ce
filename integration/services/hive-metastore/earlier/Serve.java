import java.lang.reflect.Field;
import java.net.InetAddress;
import org.apache.hadoop.hive.metastore.HiveMetaStore;

/** Runs a metastore before Hive 4 on loopback. These versions always bind Java's wildcard address. */
public class Serve {
  public static void main(String[] arguments) throws Throwable {
    Field implementation = InetAddress.class.getDeclaredField("impl");
    implementation.setAccessible(true);
    Object addresses = implementation.get(null);
    Field wildcard = addresses.getClass().getDeclaredField("anyLocalAddress");
    wildcard.setAccessible(true);
    wildcard.set(addresses, InetAddress.getLoopbackAddress());
    HiveMetaStore.main(arguments);
  }
}
