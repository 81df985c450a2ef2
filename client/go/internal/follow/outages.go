package follow

import (
	"errors"
	"fmt"
	"sync"
	"time"

	keel "keel/client"
)

const outageMemory = 10 * time.Second

// outages has an entry for each *keel.Client whose outage is known.
var outages sync.Map

// IsOutageKnown reports whether a start has just waited for the cluster in vain, so that the next
// one need not wait. That lasts for ten seconds, or until the cluster answers.
func IsOutageKnown(client *keel.Client) bool {
	_, isKnown := outages.Load(client)
	return isKnown
}

// RememberOutage notes that a start has waited for [StartTimeout] in vain.
func RememberOutage(client *keel.Client) {
	since := time.Now()
	outages.Store(client, since)
	time.AfterFunc(outageMemory, func() { outages.CompareAndDelete(client, since) })
}

// ForgetOutage notes that the cluster has answered.
func ForgetOutage(client *keel.Client) { outages.Delete(client) }

// ExplainStart adds the failed action to an error, and the permission that it needs to a denial.
func ExplainStart(err error, action, permission, prefix string) error {
	if errors.Is(err, keel.ErrPermissionDenied) {
		action += fmt.Sprintf(", which needs a user with the permission %s for the prefix %q", permission, prefix)
	}
	return fmt.Errorf("%w (%s)", err, action)
}
