package keel.client;

import java.util.Iterator;
import java.util.Objects;
import java.util.Spliterator;
import java.util.Spliterators;
import java.util.function.Function;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;
import keel.client.errors.KeelException;

/**
 * All keys of a range at one revision. An iteration fetches further pages as it needs them, so it
 * may block, and may throw a {@link KeelException}.
 */
public final class Listing implements Iterable<KeyValue> {
  private final Page first;
  private final Function<Range, Page> fetch;

  Listing(Range range, Function<Range, Page> fetch) {
    this.first = fetch.apply(Objects.requireNonNull(range));
    this.fetch = fetch;
  }

  /** Returns the revision of all pages. A watch from the next revision misses no change. */
  public long revision() {
    return first.revision();
  }

  /** Returns the id of the cluster that has answered. */
  public long clusterId() {
    return first.clusterId();
  }

  /** Returns the keys as a stream. */
  public Stream<KeyValue> stream() {
    return StreamSupport.stream(spliterator(), false);
  }

  @Override
  public Spliterator<KeyValue> spliterator() {
    return Spliterators.spliteratorUnknownSize(iterator(), Spliterator.ORDERED);
  }

  @Override
  public Iterator<KeyValue> iterator() {
    return new Iterator<>() {
      private Page page = first;
      private Iterator<KeyValue> entries = first.entries().iterator();

      @Override
      public boolean hasNext() {
        while (!entries.hasNext() && page.next().isPresent()) {
          page = fetch.apply(page.next().get());
          entries = page.entries().iterator();
        }
        return entries.hasNext();
      }

      @Override
      public KeyValue next() {
        hasNext();
        return entries.next();
      }
    };
  }
}
