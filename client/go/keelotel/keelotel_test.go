package keelotel_test

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	keel "keel/client"
	"keel/client/keelotel"
	"keel/client/keeltest"
)

func TestATraceContinuesInTheServerAlsoAfterAFailover(t *testing.T) {
	batches := make(chan []byte, 1000)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body)
		batches <- body
	}))
	t.Cleanup(collector.Close)
	cluster := keeltest.Start(t, 3, "--enable-distributed-tracing", "--distributed-tracing-address="+collector.URL)
	spans, reader := tracetest.NewSpanRecorder(), metric.NewManualReader()
	tracers := trace.NewTracerProvider(trace.WithSpanProcessor(spans))
	client := cluster.Client(keel.Config{Observer: keelotel.Observer(tracers, metric.NewMeterProvider(metric.WithReader(reader)))})
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()

	if _, err := client.Put(ctx, "secret", "not a number"); err != nil {
		t.Fatal(err)
	}
	cluster.Kill("leader")
	ctx, checkout := tracers.Tracer("shop").Start(ctx, "checkout")
	if _, err := client.Put(ctx, "secret", "still not a number"); err != nil {
		t.Fatal(err)
	}
	_, refusal := client.Add(ctx, "secret", 1)

	describe := func(set attribute.Set) string { return set.Encoded(attribute.DefaultEncoder()) }
	put, add := "rpc.method=etcdserverpb.KV/Put", "error.type=invalid argument,rpc.method=keel.api.KV/Txn"
	var got []string
	var received []byte
	for _, span := range spans.Ended() {
		got = append(got, describe(attribute.NewSet(span.Attributes()...)))
		if !span.Parent().Equal(checkout.SpanContext()) || (span.Status().Code == codes.Error) != (got[len(got)-1] == add) {
			t.Errorf("%s has the parent %v and the status %v", span.Name(), span.Parent(), span.Status())
		}
		for id := span.SpanContext().SpanID(); !bytes.Contains(received, id[:]); {
			select {
			case batch := <-batches:
				received = append(received, batch...)
			case <-ctx.Done():
				t.Fatalf("no member has sent a child of %s", span.Name())
			}
		}
	}
	if !slices.Equal(got, []string{put, add}) {
		t.Errorf("the spans are %q, and the error is %v", got, refusal)
	}

	var collected metricdata.ResourceMetrics
	if err := reader.Collect(ctx, &collected); err != nil {
		t.Fatal(err)
	}
	counts := map[string]uint64{}
	for _, point := range collected.ScopeMetrics[0].Metrics[0].Data.(metricdata.Histogram[float64]).DataPoints {
		counts[describe(point.Attributes)] = point.Count
	}
	if !maps.Equal(counts, map[string]uint64{put: 2, add: 1}) {
		t.Errorf("the histogram has %v", counts)
	}
}
