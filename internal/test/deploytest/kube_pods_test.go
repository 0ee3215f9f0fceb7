//go:build deploy && linux

package deploytest

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// nodePods selects the pods of the StatefulSet, and not those of Jobs and tests.
const nodePods = "pods?labelSelector=app.kubernetes.io/name=ringcache"

type kubePod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
		Labels                       map[string]string
	}
	Spec   struct{ NodeName string }
	Status struct {
		PodIP             string
		Conditions        []kubeCondition
		ContainerStatuses []kubeContainer
	}
}

type kubeCondition struct{ Type, Status string }

type kubeContainer struct {
	ContainerID  string
	RestartCount int
	State        struct {
		Running    *struct{}
		Terminated *struct {
			ExitCode int
			Reason   string
		}
	}
}

func (p kubePod) addr(port string) string { return net.JoinHostPort(p.Status.PodIP, port) }

func (p kubePod) deleted() bool { return p.Metadata.DeletionTimestamp != "" }

func (p kubePod) ready() bool {
	return !p.deleted() && slices.Contains(p.Status.Conditions, kubeCondition{"Ready", "True"})
}

func (p kubePod) container() (c kubeContainer) {
	if len(p.Status.ContainerStatuses) > 0 {
		c = p.Status.ContainerStatuses[0]
	}
	return c
}

func (n *kubeNamespace) pods() []kubePod {
	n.t.Helper()
	var list struct{ Items []kubePod }
	kubeMust(n.t, n.get("api/v1", nodePods, &list))
	return list.Items
}

func (n *kubeNamespace) pod(name string) (p kubePod) {
	n.t.Helper()
	kubeMust(n.t, n.get("api/v1", "pods/"+name, &p))
	return p
}

// podHistory remembers the nodes' pods and their logs, which Kubernetes forgets when it replaces a pod. It fails the
// test if a container restarts or exits with an error, unless the scenario has caused that.
type podHistory struct {
	logs string // a directory, which `go test -artifacts` keeps

	mu      sync.Mutex // guards what follows
	byIP    map[string]kubePod
	crashed map[string]bool   // by UID: the scenario has made it crash
	exits   map[string]string // by UID: how it failed
}

func watchPods(n *kubeNamespace) *podHistory {
	h := &podHistory{logs: n.t.ArtifactDir(), byIP: map[string]kubePod{}, crashed: map[string]bool{}, exits: map[string]string{}}
	events, err := n.open("api/v1", nodePods+"&watch=true&resourceVersion=0&timeoutSeconds=7200")
	kubeMust(n.t, err)
	var readers sync.WaitGroup // they end with the proxy
	readers.Go(func() {
		defer events.Close()
		followed := map[string]bool{}
		for decoder := json.NewDecoder(events); ; {
			var event struct{ Object kubePod }
			if err := decoder.Decode(&event); err != nil {
				if n.t.Context().Err() == nil {
					n.t.Errorf("watching the pods: %v", err)
				}
				return
			}
			h.record(event.Object)
			if c := event.Object.container(); c.State.Running != nil && !followed[c.ContainerID] {
				followed[c.ContainerID] = true
				readers.Go(func() { h.follow(n, event.Object) })
			}
		}
	})
	n.t.Cleanup(func() {
		readers.Wait()
		for uid, exit := range h.exits {
			if !h.crashed[uid] {
				n.t.Error(exit)
			}
		}
		if n.t.Failed() {
			out, _ := n.try(`kubectl get pods -o wide; kubectl events --types=Warning | tail -n 20; tail -n 15 "$1"/*`, h.logs)
			n.t.Log(out)
		}
	})
	return h
}

func (h *podHistory) record(p kubePod) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p.Status.PodIP != "" {
		h.byIP[p.Status.PodIP] = p
	}
	switch c := p.container(); {
	case c.RestartCount > 0:
		h.exits[p.Metadata.UID] = h.logFile(p) + ": the container has restarted"
	case c.State.Terminated != nil && c.State.Terminated.ExitCode != 0 && c.ContainerID != "":
		h.exits[p.Metadata.UID] = fmt.Sprintf("%s: the container has ended with %+v", h.logFile(p), *c.State.Terminated)
	}
}

func (h *podHistory) logFile(p kubePod) string {
	return filepath.Join(h.logs, p.Metadata.Name+"-"+p.Metadata.UID+".log")
}

// follow saves what it can: the log of a container that ends at once may be gone.
func (h *podHistory) follow(n *kubeNamespace, p kubePod) {
	log, err := n.open("api/v1", "pods/"+p.Metadata.Name+"/log?follow=true")
	if err != nil {
		return
	}
	defer log.Close()
	file, err := os.OpenFile(h.logFile(p), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		n.t.Error(err)
		return
	}
	defer file.Close()
	io.Copy(file, log)
}

// logged counts how often a pod has logged the text so far.
func (h *podHistory) logged(p kubePod, text string) int {
	log, _ := os.ReadFile(h.logFile(p))
	return strings.Count(string(log), text)
}

func (h *podHistory) expectCrash(p kubePod) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.crashed[p.Metadata.UID] = true
}

// deletedAt reports whether the last pod with this address has been deleted.
func (h *podHistory) deletedAt(ip string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.byIP[ip].deleted()
}
