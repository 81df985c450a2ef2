package keel

import (
	"cmp"
	"errors"
	"fmt"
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
	// ErrNoSpace means that the cluster has reached its quota, or that a disk is nearly full.
	ErrNoSpace = errors.New("keel: no space")
	// ErrReadOnly means that an operator has made the cluster read-only, or that it is a standby.
	ErrReadOnly = errors.New("keel: read only")
	// ErrFenced means that another cluster has taken over, and that no endpoint leads to that one.
	ErrFenced = errors.New("keel: fenced")
	// ErrUnsupported means that the server is not Keel, that its cluster version is too old for the
	// call, or that a proxy does not forward it.
	ErrUnsupported = errors.New("keel: unsupported")
	// ErrConflict means that other clients kept changing what a transaction read, or kept a lock,
	// until the time was over.
	ErrConflict = errors.New("keel: conflict")
	// ErrClosed means that the client, watcher or transaction has ended.
	ErrClosed = errors.New("keel: closed")
	// ErrOther means that a member has refused the call with an error that has none of these kinds.
	ErrOther = errors.New("keel: other")
)

// serverKinds has the kinds that a member may send. The client finds the others by itself.
var serverKinds = map[int64]error{
	kindUnavailable:      ErrUnavailable,
	kindInvalidArgument:  ErrInvalidArgument,
	kindPermissionDenied: ErrPermissionDenied,
	kindNotFound:         ErrNotFound,
	kindAlreadyExists:    ErrAlreadyExists,
	kindNotAsExpected:    ErrNotAsExpected,
	kindOutOfRange:       ErrOutOfRange,
	kindCompacted:        ErrCompacted,
	kindLeaseNotFound:    ErrLeaseNotFound,
	kindClaimLost:        ErrClaimLost,
	kindConflict:         ErrConflict,
	kindNoSpace:          ErrNoSpace,
	kindReadOnly:         ErrReadOnly,
	kindFenced:           ErrFenced,
	kindUnsupported:      ErrUnsupported,
}

// A ServerError has the details of a refusal that a member has sent. Get it with [errors.As].
type ServerError struct {
	// Reason names the exact error, such as "NotUnique"; the lists in Keel's folder api/errors have
	// all names. It is empty for errors that no program needs to tell from others of their kind.
	Reason string
	// Key is the key, row or table that the error is about, if any. It is cut to 256 bytes.
	Key string
	// Index has the fields of the violated unique index, separated by commas.
	Index string

	kind    error
	message string
}

func (e *ServerError) Error() string { return e.message }

func newServerError(message string, details fields) *ServerError {
	if explanation := details.nested(fieldErrorDetailsExplanation); len(explanation) > 0 {
		message += ": " + string(explanation)
	}
	return &ServerError{
		Reason:  string(details.nested(fieldErrorDetailsReason)),
		Key:     string(details.nested(fieldErrorDetailsKey)),
		Index:   string(details.nested(fieldErrorDetailsIndex)),
		kind:    cmp.Or(serverKinds[details.int(fieldErrorDetailsKind)], ErrOther),
		message: message,
	}
}

func hasReason(err error, reason string) bool {
	var refusal *ServerError
	return errors.As(err, &refusal) && refusal.Reason == reason
}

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
