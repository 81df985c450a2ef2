package services

import (
	"context"
	"errors"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	keel "keel/client"
	"keel/client/internal/testserver"
)

// The scenarios in tests/system/clients/live cover the behaviour that all languages share.

var background = context.Background()

func TestMain(m *testing.M) { testserver.Run(m) }

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %#v, want %#v", got, want)
	}
}

func newClient(t *testing.T) *keel.Client {
	client, err := keel.New(keel.Config{})
	equal(t, err, nil)
	t.Cleanup(func() { client.Close() })
	return client
}

func waitFor(t *testing.T, event string, hasHappened func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !hasHappened(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain until %s", event)
		}
	}
}

func picks(next func() (Instance, bool), count int) (addresses string) {
	for range count {
		instance, _ := next()
		addresses += instance.Address
	}
	return addresses
}

func TestPicksAreSpreadAndFollowNewWeightsAtOnce(t *testing.T) {
	var p picker
	p.reset([]Instance{{Address: "a", Weight: 5}, {Address: "b", Weight: 1}, {Address: "c", Weight: 1}, {Address: "d"}})
	equal(t, picks(p.byWeight, 14), "aabacaaaabacaa")
	equal(t, picks(p.inTurn, 4), "abca")
	p.reset([]Instance{{Address: "a", Weight: WeightMax}, {Address: "b", Weight: WeightMax}})
	equal(t, picks(p.byWeight, 1), "a")
	p.reset([]Instance{{Address: "a", Weight: 1}, {Address: "b", Weight: 1}})
	equal(t, picks(p.byWeight, 4), "baba")
}

func TestASlowCallbackDoesNotHoldUpTheList(t *testing.T) {
	client := newClient(t)
	sizes, release := make(chan int, 3), make(chan bool)
	resolver, err := Resolve(background, client, "slow", OnChange(func(list []Instance) {
		sizes <- len(list)
		<-release
		panic("the callback fails")
	}))
	equal(t, err, nil)
	defer resolver.Close()
	_, err = resolver.Pick()
	equal(t, errors.Is(err, keel.ErrNotFound), true)
	for i, address := range []string{"a", "b", "c"} {
		_, err := Register(background, client, "slow", address)
		equal(t, err, nil)
		if i == 0 {
			equal(t, <-sizes, 1)
		}
	}
	waitFor(t, "the list has all instances", func() bool { return len(resolver.Instances()) == 3 })
	close(release)
	equal(t, <-sizes, 3)
}

func TestClosingTheClientEndsItsRegistrationsAndResolvers(t *testing.T) {
	client := newClient(t)
	_, err := Register(background, client, "closing", "a")
	equal(t, err, nil)
	_, err = Resolve(background, client, "closing", OnChange(func([]Instance) {}))
	equal(t, err, nil)
	client.Close()
	waitFor(t, "their goroutines have ended", func() bool {
		stacks := make([]byte, 1<<20)
		text := string(stacks[:runtime.Stack(stacks, true)])
		return !strings.Contains(text, "internal/follow.") && !strings.Contains(text, ".notify(")
	})
	_, err = Register(background, client, "closing", "a")
	equal(t, errors.Is(err, keel.ErrClosed), true)
}
