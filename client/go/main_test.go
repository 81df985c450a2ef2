package keel

import (
	"context"
	"errors"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"keel/client/internal/testserver"
)

// No event that a test waits for takes this long.
const patience = time.Minute

var background = context.Background()

func TestMain(m *testing.M) { testserver.Run(m) }

func newClient(t *testing.T, config Config) *Client {
	t.Helper()
	client, err := New(config)
	succeeds(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// newCountingClient also returns the number of its calls.
func newCountingClient(t *testing.T) (*Client, *atomic.Int64) {
	calls := &atomic.Int64{}
	return newClient(t, Config{Observer: func(ctx context.Context, _ string) (context.Context, func(error)) {
		calls.Add(1)
		return ctx, func(error) {}
	}}), calls
}

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func failsWith(t *testing.T, err, kind error) {
	t.Helper()
	if !errors.Is(err, kind) {
		t.Fatalf("got the error %v, want %v", err, kind)
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %#v, want %#v", got, want)
	}
}

func waitFor(t *testing.T, event string, hasHappened func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !hasHappened(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain until %s", event)
		}
	}
}
