package keel.client.config;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import keel.client.KeelClient;
import keel.client.Listing;
import keel.client.Range;
import keel.client.errors.KeelException;
import keel.client.internal.Errors;
import keel.client.internal.live.Json;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Reads the versions that the cluster offers to an instance. One thread at a time may use it. */
final class Offers {
  static final String RELEASES = "__keel/releases/";

  private static final Logger LOG = LoggerFactory.getLogger(Offers.class);
  private static final String CANDIDATES = "__keel/candidates/";

  private final String prefix;
  private final Identity identity;
  private boolean hasWarned;
  private boolean isChosen;

  record Offer(RawConfig raw, boolean isCandidate) {
    String version() {
      return raw.version();
    }
  }

  /** The offers of one revision, in the order in which the instance tries them. */
  record Reading(List<Offer> offers, long revision, boolean isChosen) {}

  Offers(String prefix, Identity identity) {
    this.prefix = prefix;
    this.identity = identity;
  }

  Reading read(KeelClient keel) {
    while (true) {
      try {
        Listing promoted = keel.list(Range.prefix(prefix));
        List<Offer> offers = new ArrayList<>();
        readCandidate(keel, promoted.revision()).ifPresent(raw -> offers.add(new Offer(raw, true)));
        offers.add(new Offer(RawConfig.of(prefix, promoted), false));
        return new Reading(offers, promoted.revision(), isChosen);
      } catch (KeelException.Compacted e) {
        LOG.debug("A compaction has overtaken the read of {}", prefix);
      }
    }
  }

  /** A refused login has the same class as a missing permission, but says nothing about it. */
  static void rethrowRefusedLogin(KeelException.Denied error) {
    if (!Errors.isMissingPermission(error)) {
      throw error;
    }
  }

  private Optional<RawConfig> readCandidate(KeelClient keel, long revision) {
    try {
      Optional<JsonNode> release =
          keel.list(Range.key(RELEASES + prefix).atRevision(revision)).stream()
              .findFirst()
              .map(key -> Json.parse(key.bytes()));
      isChosen = release.isPresent() && identity.isChosen(prefix, release.get());
      if (!isChosen) {
        return Optional.empty();
      }
      Listing keys = keel.list(Range.prefix(CANDIDATES + prefix).atRevision(revision));
      return Optional.of(RawConfig.of(CANDIDATES + prefix, keys))
          .filter(raw -> raw.version().equals(release.get().path("version").textValue()));
    } catch (KeelException.Denied e) {
      rethrowRefusedLogin(e);
      if (!hasWarned) {
        LOG.warn(
            "This instance runs only promoted config, because it may not read {} or {}: {}",
            RELEASES + prefix,
            CANDIDATES + prefix,
            e.getMessage());
      }
      hasWarned = true;
      return Optional.empty();
    }
  }
}
