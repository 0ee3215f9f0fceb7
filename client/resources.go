package client

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

// Resources is the resource usage of all nodes.
type Resources struct {
	StepSeconds int             `json:"step_s"`
	Nodes       []NodeResources `json:"nodes"`
	Missing     []Silent        `json:"missing"`
	Raw         []byte          `json:"-"` // original JSON
}

// NodeResources holds one node's limits and usage history.
type NodeResources struct {
	ID            string   `json:"id"`
	Node          string   `json:"node"`       // the node's address
	Processors    float64  `json:"processors"` // the machine's CPUs, or the container's limit
	Loops         int      `json:"loops"`
	MemoryLimit   int64    `json:"memory_limit"`   // maxmemory in bytes; 0 = none
	MemoryPolicy  string   `json:"memory_policy"`  // maxmemory-policy; "" from nodes older than 0.3.0
	MemoryMachine int64    `json:"memory_machine"` // RAM, or the container's limit; 0 = unknown
	DiskTotal     int64    `json:"disk_total"`
	MaxClients    int      `json:"max_clients"`
	Samples       []Sample `json:"samples"` // oldest first; empty just after the node starts
}

// Sample is a node's resource usage over one sampling interval. Sizes are bytes, and rates are per second.
type Sample struct {
	TimeMs         int64   `json:"time_ms"` // Unix time at the end of the interval
	CPU            float64 `json:"cpu"`     // processors in use
	MemoryUsed     int64   `json:"memory_used"`
	MemoryResident int64   `json:"memory_resident"`
	NetIn          float64 `json:"net_in"`
	NetOut         float64 `json:"net_out"`
	DiskFree       int64   `json:"disk_free"`
	Ops            float64 `json:"ops"`
	Evicted        float64 `json:"evicted"`
	Refused        float64 `json:"refused"` // commands rejected with OOM
	P50Micros      float64 `json:"p50_us"`  // median command run time; 0 if no command ran
	P99Micros      float64 `json:"p99_us"`
	Clients        int     `json:"clients"`
	Keys           int64   `json:"keys"`
	Slots          int     `json:"slots"` // slots held as primary or in-sync replica

	// The fields below are nil from nodes older than 0.3.0.

	Hits         *float64 `json:"hits,omitempty"` // keyspace hits
	Misses       *float64 `json:"misses,omitempty"`
	Expired      *float64 `json:"expired,omitempty"`
	Errors       *float64 `json:"errors,omitempty"`         // error replies
	ReplLagBytes *float64 `json:"repl_lag_bytes,omitempty"` // writes that replicas have not acknowledged yet

	// The fields below are nil from nodes older than 0.5.0.

	MemoryBuffers  *float64 `json:"memory_buffers,omitempty"`  // requests, replies and replication in flight
	MemoryWaits    *float64 `json:"memory_waits,omitempty"`    // clients that had to wait for memory
	EvictedClients *float64 `json:"evicted_clients,omitempty"` // clients disconnected for lack of memory

	CompressionSaved *float64 `json:"compression_saved,omitempty"` // bytes that value-compression saves
}

// Resources returns all nodes' usage over span, up to a day. A span of 0 selects only the newest sample.
func (c *Conn) Resources(ctx context.Context, span time.Duration) (r *Resources, err error) {
	r = &Resources{}
	r.Raw, err = c.rawView(ctx, "resources", map[string]any{"span_s": int64(span.Seconds())}, r)
	return r, err
}

// Advice lists a cluster's bottlenecks and the recommended actions.
type Advice struct {
	Advice []struct {
		Severity string   `json:"severity"` // info, warning or critical
		Kind     string   `json:"kind"`
		Node     string   `json:"node"`
		Title    string   `json:"title"`
		Figures  []string `json:"figures"`
		Action   string   `json:"action"`
	} `json:"advice"` // the most urgent first
	Limits []struct {
		Resource       string  `json:"resource"` // memory, processor or clients
		Node           string  `json:"node"`     // the node closest to the limit
		Used           float64 `json:"used"`
		Limit          float64 `json:"limit"`
		Share          float64 `json:"share"`        // Used / Limit
		ReachedSeconds int64   `json:"reached_in_s"` // forecast time until Limit is reached; 0 without steady growth
		Text           string  `json:"text"`
	} `json:"limits"` // the resource closest to exhaustion first
	Forecast *Forecast `json:"forecast"` // nil if the queried node is too old
	Missing  []Silent  `json:"missing"`
	Raw      []byte    `json:"-"` // original JSON
}

// Forecast is the cluster's hit rate at half, once, twice and four times its memory.
type Forecast struct {
	Status        string  `json:"status"` // ready, warming-up, too-little-data, no-maxmemory, no-eviction or incomplete
	Text          string  `json:"text"`   // why there are no points
	WindowSeconds int64   `json:"window_s"`
	ReadsPerSec   float64 `json:"reads_per_sec"`
	Points        []struct {
		Factor      float64 `json:"factor"` // multiple of each node's maxmemory
		MemoryBytes int64   `json:"memory_bytes"`
		HitRate     float64 `json:"hit_rate"` // from 0 to 1
		AtLeast     bool    `json:"at_least"` // a cache of this size would still be filling up
	} `json:"points"` // empty unless Status is ready
}

// Advise returns capacity and balance advice. It takes about a second.
func (c *Conn) Advise(ctx context.Context) (a *Advice, err error) {
	a = &Advice{}
	a.Raw, err = c.rawView(ctx, "advice", nil, a)
	return a, err
}

// Checkup holds the findings of [Conn.Doctor].
type Checkup struct {
	Findings []struct {
		Check  string   `json:"check"`
		Result string   `json:"result"` // ok, note or problem
		Nodes  []string `json:"nodes"`
		Text   string   `json:"text"`
		Action string   `json:"action"`
	} `json:"findings"`
	Missing []Silent `json:"missing"`
	Raw     []byte   `json:"-"` // original JSON
}

// Doctor checks the setup of all nodes and their machines.
func (c *Conn) Doctor(ctx context.Context) (d *Checkup, err error) {
	d = &Checkup{}
	d.Raw, err = c.rawView(ctx, "doctor", nil, d)
	return d, err
}

// rawView is View, and also returns the JSON.
func (c *Conn) rawView(ctx context.Context, name string, query, view any) ([]byte, error) {
	var raw json.RawMessage
	if err := c.View(ctx, name, query, &raw); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(raw, view); err != nil {
		return nil, fmt.Errorf("decoding view %s: %w", name, err)
	}
	return raw, nil
}
