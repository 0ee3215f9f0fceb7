//go:build deploy && linux

package deploytest

import (
	"slices"
	"strings"
)

// chartMachines runs at the default values. It drains each machine in turn, which can leave two pods together. Then it
// switches off each machine that has pods. That comes last, because for two minutes afterwards the kernel sends a
// client to the dead pod if it reuses a source port.
func chartMachines(r *chartRelease) {
	off := kubeSetting(r.t, machineOffVar, "a command that switches a machine off")
	on := kubeSetting(r.t, machineOnVar, "a command that switches a machine on")
	r.helm()
	r.password = r.secret("ringcache")["password"]
	ids := r.settle(3)
	var machines []string
	for _, p := range r.pods() {
		machines = append(machines, p.Spec.NodeName)
	}
	podsOn := func(machine string) []kubePod {
		return slices.DeleteFunc(r.pods(), func(p kubePod) bool { return p.Spec.NodeName != machine })
	}
	if len(podsOn(machines[0])) > 1 || len(podsOn(machines[1])) > 1 {
		r.t.Fatalf("the pods need three machines, and are on %s", strings.Join(machines, ", "))
	}
	l := r.startLoad()
	powerCycle := func(machine string) {
		pods := podsOn(machine)
		r.wantKept(ids, l.step("switch "+machine+" off and on", 3, func() {
			for _, p := range pods {
				r.expectCrash(p)
				r.down.Store(p.Status.PodIP, true)
			}
			l.noQuorum.Store(len(pods) > 1)
			defer r.sh(on+` "$1"; kubectl wait --for=condition=Ready "node/$1" --timeout=5m`, machine)
			r.sh(off+` "$1"`, machine)
			r.awaitPod(pods[0].Metadata.Name, "unready", func(p kubePod) bool { return !p.ready() })
			if len(pods) == 1 {
				l.verify(machine + " is off")
			}
		}), 3)
	}
	for _, machine := range machines {
		r.wantKept(ids, l.step("drain "+machine, 3, func() {
			// A pod with a local volume stays pending until then.
			defer r.sh(`kubectl uncordon "$1"`, machine)
			r.sh(`kubectl drain "$1" --pod-selector=app.kubernetes.io/name=ringcache --timeout=5m`, machine)
		}), 3)
	}
	for _, machine := range machines {
		if pods := len(podsOn(machine)); pods > 0 {
			r.t.Logf("%s has %d pods", machine, pods)
			powerCycle(machine)
		}
	}
}
