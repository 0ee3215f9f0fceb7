//go:build deploy && linux

package deploytest

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
)

const (
	chartCopy = "deploy/helm/ringcache" // in the directory of a namespace's scripts
	// sharedMachines lets several releases run at once on few cores.
	sharedMachines = "resources.requests.cpu=100m,nodeTimeout=3s"
)

// chartRelease is the release "ringcache" in a namespace of its own.
type chartRelease struct {
	*kubeNamespace
	*podHistory
	image string   // as values
	down  sync.Map // for the IP address of each crashed pod, whether the cluster has yet to settle
	page  *howto

	user, password string
	tls            *tls.Config
}

// imageValues turns the image that a variable names into values of the chart.
func imageValues(t *testing.T, variable, meaning string) string {
	t.Helper()
	image := kubeSetting(t, variable, meaning)
	colon := strings.LastIndex(image, ":")
	if colon <= strings.LastIndex(image, "/") {
		t.Fatalf("%s is %q, and must be REPOSITORY:TAG", variable, image)
	}
	return "image.repository=" + image[:colon] + ",image.tag=" + image[colon+1:]
}

func (r *chartRelease) upgradeCommand(values ...string) string {
	return fmt.Sprintf("helm upgrade --install --reuse-values ringcache %s --set '%s'", chartCopy, strings.Join(append(values, r.image), ","))
}

// helm installs or upgrades the release, and returns the notes.
func (r *chartRelease) helm(values ...string) string {
	r.t.Helper()
	return r.sh(r.upgradeCommand(values...))
}

// install waits for a release of three nodes, and returns their IDs.
func (r *chartRelease) install(values ...string) []string {
	r.t.Helper()
	r.helm(append(values, sharedMachines)...)
	r.password = r.secret("ringcache")["password"]
	return r.settle(3)
}

// service returns the address of a port of the client Service.
func (r *chartRelease) service(port string) string {
	r.t.Helper()
	var service struct{ Spec struct{ ClusterIP string } }
	kubeMust(r.t, r.get("api/v1", "services/ringcache", &service))
	return net.JoinHostPort(service.Spec.ClusterIP, port)
}

// crash kills the processes of pods, so that none outlives another. The image has no program that could do so.
func (r *chartRelease) crash(pods ...kubePod) {
	r.t.Helper()
	onMachine := kubeSetting(r.t, machineExecVar, "a command that runs a program on a machine")
	for _, signal := range []string{"-STOP", "-KILL"} {
		for _, p := range pods {
			r.expectCrash(p)
			r.down.Store(p.Status.PodIP, true)
			process := fmt.Sprintf("^[^ ]*cached .*=%s[.]ringcache-headless[.]%s[.]", p.Metadata.Name, r.name)
			r.sh(onMachine+` "$@"`, p.Spec.NodeName, "pkill", signal, "-f", process)
		}
	}
}

// lose crashes pods at once, and has them replaced, as after a machine failure.
func (r *chartRelease) lose(names ...string) {
	r.t.Helper()
	var pods []kubePod
	for _, name := range names {
		pods = append(pods, r.pod(name))
	}
	// First, so that no container restarts. The hook begins with a delay.
	r.sh(`kubectl delete pods --wait=false "$@"`, names...)
	r.crash(pods...)
	for _, p := range pods {
		r.awaitPod(p.Metadata.Name, "replaced", func(now kubePod) bool { return now.Metadata.UID != p.Metadata.UID })
	}
}

func (r *chartRelease) awaitPod(name, state string, has func(kubePod) bool) {
	r.t.Helper()
	kubeAwait(r.t, func() error {
		var p kubePod
		if err := r.get("api/v1", "pods/"+name, &p); err != nil || !has(p) {
			return errors.Join(err, fmt.Errorf("%s is not %s", name, state))
		}
		return nil
	})
}

