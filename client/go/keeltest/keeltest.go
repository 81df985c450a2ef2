// Package keeltest gives a test a Keel cluster of its own, which it can break. [Explore] instead
// tries each fault at each call of a function.
//
//	func TestCheckout(t *testing.T) {
//		cluster := keeltest.Start(t, 3)
//		client := cluster.Client(keel.Config{})
//		cluster.Freeze("leader")
//		...
//	}
//
// It needs the programs keel-sandbox and keeld, in the folder that KEEL_BIN names or else in PATH.
package keeltest

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	keel "keel/client"
)

// A Sandbox is a cluster on free ports. Its faults take the words of keel-sandbox's commands, such
// as "leader", "n1,n2" or "all clients --one-way". Each returns when it is in effect, and they add
// up until Heal. Any error ends the test with Fatal, so call the methods from the test's goroutine.
type Sandbox struct {
	// Endpoints has the addresses of the members n1, n2 and so on.
	Endpoints []string

	t testing.TB
}

// Start starts an empty cluster of 1, 3 or 5 members, and passes the flags to each keeld. It returns
// when the cluster serves. The cluster stops at the end of the test, or if the process dies.
func Start(t testing.TB, members int, flags ...string) *Sandbox {
	t.Helper()
	s := &Sandbox{t: t}
	process, input, output := launch(t, append([]string{"start", "--fixture", "--nodes", strconv.Itoa(members), "--"}, flags...))
	t.Cleanup(func() {
		input.Close() // the sandbox stops when its input ends
		_ = process.Wait()
	})
	line, _ := output.ReadString('\n')
	if !strings.HasPrefix(line, "127.") {
		input.Close()
		rest, _ := io.ReadAll(output)
		t.Fatalf("the sandbox has not started: %s%s", line, rest)
	}
	s.Endpoints = strings.Split(strings.TrimSpace(line), ",")
	return s
}

// Client returns a new client of the cluster, which is closed at the end of the test.
func (s *Sandbox) Client(config keel.Config) *keel.Client {
	s.t.Helper()
	config.Endpoints = s.Endpoints
	client, err := keel.New(config)
	must(s.t, err)
	s.t.Cleanup(func() { client.Close() })
	return client
}

// Cut cuts a member off from the others, as in "leader", or a link, as in "n1 clients".
func (s *Sandbox) Cut(links string) {
	s.t.Helper()
	s.Run("cut " + links)
}

// SlowDisk delays each sync, as in "7s" for all members, or "7s leader".
func (s *Sandbox) SlowDisk(words string) {
	s.t.Helper()
	s.Run("slow-disk " + words)
}

// Freeze suspends members. Their connections stay open and silent.
func (s *Sandbox) Freeze(members string) {
	s.t.Helper()
	s.Run("freeze " + members)
}

// Kill kills members with SIGKILL.
func (s *Sandbox) Kill(members string) {
	s.t.Helper()
	s.Run("kill " + members)
}

// Heal ends all faults, and waits until every member serves.
func (s *Sandbox) Heal() {
	s.t.Helper()
	s.Run("heal")
}

// Run runs any command of keel-sandbox, such as "delay 50ms", and returns its output.
func (s *Sandbox) Run(command string) string {
	s.t.Helper()
	_, port, _ := strings.Cut(s.Endpoints[0], ":")
	output, err := sandboxCommand(strings.Fields("--port=" + port + " " + command)).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v: %s", command, err, output)
	}
	return strings.TrimSpace(string(output))
}

func sandboxCommand(arguments []string) *exec.Cmd {
	return exec.Command(filepath.Join(os.Getenv("KEEL_BIN"), "keel-sandbox"), arguments...)
}

// launch starts keel-sandbox, and returns it with its input and its output.
func launch(t testing.TB, arguments []string) (*exec.Cmd, io.WriteCloser, *bufio.Reader) {
	t.Helper()
	process := sandboxCommand(arguments)
	input, err := process.StdinPipe()
	must(t, err)
	output, err := process.StdoutPipe()
	must(t, err)
	process.Stderr = process.Stdout
	if err := process.Start(); err != nil {
		t.Fatalf("%v: install keel-sandbox, or set KEEL_BIN to its folder", err)
	}
	return process, input, bufio.NewReader(output)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
