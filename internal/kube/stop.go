package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"
)

var podName = lazyRegexp(`^([a-z0-9][a-z0-9.-]{0,252})-(0|[1-9]\d{0,8})$`)

// StopReason says why a pod is being stopped.
type StopReason int

// The reasons that a StatefulSet reveals.
const (
	Other         StopReason = iota // the pod will be recreated
	ScaleDown                       // the StatefulSet continues without the pod
	RollingUpdate                   // the pod will be recreated, and an update or a rollback is in progress
	Shutdown                        // all pods are stopping
)

// StopReason reads the StatefulSet of the named pod. revision is the pod's label controller-revision-hash, or "" if
// that is unknown.
func (p Pod) StopReason(ctx context.Context, name, revision string) (StopReason, error) {
	match := podName().FindStringSubmatch(name)
	if match == nil {
		return Other, fmt.Errorf("pod name %q is not of the form STATEFULSET-ORDINAL", name)
	}
	ordinal, _ := strconv.ParseInt(match[2], 10, 64) // at most nine digits
	r, err := p.namespaced(statefulSets, match[1])
	if err != nil {
		return Other, err
	}
	switch body, err := p.call(ctx, r); {
	case refusedWith(err, http.StatusNotFound):
		return Shutdown, nil
	case err != nil:
		return Other, err
	default:
		return stopReason(body, match[1], ordinal, revision)
	}
}

// RejectsAccount reports whether err says that the pod's token is invalid. That follows an uninstall, which deletes the
// service account, but also a fault, or an upgrade that replaces the account.
func RejectsAccount(err error) bool { return refusedWith(err, http.StatusUnauthorized) }

// ServiceIsGone reports whether DNS denies the name of a Service. It needs no token. A failed query denies nothing.
func ServiceIsGone(ctx context.Context, name string) bool {
	if name == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := net.DefaultResolver.LookupHost(ctx, name)
	denial, ok := errors.AsType[*net.DNSError](err)
	return ok && denial.IsNotFound
}

// stopReason evaluates body, which must be the named StatefulSet, for the pod with this ordinal and revision.
func stopReason(body []byte, name string, ordinal int64, revision string) (StopReason, error) {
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
	case cmp.Or(revision, set.Status.Update) != set.Status.Update: // the rollback of an unfinished update
		return RollingUpdate, nil
	}
	return Other, nil
}
