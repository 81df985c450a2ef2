/**
 * Service discovery. Begin with {@link keel.client.KeelClient#register} and {@link
 * keel.client.KeelClient#resolve}.
 */
package keel.client.services;
