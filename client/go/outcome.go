package keel

import (
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// An outcome says what the end of an attempt means for its request.
type outcome uint8

const (
	final        outcome = iota // The cluster has replied, and a repetition would get the same reply.
	unreachable                 // The request has reached no member of the cluster.
	notDone                     // The member could not execute the request now.
	unknown                     // The request may have been executed.
	refused                     // This member has refused the request without consulting the session.
	tokenRefused                // The client must log in again.
	sessionFull                 // The session accepts the write when all earlier ones have ended.
	sessionGone                 // The session has expired, or a clone of this process uses it.
	replyLost                   // The write was executed, but the cluster has not kept its reply.
)

// outcomes has the beginnings of the messages that decide an outcome.
var outcomes = []struct {
	words   string
	outcome outcome
}{
	{"etcdserver: no leader", notDone},
	{"etcdserver: leader changed", notDone},
	{"etcdserver: not leader", notDone},
	{"etcdserver: too many requests", notDone},
	{"etcdserver: too many unacknowledged answers in the session", sessionFull},
	{learnerRefusal, notDone},
	{otherCluster, unreachable},
	{"etcdserver: this member is new or has crashed", notDone},
	{"etcdserver: this restored cluster takes no writes until a second member", notDone},
	{"etcdserver: invalid auth token", tokenRefused},
	{"etcdserver: revision of auth store is old", tokenRefused},
	{"etcdserver: user name is empty", tokenRefused},
	{"etcdserver: session not found", sessionGone},
	{"etcdserver: another call has used this sequence number", sessionGone},
	{"etcdserver: the answer was acknowledged and is gone", sessionGone},
	{"etcdserver: carried out before; the answer is not kept", replyLost},
	// gRPC reports the 404 of a web server or a proxy as Unimplemented.
	{notFoundByProxy, unreachable},
}

const (
	learnerRefusal  = "etcdserver: rpc not supported for learner"
	otherCluster    = "etcdserver: this member belongs to another cluster"
	notFoundByProxy = "unexpected HTTP status code received from server: 404"
)

func outcomeOf(err error, wasSent bool) outcome {
	if err == nil {
		return final
	}
	if !wasSent {
		return unreachable
	}
	message := messageOf(err)
	for _, known := range outcomes {
		if strings.HasPrefix(message, known.words) {
			return known.outcome
		}
	}
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Unknown, codes.Internal:
		return unknown
	case codes.Unimplemented, codes.ResourceExhausted, codes.PermissionDenied, codes.Unauthenticated:
		return refused
	}
	return final
}

func (o outcome) mayHaveExecuted() bool { return o == unknown || o == replyLost }

func messageOf(err error) string { return status.Convert(err).Message() }

// isInternal reports whether an error points to a fault that further attempts will not cure.
func isInternal(err error) bool {
	return status.Code(err) == codes.Unknown || status.Code(err) == codes.Internal
}
