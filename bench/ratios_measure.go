package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/load"
)

const (
	ratioClients = 50
	// minPipelines is the minimum number of pipelines for each client, so that most requests meet the full contention.
	minPipelines = 4
	// ratioSettle is the wait after the last reply, so that lock releases and other trailing work count too.
	ratioSettle = 15 * time.Millisecond
)

// ratioServers are the servers of one trial. Each starts when it is first needed.
type ratioServers struct {
	options *ratioOptions
	dir     string
	running map[string]*ratioServer
}

type ratioServer struct {
	*subject
	values, counters, lists keyFamily
	sha                     string // of the current workload's script
	round                   uint64
	sent                    uint64 // requests so far, so that each measurement picks other keys
}

// keyFamily is a set of keys of one type. Families differ in the length of their names.
type keyFamily struct {
	*dataset
	byPrimary [][]uint64
}

// on returns the index of a key of the given primary. Both arguments wrap around.
func (f *keyFamily) on(primary, i uint64) uint64 {
	keys := f.byPrimary[primary%uint64(len(f.byPrimary))]
	return keys[i%uint64(len(keys))]
}

// appendArg appends key i as a bulk string. i wraps around.
func (f *keyFamily) appendArg(b []byte, i uint64) []byte {
	return append(f.appendKey(appendBulkHead(b, f.keyLen), i%f.keys), '\r', '\n')
}

func (p *ratioServers) get(ctx context.Context, side ratioSide) (s *ratioServer, err error) {
	l, id := p.options.launcher, side.server
	server, module, _ := strings.Cut(side.server, withModule)
	l.module = module
	if side.work.policy != "" {
		id += " " + side.work.name
	}
	if s = p.running[id]; s != nil {
		return s, nil
	}
	name, isBase := strings.CutPrefix(server, ratioBase)
	if isBase {
		name += ":" + p.options.base
	} else if isRingcache(server) {
		name += ":" + p.options.cached
	}
	s = new(ratioServer)
	if s.subject, err = l.startSubject(ctx, p.dir, name, 0); err != nil {
		return nil, err
	}
	p.running[id] = s
	if side.work.policy != "" {
		err = s.limitMemory(ctx, side.work.policy)
	}
	for i, f := range []*keyFamily{&s.values, &s.counters, &s.lists} {
		f.dataset = &dataset{keys: uint64(p.options.keys), keyLen: benchKeyLen + i, valueLen: 32}
		if err == nil && isRingcache(name) {
			_, f.byPrimary, err = s.keysByPrimary(ctx, f.dataset)
		}
	}
	return s, err
}

func (s *ratioServer) limitMemory(ctx context.Context, policy string) error {
	for _, port := range s.ports {
		_, err := query(ctx, port, "CONFIG", "SET", "maxmemory", strconv.Itoa(ratioMaxMemory), "maxmemory-policy", policy)
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *ratioServers) stop() {
	for _, s := range p.running {
		s.kill()
	}
	clear(p.running)
}

// compare measures the two sides of r alternately, and records the medians over the rounds.
func (p *ratioServers) compare(ctx context.Context, r *cpuRatio) error {
	var (
		micros         [2][]float64
		rates          [2]float64 // requests per second in the previous round
		ratios, speeds []float64
	)
	warmup := 1 // this round also finds the rates
	if r.sides[0].work.request == nil {
		warmup = 0
	}
	span, pipelines := p.options.span, minPipelines
	if r.sides[0].work.brief {
		span, pipelines = span/sweepSpanDivisor, 1
	}
	for round := range warmup + cmp.Or(p.options.rounds, r.rounds) {
		for turn := range 2 {
			i := (len(r.values) + round + turn) % 2
			s, err := p.get(ctx, r.sides[i])
			if err != nil {
				return err
			}
			s.round = uint64(round)
			requests := max(int(rates[i]*span.Seconds()), pipelines*r.clients*r.depth)
			m, err := s.measure(ctx, r.sides[i].work, r.clients, r.depth, requests)
			if err != nil {
				return fmt.Errorf("%s: %w", r.sides[i].server, err)
			}
			micros[i], rates[i] = append(micros[i], m.cpuMicro), m.rps
		}
		ratios, speeds = append(ratios, micros[0][round]/micros[1][round]), append(speeds, rates[0]/rates[1])
	}
	r.values, r.speeds = append(r.values, median(ratios[warmup:])), append(r.speeds, median(speeds[warmup:]))
	for i := range micros {
		r.micros[i] = append(r.micros[i], median(micros[i][warmup:]))
	}
	return nil
}

func (s *ratioServer) measure(ctx context.Context, w *ratioWorkload, clients, depth, requests int) (m measurement, err error) {
	if err := s.prepare(ctx, w, requests); err != nil {
		return m, err
	}
	before, err := s.cpuMicros()
	if err != nil {
		return m, err
	}
	if w.request == nil {
		requests, err = 1, s.runBulkScript(ctx)
	} else {
		m, err = driveClosed(ctx, &load.Options{
			Addrs: []string{addr(s.port)}, Conns: clients, Reply: readReplies(max(w.replies, 1)),
			Request: func(b []byte, i uint64) []byte { return w.request(s, b, mix(s.sent+i)) },
		}, &point{depth: depth}, requests)
	}
	settle := ratioSettle
	if w.brief {
		settle = sweepSettle
	}
	if err = cmp.Or(err, sleep(ctx, settle)); err != nil {
		return m, err
	}
	after, err := s.cpuMicros()
	s.sent += uint64(requests)
	m.cpuMicro = float64(after-before) / float64(requests)
	return m, err
}

// prepare creates the keys and loads the script that w needs. A bulk script finds all values and no other key.
func (s *ratioServer) prepare(ctx context.Context, w *ratioWorkload, requests int) error {
	if s.sent == 0 || w.request == nil && s.expectKeys(ctx, int64(s.values.keys)) != nil {
		if err := s.flush(ctx); err != nil {
			return err
		}
		if _, err := send(ctx, addr(s.port), s.values.keys, "+OK\r\n", s.values.appendSet); err != nil {
			return err
		}
	}
	if w.script != "" {
		v, err := query(ctx, s.port, "SCRIPT", "LOAD", w.script)
		if err != nil {
			return err
		}
		s.sha = v.Str
	}
	if w.prepare != nil {
		return w.prepare(ctx, s, requests)
	}
	return nil
}

func (s *ratioServer) runBulkScript(ctx context.Context) error {
	v, err := query(ctx, s.port, "EVALSHA", s.sha, "0", strconv.FormatUint(s.values.keys, 10))
	if err == nil && uint64(v.Int) < s.values.keys { // SCAN may return a key twice
		return fmt.Errorf("the script found %d of %d keys", v.Int, s.values.keys)
	}
	return err
}
