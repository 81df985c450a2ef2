package keel.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import keel.client.errors.KeelException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Runs the README's program, and uses the TLS files that other programs make. */
@Timeout(value = 180, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ProgramsIT {
  @TempDir Path folder;

  private String run(String endpoint, String... command) throws Exception {
    var builder = new ProcessBuilder(command).directory(folder.toFile()).redirectErrorStream(true);
    builder.environment().keySet().removeIf(name -> name.matches("(KEEL|ETCD)CTL_.*"));
    builder.environment().put("KEELCTL_ENDPOINTS", endpoint);
    Process process = builder.start();
    String output = new String(process.getInputStream().readAllBytes());
    assertEquals(0, process.waitFor(), output);
    return output;
  }

  private String runExample(String name) throws Exception {
    try (var member = new RealMember(folder, "http")) {
      member.connect(KeelClient.builder()).close();
      String source = Files.readString(Path.of("examples", name));
      Files.writeString(folder.resolve(name), source.replace("127.0.0.1:2379", member.endpoint));
      String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
      String classes = System.getProperty("java.class.path");
      return run(member.endpoint, java, "-XX:TieredStopAtLevel=1", "-cp", classes, name);
    }
  }

  @Test
  void theProgramOfTheReadmeStoresUsersAndOrders() throws Exception {
    String source = Files.readString(Path.of("examples/Shop.java"));
    assertTrue(Files.readString(Path.of("README.md")).contains("```java\n" + source + "```"));
    assertEquals(
        """
        User[name=Ann, email=ann@example.com]
        1 Order[user=ann, item=teapot, status=paid]
        """,
        runExample("Shop.java"));
  }

  @Test
  void theFilesOfKeelctlWorkAndSoDoTheOlderFormatsOfKeys() throws Exception {
    run("", RealMember.program("keelctl"), "cert", "--dir", folder.toString());
    String script =
        """
        openssl ec -in client.key -out sec1.key && cp client.pem sec1.pem &&
        openssl genrsa -traditional -out pkcs1.key 2048 &&
        openssl req -new -key pkcs1.key -subj /CN=rsa |
          openssl x509 -req -CA ca.pem -CAkey ca.key -out pkcs1.pem
        """;
    run("", "sh", "-c", script);
    KeelClientBuilder builder = KeelClient.builder().trustedCa(folder.resolve("ca.pem"));
    try (var member =
        new RealMember(
            folder,
            "https",
            "--cert-file=" + folder.resolve("server.pem"),
            "--key-file=" + folder.resolve("server.key"),
            "--trusted-ca-file=" + folder.resolve("ca.pem"),
            "--client-cert-auth")) {
      for (String name : List.of("client", "sec1", "pkcs1")) {
        builder.certificate(folder.resolve(name + ".pem"), folder.resolve(name + ".key"));
        member.connect(builder).close();
      }
    }
    builder.certificate(folder.resolve("client.pem"), folder.resolve("server.key"));
    String message = assertThrows(KeelException.Tls.class, builder::build).getMessage();
    assertTrue(message.contains("server.key"), message);
  }
}
