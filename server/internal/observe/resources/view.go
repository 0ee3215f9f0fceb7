package resources

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// name identifies both the view and its RPC topic.
const name = "resources"

// Capacity holds a node's resource limits. Its JSON names are a public interface.
type Capacity struct {
	Processors    float64 `json:"processors"`              // the machine's CPUs, or the container's limit
	Loops         int     `json:"loops"`                   // event loops
	MemoryLimit   int64   `json:"memory_limit"`            // maxmemory; 0 = none
	MemoryPolicy  string  `json:"memory_policy,omitempty"` // maxmemory-policy
	MemoryMachine int64   `json:"memory_machine"`          // RAM, or the container's limit; 0 = unknown
	DiskTotal     int64   `json:"disk_total"`
	MaxClients    int     `json:"max_clients"` // maxclients, or what the limit of open files allows
}

// MachineAt returns a key for the machine of the node at addr. Nodes with equal keys are assumed to share one.
func (c *Capacity) MachineAt(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		addr = host
	}
	return addr + " " + strconv.FormatInt(c.MemoryMachine, 10)
}

// Node is one node of a [View].
type Node struct {
	ID   string `json:"id"`
	Node string `json:"node"`
	Capacity
	Samples []Sample `json:"samples"`
}

// Query holds the parameters of a [View].
type Query struct {
	Span int64 `json:"span_s"` // seconds of history, capped at a day; 0 = newest sample only
}

// View is the response of the "resources" view.
type View struct {
	Step    int64             `json:"step_s"`
	Nodes   []Node            `json:"nodes"`
	Missing []rpc.MissingNode `json:"missing"`
	// Observed fills the gaps in Nodes: it has the load of nodes that are down, and of the time before a restart.
	Observed []ObservedNode `json:"observed,omitempty"`
}

// ObservedNode is what one node has recorded of another.
type ObservedNode struct {
	ID      string       `json:"id"`
	Node    string       `json:"node"`
	Samples []PeerSample `json:"samples"`
}

func (q Query) span() time.Duration {
	return time.Duration(min(max(q.Span, 0), int64(CoarseSpan/time.Second))) * time.Second
}

// Register installs the "resources" view and the RPC handlers of this package. level returns the protocol level.
func Register(reg *rpc.Registry, r *Recorder, capacity func() Capacity, level func() int) {
	registerClock(reg)
	rpc.HandleTopic(reg, observedTopic, func(_ context.Context, _ ring.NodeID, q gapsQuery) (observations, error) {
		return r.observed(q), nil
	})
	rpc.HandleTopic(reg, name, func(_ context.Context, _ ring.NodeID, q Query) (Node, error) {
		return Node{Capacity: capacity(), Samples: r.Samples(q.span())}, nil
	})
	rpc.HandleView(reg, name, func(ctx context.Context, q Query) (View, error) {
		if q.Span < 0 {
			return View{}, fmt.Errorf("%w: span_s must not be negative", rpc.ErrQuery)
		}
		results := rpc.AskAll[Node](ctx, reg, name, q)
		v := View{Step: int64(Step(q.span()) / time.Second), Nodes: []Node{}, Missing: rpc.Missing(results)}
		observed := r.fillGaps(ctx, reg, q, results, level() >= feature.ObservedLoad)
		for i := range results {
			s := &results[i]
			if samples := observed[s.ID]; len(samples) > 0 {
				v.Observed = append(v.Observed, ObservedNode{string(s.ID), s.Addr, samples})
			}
			if s.Err == nil {
				s.Value.ID, s.Value.Node = string(s.ID), s.Addr
				v.Nodes = append(v.Nodes, s.Value)
			}
		}
		return v, nil
	})
}
