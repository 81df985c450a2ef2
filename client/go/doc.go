// Package keel is the Go client of Keel, a replicated key-value store with etcd's API.
//
// A [Client] finds all members from any one of them, sends its calls to the leader, leaves a member
// that falls silent or is fenced, and repeats calls that fail. A repeated write takes effect only once.
// Keel's page docs/reference/clients.md describes this behaviour, which is the same in every language.
//
// The package [keel/client/liveconfig] keeps a struct current from the keys under a prefix, and
// [keel/client/services] lets services find each other.
//
// # Values
//
// Keys are strings, and may contain any bytes. A value is stored according to its type: strings
// and byte slices as they are, integers as decimal text, which [Client.Add] can change, Protobuf
// messages in their binary format, and everything else as JSON. [Get], [List] and [Decode] turn
// the stored bytes back into the type that you name. A value that would read back changed is
// refused, such as a struct with data in an unexported field. Tag a field that need not be stored
// with `keel:"transient"`, or choose another format with a [Codec]. Times are cut to microseconds.
//
// # Tables and queues
//
// A [Table] stores rows of your type, with indexes that the server keeps, and a [Queue] hands tasks
// to workers. Their reads take a [*Client] or a [*Tx]. Each write has a second form for
// [Client.Transact], whose name ends with Tx. Keel's page docs/reference/tables.md has their rules.
//
// # Timeouts
//
// A call is repeated until its context ends. If the context has no deadline, [Config.Timeout]
// applies. Watches, [Queue.Work], and the waits of [Client.Lock], [Client.Campaign] and [Table.Create]
// end only with their context. A Timeout or TTL below a millisecond is refused, because it probably
// lacks its unit.
//
// # Errors
//
// Test errors with [errors.Is]. After [ErrOutcomeUnknown], a write may or may not have taken
// effect. After any other error, it has not. If the context has ended the call, the error also
// matches [context.Canceled] or [context.DeadlineExceeded].
//
// If a member has refused the call, [errors.As] finds a [*ServerError] with the details, such as the
// violated unique index. Never decide by the text of an error, because it may change.
//
// # With etcd
//
// This package works only with Keel. At etcd, every write and transaction fails with
// [ErrUnsupported]. Never list etcd and Keel together as endpoints.
//
// A program that is written for etcd's clientv3 gets safe retries from [SafeRetries].
package keel

// Version is the version of this library.
const Version = "0.1.0"
