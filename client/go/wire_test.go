package keel

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

func readProto(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../api/" + name)
	succeeds(t, err)
	return string(text)
}

// This package's only copy of the .proto files is these numbers.
func TestTheFieldsAreThoseOfTheProtoFiles(t *testing.T) {
	for _, field := range []struct {
		file, message, declaration string
		number                     int
	}{
		{"keel/kv.proto", "TxnResponse", "etcdserverpb.ResponseHeader header", fieldHeader},
		{"etcdserverpb/header.proto", "ResponseHeader", "uint64 raft_term", fieldRaftTerm},
		{"keel/kv.proto", "TxnRequest", "repeated Compare compare", fieldTxnCompare},
		{"keel/kv.proto", "TxnRequest", "repeated RequestOp success", fieldTxnSuccess},
		{"keel/kv.proto", "TxnRequest", "repeated RequestOp failure", fieldTxnFailure},
		{"keel/kv.proto", "TxnResponse", "bool succeeded", fieldTxnSucceeded},
		{"keel/kv.proto", "TxnResponse", "repeated ResponseOp responses", fieldTxnResponses},
		{"keel/kv.proto", "ResponseOp", "etcdserverpb.RangeResponse response_range", fieldResponseRange},
		{"keel/kv.proto", "ResponseOp", "etcdserverpb.DeleteRangeResponse response_delete_range", fieldResponseDelete},
		{"etcdserverpb/kv.proto", "DeleteRangeResponse", "int64 deleted", fieldDeleted},
		{"mvccpb/kv.proto", "KeyValue", "int64 expires_at_ms", fieldExpiresAt},
		{"keel/kv.proto", "PutRequest", "int64 ttl_ms", fieldPutTTL},
		{"keel/kv.proto", "PutRequest", "bool create_only", fieldPutCreateOnly},
		{"keel/kv.proto", "RequestOp", "AddRequest request_add", fieldRequestAdd},
		{"keel/kv.proto", "ResponseOp", "AddResponse response_add", fieldResponseAdd},
		{"etcdserverpb/kv.proto", "RangeRequest", "bool skip_count", fieldSkipCount},
		{"etcdserverpb/header.proto", "ResponseHeader", "uint64 predecessor_id", fieldPredecessorID},
		{"keel/kv.proto", "AddRequest", "bytes key", fieldAddKey},
		{"keel/kv.proto", "AddRequest", "int64 delta", fieldAddDelta},
		{"keel/kv.proto", "AddRequest", "optional int64 min", fieldAddMin},
		{"keel/kv.proto", "AddRequest", "optional int64 max", fieldAddMax},
		{"keel/kv.proto", "AddResponse", "int64 value", fieldAddValue},
		{"keel/kv.proto", "TxnResponse", "int64 time_ms", fieldTxnTime},
		{"keel/session.proto", "OpenResponse", "uint64 session", fieldOpenedSession},
		{"keel/session.proto", "CloseRequest", "uint64 session", fieldClosedSession},
	} {
		body := regexp.MustCompile(`(?ms)^message ` + field.message + ` \{.*?^\}`).FindString(readProto(t, field.file))
		if want := " " + field.declaration + " = " + strconv.Itoa(field.number) + ";"; !strings.Contains(body, want) {
			t.Errorf("%s in api/%s lacks%s update wire.go", field.message, field.file, want)
		}
	}
}

func TestTheFieldsOfTablesAreThoseOfTheProtoFiles(t *testing.T) {
	source, err := os.ReadFile("table_wire.go")
	succeeds(t, err)
	protos := readProto(t, "keel/kv.proto") + readProto(t, "keel/tables.proto") + readProto(t, "mvccpb/kv.proto")
	constants := regexp.MustCompile(`= (\d+) +// (\w+)\.(\w+)`).FindAllStringSubmatch(string(source), -1)
	equal(t, len(constants), strings.Count(string(source), "="))
	for _, constant := range constants {
		body := regexp.MustCompile(`(?ms)^message ` + constant[2] + ` \{.*?^\}`).FindString(protos)
		if want := " " + constant[3] + " = " + constant[1] + ";"; !strings.Contains(body, want) {
			t.Errorf("the message %s lacks%s update table_wire.go", constant[2], want)
		}
	}
}
