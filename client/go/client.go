package keel

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Close waits this long for the cluster to revoke leases and to close the session.
const closeTimeout = time.Second

// A Client is a connection to a cluster. It is safe for concurrent use, so a program needs only one.
type Client struct {
	config    Config
	dialer    dialer
	tasks     *tasks
	pool      pool
	discovery discovery
	silence   silenceDetector
	hedging   hedging
	login     login
	sessions  sessions
	// workers runs the loops of Queue.Work, which end first, because they need the client until then.
	workers *tasks
	// leases has the set of each *Lease that is being renewed.
	leases sync.Map
	// isInUse is set by each call, and cleared at each probeInterval.
	isInUse atomic.Bool
	// lateCalls counts the calls that a second goroutine supervises.
	lateCalls atomic.Int64
	closing   sync.Once
	// isClosing is set before Close looks for leases, so that Grant adds none that Close would miss.
	isClosing atomic.Bool
}

// New checks the settings, reads the TLS files, and returns a client, which connects when it is
// first used. If an endpoint, certificate or password is wrong, that call fails within about two
// seconds. Once the client has worked, it repeats each call until its timeout.
func New(config Config) (*Client, error) {
	endpoints, err := config.complete()
	if err != nil {
		return nil, err
	}
	c := &Client{config: config, tasks: newTasks(), workers: newTasks()}
	c.dialer.config = &c.config
	c.login.client = c
	c.discovery = discovery{client: c, asking: map[*member]bool{}}
	c.silence = silenceDetector{
		client:   c,
		examined: map[*member]*examination{},
		probes:   map[*member]*probe{},
		watches:  map[*watchStream]struct{}{},
	}
	if err := c.dialer.readTLSFiles(); err != nil {
		return nil, err
	}
	// The watches of many clients should not all begin at the same member.
	c.pool.turn = rand.N(1 << 16)
	for i, address := range endpoints {
		if slices.Contains(endpoints[:i], address) {
			continue
		}
		seed, err := c.dialer.newMember(address)
		if err != nil {
			c.Close()
			return nil, errorf(ErrInvalidArgument, "invalid endpoint %q: %w", address, err)
		}
		seed.isSeed, seed.isVerified = true, true
		c.pool.members = append(c.pool.members, seed)
	}
	c.tasks.start(c.monitor)
	return c, nil
}

// Close stops each [Queue.Work], and waits until that has finished the tasks that it has claimed. Next
// it revokes the client's leases, and so gives up its locks and leaderships. It waits at most a
// second for that; a lease that it could not revoke expires by itself. Then it ends all calls,
// watches, goroutines and connections. It always returns nil.
func (c *Client) Close() error {
	c.closing.Do(func() {
		c.workers.close()
		c.isClosing.Store(true)
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		var revoking sync.WaitGroup
		for lease := range c.leases.Range {
			revoking.Add(1)
			go func() {
				defer revoking.Done()
				_ = lease.(*Lease).revoke(ctx, errClientClosed)
			}()
		}
		revoking.Wait()
		c.tasks.close()
		c.closeSession(ctx)
		for _, m := range c.pool.all() {
			m.close()
		}
	})
	return nil
}

// closeSession frees the session's memory in the cluster. If that fails, the session expires.
func (c *Client) closeSession(ctx context.Context) {
	if current := c.sessions.current.Load(); current != nil {
		ctx, cancel := context.WithTimeout(ctx, 2*c.hedging.delay(methodCloseSession))
		defer cancel()
		c.send(ctx, c.pool.pick(nil), methodCloseSession, fields{}.withInt(fieldCloseRequestSession, current.id), &ticket{})
	}
}

// monitor does the periodic work. A client without calls or watches sends nothing.
func (c *Client) monitor() {
	for c.tasks.sleep(c.tasks.ctx, probeInterval) {
		hasWatches := c.silence.checkWatches()
		if c.isInUse.Swap(false) || hasWatches {
			c.silence.probeSilent()
			c.discovery.refreshIfDue()
		}
	}
}

func (c *Client) noteUse() {
	if !c.isInUse.Load() && !c.isInUse.Swap(true) {
		c.discovery.refreshIfDue()
	}
}

// withTimeout applies the client's timeout to a context that has no deadline.
func (c *Client) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, hasDeadline := ctx.Deadline(); hasDeadline {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.config.Timeout)
}
