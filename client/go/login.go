package keel

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A member refuses a login with these words without checking its password.
const tooManyLogins = "too many wrong passwords"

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
		if err != nil && !strings.Contains(err.Error(), "authentication is not enabled") {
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
	return errors.Is(err, ErrUnavailable) || errors.Is(err, ErrTLS) || isUncheckedLogin(err)
}

func isUncheckedLogin(err error) bool {
	return err != nil && strings.Contains(err.Error(), tooManyLogins)
}

// expire notes that a member has refused a token, and reports whether that was still in use.
func (l *login) expire(token *string) bool {
	return token != nil && l.token.CompareAndSwap(token, nil)
}

// appendToken adds the metadata of a token to a list, and asks that a denial name the user and the key.
func appendToken(pairs []string, token *string) []string {
	pairs = append(pairs, "keel-details", "true")
	if token == nil || *token == "" {
		return pairs
	}
	return append(pairs, "token", *token)
}
