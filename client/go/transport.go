package keel

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math"
	"net"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
)

const (
	// This is below askTimeout, so that the client learns why it has no connection.
	connectTimeout = 1800 * time.Millisecond
	// gRPC allows no shorter interval.
	keepaliveInterval = 10 * time.Second
	keepaliveTimeout  = 3 * time.Second
	// A watcher that nobody reads buffers at most this much.
	streamWindowBytes     = 4 << 20
	connectionWindowBytes = 16 << 20
)

// A dialer creates the connections of one client.
type dialer struct {
	config *Config
	// newest has the TLS settings that were last read without an error.
	newest atomic.Pointer[tls.Config]
}

func (d *dialer) newMember(at endpoint) (*member, error) {
	m := &member{endpoint: at}
	for _, conn := range []**grpc.ClientConn{&m.conn, &m.watchConn, &m.probeConn} {
		var err error
		if *conn, err = d.dial(at); err != nil {
			m.close()
			return nil, err
		}
	}
	return m, nil
}

// dial returns a channel to one member, which connects when it is used.
func (d *dialer) dial(to endpoint) (*grpc.ClientConn, error) {
	var security credentials.TransportCredentials = plainText{insecure.NewCredentials()}
	if to.usesTLS {
		security = rotatingTLS{credentials.NewTLS(nil), d}
	}
	// With this scheme, each connection looks the host up anew.
	target := url.URL{Scheme: "passthrough", Path: "/" + to.address}
	return grpc.NewClient(target.String(),
		grpc.WithTransportCredentials(security),
		grpc.WithUserAgent("keel-go/"+Version),
		grpc.WithNoProxy(),
		grpc.WithDisableRetry(),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay: 50 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: 500 * time.Millisecond,
			},
			MinConnectTimeout: connectTimeout,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveInterval, Timeout: keepaliveTimeout}),
		grpc.WithInitialWindowSize(streamWindowBytes),
		grpc.WithInitialConnWindowSize(connectionWindowBytes),
		grpc.WithDefaultCallOptions(grpc.ForceCodec(wireCodec{}), grpc.MaxCallRecvMsgSize(math.MaxInt32)))
}

func (d *dialer) readTLSFiles() error {
	settings := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: d.config.skipsVerification}
	if path := d.config.CAFile; path != "" {
		text, err := os.ReadFile(path)
		if err != nil {
			return errorf(ErrTLS, "cannot read the CA certificate: %w", err)
		}
		settings.RootCAs = x509.NewCertPool()
		if !settings.RootCAs.AppendCertsFromPEM(text) {
			return errorf(ErrTLS, "the CA file %s has no certificate in PEM format", path)
		}
	}
	if path := d.config.CertFile; path != "" {
		pair, err := tls.LoadX509KeyPair(path, d.config.KeyFile)
		if err != nil {
			return errorf(ErrTLS, "cannot use the certificate %s with the key %s: %w", path, d.config.KeyFile, err)
		}
		// Go would withhold a certificate of an unknown CA, and the member would report a missing one.
		settings.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &pair, nil
		}
	}
	d.newest.Store(settings)
	return nil
}

// rotatingTLS reads the TLS files before each handshake.
type rotatingTLS struct {
	credentials.TransportCredentials
	dialer *dialer
}

func (r rotatingTLS) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	// While the files are being replaced, they may not fit together. Then the old ones stay in use.
	_ = r.dialer.readTLSFiles()
	secured, info, err := credentials.NewTLS(r.dialer.newest.Load()).ClientHandshake(ctx, authority, conn)
	if err != nil {
		return nil, nil, err
	}
	return alertingConn{secured}, info, nil
}

func (r rotatingTLS) Clone() credentials.TransportCredentials { return r }

// An alertingConn reports why the member has closed it. With TLS 1.3, a member refuses a
// certificate after the client has finished the handshake, so a write may fail before a read does.
type alertingConn struct{ net.Conn }

func (c alertingConn) Write(data []byte) (int, error) {
	written, err := c.Conn.Write(data)
	if err == nil {
		return written, nil
	}
	// The connection is broken, so gRPC has no use for the byte that this may take.
	_ = c.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	if _, alert := c.Read(make([]byte, 1)); alert != nil && strings.Contains(alert.Error(), "tls: ") {
		return written, alert
	}
	return written, err
}

// plainText notices if a member needs TLS. Such a member accepts HTTP/2, only to say so in a GOAWAY
// frame. gRPC would take that for a working connection, and open the next one without a pause.
type plainText struct {
	credentials.TransportCredentials
}

func (p plainText) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return p.TransportCredentials.ClientHandshake(ctx, authority, &plainConn{Conn: conn})
}

func (p plainText) Clone() credentials.TransportCredentials { return p }

type plainConn struct {
	net.Conn
	hasRead bool
}

// inadequateSecurity is a GOAWAY frame after its length: the type, flags, stream, last stream and code.
const inadequateSecurity = "\x07\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x0c"

var errNeedsTLS = errors.New("INADEQUATE_SECURITY")

func (c *plainConn) Read(buffer []byte) (int, error) {
	count, err := c.Conn.Read(buffer)
	if !c.hasRead && bytes.Contains(buffer[:count], []byte(inadequateSecurity)) {
		return 0, errNeedsTLS
	}
	c.hasRead = true
	return count, err
}

// connectFailures has parts of the errors of connections, with their kind and explanation.
var connectFailures = []struct {
	words       string
	kind        error
	explanation string
}{
	{"does not look like a TLS handshake", ErrTLS, "the member does not speak TLS; use http:// and no certificate"},
	{errNeedsTLS.Error(), ErrTLS, "the member requires TLS; use https://, and name its CA"},
	{"x509: ", ErrTLS, "the client does not accept the member's certificate; check the CA file and the host name"},
	{"tls: certificate required", ErrTLS, "the member requires a client certificate"},
	{"remote error: tls: ", ErrTLS, "the member refuses the client's certificate or its version of TLS"},
	{notFoundByProxy, ErrUnavailable, "the endpoint is a web server, or a proxy without a route to a member"},
	{"server preface", ErrUnavailable, "the endpoint does not answer like a member; check its port, and whether it needs TLS (https://)"},
	{"handshake failed", ErrUnavailable, "the endpoint does not finish the TLS handshake; check its port, and whether it speaks TLS"},
}

// explainConnectFailure returns the kind and the explanation of an error of a connection.
func explainConnectFailure(err error) (kind error, explanation string) {
	message := strings.TrimPrefix(messageOf(err), "connection error: desc = ")
	for _, known := range connectFailures {
		if strings.Contains(message, known.words) {
			return known.kind, known.explanation + ": " + message
		}
	}
	return ErrUnavailable, "cannot connect to this endpoint: " + message
}
