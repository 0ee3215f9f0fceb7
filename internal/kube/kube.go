// Package kube lets a pod of a StatefulSet ask the Kubernetes API server for its zone, and why it is being
// stopped. Each takes one GET request, which does not justify a dependency on client-go.
package kube

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// maxBytes limits a reply or a credential file. By default, etcd stores no object above 1.5 MB.
const maxBytes = 4 << 20

// ErrUnavailable marks failures that a retry may fix.
var ErrUnavailable = errors.New("the Kubernetes API server is unavailable")

var podName = regexp.MustCompile(`^([a-z0-9][a-z0-9.-]{0,252})-(0|[1-9]\d{0,8})$`)

// Pod is a pod of a StatefulSet, with its access to the API server.
type Pod struct {
	Name    string
	Server  string // HOST:PORT of the API server
	Account fs.FS  // the service account's files: token, namespace and ca.crt
}

// StopReason says why a pod is being stopped.
type StopReason int

// The reasons that a StatefulSet reveals.
const (
	Other         StopReason = iota // the pod will be recreated
	ScaleDown                       // the StatefulSet continues without the pod
	RollingUpdate                   // the pod will be recreated, and an update is in progress
	Shutdown                        // all pods are stopping
)

// StopReason reads the pod's StatefulSet.
func (p Pod) StopReason(ctx context.Context) (StopReason, error) {
	match := podName.FindStringSubmatch(p.Name)
	if match == nil {
		return Other, fmt.Errorf("pod name %q is not of the form STATEFULSET-ORDINAL", p.Name)
	}
	ordinal, _ := strconv.ParseInt(match[2], 10, 64) // at most nine digits
	var namespace string
	if err := p.read("namespace", &namespace); err != nil {
		return Other, err
	}
	body, err := p.get(ctx, "StatefulSet", "/apis/apps/v1/namespaces/"+namespace+"/statefulsets/", match[1])
	if err != nil {
		return Other, err
	}
	return stopReason(body, match[1], ordinal)
}

// get returns the JSON of one object. collection is the URL path up to its name.
func (p Pod) get(ctx context.Context, kind, collection, name string) ([]byte, error) {
	var token, ca string
	if err := cmp.Or(p.read("token", &token), p.read("ca.crt", &ca)); err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(ca)) {
		return nil, errors.New("the service account's ca.crt contains no certificate")
	}
	target := url.URL{Scheme: "https", Host: p.Server, Path: collection + name}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Accept", "application/json")
	// A bare transport uses no proxy and follows no redirect, so only the API server gets the token.
	transport := http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true}
	res, err := transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	defer res.Body.Close()
	switch code := res.StatusCode; {
	case code == http.StatusOK:
		return readLimited(res.Body)
	case code == http.StatusTooManyRequests, code >= http.StatusInternalServerError:
		return nil, fmt.Errorf("%w: HTTP status %d", ErrUnavailable, code)
	default:
		return nil, fmt.Errorf("HTTP status %d for %s %s: check that it exists, and that the service account may get it", code, kind, name)
	}
}

func (p Pod) read(name string, text *string) error {
	f, err := p.Account.Open(name)
	if err != nil {
		return fmt.Errorf("cannot read the service account (%w): set automountServiceAccountToken", err)
	}
	defer f.Close()
	data, err := readLimited(f)
	if err != nil {
		return fmt.Errorf("cannot read the service account's %s: %w", name, err)
	}
	*text = strings.TrimSpace(string(data))
	return nil
}

func readLimited(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if len(data) > maxBytes {
		return nil, fmt.Errorf("the content exceeds %dMB", maxBytes>>20)
	}
	return data, err
}

// stopReason evaluates body, which must be the named StatefulSet, for the pod with this ordinal.
func stopReason(body []byte, name string, ordinal int64) (StopReason, error) {
	var set struct {
		Kind     string `json:"kind"`
		Metadata struct {
			Name    string `json:"name"`
			Deleted string `json:"deletionTimestamp"`
		} `json:"metadata"`
		Spec struct {
			Replicas *uint32 `json:"replicas"`
			Ordinals struct {
				Start uint32 `json:"start"`
			} `json:"ordinals"`
		} `json:"spec"`
		Status struct {
			Current string `json:"currentRevision"`
			Update  string `json:"updateRevision"`
		} `json:"status"`
	}
	if err := json.Unmarshal(body, &set); err != nil {
		return Other, fmt.Errorf("invalid reply from the Kubernetes API server: %w", err)
	}
	if set.Kind != "StatefulSet" || set.Metadata.Name != name || set.Spec.Replicas == nil {
		return Other, fmt.Errorf("the reply from the Kubernetes API server does not describe StatefulSet %s", name)
	}
	first, replicas := int64(set.Spec.Ordinals.Start), int64(*set.Spec.Replicas)
	switch {
	case set.Metadata.Deleted != "", replicas == 0:
		return Shutdown, nil
	case ordinal < first, ordinal >= first+replicas:
		return ScaleDown, nil
	case set.Status.Current != set.Status.Update:
		return RollingUpdate, nil
	}
	return Other, nil
}
