package keeltest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	keel "keel/client"
	"keel/client/keeltest"
)

// A recorder keeps the failure that would end the test.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, values ...any) { r.failure = fmt.Sprintf(format, values...) }

// The program and the rival each pay once. Only one fault is tried, to keep the test short.
func explorePayments(t testing.TB, payment func(order string) keel.Txn) {
	pay := func(order string) func(context.Context, *keel.Client) error {
		return func(ctx context.Context, client *keel.Client) error {
			_, err := client.Commit(ctx, payment(order))
			return err
		}
	}
	want := 0 // the race detector must accept a variable that the functions share
	keeltest.Explore(t, keeltest.Exploration{
		Setup: func(ctx context.Context, client *keel.Client) error {
			want = 40
			_, err := client.Put(ctx, "balance", 100)
			return err
		},
		Program: pay("first"),
		Rival:   pay("second"),
		Check: func(ctx context.Context, client *keel.Client) error {
			balance, err := keel.Get[int](ctx, client, "balance")
			if err == nil && balance != want {
				panic(fmt.Sprintf("wrong balance:\n%d is left", balance))
			}
			return err
		},
		Flags: []string{"--faults=kill-after"},
	})
}

func TestAnExplorationFindsAPaymentThatIsChargedTwice(t *testing.T) {
	test := &recorder{TB: t}
	explorePayments(test, func(string) keel.Txn { return keel.Txn{Then: []keel.Op{keel.OpAdd("balance", -30)}} })
	if !strings.Contains(test.failure, "exit status 1") || !strings.Contains(test.failure, "10 is left") {
		t.Errorf("got the failure %q, want a finding with the balance 10", test.failure)
	}
}

func TestAnExplorationPassesAPaymentThatIsRecordedWithItsCharge(t *testing.T) {
	explorePayments(t, func(order string) keel.Txn {
		return keel.Txn{
			If:   []keel.Condition{keel.Missing(order)},
			Then: []keel.Op{keel.OpAdd("balance", -30), keel.OpPut(order, "paid")},
		}
	})
}
