package keel

import (
	"cmp"
	"context"
	"net"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	defaultEndpoint = "127.0.0.1:2379"
	defaultPort     = "2379"
	defaultTimeout  = 30 * time.Second
)

// Config says how to reach a cluster.
//
// Without Endpoints, the client takes every empty setting from keelctl's environment variables:
// KEELCTL_ENDPOINTS, KEELCTL_CACERT, KEELCTL_CERT, KEELCTL_KEY, KEELCTL_USER (a name, or
// name:password), KEELCTL_PASSWORD, KEELCTL_INSECURE_TRANSPORT and
// KEELCTL_INSECURE_SKIP_TLS_VERIFY, or else from the same names with ETCDCTL_. The default endpoint
// is 127.0.0.1:2379.
type Config struct {
	// Endpoints has the addresses of one or more members, such as "10.0.0.1:2379" or
	// "https://keel.internal:2379". An address without a scheme uses TLS if a TLS file is set.
	// An element may have several addresses, separated by commas.
	Endpoints []string

	// CAFile has the certificates of the authorities that sign the members' certificates. Without
	// it, the system's authorities are trusted.
	CAFile string
	// CertFile and KeyFile have the client's own certificate and key. The client reads all three
	// files again for each new connection, so you can replace them while it runs.
	CertFile, KeyFile string

	// User and Password are for the login, which the client repeats when its token expires.
	User, Password string

	// Timeout limits each call whose context has no deadline. The default is 30 seconds.
	Timeout time.Duration

	// EtcdLocks keeps locks and elections at NAME/LEASE instead of under __keel/locks/, to share
	// them with etcd's clients. No other key may then begin with NAME/.
	EtcdLocks bool

	// SingleCalls makes each call travel alone. Otherwise concurrent calls to one member are merged
	// into batches on one stream, which is cheaper but hides them from a proxy.
	SingleCalls bool

	// Observer, if set, sees each call. The package keelotel has one for OpenTelemetry.
	Observer Observer

	// Only the environment can set these.
	requiresTLS, skipsVerification bool
}

// An Observer runs before a call of a method such as "etcdserverpb.KV/Put". The call and all its
// retries use the context that it returns, and then the function gets the result.
type Observer func(ctx context.Context, method string) (context.Context, func(error))

// variable returns the value of one of keelctl's settings in the environment.
func variable(name string) string {
	return cmp.Or(os.Getenv("KEELCTL_"+name), os.Getenv("ETCDCTL_"+name))
}

func switchVariable(name string, otherwise bool) (bool, error) {
	text := variable(name)
	if text == "" {
		return otherwise, nil
	}
	value, err := strconv.ParseBool(text)
	if err != nil {
		return false, errorf(ErrInvalidArgument, "KEELCTL_%s or ETCDCTL_%[1]s is %q: want true or false", name, text)
	}
	return value, nil
}

func (c *Config) fillFromEnvironment() error {
	c.Endpoints = []string{cmp.Or(variable("ENDPOINTS"), defaultEndpoint)}
	c.CAFile = cmp.Or(c.CAFile, variable("CACERT"))
	c.CertFile = cmp.Or(c.CertFile, variable("CERT"))
	c.KeyFile = cmp.Or(c.KeyFile, variable("KEY"))
	if c.User == "" {
		c.User, c.Password = variable("USER"), cmp.Or(c.Password, variable("PASSWORD"))
		if c.Password == "" {
			c.User, c.Password, _ = strings.Cut(c.User, ":")
		}
		if c.User == "" {
			c.Password = ""
		}
	}
	isPlain, err := switchVariable("INSECURE_TRANSPORT", true)
	if err != nil {
		return err
	}
	c.requiresTLS = !isPlain
	c.skipsVerification, err = switchVariable("INSECURE_SKIP_TLS_VERIFY", false)
	return err
}

// complete fills in the defaults, checks the settings, and returns the parsed endpoints.
func (c *Config) complete() ([]endpoint, error) {
	if len(c.Endpoints) == 0 {
		if err := c.fillFromEnvironment(); err != nil {
			return nil, err
		}
	}
	c.Timeout = cmp.Or(c.Timeout, defaultTimeout)
	switch {
	case c.Timeout < time.Millisecond:
		return nil, tooShortError("the timeout", c.Timeout)
	case (c.CertFile == "") != (c.KeyFile == ""):
		return nil, errorf(ErrTLS, "a client certificate needs both its file and its key file")
	case c.User == "" && c.Password != "":
		return nil, errorf(ErrInvalidArgument, "there is a password, but no user")
	}
	list := strings.Join(c.Endpoints, ",")
	// This comes before the split, because a password may contain commas.
	if strings.Contains(list, "@") {
		return nil, errorf(ErrInvalidArgument, "invalid endpoint with an @: want HOST:PORT, and the login in User and Password")
	}
	var endpoints []endpoint
	for _, text := range strings.Split(list, ",") {
		parsed, err := parseEndpoint(text, c.requiresTLS || c.CAFile != "" || c.CertFile != "")
		if err != nil {
			return nil, err
		}
		endpoints = append(endpoints, parsed)
	}
	return endpoints, nil
}

// An endpoint is the address of a member.
type endpoint struct {
	address string // host:port
	usesTLS bool
}

func (e endpoint) String() string {
	if e.usesTLS {
		return "https://" + e.address
	}
	return e.address
}

func parseEndpoint(text string, usesTLS bool) (endpoint, error) {
	invalid := errorf(ErrInvalidArgument,
		"invalid endpoint %q: want one HOST:PORT, perhaps after http:// or https://", text)
	address := strings.TrimSpace(text)
	if scheme, rest, hasScheme := strings.Cut(address, "://"); hasScheme {
		if scheme != "http" && scheme != "https" {
			return endpoint{}, invalid
		}
		address, usesTLS = strings.TrimSuffix(rest, "/"), scheme == "https"
	}
	if !strings.Contains(address, ":") || strings.HasSuffix(address, "]") {
		address += ":" + defaultPort
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || strings.ContainsAny(host, "/,@?# ") {
		return endpoint{}, invalid
	}
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 {
		return endpoint{}, invalid
	}
	return endpoint{address: address, usesTLS: usesTLS}, nil
}
