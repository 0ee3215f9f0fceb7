package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
)

var podName = regexp.MustCompile(`^([a-z0-9][a-z0-9.-]{0,252})-(0|[1-9]\d{0,8})$`)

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
//
// An uninstall deletes the service account too, whose token is then rejected. As a fault could also cause that, the
// result is Shutdown together with the error.
func (p Pod) StopReason(ctx context.Context, name, revision string) (StopReason, error) {
	match := podName.FindStringSubmatch(name)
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
	case refusedWith(err, http.StatusUnauthorized):
		return Shutdown, err
	case err != nil:
		return Other, err
	default:
		return stopReason(body, match[1], ordinal, revision)
	}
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
