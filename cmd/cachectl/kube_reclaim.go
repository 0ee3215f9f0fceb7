package main

import (
	"context"
	"fmt"

	"github.com/ringcache/ringcache/internal/kube"
)

type kubeReclaimCmd struct {
	Name string `arg:"" help:"Name of the StatefulSet, in the pod's namespace."`
	accountFlag
}

func (*kubeReclaimCmd) Help() string {
	return `The Helm chart runs this as a hook of an upgrade that would otherwise fail on a conflict over .spec.replicas. It ends the
ownership of that field by other tools than Helm, and does not change the number.`
}

func (c *kubeReclaimCmd) Run(e *env) error {
	pod, err := kube.ThisPod(c.ServiceAccount)
	if err != nil {
		return err
	}
	managers, err := kube.Retry(e.ctx, 0, func(ctx context.Context) ([]string, error) {
		return pod.ReclaimReplicas(ctx, c.Name, "helm")
	})
	switch {
	case err != nil:
		return err
	case e.json:
		return e.writeJSON(map[string]any{"former_owners": append([]string{}, managers...)})
	}
	for _, manager := range managers {
		fmt.Fprintln(e.stdout, plain(manager), "no longer owns the number of replicas")
	}
	return nil
}
