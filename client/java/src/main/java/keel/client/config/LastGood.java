package keel.client.config;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import keel.client.config.Offers.Offer;
import keel.client.internal.live.CacheFile;

/**
 * Remembers the last promoted version that an instance has accepted, and apart from it the
 * candidate, in memory and in the cache. One thread at a time may use it.
 */
final class LastGood {
  // The file has this byte, and then for each version its kind, its length and its keys.
  private static final byte FORMAT = 1;
  private static final byte CANDIDATE = 'C';
  private static final byte PROMOTED = 'P';

  private final CacheFile cache;
  private Offer promoted;
  private Offer candidate;
  private boolean isPromotedFromCache = true;

  LastGood(CacheFile cache) {
    this.cache = cache;
    cache.read().filter(bytes -> bytes.length > 0 && bytes[0] == FORMAT).ifPresent(this::decode);
  }

  /** Returns the versions in the order in which an instance tries them. */
  List<Offer> versions() {
    List<Offer> versions = new ArrayList<>(Arrays.asList(candidate, promoted));
    versions.removeIf(version -> version == null);
    return versions;
  }

  Optional<Offer> promoted() {
    return Optional.ofNullable(promoted);
  }

  /** Returns whether the cluster has not offered the promoted version since the start. */
  boolean isPromotedFromCache() {
    return isPromotedFromCache;
  }

  /** Notes a version that the cluster offers, and the instance runs. */
  void remember(Offer offer) {
    List<String> old = describe();
    if (offer.isCandidate()) {
      candidate = offer;
    } else {
      promoted = offer;
      isPromotedFromCache = false;
      candidate = null;
    }
    if (!describe().equals(old)) {
      save();
    }
  }

  /** Drops the candidate, unless the cluster offers it, as a candidate or after its promotion. */
  void dropCandidateUnlessIn(List<Offer> offered) {
    if (candidate != null
        && offered.stream().noneMatch(offer -> offer.version().equals(candidate.version()))) {
      candidate = null;
      save();
    }
  }

  /** Writes the cache again, if that has failed. */
  void retry() {
    cache.retry();
  }

  private List<String> describe() {
    return versions().stream().map(offer -> offer.version() + offer.isCandidate()).toList();
  }

  private void save() {
    List<Offer> versions = versions();
    if (versions.isEmpty()) {
      cache.delete();
      return;
    }
    List<byte[]> keys = versions.stream().map(version -> version.raw().encode()).toList();
    int size = 1 + keys.stream().mapToInt(bytes -> 1 + Integer.BYTES + bytes.length).sum();
    ByteBuffer file = ByteBuffer.allocate(size).put(FORMAT);
    for (int i = 0; i < keys.size(); i++) {
      file.put(versions.get(i).isCandidate() ? CANDIDATE : PROMOTED);
      file.putInt(keys.get(i).length).put(keys.get(i));
    }
    cache.write(file.array());
  }

  private void decode(byte[] bytes) {
    for (var file = ByteBuffer.wrap(bytes, 1, bytes.length - 1); file.hasRemaining(); ) {
      boolean isCandidate = file.get() == CANDIDATE;
      byte[] keys = new byte[file.getInt()];
      file.get(keys);
      var offer = new Offer(RawConfig.decode(ByteBuffer.wrap(keys)), isCandidate);
      if (isCandidate) {
        candidate = offer;
      } else {
        promoted = offer;
      }
    }
  }
}
