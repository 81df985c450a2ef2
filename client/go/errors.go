package keel

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// These are the kinds of error. Each error of this package matches one of them with [errors.Is].
var (
	// ErrUnavailable means that the cluster could not serve the call in time. Nothing was written.
	ErrUnavailable = errors.New("keel: unavailable")
	// ErrOutcomeUnknown means that the write may or may not have taken effect.
	ErrOutcomeUnknown = errors.New("keel: outcome unknown")
	// ErrInvalidArgument means that a request or setting is wrong, or that a value has another type.
	ErrInvalidArgument = errors.New("keel: invalid argument")
	// ErrPermissionDenied means that the login has failed, or that the user lacks a permission.
	ErrPermissionDenied = errors.New("keel: permission denied")
	// ErrTLS means that a TLS file is unusable, or that client and members refuse each other.
	ErrTLS = errors.New("keel: TLS failed")
	// ErrNotFound means that the key, row, table or queue does not exist, or that an election has no leader.
	ErrNotFound = errors.New("keel: not found")
	// ErrCompacted means that the cluster no longer has the revision of a read or watch.
	ErrCompacted = errors.New("keel: compacted")
	// ErrClusterChanged means that another cluster has answered, as after a restore. That ends a
	// watch, and a lease with any lock or leadership. Other calls go on with the new cluster.
	ErrClusterChanged = errors.New("keel: cluster changed")
	// ErrOutOfRange means that a counter or field would have passed its [Min] or [Max], or 64 bits.
	ErrOutOfRange = errors.New("keel: counter out of range")
	// ErrAlreadyExists means that a put with [CreateOnly] or an insert has found its key, or that
	// another row has the same value in a unique index.
	ErrAlreadyExists = errors.New("keel: already exists")
	// ErrNotAsExpected means that a row lacks the value that an update has named with [Expect].
	ErrNotAsExpected = errors.New("keel: not as expected")
	// ErrClaimLost means that the claim of a task has ended, so that another worker may have the task.
	ErrClaimLost = errors.New("keel: claim lost")
	// ErrLeaseNotFound means that a lease has ended, and with it any lock or leadership.
	ErrLeaseNotFound = errors.New("keel: lease not found")
	// ErrUnsupported means that the server is not Keel, or that a proxy does not forward the call.
	ErrUnsupported = errors.New("keel: unsupported")
	// ErrConflict means that other clients kept changing what a transaction read, or kept a lock,
	// until the time was over.
	ErrConflict = errors.New("keel: conflict")
	// ErrClosed means that the client, watcher or transaction has ended.
	ErrClosed = errors.New("keel: closed")
)

var errClientClosed = errorf(ErrClosed, "the client was closed")

// errorf returns an error of the given kind.
func errorf(kind error, format string, arguments ...any) error {
	return fmt.Errorf("%w: %w", kind, fmt.Errorf(format, arguments...))
}

// kindOf returns the kind that errorf has given an error.
func kindOf(err error) error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return kindOf(joined.Unwrap()[0])
	}
	return err
}

// refusals has parts of the servers' messages, with their kind of error and advice.
var refusals = []struct {
	words  string
	kind   error
	advice string
}{
	// These come first, because their details may contain the words of others.
	{"etcdserver: no such table or queue", ErrNotFound, ""},
	{"etcdserver: the row does not exist", ErrNotFound, ""},
	{"etcdserver: the row does not have the expected value", ErrNotAsExpected, ""},
	{"etcdserver: the claim of the task has ended", ErrClaimLost, ""},
	{"has been compacted", ErrCompacted, "read a newer revision"},
	{"requested lease not found", ErrLeaseNotFound, "it has expired or was revoked"},
	{"authentication failed", ErrPermissionDenied, "check the user and the password"},
	{tooManyLogins, ErrPermissionDenied, "check the password, also in other programs at this address"},
	{"user name is empty", ErrPermissionDenied, "the cluster needs a login with a user and a password"},
	{"invalid auth token", ErrPermissionDenied, ""},
	{"permission denied", ErrPermissionDenied, ""},
	{"future revision", ErrInvalidArgument, ""},
	{"too large lease TTL", ErrInvalidArgument, ""},
	{"at most 2,000 reads and writes", ErrInvalidArgument, "split the transaction"},
	{"too many operations", ErrInvalidArgument, "split the transaction, or raise the server's --max-txn-ops (128 by default)"},
	{"request is too large", ErrInvalidArgument, "write less at once, or raise the server's --max-request-bytes (1.5 MiB by default)"},
	{"larger than max", ErrInvalidArgument, "write less at once, or raise the server's --max-request-bytes (1.5 MiB by default)"},
}

// refusalError turns the error with which a server has refused a request into an error of this
// package.
func refusalError(err error) error {
	refusal := status.Convert(err)
	// Some messages end with a quoted key, which may contain any words.
	words, _, _ := strings.Cut(refusal.Message(), `"`)
	for _, known := range refusals {
		if !strings.Contains(words, known.words) {
			continue
		}
		if known.advice == "" {
			return errorf(known.kind, "%s", refusal.Message())
		}
		return errorf(known.kind, "%s: %s", refusal.Message(), known.advice)
	}
	kind := ErrUnavailable
	switch refusal.Code() {
	case codes.InvalidArgument, codes.FailedPrecondition, codes.NotFound:
		kind = ErrInvalidArgument
	case codes.PermissionDenied, codes.Unauthenticated:
		kind = ErrPermissionDenied
	case codes.OutOfRange:
		kind = ErrOutOfRange
	case codes.AlreadyExists:
		kind = ErrAlreadyExists
	case codes.Unimplemented:
		return errorf(ErrUnsupported, "the server is not Keel: if it is etcd, use etcd's own client; "+
			"if it is a proxy, let it forward the services keel.api.* (%s)", refusal.Message())
	}
	return errorf(kind, "%s", refusal.Message())
}
