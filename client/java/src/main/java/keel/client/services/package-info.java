/**
 * Service discovery. Begin with {@link keel.client.services.Registration#start} and {@link
 * keel.client.services.Resolver#start}.
 */
package keel.client.services;
