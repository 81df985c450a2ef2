/**
 * The parts that live config and service discovery share. They use only the public calls of the
 * client. Applications must not use this package.
 */
package keel.client.internal.live;
