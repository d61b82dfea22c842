import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import org.junit.jupiter.api.Test;

class GreetingTest {
  @Test
  void greeting() throws Exception {
    var key = ByteSequence.from("greeting", UTF_8);
    try (var etcd = Client.builder().endpoints(System.getenv("ETCD_ENDPOINTS").split(",")).build()) {
      etcd.getKVClient().put(key, ByteSequence.from("hello", UTF_8)).get();
      var found = etcd.getKVClient().get(key).get();
      assertEquals("hello", found.getKvs().get(0).getValue().toString(UTF_8));
    }
  }
}