func (r *chartRelease) wantKept(before, after []string, want int) {
	r.t.Helper()
	if kept := slices.DeleteFunc(slices.Clone(before), func(id string) bool { return !slices.Contains(after, id) }); len(kept) != want {
		r.t.Errorf("%d node IDs remain, want %d: %v became %v", len(kept), want, before, after)
	}
}

// status returns the cluster's status as JSON.
func (r *chartRelease) status() (string, error) {
	return r.try("kubectl exec ringcache-0 -- cachectl status -o json")
}

// settle waits until the pods are exactly the members and voters of a healthy cluster, and have even slots. It returns
// the node IDs, by ordinal.
func (r *chartRelease) settle(nodes int) (ids []string) {
	r.t.Helper()
	kubeAwait(r.t, func() error {
		pods := r.pods()
		if err := errors.Join(r.checkRollout(pods, nodes), r.checkEndpoints(nodes)); err != nil {
			return err
		}
		var s client.Status
		out, err := r.status()
		if err != nil || json.Unmarshal([]byte(out), &s) != nil || len(s.Nodes) != nodes || s.Alive() != nodes ||
			s.Rebalance.Slots+s.Slots.Migrating+s.Slots.Unserved+s.Slots.UnderReplicated > 0 || s.HasProblem(client.ProblemSharedMachine) {
			return errors.Join(err, fmt.Errorf("not settled: %s", out))
		}
		slices.SortFunc(s.Nodes, func(a, b client.NodeStatus) int { return strings.Compare(a.Hostname, b.Hostname) })
		var slots []int
		ids = nil
		for i, p := range pods {
			n := &s.Nodes[i]
			if !n.Voter || n.Addr != p.addr("7000") || n.Hostname != p.Metadata.Name+".ringcache-headless."+r.name+".svc.cluster.local" {
				return fmt.Errorf("%s is not a voter: %s", p.Metadata.Name, out)
			}
			ids, slots = append(ids, n.ID), append(slots, n.PrimarySlots)
		}
		// This is the tolerance of a rebalance: see ring/target.go.
		if share := ring.Slots / nodes; max(slices.Max(slots)-share, share-slices.Min(slots)) > share/20 {
			return fmt.Errorf("primary slots are not within 5%% of an equal share: %v", slots)
		}
		return nil
	})
	return ids
}

func (r *chartRelease) checkEndpoints(want int) error {
	var list struct {
		Items []struct {
			Endpoints []struct{ Conditions struct{ Ready bool } }
		}
	}
	err, got := r.get("apis/discovery.k8s.io/v1", "endpointslices?labelSelector=kubernetes.io/service-name=ringcache", &list), 0
	for _, slice := range list.Items {
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready {
				got++
			}
		}
	}
	if err == nil && got != want {
		return fmt.Errorf("the Service has %d ready endpoints, want %d", got, want)
	}
	return err
}

func (r *chartRelease) awaitEndpoints(want int) {
	r.t.Helper()
	kubeAwait(r.t, func() error { return r.checkEndpoints(want) })
}

func (r *chartRelease) checkRollout(pods []kubePod, want int) error {
	var set struct {
		Metadata struct{ Generation int }
		Status   struct {
			ObservedGeneration int
			UpdateRevision     string
		}
	}
	kubeMust(r.t, r.get("apis/apps/v1", "statefulsets/ringcache", &set))
	if set.Status.ObservedGeneration != set.Metadata.Generation || len(pods) != want {
		return fmt.Errorf("there are %d pods, want %d: %+v", len(pods), want, set)
	}
	for _, p := range pods {
		if !p.ready() || p.Metadata.Labels["controller-revision-hash"] != set.Status.UpdateRevision {
			return fmt.Errorf("%s is not ready, or not updated", p.Metadata.Name)
		}
	}
	return nil
}

func (r *chartRelease) awaitNoPods() {
	r.t.Helper()
	kubeAwait(r.t, func() error {
		if pods := r.pods(); len(pods) > 0 {
			return fmt.Errorf("%s has not stopped", pods[0].Metadata.Name)
		}
		return nil
	})
}
