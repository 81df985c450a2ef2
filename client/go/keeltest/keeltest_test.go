package keeltest_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	keel "keel/client"
	"keel/client/keeltest"
)

func TestAServiceLosesNoOrderWhileTheLeaderIsFrozen(t *testing.T) {
	cluster := keeltest.Start(t, 3)
	client := cluster.Client(keel.Config{Timeout: 2 * time.Minute})
	service := httptest.NewServer(http.HandlerFunc(func(reply http.ResponseWriter, request *http.Request) {
		number, err := client.Add(request.Context(), "orders", 1)
		fmt.Fprint(reply, number, err)
	}))
	defer service.Close()
	var replies sync.Map
	order := func() {
		reply, err := service.Client().Get(service.URL)
		if err != nil {
			t.Error(err)
			return
		}
		defer reply.Body.Close()
		text, _ := io.ReadAll(reply.Body)
		replies.Store(string(text), true)
	}

	order()
	frozen := cluster.Run("leader")
	cluster.Freeze(frozen)
	var customers sync.WaitGroup
	for range 49 {
		customers.Add(1)
		go func() {
			defer customers.Done()
			order()
		}()
	}
	customers.Wait()
	if cluster.Run("leader") == frozen {
		t.Error("the frozen member still leads")
	}
	cluster.Heal()

	for number := 1; number <= 50; number++ {
		if _, exists := replies.Load(fmt.Sprint(number, nil)); !exists {
			t.Errorf("no customer has got the number %d", number)
		}
	}
	if count, err := client.Add(context.Background(), "orders", 0); count != 50 {
		t.Errorf("got %d orders and the error %v, want 50", count, err)
	}
}

func TestAWriteReplacesALeaderWithASlowDisk(t *testing.T) {
	cluster := keeltest.Start(t, 3)
	client := cluster.Client(keel.Config{Timeout: 2 * time.Minute})
	slow := cluster.Run("leader")
	cluster.SlowDisk("1h " + slow)
	if _, err := client.Add(context.Background(), "orders", 1); err != nil {
		t.Fatal(err)
	}
	// The followers can commit the write before the leader notices its disk.
	for deadline := time.Now().Add(2 * time.Minute); cluster.Run("leader") == slow; {
		if time.Now().After(deadline) {
			t.Fatal("the member with the slow disk still leads")
		}
		time.Sleep(100 * time.Millisecond)
	}
}
