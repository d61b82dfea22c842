package etclite;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;

/** Runs the workload of workload.ts with jetcd's default settings. */
public class Workload {
  static class Settings {
    String[] endpoints;
    long intervalMs;
    long timeoutMs;
    long ttlSeconds;
  }

  static final Gson gson = new Gson();
  static final double originMs = System.currentTimeMillis() - System.nanoTime() / 1e6;
  static Settings settings;
  static volatile boolean isStopped;

  final Client client = Client.builder().endpoints(settings.endpoints).build();
  final String key;

  Workload(String key) {
    this.key = key;
  }

  public static void main(String[] args) {
    settings = gson.fromJson(args[0], Settings.class);
    for (var input = new Scanner(System.in); input.hasNextLine(); ) {
      String line = input.nextLine();
      if (line.equals("stop")) isStopped = true;
      else new Thread(new Workload(line)::run).start();
    }
    System.exit(0);
  }

  static double nowMs() {
    return originMs + System.nanoTime() / 1e6;
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  void report(String kind, Map<String, Object> fields) {
    var observation = new ConcurrentHashMap<>(fields);
    observation.putAll(Map.of("kind", kind, "key", key, "endMs", nowMs()));
    System.out.println(gson.toJson(observation));
  }

  CompletableFuture<?> call(String kind, Function<Map<String, Object>, CompletableFuture<?>> send) {
    var fields = new ConcurrentHashMap<String, Object>(Map.of("startMs", nowMs()));
    return send.apply(fields)
        .orTimeout(settings.timeoutMs, TimeUnit.MILLISECONDS)
        .handle((result, error) -> {
          if (error != null) fields.put("error", error.toString());
          report(kind, fields);
          return null;
        });
  }

  CompletableFuture<?> put(Map<String, Object> fields, String value) {
    fields.put("value", value);
    return client.getKVClient().put(bytes(key), bytes(value));
  }

  CompletableFuture<?> get(Map<String, Object> fields) {
    return client.getKVClient().get(bytes(key)).thenAccept(response -> {
      for (var kv : response.getKvs()) {
        fields.put("seen", Map.of("value", kv.getValue().toString(UTF_8), "version", kv.getVersion()));
      }
    });
  }

  /** jetcd also reports errors from which it recovers, so the suite finds a lost lock in the cluster's history. */
  CompletableFuture<?> lock() {
    var leases = client.getLeaseClient();
    return leases.grant(settings.ttlSeconds).thenCompose(lease -> {
      leases.keepAlive(lease.getID(), Observers.<LeaseKeepAliveResponse>builder().build());
      return client.getLockClient().lock(bytes(key + "/lock"), lease.getID());
    });
  }

  void watch() {
    client.getWatchClient().watch(bytes(key), WatchOption.builder().withRevision(1).build(), response -> {
      for (var event : response.getEvents()) {
        report("event", Map.of("revision", event.getKeyValue().getModRevision()));
      }
    });
  }

  void run() {
    watch();
    List<CompletableFuture<?>> calls = new ArrayList<>(List.of(call("lock", fields -> lock())));

    for (int count = 0; !isStopped; count++) {
      String value = String.valueOf(count);
      calls.add(count % 4 < 2 ? call("put", fields -> put(fields, value)) : call("get", this::get));
      new CompletableFuture<>().completeOnTimeout(null, settings.intervalMs, TimeUnit.MILLISECONDS).join();
    }

    calls.forEach(CompletableFuture::join);
    report("done", Map.of());
  }
}
