package keel.client.internal.live;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFileAttributes;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.PosixFilePermissions;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.Optional;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * One file in the cache of an instance: a SHA-256, and then the contents. Its failures cause only
 * warnings. One thread at a time may use it.
 */
public final class CacheFile {
  private static final Logger LOG = LoggerFactory.getLogger(CacheFile.class);
  private static final int HASH_BYTES = 32;

  private final String name;
  // It is null if there is no cache.
  private final Path path;
  // It is null unless the last write has failed.
  private byte[] unwritten;
  private boolean hasWarned;

  /** A null directory selects {@code KEEL_CACHE_DIRECTORY}, and without that there is no cache. */
  public CacheFile(Path directory, String kind, String name) {
    String variable = System.getenv().getOrDefault("KEEL_CACHE_DIRECTORY", "");
    Path folder = directory != null || variable.isEmpty() ? directory : Path.of(variable);
    String hash = HexFormat.of().formatHex(newSha256().digest(name.getBytes(UTF_8)), 0, 8);
    this.name = name;
    this.path = folder == null ? null : folder.toAbsolutePath().resolve(kind + "-" + hash + ".bin");
  }

  /** Returns a new SHA-256. */
  public static MessageDigest newSha256() {
    try {
      return MessageDigest.getInstance("SHA-256");
    } catch (NoSuchAlgorithmException e) {
      throw new AssertionError("every JVM has SHA-256", e);
    }
  }

  /** Returns the contents, unless the file is missing or damaged, or others may write it. */
  public Optional<byte[]> read() {
    if (path == null) {
      return Optional.empty();
    }
    try {
      checkTrust();
      byte[] bytes = Files.readAllBytes(path);
      byte[] contents = Arrays.copyOfRange(bytes, Math.min(HASH_BYTES, bytes.length), bytes.length);
      if (!Arrays.equals(Arrays.copyOf(bytes, HASH_BYTES), hash(contents))) {
        throw new IOException("it is damaged");
      }
      return Optional.of(contents);
    } catch (NoSuchFileException e) {
      return Optional.empty();
    } catch (IOException e) {
      LOG.warn("Ignoring the cache {} of {}: {}", path, name, e.toString());
      return Optional.empty();
    }
  }

  /** Replaces the file atomically. Empty contents delete it. */
  public void write(byte[] contents) {
    if (path == null) {
      return;
    }
    try {
      if (contents.length == 0) {
        Files.deleteIfExists(path);
      } else {
        replace(
            ByteBuffer.allocate(HASH_BYTES + contents.length).put(hash(contents)).put(contents));
      }
      unwritten = null;
      hasWarned = false;
    } catch (IOException e) {
      // The close of a config or resolver interrupts its thread, which fails the write.
      if (!hasWarned && !Thread.currentThread().isInterrupted()) {
        LOG.warn("Cannot write the cache {} of {}: {}", path, name, e.toString());
      }
      unwritten = contents;
      hasWarned = true;
    }
  }

  /** Deletes the file. */
  public void delete() {
    write(new byte[0]);
  }

  /** Repeats the last write or deletion, if that has failed. */
  public void retry() {
    if (unwritten != null) {
      write(unwritten);
    }
  }

  private void replace(ByteBuffer bytes) throws IOException {
    Path folder = path.getParent();
    if (!Files.isDirectory(folder)) {
      if (hasPermissions()) {
        Files.createDirectories(
            folder,
            PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------")));
      } else {
        Files.createDirectories(folder);
      }
    }
    // Java gives a temporary file the mode 0600.
    Path temporary = Files.createTempFile(folder, path.getFileName() + ".", ".tmp");
    try {
      try (FileChannel file = FileChannel.open(temporary, StandardOpenOption.WRITE)) {
        for (bytes.flip(); bytes.hasRemaining(); ) {
          file.write(bytes);
        }
        file.force(true);
      }
      Files.move(temporary, path, StandardCopyOption.ATOMIC_MOVE);
    } finally {
      Files.deleteIfExists(temporary);
    }
    if (hasPermissions()) {
      try (FileChannel entries = FileChannel.open(folder)) {
        entries.force(true);
      }
    }
  }

  private void checkTrust() throws IOException {
    if (!hasPermissions()) {
      return;
    }
    PosixFileAttributes file = Files.readAttributes(path, PosixFileAttributes.class);
    if (!file.isRegularFile()) {
      throw new IOException("it is not a regular file");
    }
    String owner = file.owner().getName();
    if (!(owner.equals("root") || owner.equals(findUser()))
        || file.permissions().contains(PosixFilePermission.GROUP_WRITE)
        || file.permissions().contains(PosixFilePermission.OTHERS_WRITE)) {
      throw new IOException("other users may write it");
    }
  }

  // In a container the user may have no name. Java then gives the owners of files as numbers.
  private static String findUser() throws IOException {
    Optional<String> name = ProcessHandle.current().info().user();
    return name.isPresent() ? name.get() : Files.getOwner(Path.of("/proc/self")).getName();
  }

  private boolean hasPermissions() {
    return path.getFileSystem().supportedFileAttributeViews().contains("posix");
  }

  // The hash covers the name, so that the file of another prefix or service counts as damaged.
  private byte[] hash(byte[] contents) {
    MessageDigest digest = newSha256();
    digest.update((name + '\0').getBytes(UTF_8));
    return digest.digest(contents);
  }
}
