package keel

import (
	"path"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// An outcome says what the end of an attempt means for its request. api/keel/errors.proto explains
// the values of retry and effect.
type outcome struct {
	err     error        // as gRPC has reported it; if it is nil, the other fields are not set
	refusal *ServerError // nil unless a member has sent the error
	retry   int64
	effect  int64
	// isUnsent is set if the request has never left the client.
	isUnsent bool
}

func outcomeOf(err error, wasSent bool) outcome {
	if err == nil {
		return outcome{}
	}
	if !wasSent {
		return outcome{err: err, retry: retryAtOtherMember, effect: effectNotByThisAttempt, isUnsent: true}
	}
	for _, detail := range status.Convert(err).Proto().GetDetails() {
		if path.Base(detail.GetTypeUrl()) == "keel.api.ErrorDetails" {
			return outcomeOfRefusal(err, detail.GetValue())
		}
	}
	// A proxy may report any error after it has forwarded the request.
	return outcome{err: err, retry: retryAtOtherMember, effect: effectMaybe}
}

func outcomeOfRefusal(err error, details fields) outcome {
	o := outcome{err: err, refusal: newServerError(messageOf(err), details), effect: details.int(fieldErrorDetailsEffect)}
	switch retry := details.int(fieldErrorDetailsRetry); retry {
	case retryLater, retryAtOtherMember, retryAtVoter, retryAtOtherAddress, retryAtOtherCluster,
		retryAfterLogin, retryAfterEarlierWrites, retryInNewSession:
		o.retry = retry
	default:
		o.retry = retryNever
	}
	return o
}

func (o outcome) mayHaveExecuted() bool {
	return o.effect != effectNotByThisAttempt && o.effect != effectNone
}

// isVerdict reports whether the cluster has recorded the refusal, so that it holds for all attempts.
func (o outcome) isVerdict() bool { return o.retry == retryNever && o.effect == effectNone }

func (o outcome) blamesMember() bool {
	return o.retry == retryAtOtherMember || o.retry == retryAtOtherAddress || o.retry == retryAtOtherCluster
}

func (o outcome) concernsLoginOrSession() bool {
	return o.retry == retryAfterLogin || o.retry == retryAfterEarlierWrites || o.retry == retryInNewSession
}

// isFromStranger reports whether a server that is no member, such as etcd or a proxy, has failed the
// request for another reason than an outage.
func (o outcome) isFromStranger() bool {
	return o.err != nil && o.refusal == nil && !o.isUnsent && !hasCode(o.err, codes.Unavailable, codes.DeadlineExceeded, codes.Canceled)
}

// isSetback reports whether the failure points to a lasting fault if it happens again and again.
func (o outcome) isSetback() bool {
	return o.retry == retryAfterLogin || o.retry == retryInNewSession || o.isFromStranger() ||
		(o.refusal != nil && hasCode(o.err, codes.Unknown, codes.Internal))
}

// explain returns the failure as an error of this package, for a call that is not in doubt.
func (o outcome) explain() error {
	switch {
	case o.refusal != nil:
		return errorf(o.refusal.kind, "%w", o.refusal)
	case hasCode(o.err, codes.Unimplemented):
		return errorf(ErrUnsupported, "the server is not Keel: if it is etcd, use etcd's own client; "+
			"if it is a proxy, let it forward the services keel.api.* (%s)", o.message())
	case hasCode(o.err, codes.PermissionDenied, codes.Unauthenticated):
		return errorf(ErrPermissionDenied, "%s", o.message())
	}
	return errorf(ErrUnavailable, "%s", o.message())
}

func (o outcome) message() string {
	if o.refusal != nil {
		return o.refusal.message
	}
	return messageOf(o.err)
}

func messageOf(err error) string { return status.Convert(err).Message() }

func hasCode(err error, wanted ...codes.Code) bool { return slices.Contains(wanted, status.Code(err)) }
