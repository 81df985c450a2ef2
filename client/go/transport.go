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
		if *conn, err = d.dial(m); err != nil {
			m.close()
			return nil, err
		}
	}
	return m, nil
}

// dial returns a channel to one member, which connects when it is used.
func (d *dialer) dial(to *member) (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if to.usesTLS {
		security = credentials.NewTLS(nil)
	}
	// With this scheme, each connection looks the host up anew.
	target := url.URL{Scheme: "passthrough", Path: "/" + to.address}
	return grpc.NewClient(target.String(),
		grpc.WithContextDialer(to.connect),
		grpc.WithTransportCredentials(handshaker{security, d, to}),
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

func (m *member) connect(ctx context.Context, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		m.handshakeFailure.Store(nil)
	}
	return conn, err
}

// A handshaker reads the TLS files before each handshake, and notes why a handshake has failed.
type handshaker struct {
	credentials.TransportCredentials
	dialer *dialer
	member *member
}

func (h handshaker) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	security := h.TransportCredentials
	if h.member.usesTLS {
		// While the files are being replaced, they may not fit together. Then the old ones stay in use.
		_ = h.dialer.readTLSFiles()
		security = credentials.NewTLS(h.dialer.newest.Load())
	}
	conn, info, err := security.ClientHandshake(ctx, authority, conn)
	if err != nil {
		h.member.handshakeFailure.Store(&err)
		return nil, nil, err
	}
	return &memberConn{Conn: conn, member: h.member}, info, nil
}

func (h handshaker) Clone() credentials.TransportCredentials { return h }

// A memberConn notes if the member refuses it after the client has finished its handshake.
type memberConn struct {
	net.Conn
	member  *member
	hasRead bool
}

// inadequateSecurity is a GOAWAY frame after its length: the type, flags, stream, last stream and code.
const inadequateSecurity = "\x07\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x0c"

var errNeedsTLS = errors.New("INADEQUATE_SECURITY")

func (c *memberConn) Read(buffer []byte) (int, error) {
	if c.hasRead {
		return c.Conn.Read(buffer)
	}
	c.hasRead = true
	count, err := c.Conn.Read(buffer)
	// A member that needs TLS accepts HTTP/2, only to say so in a GOAWAY frame. gRPC would take that
	// for a working connection, and open the next one without a pause.
	if bytes.Contains(buffer[:count], []byte(inadequateSecurity)) {
		count, err = 0, errNeedsTLS
	}
	c.member.handshakeFailure.Store(&err)
	return count, err
}

// With TLS 1.3, a member refuses a certificate so late that a write may fail before a read does.
func (c *memberConn) Write(data []byte) (int, error) {
	written, err := c.Conn.Write(data)
	if err == nil || !c.member.usesTLS {
		return written, err
	}
	// The connection is broken, so gRPC has no use for the byte that this may take.
	_ = c.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	if _, alert := c.Conn.Read(make([]byte, 1)); isAlert(alert) {
		c.member.handshakeFailure.Store(&alert)
		return written, alert
	}
	return written, err
}

// isAlert reports whether the other side has sent a TLS alert. Go does not export the alert's type.
func isAlert(err error) bool {
	var failure *net.OpError
	return errors.As(err, &failure) && failure.Op == "remote error"
}

// diagnose returns the kind and the explanation of the failure to connect to a member.
func (m *member) diagnose() (kind error, explanation string) {
	switch failure := m.handshakeFailure.Load(); {
	case failure == nil || *failure == nil:
		return ErrUnavailable, "cannot connect to this endpoint"
	case *failure == errNeedsTLS:
		return ErrTLS, "the member requires TLS; use https://, and name its CA"
	case errors.As(*failure, new(tls.RecordHeaderError)):
		return ErrTLS, "the member does not speak TLS; use http:// and no certificate"
	case errors.As(*failure, new(*tls.CertificateVerificationError)):
		return ErrTLS, "the client does not accept the member's certificate; check the CA file and the host name"
	case isAlert(*failure):
		return ErrTLS, "the member requires another client certificate, or another version of TLS"
	}
	return ErrUnavailable, "the endpoint does not answer like a member; check its port, and whether it speaks TLS"
}
