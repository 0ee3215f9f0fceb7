package planner

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

var table = all.NewTable(admin.Rows())

func hash(key []byte) uint64 { return xxhash.Sum64(key) }

// nodes are some keyspaces that share the slots, and run the steps of a work.
type nodes struct {
	t     testing.TB
	ctx   []*command.Ctx
	m     *Planner
	db    uint8
	proto uint8
	now   int64
	skew  int64 // milliseconds by which each node's clock is ahead of the previous one's

	rounds, steps, sent, received int // since the last reset
	undo                          bool

	later     int      // how often Next returned txn.Later
	offloaded []func() // pending background computations
}

func newNodes(t testing.TB, n int) *nodes {
	s := &nodes{t: t, proto: 2, now: 1_750_000_000_000}
	for range n {
		s.ctx = append(s.ctx, &command.Ctx{Env: command.Env{KS: store.New(store.Options{Hash: hash, Sink: discardSink{}}), SlotOf: ring.SlotOf, Table: table, Watcher: new(watcher)}})
	}
	s.m = &Planner{Table: table, Keyspace: s.ctx[0].KS}
	return s
}

type discardSink struct{}

func (discardSink) Effect(uint16, int, [][]byte) {}

// watcher is a fake with a fixed result.
type watcher struct{ changed bool }

func (w *watcher) Mark(store.Ref) command.Mark            { return command.Mark{Term: 1} }
func (w *watcher) Unchanged(store.Ref, command.Mark) bool { return !w.changed }
func (w *watcher) Unwatch(store.Ref)                      {}

func (s *nodes) primary(slot uint16) int { return int(slot) % len(s.ctx) }

// do routes and runs a request as a node would.
func (s *nodes) do(args ...[]byte) []byte {
	s.t.Helper()
	if err := table.CheckError(args); err != "" {
		return []byte("-" + err + "\r\n")
	}
	row := table.Lookup(args)
	pos, err := row.KeyPositions(args, nil)
	if err != nil {
		return []byte("-" + err.Error() + "\r\n")
	}
	several := table.NeedsUndeclaredKeys(row, args, ring.SlotOf)
	for _, i := range pos {
		several = several || s.primary(ring.SlotOf(args[i])) != s.primary(ring.SlotOf(args[pos[0]]))
	}
	if several {
		return s.work(row, args)
	}
	slot := uint16(0)
	if len(pos) > 0 {
		slot = ring.SlotOf(args[pos[0]])
	}
	return s.at(s.primary(slot), row, args, slot)
}

// at runs a request at one node.
func (s *nodes) at(node int, row *command.Row, args [][]byte, slot uint16) []byte {
	c := s.ctx[node]
	c.Args, c.DB, c.Now, c.Slot, c.Out, c.NoBlock = args, int(s.db), s.now+int64(node)*s.skew, slot, resp.Writer{Proto: int(s.proto)}, true
	c.Execute(row)
	return c.Out.B
}

// work runs a request whose keys have several primaries.
func (s *nodes) work(row *command.Row, args [][]byte) []byte {
	s.t.Helper()
	w, err := s.m.New(row, args, command.Caller{DB: int(s.db), Proto: s.proto}, s.primary)
	if err != nil {
		return []byte("-" + err.Error() + "\r\n")
	}
	if s.m.Go != nil {
		w.(*work).SetID(writeid.ID{Origin: 1, Number: 1})
	}
	w.Begin()
	txn.SetTime(w, s.now)
	var results [][]byte
	for {
		steps := w.Next(results)
		if len(steps) == 1 && len(steps[0].Slots) == 0 {
			s.later++
			s.offloaded[0]()
			s.offloaded, results = s.offloaded[1:], nil
			continue
		}
		if s.rounds == 0 && len(steps) == 0 {
			s.t.Fatal("the first round has no step")
		}
		if len(steps) == 0 {
			break
		}
		s.rounds++
		results = s.round(steps)
	}
	reply, undo := w.Reply()
	s.undo = undo
	return reply
}

func (s *nodes) round(steps []txn.Step) (results [][]byte) {
	var primaries []int
	for _, step := range steps {
		var rd resp.Reader
		rd.Feed(step.Command)
		cmd, ok, err := rd.Next()
		if !ok || err != nil {
			s.t.Fatalf("a step is no request: %q", step.Command)
		}
		args := make([][]byte, len(cmd.Args))
		for i, arg := range cmd.Args {
			args[i] = bytes.Clone(arg)
		}
		row := table.LookupInternal(args)
		primary := s.primary(step.Slots[0])
		if slices.Contains(primaries, primary) {
			s.t.Fatal("two steps of a round have one primary")
		}
		primaries = append(primaries, primary)
		pos, err := row.KeyPositions(args, nil)
		if err != nil {
			s.t.Fatalf("%s: %v", show(args), err)
		}
		for _, i := range pos {
			if slot := ring.SlotOf(args[i]); s.primary(slot) != primary || !slices.Contains(step.Slots, slot) {
				s.t.Fatalf("%s: the slot of %q is not in the step, or has another primary", show(args), args[i])
			}
		}
		if step.Reads != row.Has(command.ReadOnly) {
			s.t.Fatalf("%s: Reads is %v", show(args), step.Reads)
		}
		result := s.at(primary, row, args, step.Slots[0])
		s.steps, s.sent, s.received = s.steps+1, s.sent+len(step.Command), s.received+len(result)
		results = append(results, bytes.Clone(result))
	}
	return results
}

// exec runs a transaction. Each command is a line.
func (s *nodes) exec(lines ...string) []byte {
	s.t.Helper()
	var list [][][]byte
	for _, line := range lines {
		list = append(list, words(line))
	}
	return s.transact(nil, list)
}

func (s *nodes) transact(watched []string, list [][][]byte) []byte {
	s.t.Helper()
	var q command.Queue
	for _, key := range watched {
		q.Watch([]byte(key), command.Mark{Term: 1}, s.db)
	}
	for _, args := range list {
		q.Add(table.Lookup(args), request(args), len(args), s.db, s.proto)
	}
	var rd resp.Reader
	rd.Feed(q.Request())
	cmd, ok, err := rd.Next()
	if !ok || err != nil {
		s.t.Fatal("no request")
	}
	return s.work(table.LookupInternal(cmd.Args), cmd.Args)
}

// enableOffload makes the planner queue slow computations in offloaded.
func (s *nodes) enableOffload() {
	s.m.Go = func(fn func()) { s.offloaded = append(s.offloaded, fn) }
	s.m.Resume = func(writeid.ID) {}
}

func (s *nodes) reset() { s.rounds, s.steps, s.sent, s.received, s.undo = 0, 0, 0, 0, false }

func request(args [][]byte) []byte {
	w := resp.Writer{}
	w.Array(len(args))
	for _, arg := range args {
		w.Bulk(arg)
	}
	return w.B
}

func words(line string) (args [][]byte) {
	for _, word := range strings.Fields(line) {
		args = append(args, []byte(word))
	}
	return args
}

func show(args [][]byte) string { return fmt.Sprintf("%.300q", args) }

// want compares the reply to a line, with | for line ends.
func (s *nodes) want(line, reply string) {
	s.t.Helper()
	if got := strings.ReplaceAll(string(s.do(words(line)...)), "\r\n", "|"); got != reply {
		s.t.Errorf("%s\n  want %q\n  got  %q", line, reply, got)
	}
}

func slotOf(key string) uint16 { return ring.SlotOf([]byte(key)) }
