//go:build deploy && linux

package deploytest

import (
	"context"
	"crypto/tls"
	"fmt"
	"iter"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// kubelet simulates the scheduler, the kubelet and the DNS server for one namespace.
type kubelet struct {
	*kubeNamespace
	unschedulable sync.Map // names of pods that stay Pending

	mu        sync.Mutex // guards what follows
	pods      []*kubePod // all that ever ran, oldest first
	published map[string][]kubeEndpoint
}

// kubePod is a pod that the kubelet runs.
type kubePod struct {
	*kubeNamespace
	meta      kubeMeta
	spec      kubePodSpec
	ip, home  string
	log       *os.File
	deleted   context.Context
	terminate context.CancelFunc
	process   atomic.Pointer[os.Process]
	killed    atomic.Bool // by the test, and not ready since
}

func startKubelet(n *kubeNamespace) *kubelet {
	k, names := &kubelet{kubeNamespace: n}, startKubeDNS(n.t)
	var running sync.WaitGroup
	running.Go(func() {
		for kubeTick(n.t.Context(), kubePoll) {
			k.syncPods(&running)
			published := n.endpoints()
			for service, endpoints := range published {
				for _, e := range endpoints {
					if domain := service + "." + n.name + ".svc.cluster.local."; e.Hostname != "" {
						names.observe(domain, e.IP)
						names.observe(e.Hostname+"."+domain, e.IP)
					}
				}
			}
			k.mu.Lock()
			k.published = published
			k.mu.Unlock()
		}
	})
	n.t.Cleanup(func() {
		running.Wait()
		for _, p := range k.pods {
			if text, _ := os.ReadFile(p.home + "/log"); n.t.Failed() {
				n.t.Logf("log of %s at %s:\n%s", p.meta.Name, p.ip, text)
			}
		}
	})
	return k
}

func (k *kubelet) syncPods(running *sync.WaitGroup) {
	var list struct {
		Items []struct {
			Metadata kubeMeta
			Spec     kubePodSpec
		}
	}
	kubeMust(k.t, k.core(http.MethodGet, "pods", "", &list))
	for i := range list.Items {
		meta, spec := list.Items[i].Metadata, &list.Items[i].Spec
		switch p := k.pod(meta.UID); {
		case p == nil && k.schedule(meta.Name, spec):
			p = &kubePod{kubeNamespace: k.kubeNamespace, meta: meta, spec: *spec, ip: fmt.Sprint("198.18.0.", 1+k.ips.Add(1)), home: k.dir + "/" + meta.UID}
			p.deleted, p.terminate = context.WithCancel(k.t.Context()) //nolint:fatcontext // one for each pod
			k.mu.Lock()
			k.pods = append(k.pods, p)
			k.mu.Unlock()
			running.Go(p.run)
		case p != nil && meta.DeletionTimestamp != "":
			p.terminate()
		}
	}
}

// schedule binds a pod to a node, if its claims exist.
func (k *kubelet) schedule(name string, spec *kubePodSpec) bool {
	if _, pending := k.unschedulable.Load(name); pending {
		return false
	}
	for _, v := range spec.Volumes {
		var claim struct{ Metadata kubeMeta }
		if c := v.PersistentVolumeClaim; c != nil {
			if k.core(http.MethodGet, "persistentvolumeclaims/"+c.ClaimName, "", &claim) != nil || claim.Metadata.DeletionTimestamp != "" {
				return false
			}
		}
	}
	return k.core(http.MethodPost, "pods/"+name+"/binding", fmt.Sprintf(`{"metadata":{"name":%q},"target":{"name":%q}}`, name, k.machineOf(name)), nil) == nil
}

// machineOf returns the name of the Kubernetes node that runs a pod.
func (n *kubeNamespace) machineOf(pod string) string { return n.name + "-" + pod }

// pod returns the newest pod with this name, UID or IP address, or nil.
func (k *kubelet) pod(key string) *kubePod {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range slices.Backward(k.pods) {
		if key == p.meta.Name || key == p.meta.UID || key == p.ip {
			return p
		}
	}
	return nil
}

// service returns the endpoints of a Service, slightly out of date, as kube-proxy's are.
func (k *kubelet) service(name string) []kubeEndpoint {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.published[name]
}

// run restarts the container until the pod is deleted.
func (p *kubePod) run() {
	unplug := p.plug()
	p.mountRoot()
	var err error
	p.log, err = os.Create(p.home + "/log")
	kubeMust(p.t, err)
	defer p.log.Close()
	p.setReady(false)
	for again := true; again; again = kubeTick(p.deleted, time.Second) {
		p.runContainer()
		p.setReady(false)
	}
	unplug()
	kubeMust(p.t, p.core(http.MethodDelete, "pods/"+p.meta.Name+"?gracePeriodSeconds=0", "", nil))
}

func (p *kubePod) runContainer() {
	alive, end := context.WithCancel(p.t.Context())
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer end()
	_, argv := p.commandLine()
	cmd := p.command(alive, argv...)
	cmd.Stdout, cmd.Stderr = p.log, p.log
	err := cmd.Start()
	if err == nil {
		p.process.Store(cmd.Process)
		helpers.Go(func() { p.runProbes(alive) })
		helpers.Go(func() {
			select {
			case <-alive.Done():
			case <-p.deleted.Done():
				time.AfterFunc(time.Duration(p.spec.TerminationGracePeriodSeconds)*time.Second, end)
				out, err := p.command(alive, p.spec.Containers[0].Lifecycle.PreStop.Exec.Command...).CombinedOutput()
				fmt.Fprintf(p.log, "preStop: %v: %s", err, out)
				_ = cmd.Process.Signal(syscall.SIGTERM) // it may have been killed
			}
		})
		err = cmd.Wait()
	}
	if (err != nil || p.deleted.Err() == nil) && !p.killed.Load() && p.t.Context().Err() == nil {
		p.t.Errorf("%s at %s exited unexpectedly: %v", p.meta.Name, p.ip, err)
	}
}

// runProbes fails the test where a kubelet would restart the container.
func (p *kubePod) runProbes(ctx context.Context) {
	c := &p.spec.Containers[0]
	for ok := range p.verdicts(ctx, c.StartupProbe) {
		if !ok {
			p.t.Errorf("%s failed its startup probe", p.meta.Name)
		}
		break
	}
	var liveness sync.WaitGroup
	defer liveness.Wait()
	liveness.Go(func() {
		for ok := range p.verdicts(ctx, c.LivenessProbe) {
			if !ok && p.deleted.Err() == nil {
				p.t.Errorf("%s failed its liveness probe", p.meta.Name)
			}
		}
	})
	ready := false
	for ok := range p.verdicts(ctx, c.ReadinessProbe) {
		if ok != ready {
			if ready = ok; ready {
				p.killed.Store(false)
			}
			p.setReady(ready)
		}
	}
}

// verdicts yields true for each success of a probe, and false when its failures reach the threshold.
func (p *kubePod) verdicts(ctx context.Context, probe kubeProbe) iter.Seq[bool] {
	// A kubelet verifies no certificate, and presents none.
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	client := http.Client{Timeout: time.Duration(probe.TimeoutSeconds) * time.Second, Transport: transport}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, probe.HTTPGet.Scheme+"://"+p.addr(probe.HTTPGet.Port)+probe.HTTPGet.Path, http.NoBody)
	kubeMust(p.t, err)
	return func(yield func(bool) bool) {
		for failures := 0; ctx.Err() == nil; kubeTick(ctx, time.Duration(probe.PeriodSeconds)*time.Second) {
			failures++
			if res, err := client.Do(req); err == nil {
				if res.Body.Close(); res.StatusCode == http.StatusOK {
					failures = 0
				}
			}
			if (failures == 0 || failures == probe.FailureThreshold) && !yield(failures == 0) {
				return
			}
		}
	}
}

// addr returns the address of a named container port.
func (p *kubePod) addr(name string) string {
	for _, port := range p.spec.Containers[0].Ports {
		if port.Name == name {
			return net.JoinHostPort(p.ip, strconv.Itoa(port.ContainerPort))
		}
	}
	p.t.Fatalf("the container has no port %q", name)
	return ""
}

func (p *kubePod) setReady(ready bool) {
	status := fmt.Sprintf(`{"status":{"phase":"Running","podIP":%[1]q,"podIPs":[{"ip":%[1]q}],"conditions":[{"type":"Ready","status":%q}]}}`,
		p.ip, map[bool]string{true: "True", false: "False"}[ready])
	kubeMust(p.t, p.core(http.MethodPatch, "pods/"+p.meta.Name+"/status", status, nil))
}

// kill sends the container SIGKILL. The kubelet restarts it.
func (p *kubePod) kill() {
	p.killed.Store(true)
	kubeMust(p.t, p.process.Load().Kill())
	p.setReady(false)
}

// lose ends the pod without hook or graceful shutdown, as a machine failure does. The controller replaces it.
func (p *kubePod) lose() {
	p.kill()
	p.terminate()
}

func (p *kubePod) stopped() bool { return p.killed.Load() || p.deleted.Err() != nil }
