// Package testserver starts a member for the tests of a package.
package testserver

import (
	"cmp"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

// Run runs the tests beside one member, which it names in the environment. KEEL_BIN is the folder
// of keeld.
func Run(m *testing.M) {
	folder, err := os.MkdirTemp("", "keel-go-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(folder)
	address := FreeAddress()
	_, source, _, _ := runtime.Caller(0)
	keeld := filepath.Join(cmp.Or(os.Getenv("KEEL_BIN"), filepath.Join(source, "../../../../../build/bin")), "keeld")
	// The shell stops the member when its input ends, so also if the tests crash.
	server := exec.Command("sh", "-c", `"$@" & read -r _; kill -9 $!; wait`, "sh", keeld, "--data-dir", folder,
		"--listen-client-urls", "http://"+address, "--listen-peer-urls", "http://"+FreeAddress())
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
	for _, name := range []string{"KEEL_INSTANCE", "KEEL_LABELS", "KEEL_CACHE_DIRECTORY"} {
		os.Unsetenv(name)
	}
	for deadline := time.Now().Add(time.Minute); !isHealthy(address); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			log.Fatal("the member does not answer")
		}
	}
	m.Run()
}

// FreeAddress returns an address on the loopback interface at which nothing listens.
func FreeAddress() string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	defer listener.Close()
	return listener.Addr().String()
}

func isHealthy(address string) bool {
	response, err := (&http.Client{Timeout: 10 * time.Second}).Get("http://" + address + "/health")
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}
