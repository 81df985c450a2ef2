// Package services lets the instances of a service register themselves, and lets callers find them.
//
// The keys are those of etcd's package naming/endpoints. So etcd's resolver for gRPC finds the
// service orders at etcd:///services/orders, and [Resolve] finds the endpoints that etcd's manager
// adds there. Warnings go to [log/slog]'s default logger.
package services

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	keel "keel/client"
)

// WeightMax is the largest weight of an instance.
const WeightMax = 10_000

// An Instance is one server of a service.
type Instance struct {
	Address string
	// Weight is the instance's share of the picks. With 0, it is listed but never picked.
	Weight int
	// Labels is shared by all who get the instance, so do not change it.
	Labels map[string]string
}

func (i Instance) equals(other Instance) bool {
	return i.Address == other.Address && i.Weight == other.Weight && maps.Equal(i.Labels, other.Labels)
}

// A record is the value of an instance's key. Its first three fields are etcd's. The others are not
// in Metadata, because some releases of gRPC crash on a map there.
type record struct {
	Op       int
	Addr     string
	Metadata json.RawMessage
	Weight   int
	Labels   map[string]string `json:",omitempty"`
}

// parseInstance reads each field by itself, because encoding/json would ignore the case of names.
func parseInstance(value []byte) (instance Instance, isValid bool) {
	var fields map[string]json.RawMessage
	read := func(name string, into any) bool {
		return fields[name] == nil || json.Unmarshal(fields[name], into) == nil
	}
	var labels map[string]*string
	instance.Weight = 1
	if json.Unmarshal(value, &fields) != nil || !read("Addr", &instance.Address) || !read("Weight", &instance.Weight) ||
		!read("Labels", &labels) || instance.Address == "" || instance.Weight < 0 {
		return Instance{}, false
	}
	if slices.Contains(slices.Collect(maps.Values(labels)), nil) || !read("Labels", &instance.Labels) {
		return Instance{}, false
	}
	instance.Weight = min(instance.Weight, WeightMax)
	return instance, true
}

// prefixOf returns the prefix of the keys of a service.
func prefixOf(name string) (string, error) {
	if name == "" || strings.Contains(name, "/") {
		return "", invalidf("the name of the service is %q: want one that is not empty and has no slash", name)
	}
	return "services/" + name + "/", nil
}

func invalidf(format string, arguments ...any) error {
	return fmt.Errorf("%w: %s", keel.ErrInvalidArgument, fmt.Sprintf(format, arguments...))
}
