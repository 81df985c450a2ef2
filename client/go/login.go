package keel

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A login keeps the token of a client's user.
type login struct {
	client *Client
	// token is nil while a login is needed, and points to "" if the cluster needs none.
	token   atomic.Pointer[string]
	running flight
}

// await logs in if that is needed.
func (l *login) await(ctx context.Context) error {
	if l.client.config.User == "" || l.token.Load() != nil {
		return nil
	}
	return l.running.do(ctx, func() error {
		if l.token.Load() != nil {
			return nil
		}
		config := &l.client.config
		var reply pb.AuthenticateResponse
		err := l.client.call(ctx, methodLogin, &pb.AuthenticateRequest{Name: config.User, Password: config.Password}, &reply)
		if err != nil && !hasReason(err, "AuthNotEnabled") {
			return fmt.Errorf("%w (logging in as %q)", err, config.User)
		}
		l.token.Store(&reply.Token)
		// The members may have refused to tell a stranger about the cluster.
		l.client.discovery.refresh()
		return nil
	})
}

// maySucceedLater reports whether a login has failed before a member has checked its password.
func maySucceedLater(err error) bool {
	return errors.Is(err, ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrTLS) ||
		isUncheckedLogin(err)
}

// isUncheckedLogin reports whether a member has refused a login without checking its password.
func isUncheckedLogin(err error) bool { return hasReason(err, "TooManyLogins") }

// expire notes that a member has refused a token, and reports whether that was still in use.
func (l *login) expire(token *string) bool {
	return token != nil && l.token.CompareAndSwap(token, nil)
}

// appendMetadata adds the metadata that every call has to a list.
func appendMetadata(pairs []string, token *string) []string {
	pairs = append(pairs, "keel-details", "true", "keel-avoid-fenced", "true")
	if token == nil || *token == "" {
		return pairs
	}
	return append(pairs, "token", *token)
}
