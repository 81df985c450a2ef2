/**
 * The transport of the client: members, retries, sessions, logins and streams. It is no part of the
 * API, and may change in any release.
 *
 * <p>Each client has one event loop, which runs its sockets and owns all state of this package. So
 * nothing here needs a lock. Only methods that say so may be called from another thread, and the
 * loop never runs code of the application.
 */
package keel.client.internal;
