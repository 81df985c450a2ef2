package keel.client.config;

/**
 * A version that is on offer, and that this instance has refused.
 *
 * @param version the name of the version
 * @param reason the cause, in at most 1,000 bytes
 */
public record Rejection(String version, String reason) {}
