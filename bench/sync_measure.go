package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/client"
)

// Fields of INFO stats.
const (
	statSent      = "total_net_repl_output_bytes"
	statReceived  = "total_net_repl_input_bytes"
	statFullSyncs = "sync_full" // ringcache counts slots
)

// The clients use keys of their own, so that their requests do not depend on -value.
const (
	smallPrefix   = "hot:"
	smallKeys     = 50_000 // enough to write to 95% of the slots
	smallValueLen = 32     // bytes
)

// copyRun measures one row on one subject.
type copyRun struct {
	*syncOptions
	s           *subject
	peer        bool // the subject is Valkey or Redis
	data, small dataset
	staying     []int // ports of all nodes but the last
	readers     []int // ports on which the keys are verified
	lastPort    int
	lastArgs    []string
	lastSlots   int     // its share of the slots, replicas included; 0 if only one slot has keys
	lastShare   float64 // its share of the keys
	result      copyResult
}

// measureCopy starts and fills a subject, runs a row, and verifies the keys.
func (o *syncOptions) measureCopy(ctx context.Context, dir string, c syncCell) (*copyResult, error) {
	row := &syncRows[slices.Index(syncRowNames(), c.row)]
	r := &copyRun{syncOptions: o, peer: !isRingcache(c.subject), data: o.datasetFor(c.subject, c.size), lastShare: 1}
	if c.row == rowSlot { // one node has all keys
		r.data = o.datasetFor(subjectNode, c.size)
	}
	l := o.launcher
	l.serverFlags = o.flagsFor(ctx, dir, c.subject, row)
	var err error
	if r.s, err = l.startSubject(ctx, dir, c.subject, o.threads); err != nil {
		return nil, err
	}
	defer r.s.stop()
	ctx, cancel := withSyncTimeout(ctx, &r.data)
	defer cancel()
	if err := r.prepare(ctx, c.row); err != nil {
		return nil, err
	}
	if err := row.run(r, ctx); err != nil {
		return nil, errors.Join(err, r.s.checkAlive())
	}
	if r.result.data == 0 {
		r.result.data = int64(r.lastShare * float64(r.data.bytes()+r.small.bytes()))
	}
	for _, port := range r.readers {
		if err := errors.Join(expectAll(ctx, port, &r.data), expectAll(ctx, port, &r.small)); err != nil {
			return nil, err
		}
	}
	return &r.result, r.s.checkAlive()
}

func (o *syncOptions) flagsFor(ctx context.Context, dir, name string, row *syncRow) []string {
	if !isRingcache(name) {
		compress := "no"
		if o.compress {
			compress = "yes"
		}
		return []string{
			"--repl-diskless-sync", "yes", "--repl-diskless-sync-delay", "0", "--repl-diskless-load", "swapdb", "--rdbcompression", compress,
			"--repl-backlog-size", "256mb", "--client-output-buffer-limit", "replica 0 0 0", // as ringcache's backlog
		}
	}
	if row.repairAfter != "" {
		_, cached := cutBuild(name)
		help, _ := o.command(ctx, cmp.Or(cached, filepath.Join(dir, "cached")), "--help").CombinedOutput()
		if bytes.Contains(help, []byte("repair-after")) { // older builds lack it
			return append([]string{"--repair-after", row.repairAfter}, row.nodeFlags...)
		}
	}
	return row.nodeFlags
}

// prepare fills the subject. A peer also gets a second process, which is not its replica yet.
func (r *copyRun) prepare(ctx context.Context, row string) error {
	s := r.s
	if r.peer && row != rowSave {
		s.countSnapshotBytes(ctx)
		if err := s.startReplica(ctx); err != nil {
			return err
		}
	}
	last := len(s.ports) - 1
	r.result.ports, r.staying, r.readers = s.ports, s.ports[:last], s.ports[last:]
	r.lastPort, r.lastArgs = s.ports[last], slices.Clone(r.last().Args)
	if !r.peer {
		if err := r.placeKeys(ctx, row == rowSlot); err != nil {
			return err
		}
	}
	return s.fillAll(ctx, &r.data)
}

// addSmallKeys stores the keys that the clients use.
func (r *copyRun) addSmallKeys(ctx context.Context) error {
	r.small = dataset{keys: min(r.data.keys, smallKeys), keyLen: benchKeyLen, valueLen: smallValueLen, prefix: smallPrefix}
	return r.s.fillAll(ctx, &r.small)
}

func (r *copyRun) smallTraffic(setPercent uint64) load.Options {
	t := r.s.traffic(&r.small, r.conns, setPercent)
	t.Addrs = addrs(r.staying)
	return t
}

// transfer describes what measure observes. Only done is required.
type transfer struct {
	prepare func(context.Context) error // its bytes count, but not its time
	begin   func(context.Context) error
	into    []int        // if set, the clock starts only when these ports receive data
	flowing func() error // called when the clock starts
	done    func(context.Context) (bool, error)
}

// measure runs a transfer, and records its bytes, time and CPU time.
func (r *copyRun) measure(ctx context.Context, t transfer) error {
	sent, fullSyncs, err := r.sentSoFar(ctx)
	if err == nil && t.prepare != nil {
		err = t.prepare(ctx)
	}
	if err != nil {
		return err
	}
	from, err := r.start(ctx, &t)
	if err != nil {
		return err
	}
	// Asking for the status costs the nodes CPU time, so that waits until little data flows.
	last := int64(0)
	if err := pollUntil(ctx, func() (bool, error) {
		now, _ := sumStat(ctx, t.into, statReceived) // after an error, done decides
		busy := now-last > syncIdleBytes && r.small.keys == 0
		if last = now; busy {
			return false, nil
		}
		if err := r.s.checkAlive(); err != nil {
			return false, err
		}
		return t.done(ctx)
	}); err != nil {
		return err
	}
	to, err := r.sample(ctx)
	if err != nil {
		return err
	}
	r.result.took, r.result.cpu = to.at.Sub(from.at), to.cpu.plus(from.cpu, -1)
	sentNow, fullSyncsNow, err := r.sentSoFar(ctx)
	r.result.moved, r.result.fullSyncs = sentNow-sent, fullSyncsNow-fullSyncs
	return err
}

