package liveconfig

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	keel "keel/client"
	"keel/client/internal/leased"
)

// Every instance has this label, with its name as the value.
const nameLabel = "instance"

// An instance is a program that runs the config under one prefix. Keel's page
// docs/design/config_and_services.md describes its keys, and how releases choose it.
type instance struct {
	prefix, name string
	labels       map[string]string
	bucket       int
}

func newInstance(prefix, name string, labels map[string]string) (self instance, err error) {
	self = instance{prefix: prefix, name: cmp.Or(name, os.Getenv("KEEL_INSTANCE")), labels: maps.Clone(labels)}
	if self.name == "" {
		if self.name, err = os.Hostname(); err != nil {
			return self, invalidf("cannot name the instance after its host (%v): set KEEL_INSTANCE", err)
		}
	}
	if labels == nil {
		self.labels, err = parseLabels(os.Getenv("KEEL_LABELS"))
	}
	delete(self.labels, nameLabel)
	hash := sha256.Sum256([]byte(prefix + "\x00" + self.name))
	self.bucket = int(binary.BigEndian.Uint64(hash[:]) % 100)
	return self, err
}

func parseLabels(text string) (map[string]string, error) {
	labels := map[string]string{}
	for _, pair := range strings.Split(text, ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		name, value, isPair := strings.Cut(pair, "=")
		if name = strings.TrimSpace(name); !isPair || name == "" {
			return nil, invalidf("KEEL_LABELS is %q: want NAME=VALUE pairs with commas between them, such as zone=a,tier=web", text)
		}
		labels[name] = strings.TrimSpace(value)
	}
	return labels, nil
}

func (i instance) releaseKey() string { return "__keel/releases/" + i.prefix }

func (i instance) candidatePrefix() string { return "__keel/candidates/" + i.prefix }

func (i instance) reportKey(lease keel.LeaseID) string {
	return fmt.Sprintf("__keel/instances/%s@%x", i.prefix, uint64(lease))
}

func (i instance) report(version string, rejected *Rejection) leased.Values {
	encode := func(isUnhealthy bool) string {
		// These types cannot fail.
		text, _ := json.Marshal(struct {
			Prefix      string            `json:"prefix"`
			Instance    string            `json:"instance"`
			Labels      map[string]string `json:"labels,omitempty"`
			Version     string            `json:"version"`
			Rejected    *Rejection        `json:"rejected,omitempty"`
			IsUnhealthy bool              `json:"unhealthy,omitempty"`
		}{i.prefix, i.name, i.labels, version, rejected, isUnhealthy})
		return string(text)
	}
	return leased.Values{Healthy: encode(false), Unhealthy: encode(true)}
}

// A release offers a candidate to some instances. The zero release chooses none.
type release struct {
	Version string   `json:"version"`
	Targets []target `json:"targets"`
}

type target struct {
	Percent int               `json:"percent"`
	Labels  map[string]string `json:"labels"`
}

func parseRelease(value []byte) (r release) {
	if json.Unmarshal(value, &r) != nil {
		return release{}
	}
	return r
}

func (i instance) isChosenBy(r release) bool {
	return slices.ContainsFunc(r.Targets, func(t target) bool {
		for name, wanted := range t.Labels {
			value, hasLabel := i.labels[name]
			if name == nameLabel {
				value, hasLabel = i.name, true
			}
			if !hasLabel || value != wanted {
				return false
			}
		}
		return i.bucket < t.Percent
	})
}
