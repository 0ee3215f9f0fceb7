package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/kube"
)

// accountFlag is the flag of the commands that call the Kubernetes API server.
type accountFlag struct {
	ServiceAccount string `default:"/var/run/secrets/kubernetes.io/serviceaccount" placeholder:"DIR" help:"Directory with the pod's API credentials."`
}

type prestopCmd struct {
	Pod      string `env:"POD_NAME" placeholder:"NAME" help:"Name of this pod."`
	Revision string `env:"POD_REVISION" placeholder:"HASH" help:"The pod's label controller-revision-hash, which reveals a rollback."`
	Service  string `env:"POD_SERVICE" placeholder:"HOST" help:"DNS name of the pods' headless Service, whose absence reveals an uninstall."`
	accountFlag
	Delay   time.Duration  `default:"5s" help:"Time to wait first, so that Services stop sending new connections to the pod."`
	Timeout *time.Duration `placeholder:"DURATION" help:"Maximum time to wait for the drain, or for nodes that are down. Default: until 10m pass without progress."`
}

func (*prestopCmd) Help() string {
	return `This is the Helm chart's preStop hook. It reads the pod's StatefulSet from the Kubernetes API server. If the pod is being scaled
away, it acts like "cachectl remove --drain" on the node that it is connected to. If all pods are stopping, it tells the node not to wait
for those that are gone. In a rolling update or a rollback, it waits for other nodes that are down, until they have been down for
--timeout. It changes nothing if the pod is restarting, or if it cannot read the StatefulSet.`
}

func (p *prestopCmd) Validate() error {
	if p.Delay < 0 || flagValue(p.Timeout, drainIdleTimeout) <= 0 {
		return errors.New("--timeout must be positive, and --delay must not be negative")
	}
	return nil
}

func (p *prestopCmd) Run(e *env) error {
	reason, err := p.stopReason(e.ctx, p.Delay)
	timeout := p.Timeout
	if reason == kube.RollingUpdate {
		began := time.Now()
		reason = p.awaitAbsentNodes(e)
		if timeout != nil {
			timeout = new(max(*timeout-time.Since(began), time.Second)) // the pod's grace period allows for one timeout
		}
	}
	if reason == kube.Shutdown {
		if err := announceFullStop(e); err != nil {
			fmt.Fprintln(e.stderr, "warning: the node may wait for pods that are gone:", plain(errorText(err)))
		}
	}
	switch leaving := reason == kube.ScaleDown; {
	case err != nil:
		return fmt.Errorf("cannot tell a scale-down from a restart, so the node stays a member: %w", err)
	case !leaving && e.json:
		return e.writeJSON(map[string]any{"removed": nil})
	case !leaving:
		fmt.Fprintln(e.stdout, "the pod is not being scaled away; the node stays a member")
		return nil
	}
	var id client.Value
	if err := e.withConn(e.ctx, func(ctx context.Context, c *client.Conn) (err error) {
		id, err = c.Do(ctx, "CLUSTER", "MYID")
		return err
	}); err != nil {
		return err
	}
	return (&removeCmd{Node: id.Str, Drain: true, Timeout: timeout}).Run(e)
}

func announceFullStop(e *env) error {
	return e.withConn(e.ctx, func(ctx context.Context, c *client.Conn) error {
		_, err := c.Do(ctx, "CLUSTER", "STOPPING")
		return err
	})
}

// awaitAbsentNodes delays a restart that could end the quorum. Under podManagementPolicy Parallel, Kubernetes starts a
// rolling update even while a pod with a lower ordinal is down. A node that does not answer is not worth keeping up.
// It returns the latest reason, because an uninstall or a scale-down ends the wait.
func (p *prestopCmd) awaitAbsentNodes(e *env) kube.StopReason {
	timeout := flagValue(p.Timeout, drainIdleTimeout) // a node that is down makes no progress
	ctx, cancel := context.WithTimeout(e.ctx, timeout)
	defer cancel()
	for {
		if s, err := e.status(ctx); err != nil || !expectsReturn(s, time.Now().Add(-timeout)) {
			return kube.RollingUpdate
		}
		switch reason, err := p.stopReason(ctx, max(p.Delay, pollInterval)); {
		case errors.Is(err, kube.ErrUnavailable):
		case err != nil, reason == kube.Shutdown, reason == kube.ScaleDown:
			return reason
		}
	}
}

// expectsReturn reports whether a member has gone down after the given time, and has not been replaced.
func expectsReturn(s *client.Status, after time.Time) bool {
	return slices.ContainsFunc(s.Nodes, func(n client.NodeStatus) bool {
		return !n.Alive() && n.ReplacedBy == "" && n.DownSince > after.UnixMilli()
	})
}

// stopReason asks the API server, after the delay.
func (p *prestopCmd) stopReason(ctx context.Context, delay time.Duration) (kube.StopReason, error) {
	if p.Pod == "" {
		return kube.Other, errors.New("POD_NAME is not set; run this command in a pod")
	}
	pod, err := kube.ThisPod(p.ServiceAccount)
	if err != nil {
		return kube.Other, err
	}
	wasGone := kube.ServiceIsGone(ctx, p.Service) // a reinstall may bring it back during the delay
	reason, err := kube.Retry(ctx, delay, func(ctx context.Context) (kube.StopReason, error) {
		return pod.StopReason(ctx, p.Pod, p.Revision)
	})
	if uninstalled := kube.RejectsAccount(err) && (wasGone || kube.ServiceIsGone(ctx, p.Service)); uninstalled {
		return kube.Shutdown, nil
	}
	return reason, err
}
