// Package keelotel reports the calls of a Keel client to OpenTelemetry.
//
//	client, err := keel.New(keel.Config{Observer: keelotel.Observer(nil, nil)})
//
// Keys, values and the texts of errors never appear in spans or metrics.
package keelotel

import (
	"context"
	"errors"
	"strings"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"

	keel "keel/client"
)

// Observer times each call in the histogram keel.client.call.duration. A call whose context has a
// span gets a child of it, which continues in the server. Nil stands for the global provider.
func Observer(tracers trace.TracerProvider, meters metric.MeterProvider) keel.Observer {
	if tracers == nil {
		tracers = otel.GetTracerProvider()
	}
	if meters == nil {
		meters = otel.GetMeterProvider()
	}
	tracer := tracers.Tracer("keel")
	duration, err := meters.Meter("keel").Float64Histogram("keel.client.call.duration", metric.WithUnit("s"),
		metric.WithExplicitBucketBoundaries(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30))
	if err != nil {
		otel.Handle(err)
	}
	return func(ctx context.Context, method string) (context.Context, func(error)) {
		beganAt := time.Now()
		span := trace.SpanFromContext(ctx)
		// Outside a trace, each renewal of a lease would begin one of its own.
		if span.SpanContext().IsValid() {
			ctx, span = tracer.Start(ctx, method, trace.WithSpanKind(trace.SpanKindClient))
			ctx = withTraceParent(ctx)
		}
		return ctx, func(err error) {
			attributes := []attribute.KeyValue{attribute.String("rpc.method", method)}
			if err != nil {
				attributes = append(attributes, attribute.String("error.type", kindOf(err)))
				span.SetStatus(codes.Error, "")
			}
			// Older versions of the SDK drop a measurement whose context has ended.
			duration.Record(context.WithoutCancel(ctx), time.Since(beganAt).Seconds(), metric.WithAttributes(attributes...))
			span.SetAttributes(attributes...)
			span.End()
		}
	}
}

// withTraceParent uses the format that the server reads, whichever the application uses elsewhere.
func withTraceParent(ctx context.Context) context.Context {
	headers := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, headers)
	sent, _ := metadata.FromOutgoingContext(ctx)
	delete(sent, "traceparent")
	return metadata.NewOutgoingContext(ctx, metadata.Join(sent, metadata.Pairs("traceparent", headers["traceparent"])))
}

var kinds = []error{
	keel.ErrOutcomeUnknown, keel.ErrUnavailable, keel.ErrInvalidArgument, keel.ErrPermissionDenied, keel.ErrTLS,
	keel.ErrNotFound, keel.ErrCompacted, keel.ErrClusterChanged, keel.ErrOutOfRange, keel.ErrAlreadyExists,
	keel.ErrNotAsExpected, keel.ErrClaimLost, keel.ErrLeaseNotFound, keel.ErrUnsupported, keel.ErrClosed,
	keel.ErrConflict, keel.ErrNoSpace, keel.ErrReadOnly, keel.ErrFenced,
}

func kindOf(err error) string {
	for _, kind := range kinds {
		if errors.Is(err, kind) {
			return strings.TrimPrefix(kind.Error(), "keel: ")
		}
	}
	return "_OTHER"
}
