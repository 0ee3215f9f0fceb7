// Package kube lets a pod ask the Kubernetes API server for its zone and why it is being stopped, and do what
// the Helm chart's templates cannot. Each takes a few requests, which does not justify a dependency on client-go.
package kube

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
)

// AccountDir is where Kubernetes mounts a pod's service account.
const AccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// maxBytes limits a reply or a credential file. By default, etcd stores no object above 1.5 MB.
const maxBytes = 4 << 20

// ErrUnavailable marks failures that a retry may fix.
var ErrUnavailable = errors.New("the Kubernetes API server is unavailable")

// Pod is a pod's access to the API server.
type Pod struct {
	Server  string // HOST:PORT of the API server
	Account fs.FS  // the service account's files: token, namespace and ca.crt
}

// ThisPod returns the access of the pod in which the program runs.
func ThisPod(accountDir string) (Pod, error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return Pod{}, errors.New("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set; this works only in a pod")
	}
	return Pod{Server: net.JoinHostPort(host, port), Account: os.DirFS(accountDir)}, nil
}

// request is a call about one object. Without a method, it reads the object.
type request struct {
	kind, name  string
	collection  string // the URL path up to the name
	method      string
	query       url.Values
	contentType string
	body        []byte
}

// resource is a kind of object that belongs to a namespace.
type resource struct{ kind, api, plural string }

var (
	secrets      = resource{"Secret", "/api/v1", "secrets"}
	statefulSets = resource{"StatefulSet", "/apis/apps/v1", "statefulsets"}
)

// namespaced returns a request for an object of the pod's namespace.
func (p Pod) namespaced(r resource, name string) (request, error) {
	if !objectName().MatchString(name) {
		return request{}, fmt.Errorf("%.300q is not the name of a %s", name, r.kind)
	}
	var namespace string
	err := p.read("namespace", &namespace)
	return request{kind: r.kind, name: name, collection: r.api + "/namespaces/" + namespace + "/" + r.plural + "/"}, err
}

// refusal is a reply that a retry would not change.
type refusal struct {
	status  int
	request request
}

func (r *refusal) Error() string {
	advice := "check that it exists, and that the service account may get it"
	if r.request.method != "" {
		advice = "check that the service account may write it"
	}
	return fmt.Sprintf("HTTP status %d for %s %s: %s", r.status, r.request.kind, r.request.name, advice)
}

// refusedWith reports whether err is a refusal with this HTTP status.
func refusedWith(err error, status int) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && r.status == status
}

// call returns the JSON of the object.
func (p Pod) call(ctx context.Context, r request) ([]byte, error) {
	var token, ca string
	if err := cmp.Or(p.read("token", &token), p.read("ca.crt", &ca)); err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(ca)) {
		return nil, errors.New("the service account's ca.crt contains no certificate")
	}
	target := url.URL{Scheme: "https", Host: p.Server, Path: r.collection + r.name, RawQuery: r.query.Encode()}
	req, err := http.NewRequestWithContext(ctx, cmp.Or(r.method, http.MethodGet), target.String(), bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Accept", "application/json")
	if r.body != nil {
		req.Header.Set("Content-Type", r.contentType)
	}
	// A bare transport uses no proxy and follows no redirect, so only the API server gets the token.
	transport := http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true}
	res, err := transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	defer res.Body.Close()
	switch code := res.StatusCode; {
	case code == http.StatusOK, code == http.StatusCreated:
		return readLimited(res.Body)
	case code == http.StatusTooManyRequests, code >= http.StatusInternalServerError:
		return nil, fmt.Errorf("%w: HTTP status %d", ErrUnavailable, code)
	default:
		return nil, &refusal{code, r}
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
