import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import keel.client.KeelClient;
import keel.client.KeyValue;
import keel.client.Range;

/** A mailer deletes a mail, and then sends it. If it dies in between, the mail is lost. */
public class Outbox {
  static void buggy(KeelClient keel, KeyValue mail) throws IOException {
    keel.delete(mail.key());
    send(mail);
  }

  /** A crash can now only repeat a mail. The receiver recognises that by the mail's key. */
  static void fixed(KeelClient keel, KeyValue mail) throws IOException {
    send(mail);
    keel.delete(mail.key());
  }

  static void send(KeyValue mail) throws IOException {
    Files.writeString(Path.of(System.getenv("KEEL_RUN_DIR"), "sent"), mail.key());
  }

  public static void main(String[] args) throws IOException {
    try (KeelClient keel = KeelClient.builder().build()) {
      for (KeyValue mail : keel.list(Range.prefix("outbox/"))) {
        KeelClient impatient = keel.withTimeout(Duration.ofSeconds(3));
        if (args[0].equals("buggy")) {
          buggy(impatient, mail);
        } else {
          fixed(impatient, mail);
        }
      }
    }
  }
}
