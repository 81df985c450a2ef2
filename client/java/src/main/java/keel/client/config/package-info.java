/**
 * Config that changes while the program runs. Begin with {@link keel.client.KeelClient#loadConfig}.
 */
package keel.client.config;
