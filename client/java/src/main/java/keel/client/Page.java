package keel.client;

import java.util.List;
import java.util.Optional;

/**
 * The keys that one request has read from a range.
 *
 * @param entries the keys with their values, in the order of the range
 * @param revision the revision at which they were read
 * @param next the rest of the range at the same revision, unless this is the last page
 * @param clusterId the id of the cluster that has answered; a restore may change it
 */
public record Page(List<KeyValue> entries, long revision, Optional<Range> next, long clusterId) {}
