package keel

import (
	"strings"
	"testing"
)

func TestEndpointsAreParsedAsKeelctlDoes(t *testing.T) {
	for text, want := range map[string]endpoint{
		"host":              {"host:2379", true},
		" 10.0.0.1:1 ":      {"10.0.0.1:1", true},
		"http://host:7/":    {"host:7", false},
		"https://[::1]":     {"[::1]:2379", true},
		"https://[::1]:443": {"[::1]:443", true},
	} {
		got, err := parseEndpoint(text, true)
		succeeds(t, err)
		equal(t, got, want)
	}
	for _, text := range []string{"", ":2379", "host:0", "host:99999", "a:1,b:2", "unix://a", "http://a:1/v3", "::1"} {
		_, err := parseEndpoint(text, false)
		failsWith(t, err, ErrInvalidArgument)
	}
}

func TestOnlyAClientWithoutEndpointsReadsTheEnvironment(t *testing.T) {
	t.Setenv("KEELCTL_ENDPOINTS", "")
	t.Setenv("ETCDCTL_ENDPOINTS", "a:1,b:2")
	t.Setenv("KEELCTL_USER", "ann:se:cret")
	t.Setenv("ETCDCTL_USER", "bob")
	t.Setenv("ETCDCTL_CACERT", "ca.pem")
	var config Config
	endpoints, err := config.complete()
	succeeds(t, err)
	equal(t, endpoints, []endpoint{{"a:1", true}, {"b:2", true}})
	equal(t, []string{config.User, config.Password}, []string{"ann", "se:cret"})

	config = Config{Endpoints: []string{"c:3, d:4", "e:5"}}
	endpoints, err = config.complete()
	succeeds(t, err)
	equal(t, endpoints, []endpoint{{"c:3", false}, {"d:4", false}, {"e:5", false}})
	equal(t, config.User, "")
}

func TestAnUnusableTLSFileIsNamedAtOnce(t *testing.T) {
	for _, config := range []Config{{CAFile: "missing.pem"}, {CAFile: "go.mod"}, {CertFile: "go.mod", KeyFile: "go.sum"}} {
		_, err := New(config)
		failsWith(t, err, ErrTLS)
		equal(t, strings.Contains(err.Error(), config.CAFile+config.CertFile), true)
	}
}

func TestAnErrorDoesNotShowThePasswordInAnEndpoint(t *testing.T) {
	_, err := New(Config{Endpoints: []string{"https://bob:secret,secret@a:1"}})
	failsWith(t, err, ErrInvalidArgument)
	equal(t, strings.Contains(err.Error(), "secret"), false)
}
