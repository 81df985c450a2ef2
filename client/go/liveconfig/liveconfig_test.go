package liveconfig

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	keel "keel/client"
	"keel/client/internal/testserver"
)

// The scenarios in tests/system/clients/live cover the behaviour that all languages share.

var background = context.Background()

func TestMain(m *testing.M) { testserver.Run(m) }

func newClient(t *testing.T) *keel.Client {
	client, err := keel.New(keel.Config{})
	equal(t, err, nil)
	t.Cleanup(func() { client.Close() })
	return client
}

func put(t *testing.T, client *keel.Client, key string, value any) {
	_, err := client.Put(background, key, value)
	equal(t, err, nil)
}

func failsWith(t *testing.T, err, kind error, words string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), words) {
		t.Fatalf("got the error %v, want %v with %q", err, kind, words)
	}
}

func TestVersionsAndBucketsAreThoseOfTheDesign(t *testing.T) {
	equal(t, versionOf(values{"mode": "fast", "db/port": "5432"}), "992e9552af6b")
	self, err := newInstance("shop/", "web-1", nil)
	equal(t, err, nil)
	equal(t, self.bucket, 45)
}

func TestOnlyAReleaseThatConcernsAnInstanceCausesARead(t *testing.T) {
	s := source{instance: instance{prefix: "shop/", bucket: 45}, revision: 10}
	causesRead := func(revision int64, key, value string) bool {
		return s.isOutdatedBy([]keel.Event{{KeyValue: keel.KeyValue{Key: key, Value: []byte(value), ModRevision: revision}}})
	}
	equal(t, causesRead(10, "shop/a", ""), false)
	equal(t, causesRead(11, s.releaseKey(), `{"targets": [{"percent": 45}]}`), false)
	equal(t, causesRead(12, s.releaseKey(), ""), false)
	equal(t, causesRead(13, s.releaseKey(), `{"targets": [{"percent": 46}]}`), true)
	equal(t, causesRead(14, s.releaseKey(), ""), true)
	equal(t, causesRead(15, "shop/a", ""), true)
}

// Otherwise an instance would leave its candidate if a second login succeeded.
func TestARefusedLoginIsNoMissingPermissionForTheRelease(t *testing.T) {
	var s source
	denial := func(reason string) error {
		return fmt.Errorf("%w: %w", keel.ErrPermissionDenied, &keel.ServerError{Reason: reason})
	}
	equal(t, s.toleratesDenial(denial("TooManyLogins")), false)
	equal(t, s.toleratesDenial(denial("PermissionDenied")), true)
}

func TestWrongArgumentsSayWhatToDo(t *testing.T) {
	client := newClient(t)
	_, err := Load(background, client, "shop", Options[database]{})
	failsWith(t, err, keel.ErrInvalidArgument, "ends in a slash")
	_, err = Load(background, client, "__keel/instances/", Options[database]{AllowEmpty: true})
	failsWith(t, err, keel.ErrInvalidArgument, "Keel itself")
	_, err = Load(background, client, "shop/", Options[int]{})
	failsWith(t, err, keel.ErrInvalidArgument, "want a struct or a map")
	_, err = Load(background, client, "shop/", Options[struct{ port int }]{})
	failsWith(t, err, keel.ErrInvalidArgument, "capitals")
	_, err = Load(background, client, "shop/", Options[database]{})
	failsWith(t, err, keel.ErrInvalidArgument, "AllowEmpty")
	t.Setenv("KEEL_LABELS", "zone")
	_, err = Load(background, client, "shop/", Options[database]{})
	failsWith(t, err, keel.ErrInvalidArgument, "NAME=VALUE")
}

func TestTheContextLimitsOnlyTheLoading(t *testing.T) {
	client := newClient(t)
	put(t, client, "context/port", 1)
	ctx, cancel := context.WithCancel(background)
	ports := make(chan uint16)
	options := Options[*database]{CacheDirectory: t.TempDir(), OnChange: func(next Snapshot[*database]) { ports <- next.Value.Port }}
	config, err := Load(ctx, client, "context/", options)
	equal(t, err, nil)
	defer config.Close()
	cancel()
	put(t, client, "context/port", 2)
	equal(t, <-ports, 2)

	_, err = Load(ctx, client, "context/", options)
	failsWith(t, err, context.Canceled, "context/")
}

func TestClosingDoesNotWaitForACallback(t *testing.T) {
	client := newClient(t)
	put(t, client, "closing/port", 1)
	steps := make(chan bool)
	config, err := Load(background, client, "closing/", Options[database]{OnChange: func(Snapshot[database]) {
		steps <- true
		<-steps
	}})
	equal(t, err, nil)
	put(t, client, "closing/port", 2)
	<-steps
	equal(t, config.Close(), nil)
	equal(t, config.Close(), nil)
	close(steps)
	equal(t, config.Current().Value.Port, 2)
}
