/** A cluster for the tests of an application. */
package keel.client.testing;
