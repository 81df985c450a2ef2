import keel.client.Event;
import keel.client.KeelClient;
import keel.client.Range;
import keel.client.Watch;

/** Writes, reads and watches keys. The client reads KEELCTL_ENDPOINTS, or uses 127.0.0.1:2379. */
public class QuickStart {
  public static void main(String[] args) {
    try (KeelClient keel = KeelClient.builder().build()) {
      keel.put("greeting", "hello");
      System.out.println(keel.get("greeting", String.class).orElseThrow());

      try (Watch<Event> watch = keel.watch(Range.key("greeting"))) {
        keel.put("greeting", "good night");
        System.out.println(watch.iterator().next().entry().text());
      }
    }
  }
}
