package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	keel "keel/client"
)

type etcdClient struct {
	*clientv3.Client
	timeout time.Duration
}

func openClientv3(r *request) error {
	config := clientv3.Config{
		Endpoints:   r.Endpoints,
		Username:    r.User,
		Password:    r.Password,
		Logger:      zap.NewNop(),
		DialOptions: []grpc.DialOption{keel.SafeRetries()},
	}
	if r.CA != "" {
		var err error
		config.TLS, err = transport.TLSInfo{TrustedCAFile: r.CA, CertFile: r.Cert, KeyFile: r.key()}.ClientConfig()
		if err != nil {
			return err
		}
	}
	client, err := clientv3.New(config)
	if err == nil {
		named.Store(r.Name, etcdClient{client, cmp.Or(milliseconds(r.TimeoutMs), 30*time.Second)})
	}
	return err
}

func handleWithClientv3(r *request) (object, error) {
	switch r.Op {
	case "open":
		return nil, openClientv3(r)
	case "close":
		return nil, lookUp[etcdClient](r.Name).Close()
	}
	client := lookUp[etcdClient](r.Client)
	ctx, cancel := context.WithTimeout(background, client.timeout)
	defer cancel()
	if r.Op == "txn" {
		return client.commit(ctx, r)
	}
	op, err := r.forClientv3()
	if err != nil {
		return nil, err
	}
	reply, err := client.Do(ctx, op)
	switch {
	case err != nil:
		return nil, err
	case op.IsPut():
		return object{"revision": reply.Put().Header.Revision}, nil
	case op.IsDelete():
		return object{"deleted": reply.Del().Deleted}, nil
	case len(reply.Get().Kvs) == 0:
		return object{"kv": nil}, nil
	}
	kv := reply.Get().Kvs[0]
	return object{"kv": kvObject(keel.KeyValue{
		Key: string(kv.Key), Value: kv.Value, CreateRevision: kv.CreateRevision, ModRevision: kv.ModRevision,
		Version: kv.Version, Lease: keel.LeaseID(kv.Lease),
	})}, nil
}

func (r *request) forClientv3() (clientv3.Op, error) {
	switch {
	case r.Op == "get":
		return clientv3.OpGet(r.key()), nil
	case r.Op == "put":
		return clientv3.OpPut(r.key(), r.value()), nil
	case r.Op == "delete" && r.Prefix != nil:
		return clientv3.OpDelete(string(*r.Prefix), clientv3.WithPrefix()), nil
	case r.Op == "delete":
		return clientv3.OpDelete(r.key()), nil
	}
	return clientv3.Op{}, fmt.Errorf("clientv3 has no op %q", r.Op)
}

func (c condition) forClientv3() clientv3.Cmp {
	if c.Target == "value" {
		return clientv3.Compare(clientv3.Value(string(c.Key)), c.Is, string(parse[text](c.To)))
	}
	target := map[string]func(string) clientv3.Cmp{
		"version": clientv3.Version, "create_revision": clientv3.CreateRevision, "mod_revision": clientv3.ModRevision,
	}[c.Target]
	return clientv3.Compare(target(string(c.Key)), c.Is, parse[int64](c.To))
}

func (client etcdClient) commit(ctx context.Context, r *request) (object, error) {
	var conditions []clientv3.Cmp
	for _, c := range r.If {
		conditions = append(conditions, c.forClientv3())
	}
	var branches [2][]clientv3.Op
	for i, steps := range [][]*request{r.Then, r.Else} {
		for _, step := range steps {
			op, err := step.forClientv3()
			if err != nil {
				return nil, err
			}
			branches[i] = append(branches[i], op)
		}
	}
	reply, err := client.Txn(ctx).If(conditions...).Then(branches[0]...).Else(branches[1]...).Commit()
	if err != nil {
		return nil, err
	}
	results := []object{}
	for _, response := range reply.Responses {
		results = append(results, resultOf(response.GetResponseRange()))
	}
	return object{"succeeded": reply.Succeeded, "revision": reply.Header.Revision, "results": results}, nil
}

func resultOf(found *etcdserverpb.RangeResponse) object {
	switch {
	case found == nil:
		return object{}
	case len(found.Kvs) == 0:
		return object{"value": nil}
	}
	return object{"value": text(found.Kvs[0].Value)}
}
