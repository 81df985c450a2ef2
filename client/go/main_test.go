package keel

import (
	"cmp"
	"context"
	"errors"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"testing"
	"time"
)

// No event that a test waits for takes this long.
const patience = time.Minute

var background = context.Background()

// TestMain starts one member, and names it in the environment. KEEL_BIN is the folder of keeld.
func TestMain(m *testing.M) {
	folder, err := os.MkdirTemp("", "keel-go-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(folder)
	address := freeAddress()
	keeld := filepath.Join(cmp.Or(os.Getenv("KEEL_BIN"), "../../build/bin"), "keeld")
	// The shell stops the member when its input ends, so also if the tests crash.
	server := exec.Command("sh", "-c", `"$@" & read -r _; kill -9 $!; wait`, "sh", keeld, "--data-dir", folder,
		"--listen-client-urls", "http://"+address, "--listen-peer-urls", "http://"+freeAddress())
	input, err := server.StdinPipe()
	if err == nil {
		_, err = os.Stat(keeld)
	}
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		log.Fatalf("cannot start a member; build keeld, or set KEEL_BIN to its folder: %v", err)
	}
	defer server.Wait()
	defer input.Close()
	os.Setenv("KEELCTL_ENDPOINTS", address)
	for deadline := time.Now().Add(patience); !isServing(); {
		if time.Now().After(deadline) {
			log.Fatal("the member does not answer")
		}
	}
	m.Run()
}

func freeAddress() string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	defer listener.Close()
	return listener.Addr().String()
}

func isServing() bool {
	client, err := New(Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	_, err = client.Get(background, "missing")
	return errors.Is(err, ErrNotFound)
}

func newClient(t *testing.T, config Config) *Client {
	t.Helper()
	client, err := New(config)
	succeeds(t, err)
	t.Cleanup(func() { client.Close() })
	return client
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
