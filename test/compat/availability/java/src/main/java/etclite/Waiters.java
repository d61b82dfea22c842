package etclite;

import static etclite.Workload.bytes;

import io.etcd.jetcd.Client;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchResponse;

/** The clients of staggered-start.ts. Each logs in, watches a key and waits for a lock. */
public class Waiters {
  /** The arguments are the number of clients, root's password and the endpoints. */
  public static void main(String[] args) throws Exception {
    for (int count = Integer.parseInt(args[0]); count > 0; count--) {
      start(Client.builder().user(bytes("root")).password(bytes(args[1])).endpoints(args[2].split(",")).build());
    }
    Thread.currentThread().join();
  }

  static void start(Client client) throws Exception {
    var option = WatchOption.builder().withCreateNotify(true).build();
    Runnable onClosed = () -> System.out.println("watch: closed");
    client.getWatchClient().watch(bytes("config"), option, Waiters::report, error -> {}, onClosed);

    long lease = client.getLeaseClient().grant(600).get().getID();
    var locks = client.getLockClient();
    locks.lock(bytes("job"), lease)
        .thenCompose(lock -> locks.unlock(lock.getKey()))
        .whenComplete((result, error) -> System.out.println("lock: " + (error == null ? "acquired" : error)));
  }

  static void report(WatchResponse response) {
    System.out.println(response.getEvents().isEmpty() ? "created" : "watch: changed");
  }
}
