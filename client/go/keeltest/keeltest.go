// Package keeltest gives a test a Keel cluster of its own, which it can break.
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

	t       testing.TB
	program string
}

// Start starts an empty cluster of 1, 3 or 5 members, and passes the flags to each keeld. It returns
// when the cluster serves. The cluster stops at the end of the test, or if the process dies.
func Start(t testing.TB, members int, flags ...string) *Sandbox {
	t.Helper()
	s := &Sandbox{t: t, program: filepath.Join(os.Getenv("KEEL_BIN"), "keel-sandbox")}
	arguments := append([]string{"start", "--fixture", "--nodes", strconv.Itoa(members), "--"}, flags...)
	process := exec.Command(s.program, arguments...)
	input, err := process.StdinPipe()
	s.check(err)
	pipe, err := process.StdoutPipe()
	s.check(err)
	process.Stderr = process.Stdout
	if err := process.Start(); err != nil {
		t.Fatalf("%v: install keel-sandbox, or set KEEL_BIN to its folder", err)
	}
	t.Cleanup(func() {
		input.Close() // the sandbox stops when its input ends
		_ = process.Wait()
	})
	output := bufio.NewReader(pipe)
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
	s.check(err)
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
	output, err := exec.Command(s.program, strings.Fields("--port="+port+" "+command)...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v: %s", command, err, output)
	}
	return strings.TrimSpace(string(output))
}

func (s *Sandbox) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
