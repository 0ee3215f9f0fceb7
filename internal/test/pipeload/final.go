package pipeload

import (
	"maps"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	maxShownViolations = 5
	finalDepth         = 500 // commands in a pipeline of mustDo
)

// Check ends the run, reports its violations to the test, and deletes its keys. The cluster must be healthy.
func (r *Run) Check() {
	r.t.Helper()
	defer r.Close()
	r.Stop()
	r.readFinal(func(*op) bool { return true })
	var violations []string
	eventually(func() bool {
		// Operations without a reply may still be running. Objects only grow, so two equal reads are a snapshot.
		if r.readFinal(func(o *op) bool { return o.outcome == unknown }) {
			violations = []string{"the keys keep changing"}
			return false
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		violations = r.h.check()
		return len(violations) == 0 || r.opt.Faults != NoFaults // else commands and messages may yet arrive
	})
	r.Close()
	for _, v := range violations[:min(len(violations), maxShownViolations)] {
		r.t.Errorf("%s, seed %d, one of %d violations: %s", r.opt.Prefix, r.opt.Seed, len(violations), v)
	}
	r.summarize()
	r.deleteKeys()
	r.h = history{} // a test's cleanup may keep r for an hour
}

// readFinal reads the objects of the selected operations, and reports whether any has changed.
func (r *Run) readFinal(selected func(*op) bool) (changed bool) {
	r.t.Helper()
	var objects []object
	var reads [][]string
	listed := map[object]bool{}
	for _, o := range r.h.ops {
		for _, a := range o.accesses {
			if selected(o) && a.kind != channel && !listed[a.object] {
				listed[a.object], objects, reads = true, append(objects, a.object), append(reads, a.contentCommand())
			}
		}
	}
	for i, reply := range r.mustDo(reads) {
		ids := idsIn(reply)
		if objects[i].kind == queue {
			slices.Reverse(ids)
		}
		changed = changed || !slices.Equal(ids, r.h.final[objects[i]])
		r.h.final[objects[i]] = ids
	}
	return changed
}

// summarize logs the outcomes. In `make soak` it also rejects errors that no fault explains.
func (r *Run) summarize() {
	r.t.Helper()
	outcomes, errs := map[outcome]int{}, map[string]int{}
	for _, o := range r.h.ops {
		if outcomes[o.outcome]++; o.err == "" {
			continue
		}
		explained := o.outcome == refused || strings.Contains(o.err, " been done")
		if errs[o.err]++; errs[o.err] == 1 && !explained && testenv.Soak() {
			r.t.Errorf("error: %v", o)
		}
	}
	r.t.Logf("%s: %d pipelines, %d messages, operations %v, errors %v", r.opt.Prefix, r.pipelines.Load(), len(r.h.messages), outcomes, errs)
}

func (r *Run) deleteKeys() {
	r.t.Helper()
	byTag := map[string][]string{}
	for o := range r.h.final {
		if byTag[o.tag] == nil {
			byTag[o.tag] = []string{"DEL", object{kind: queue, tag: o.tag}.doneKey()}
		}
		byTag[o.tag] = append(byTag[o.tag], o.key())
	}
	r.mustDo(slices.Collect(maps.Values(byTag)))
}

// mustDo repeats idempotent commands until they succeed, and returns their replies.
func (r *Run) mustDo(commands [][]string) (all []any) {
	r.t.Helper()
	for chunk := range slices.Chunk(commands, finalDepth) {
		var replies []any
		var err error
		if !eventually(func() bool { replies, err = r.try(chunk); return err == nil }) {
			r.t.Fatalf("%s: %v", r.opt.Prefix, err)
		}
		all = append(all, replies...)
	}
	return all
}

func (r *Run) try(commands [][]string) ([]any, error) {
	nc, err := r.opt.Dial(int(r.conns.Add(1)) % r.opt.Nodes)
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	replies, err := newConn(nc).do(commands...)
	for _, reply := range replies {
		if err, failed := reply.(replyError); failed {
			return nil, err
		}
	}
	return replies, err
}
