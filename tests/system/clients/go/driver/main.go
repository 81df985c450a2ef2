// The driver turns lines of JSON into calls of the Go library; tests/system/clients/README.md has the
// protocol. With the argument clientv3, it calls etcd's client with Keel's dial option instead.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"runtime"
	"sync"

	keel "keel/client"
)

var errorKinds = map[error]string{
	keel.ErrUnavailable:      "unavailable",
	keel.ErrOutcomeUnknown:   "outcome_unknown",
	keel.ErrInvalidArgument:  "invalid_argument",
	keel.ErrPermissionDenied: "denied",
	keel.ErrTLS:              "tls",
	keel.ErrCompacted:        "compacted",
	keel.ErrClusterChanged:   "cluster_changed",
	keel.ErrOutOfRange:       "out_of_range",
	keel.ErrAlreadyExists:    "already_exists",
	keel.ErrLeaseNotFound:    "lease_not_found",
	keel.ErrUnsupported:      "unsupported",
	keel.ErrConflict:         "conflict",
	keel.ErrClosed:           "closed",
	keel.ErrNotFound:         "not_found",
	keel.ErrNotAsExpected:    "not_as_expected",
	keel.ErrClaimLost:        "claim_lost",
	keel.ErrNoSpace:          "no_space",
	keel.ErrReadOnly:         "read_only",
	keel.ErrFenced:           "fenced",
}

func errorReply(err error) object {
	reply := object{"error": "other", "message": err.Error()}
	for kind, name := range errorKinds {
		if !errors.Is(err, kind) {
			continue
		}
		if reply["error"] != "other" {
			log.Fatalf("the error has two kinds: %v", err)
		}
		reply["error"] = name
	}
	if refusal := (*keel.ServerError)(nil); errors.As(err, &refusal) {
		reply["reason"], reply["key"], reply["index"] = refusal.Reason, text(refusal.Key), refusal.Index
	}
	return reply
}

// named has the clients, streams, leases, locks and campaigns by their names.
var named sync.Map

func lookUp[T any](name string) T {
	found, _ := named.Load(name)
	value, ok := found.(T)
	if !ok {
		log.Fatalf("%q is not the name of a suitable object", name)
	}
	return value
}

var output sync.Mutex

func emit(line object) {
	output.Lock()
	defer output.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(line); err != nil {
		log.Fatal(err)
	}
}

func answer(r *request, handle func(*request) (object, error)) {
	if r.Op == "census" {
		emit(object{"id": r.ID, "tasks": runtime.NumGoroutine()})
		return
	}
	reply, err := handle(r)
	if err != nil {
		reply = errorReply(err)
	} else if reply == nil {
		reply = object{}
	}
	reply["id"] = r.ID
	emit(reply)
}

func main() {
	handle := handleWithKeel
	if len(os.Args) > 1 && os.Args[1] == "clientv3" {
		handle = handleWithClientv3
	}
	requests := json.NewDecoder(bufio.NewReader(os.Stdin))
	for {
		r := &request{}
		if err := requests.Decode(r); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		go answer(r, handle)
	}
}
