/** The errors with which the calls of all other packages fail. */
package keel.client.errors;
