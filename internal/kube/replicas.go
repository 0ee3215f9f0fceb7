package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
)

// patchStep is an operation of a JSON patch.
type patchStep struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value string `json:"value,omitempty"`
}

// ReclaimReplicas takes a StatefulSet's spec.replicas away from all field managers but owner, whose next server-side
// apply can then change it without a conflict. The number stays as it is. It returns the former managers.
func (p Pod) ReclaimReplicas(ctx context.Context, name, owner string) ([]string, error) {
	r, err := p.namespaced(statefulSets, name)
	if err != nil {
		return nil, err
	}
	body, err := p.call(ctx, r)
	if err != nil {
		return nil, err
	}
	managers, patch, err := reclaimPatch(body, owner)
	if len(managers) == 0 {
		return nil, err
	}
	r.method, r.contentType = http.MethodPatch, "application/json-patch+json"
	r.body, _ = json.Marshal(patch) // strings cannot fail
	_, err = p.call(ctx, r)
	return managers, err
}

// reclaimPatch returns the managers of spec.replicas other than owner, and a patch that ends their ownership. The patch
// fails if the list of managers has shifted meanwhile.
func reclaimPatch(statefulSet []byte, owner string) (managers []string, patch []patchStep, err error) {
	var set struct {
		Metadata struct {
			ManagedFields []struct {
				Manager string `json:"manager"`
				Fields  struct {
					Spec struct {
						Replicas *struct{} `json:"f:replicas"`
					} `json:"f:spec"`
				} `json:"fieldsV1"`
			} `json:"managedFields"`
		} `json:"metadata"`
	}
	if err := json.Unmarshal(statefulSet, &set); err != nil {
		return nil, nil, fmt.Errorf("invalid reply from the Kubernetes API server: %w", err)
	}
	for i, entry := range set.Metadata.ManagedFields {
		if entry.Manager == owner || entry.Fields.Spec.Replicas == nil {
			continue
		}
		path := fmt.Sprint("/metadata/managedFields/", i)
		managers = append(managers, entry.Manager)
		patch = append(patch, patchStep{"test", path + "/manager", entry.Manager}, patchStep{Op: "remove", Path: path + "/fieldsV1/f:spec/f:replicas"})
	}
	return managers, patch, nil
}
