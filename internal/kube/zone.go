package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"sync"
)

const zoneLabel = "topology.kubernetes.io/zone"

var (
	objectName = lazyRegexp(`^[a-z0-9][a-z0-9.-]{0,252}$`)
	labelValue = lazyRegexp(`^[A-Za-z0-9._-]{0,63}$`)
)

// lazyRegexp compiles expr at its first use. Long repetitions would add milliseconds to the start of every process.
func lazyRegexp(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}

// Zone returns the zone label of a Kubernetes node, or "" if the node has none.
func (p Pod) Zone(ctx context.Context, node string) (string, error) {
	if !objectName().MatchString(node) {
		return "", fmt.Errorf("%.300q is not the name of a Kubernetes node", node)
	}
	body, err := p.call(ctx, request{kind: "Node", collection: "/api/v1/nodes/", name: node})
	if err != nil {
		return "", err
	}
	return zoneOf(body, node)
}

func zoneOf(body []byte, name string) (string, error) {
	var node struct {
		Kind     string `json:"kind"`
		Metadata struct {
			Name   string            `json:"name"`
			Labels map[string]string `json:"labels"`
		} `json:"metadata"`
	}
	if err := json.Unmarshal(body, &node); err != nil {
		return "", fmt.Errorf("invalid reply from the Kubernetes API server: %w", err)
	}
	if node.Kind != "Node" || node.Metadata.Name != name {
		return "", fmt.Errorf("the reply from the Kubernetes API server does not describe Node %s", name)
	}
	zone := node.Metadata.Labels[zoneLabel]
	if !labelValue().MatchString(zone) {
		return "", fmt.Errorf("the label %s of Node %s has the invalid value %.100q", zoneLabel, name, zone)
	}
	return zone, nil
}
