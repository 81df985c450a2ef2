/**
 * Config that changes while the program runs. Begin with {@link
 * keel.client.config.LiveConfig#load}.
 */
package keel.client.config;
