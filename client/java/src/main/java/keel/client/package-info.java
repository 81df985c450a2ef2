/**
 * The Java client of Keel. Start with {@link keel.client.KeelClient}.
 *
 * <p>Keys are text, or {@link keel.client.Key}s for any other bytes. Values are stored as {@link
 * keel.client.Codec} describes. No argument may be null, unless its method says so. Calls fail with
 * a {@link keel.client.errors.KeelException}.
 */
package keel.client;
