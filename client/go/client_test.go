package keel

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestPagesHandleKeysAtTheEndsOfTheRange(t *testing.T) {
	client := newClient(t, Config{})
	keys := []string{"\xff", "\xff\x00", "\xff\xff", "\xff\xff\xff"}
	store := model{}
	for _, key := range keys {
		_, err := client.Put(background, key, "")
		succeeds(t, err)
		store[key] = ""
	}
	for _, after := range append(keys, "") {
		equal(t, listAll(t, client, "\xff", PageSize(1), After(after)), store.list("\xff", after, false, 0))
		equal(t, listAll(t, client, "\xff", PageSize(2), After(after), Descending(), Limit(3)), store.list("\xff", after, true, 3))
	}
}

func TestAListingRefusesToContinueAfterAKeyWithoutItsPrefix(t *testing.T) {
	client := newClient(t, Config{})
	failsWith(t, client.Transact(background, func(ctx context.Context, tx *Tx) (err error) {
		for _, err = range tx.List(ctx, "p/", After("3")) {
		}
		return err
	}), ErrInvalidArgument)
	var err error
	for _, err = range client.List(background, "p/", After("z"), Descending()) {
	}
	failsWith(t, err, ErrInvalidArgument)
}

func TestATimeoutNamesTheMembersThatHaveNoLeader(t *testing.T) {
	member := (&fakeMember{put: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }}).start(t)
	client := newClient(t, Config{Endpoints: []string{member.address}, Timeout: time.Second})
	waitFor(t, "the error names the member", func() bool {
		_, err := client.Put(background, "k", "v")
		return strings.Contains(err.Error(), "have no leader: "+member.address)
	})
}

func TestGetAndListReadAnOldRevision(t *testing.T) {
	client := newClient(t, Config{})
	a, b := t.Name()+"a", t.Name()+"b"
	old, err := client.Commit(background, Txn{Then: []Op{OpPut(a, "old"), OpPut(b, "old")}})
	succeeds(t, err)
	_, err = client.Commit(background, Txn{Then: []Op{OpPut(a, "new"), OpDelete(Key(b))}})
	succeeds(t, err)

	kv, err := client.GetAt(background, a, old.Revision)
	succeeds(t, err)
	equal(t, string(kv.Value), "old")
	var revision int64
	equal(t, listAll(t, client, t.Name(), AtRevision(old.Revision), PageSize(1), RevisionInto(&revision)), []string{a + "=old", b + "=old"})
	equal(t, revision, old.Revision)
	for _, invalid := range []int64{-1, 1 << 60} {
		_, err = client.GetAt(background, a, invalid)
		failsWith(t, err, ErrInvalidArgument)
	}
	failsWith(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
		for _, err := range tx.List(ctx, t.Name(), AtRevision(old.Revision)) {
			return err
		}
		return nil
	}), ErrInvalidArgument)
}

func TestATimeWithoutAUnitIsRefused(t *testing.T) {
	client := newClient(t, Config{})
	_, ofTimeout := New(Config{Timeout: 30})
	_, ofPut := client.Put(background, t.Name(), "", TTL(1800))
	_, ofGrant := client.Grant(background, 10)
	_, ofLock := client.Lock(background, t.Name(), 10)
	for _, err := range []error{ofTimeout, ofPut, ofGrant, ofLock, client.Renew(background, t.Name(), time.Millisecond-1)} {
		failsWith(t, err, ErrInvalidArgument)
		equal(t, strings.Contains(err.Error(), "unit"), true)
	}
	_, err := client.Put(background, t.Name(), "", TTL(time.Millisecond))
	succeeds(t, err)
}

func TestACheckedTransactionCommitsOnlyWhileTheLockIsHeld(t *testing.T) {
	client := newClient(t, Config{})
	lock, err := client.Lock(background, t.Name(), time.Hour)
	succeeds(t, err)
	write := func(value string, meanwhile func()) error {
		return client.Transact(background, func(ctx context.Context, tx *Tx) error {
			_ = lock.Check(ctx, tx)
			meanwhile()
			tx.Put(t.Name(), value)
			return nil
		})
	}
	succeeds(t, write("held", func() {}))
	failsWith(t, write("lost", func() { succeeds(t, lock.Unlock(background)) }), ErrLeaseNotFound)
	equal(t, listAll(t, client, t.Name()), []string{t.Name() + "=held"})
}