// start begins a transfer, and returns the last sample from before its data flowed.
func (r *copyRun) start(ctx context.Context, t *transfer) (from cpuSample, err error) {
	received, _ := sumStat(ctx, t.into, statReceived) // a node that is not running has received nothing
	if from, err = r.sample(ctx); err == nil && t.begin != nil {
		err = t.begin(ctx)
	}
	if err == nil && t.into != nil {
		err = pollUntil(ctx, func() (bool, error) {
			next, err := r.sample(ctx)
			if now, _ := sumStat(ctx, t.into, statReceived); now-received > min(syncStartBytes, r.data.bytes()/8) {
				return true, err
			}
			from = next
			return false, err
		})
	}
	if err == nil && t.flowing != nil {
		err = t.flowing()
	}
	return from, err
}

func (r *copyRun) sentSoFar(ctx context.Context) (bytes, fullSyncs int64, err error) {
	if bytes, err = sumStat(ctx, r.staying, statSent); err == nil {
		fullSyncs, err = sumStat(ctx, r.staying, statFullSyncs)
	}
	return bytes, fullSyncs, err
}

// sumStat adds up a field of INFO stats over the nodes on ports.
func sumStat(ctx context.Context, ports []int, field string) (total int64, err error) {
	for _, port := range ports {
		n, err := queryInfo(ctx, port, "stats", field)
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

type cpuSample struct {
	at  time.Time
	cpu cpuSplit
}

// sample reads the CPU time of the running processes. One that starts later counts from zero.
func (r *copyRun) sample(ctx context.Context) (cpuSample, error) {
	c := cpuSample{at: time.Now()}
	if err := r.s.checkAlive(); err != nil {
		return c, err
	}
	for i, p := range r.s.procs {
		micros, err := cpuMicros(p.Process.Pid)
		if err != nil {
			return c, err
		}
		if i < len(r.staying) {
			c.cpu.senders += float64(micros) / 1e6
		} else {
			c.cpu.receiver += float64(micros) / 1e6
		}
	}
	if !r.peer {
		return c, nil
	}
	children, err := r.s.childSeconds(ctx)
	c.cpu.senders += children
	return c, err
}

// requestCost runs the pipelining clients for r.span, and returns the CPU time of one request.
func (r *copyRun) requestCost(ctx context.Context, t *load.Options) (*load.Window, cpuSplit, error) {
	from, err := r.sample(ctx)
	if err != nil {
		return nil, cpuSplit{}, err
	}
	clients := startPipelines(ctx, t, r.depth)
	sleepErr := sleep(ctx, r.span)
	w, loadErr := clients.stop()
	to, err := r.sample(ctx)
	if err := errors.Join(sleepErr, loadErr, err); err != nil {
		return nil, cpuSplit{}, err
	}
	return w, cpuSplit{}.plus(to.cpu.plus(from.cpu, -1), 1/float64(w.Replies)), nil
}

// pipelineLoad is a running closed-loop load.
type pipelineLoad struct {
	cancel context.CancelFunc
	ended  chan struct{}
	window *load.Window
	err    error
}

func startPipelines(ctx context.Context, t *load.Options, depth int) *pipelineLoad {
	ctx, cancel := context.WithCancel(ctx)
	p := &pipelineLoad{cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // as in driveClosed
		p.window, _, p.err = load.Closed(ctx, *t, depth, 1<<62)
	}()
	return p
}

// stop ends the load. The window is empty if the clients had not connected yet.
func (p *pipelineLoad) stop() (*load.Window, error) {
	p.cancel()
	<-p.ended
	if errors.Is(p.err, context.Canceled) {
		p.err = nil
	}
	return cmp.Or(p.window, new(load.Window)), p.err
}

// verifyBatch is the number of keys in one pipeline of expectAll.
const verifyBatch = 1000

// expectAll returns an error unless every key of d has a value of the right length. With READONLY, a ringcache node
// reads its own replicas, and forwards the other keys.
func expectAll(ctx context.Context, port int, d *dataset) error {
	c, err := client.Dial(ctx, addr(port), client.Options{})
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Do(ctx, "READONLY")
	if refused := (*client.ServerError)(nil); err != nil && !errors.As(err, &refused) { // a standalone peer refuses it
		return err
	}
	command, want := "STRLEN", int64(d.valueLen)
	if want == 0 {
		command, want = "EXISTS", 1
	}
	for first := uint64(0); first < d.keys; first += verifyBatch {
		var requests [][]string
		for i := first; i < min(first+verifyBatch, d.keys); i++ {
			requests = append(requests, []string{command, string(d.appendKey(nil, i))})
		}
		replies, err := c.Pipeline(ctx, requests...)
		if err != nil {
			return fmt.Errorf("verify the keys on port %d: %w", port, err)
		}
		for i, v := range replies {
			if v.Int != want {
				return fmt.Errorf("%s is missing on port %d: %s returned %s, not %d",
					requests[i][1], port, command, cmp.Or(v.Str, strconv.FormatInt(v.Int, 10)), want)
			}
		}
	}
	return nil
}

func addrs(ports []int) (list []string) {
	for _, port := range ports {
		list = append(list, addr(port))
	}
	return list
}
