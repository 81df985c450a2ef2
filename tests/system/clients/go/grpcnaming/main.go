// This program checks that Keel's services and etcd's packages naming/endpoints and naming/resolver
// understand each other. Its argument is the address of a member.
package main

import (
	"context"
	"log"
	"maps"
	"net"
	"os"
	"reflect"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"

	keel "keel/client"
	"keel/client/services"
)

// No event that this program waits for takes this long.
const patience = time.Minute

var ctx = context.Background()

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func await[T any](what string, get func() T, want T) {
	for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		if got := get(); reflect.DeepEqual(got, want) {
			return
		} else if time.Now().After(deadline) {
			log.Fatalf("%s: got %v, want %v", what, got, want)
		}
	}
}

// serve starts a gRPC server that runs until the program ends, and returns its address.
func serve() string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	server := grpc.NewServer()
	healthpb.RegisterHealthServer(server, health.NewServer())
	go func() { check(server.Serve(listener)) }()
	return listener.Addr().String()
}

// countCalls makes 12 calls, and returns how many each server has got.
func countCalls(conn *grpc.ClientConn) map[string]int {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	counts := map[string]int{}
	for range 12 {
		var server peer.Peer
		must(healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}, grpc.Peer(&server), grpc.WaitForReady(true)))
		counts[server.Addr.String()]++
	}
	return counts
}

func etcdCallsServersOfKeel(client *keel.Client, etcd *clientv3.Client) {
	register := func(address string, weight int) *services.Registration {
		labels := map[string]string{"zone": "a", "address": address}
		return must(services.Register(ctx, client, "orders", address, services.Weight(weight), services.Labels(labels)))
	}
	a, b, c := serve(), serve(), serve()
	first := register(a, 5)
	register(b, 1)
	// The resolver would find the instances of this service too if it ignored the slash after the name.
	must(services.Register(ctx, client, "orders-2", serve()))

	conn := must(grpc.NewClient("etcd:///services/orders",
		grpc.WithResolvers(must(resolver.NewBuilder(etcd))),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`)))
	defer conn.Close()
	calls := func() map[string]int { return countCalls(conn) }
	await("the calls of the listed servers", calls, map[string]int{a: 6, b: 6})
	register(c, 3)
	await("the calls after a registration", calls, map[string]int{a: 4, b: 4, c: 4})
	check(first.Close())
	await("the calls after a registration was closed", calls, map[string]int{b: 6, c: 6})

	manager := must(endpoints.NewManager(etcd, "services/orders"))
	keys := func() []string { return slices.Sorted(maps.Keys(must(manager.List(ctx)))) }
	await("the list of etcd's manager", keys, []string{"services/orders/" + min(b, c), "services/orders/" + max(b, c)})
}

func keelFindsEndpointsOfEtcd(client *keel.Client, etcd *clientv3.Client) {
	manager := must(endpoints.NewManager(etcd, "services/stock"))
	check(manager.AddEndpoint(ctx, "services/stock/any/name", endpoints.Endpoint{Addr: "10.0.0.2:80"}))
	stock := must(services.Resolve(ctx, client, "stock"))
	defer stock.Close()
	one, two := services.Instance{Address: "10.0.0.1:80", Weight: 1}, services.Instance{Address: "10.0.0.2:80", Weight: 1}
	await("the listed endpoint", stock.Instances, []services.Instance{two})

	lease := must(etcd.Grant(ctx, 600)).ID
	withMetadata := endpoints.Endpoint{Addr: one.Address, Metadata: map[string]any{"Weight": 7}}
	check(manager.AddEndpoint(ctx, "services/stock/"+one.Address, withMetadata, clientv3.WithLease(lease)))
	await("the list after an addition", stock.Instances, []services.Instance{one, two})
	check(manager.DeleteEndpoint(ctx, "services/stock/any/name"))
	await("the list after a deletion", stock.Instances, []services.Instance{one})
	must(etcd.Revoke(ctx, lease))
	await("the list after the end of a lease", func() int { return len(stock.Instances()) }, 0)
}

func main() {
	client := must(keel.New(keel.Config{Endpoints: os.Args[1:]}))
	defer client.Close()
	etcd := must(clientv3.New(clientv3.Config{Endpoints: os.Args[1:]}))
	defer etcd.Close()
	etcdCallsServersOfKeel(client, etcd)
	keelFindsEndpointsOfEtcd(client, etcd)
}