func TestMoreWritesThanTheSessionHoldsAllCount(t *testing.T) {
	client := newClient(t, Config{Timeout: patience})
	var writers sync.WaitGroup
	for range 2 * writesInFlightMax {
		writers.Add(1)
		go func() {
			defer writers.Done()
			if _, err := client.Add(background, t.Name(), 1); err != nil {
				t.Error(err)
			}
		}()
	}
	writers.Wait()
	sum, err := Get[int](background, client, t.Name())
	succeeds(t, err)
	equal(t, sum, 2*writesInFlightMax)
}

func TestAWatchEndsWithItsContextItsClientOrClose(t *testing.T) {
	client := newClient(t, Config{})
	ctx, cancel := context.WithCancel(background)
	for _, end := range []func(*Watcher){
		func(w *Watcher) { w.Close() },
		func(*Watcher) { cancel(); ctx = background },
		func(*Watcher) { client.Close() },
	} {
		watcher, err := client.Watch(ctx, Key(t.Name()))
		succeeds(t, err)
		ended := make(chan error)
		go func() { _, err := watcher.Next(); ended <- err }()
		end(watcher)
		failsWith(t, <-ended, ErrClosed)
	}
}

func TestASecondLoopContinuesWithinARevision(t *testing.T) {
	client := newClient(t, Config{})
	watcher, err := client.Watch(background, Prefix(t.Name()))
	succeeds(t, err)
	_, err = client.Commit(background, Txn{Then: []Op{OpPut(t.Name()+"1", ""), OpPut(t.Name()+"2", "")}})
	succeeds(t, err)
	for _, want := range []string{"1", "2"} {
		for event, err := range watcher.Events() {
			succeeds(t, err)
			equal(t, event.Key, t.Name()+want)
			break
		}
	}
}

func TestAWaiterThatGivesUpLeavesTheQueue(t *testing.T) {
	client := newClient(t, Config{})
	first, err := client.Lock(background, t.Name(), time.Hour)
	succeeds(t, err)
	ctx, cancel := context.WithCancel(background)
	ended := make(chan error)
	go func() { _, err := client.Lock(ctx, t.Name(), time.Hour); ended <- err }()
	waitFor(t, "the second client is in the queue", func() bool { return len(listAll(t, client, client.queuePrefix(t.Name()))) == 2 })
	cancel()
	failsWith(t, <-ended, context.Canceled)
	waitFor(t, "it has left", func() bool { return len(listAll(t, client, client.queuePrefix(t.Name()))) == 1 })

	// Even a context that has ended must not leave the lock held until its lease expires.
	failsWith(t, first.Unlock(ctx), context.Canceled)
	failsWith(t, first.Err(), ErrLeaseNotFound)
	ctx, cancel = context.WithTimeout(background, patience)
	defer cancel()
	second, err := client.Lock(ctx, t.Name(), patience)
	succeeds(t, err)
	equal(t, second.Token() > first.Token(), true)
}

func TestCloseGivesUpLocksAndEndsAllGoroutines(t *testing.T) {
	witness := newClient(t, Config{})
	listAll(t, witness, t.Name())
	before := runtime.NumGoroutine()
	for range 20 {
		client := newClient(t, Config{})
		lock, err := client.Lock(background, t.Name(), time.Hour)
		succeeds(t, err)
		_, err = client.Watch(background, Key(t.Name()))
		succeeds(t, err)
		client.Close()
		<-lock.Done()
		failsWith(t, lock.Err(), ErrClosed)
		_, err = client.Put(background, t.Name(), "")
		failsWith(t, err, ErrClosed)
		waitFor(t, "the lock is free", func() bool { return len(listAll(t, witness, lock.Key())) == 0 })
	}
	waitFor(t, "the goroutines have ended", func() bool { return runtime.NumGoroutine() <= before+2 })
}

func TestTheProgramOfTheReadmeStoresAnOrder(t *testing.T) {
	readme, err := os.ReadFile("README.md")
	succeeds(t, err)
	_, program, _ := strings.Cut(string(readme), "```go\n")
	program, _, _ = strings.Cut(program, "```")
	path := filepath.Join(t.TempDir(), "main.go")
	succeeds(t, os.WriteFile(path, []byte(program), 0o600))
	run := exec.Command("go", "run", path)
	run.Stderr = os.Stderr
	output, err := run.Output()
	succeeds(t, err)
	equal(t, string(output), "1 teapot\n")
	// The programs in the READMEs of the other languages store the same.
	equal(t, listAll(t, newClient(t, Config{}), "orders/"), []string{"orders/" + Pad(1) + `={"user":"ann","item":"teapot"}`})
	// The examples use the same keys.
	_, err = newClient(t, Config{}).Commit(background, Txn{Then: []Op{OpDelete(Prefix(""))}})
	succeeds(t, err)
}
