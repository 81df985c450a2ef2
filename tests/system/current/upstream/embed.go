// Package embed replaces etcd's package of that name in Kubernetes' storage tests. It starts the
// program that the variable UPSTREAM_SERVER names.
//
// It has only what those tests use. If a new release sets another option, the build fails, so no
// option is ignored by accident.
package embed

import (
	"bufio"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

type Config struct {
	Name, Dir, InitialCluster             string
	ListenPeerUrls, AdvertisePeerUrls     []url.URL
	ListenClientUrls, AdvertiseClientUrls []url.URL
	WatchProgressNotifyInterval           time.Duration
	QuotaBackendBytes                     int64
	ClientTLSInfo                         transport.TLSInfo // always empty
	UnsafeNoFsync                         bool              // ignored: keeld always syncs
	ZapLoggerBuilder                      any               // ignored
}

func NewConfig() *Config { return &Config{Name: "default"} }

func NewZapLoggerBuilder(logger any) any { return logger }

func (c *Config) InitialClusterFromName(name string) string {
	return name + "=" + c.AdvertisePeerUrls[0].String()
}

// Etcd is a running server. Server points to the same object, because the tests call some methods
// through that field.
type Etcd struct {
	Server    *Etcd
	process   *exec.Cmd
	clientURL string
	ready     chan struct{}
}

func StartEtcd(c *Config) (*Etcd, error) {
	e := &Etcd{clientURL: c.AdvertiseClientUrls[0].String(), ready: make(chan struct{})}
	e.Server = e
	e.process = exec.Command(os.Getenv("UPSTREAM_SERVER"),
		"--name="+c.Name,
		"--data-dir="+c.Dir,
		"--initial-cluster="+c.InitialCluster,
		"--listen-peer-urls="+c.ListenPeerUrls[0].String(),
		"--initial-advertise-peer-urls="+c.AdvertisePeerUrls[0].String(),
		"--listen-client-urls="+c.ListenClientUrls[0].String(),
		"--advertise-client-urls="+e.clientURL,
		fmt.Sprint("--watch-progress-notify-interval=", c.WatchProgressNotifyInterval),
		fmt.Sprint("--quota-backend-bytes=", c.QuotaBackendBytes))
	log, err := e.process.StderrPipe()
	if err != nil {
		return nil, err
	}
	go e.copyLog(bufio.NewScanner(log))
	return e, e.process.Start()
}

func (e *Etcd) copyLog(lines *bufio.Scanner) {
	for lines.Scan() {
		fmt.Fprintln(os.Stderr, lines.Text())
		if strings.Contains(lines.Text(), "ready to serve client requests") {
			close(e.ready)
		}
	}
}

func (e *Etcd) Close() {
	e.process.Process.Kill()
	e.process.Wait()
}

// Err reports nothing: if the server ends early, the test's next call fails.
func (e *Etcd) Err() <-chan error {
	none := make(chan error)
	close(none)
	return none
}

func (e *Etcd) Stop()                        { e.Close() }
func (e *Etcd) ReadyNotify() <-chan struct{} { return e.ready }
func (e *Etcd) Cluster() *Etcd               { return e }
func (e *Etcd) ClientURLs() []string         { return []string{e.clientURL} }
