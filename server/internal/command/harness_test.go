package command

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/ringcache/ringcache/internal/test/testenv"

	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// testHash is unseeded, so that a test seed also reproduces the order of keys.
func testHash(key []byte) uint64 { return xxhash.Sum64(key) }

// testSlot maps keys to slots, honouring hash tags.
func testSlot(key []byte) uint16 {
	if i := bytes.IndexByte(key, '{'); i >= 0 {
		if j := bytes.IndexByte(key[i+1:], '}'); j > 0 {
			key = key[i+1 : i+1+j]
		}
	}
	return uint16(testHash(key) % store.Slots)
}

var (
	testTable   *Table // set by TestMain
	testScripts = registry.New(registry.Options{})
)

// UseTable sets the table of the internal tests.
func UseTable(t *Table) { testTable = t }

// effect is one call of a [store.Sink].
type effect struct {
	slot uint16
	db   int
	args [][]byte
}

func (e effect) String() string { return fmt.Sprintf("%d: %q", e.db, e.args) }

// recorder is a sink that records effects.
type recorder struct {
	effects []effect
	after   func(slot uint16) // called after each effect, under the slot's latch; may be nil
}

func (r *recorder) Effect(slot uint16, db int, args [][]byte) {
	e := effect{slot: slot, db: db}
	for _, a := range args {
		e.args = append(e.args, bytes.Clone(a))
	}
	r.effects = append(r.effects, e)
	if r.after != nil {
		r.after(slot)
	}
}

// cluster is a set of keyspaces that partition the slots, with a minimal router.
type cluster struct {
	nodes []*Ctx
	sinks []*recorder
	db    int
	proto int
	now   int64
}

const testNow = 1_750_000_000_000

// newKeyspace returns a keyspace that compresses if testenv.Compression says so.
func newKeyspace(o store.Options) *store.Keyspace {
	if testenv.Compression() {
		return newCompressingKeyspace(o)
	}
	return store.New(o)
}

func newCompressingKeyspace(o store.Options) *store.Keyspace {
	o.Poison = true
	ks := store.New(o)
	ks.SetCompression(store.CompressAll)
	return ks
}

func newCluster(n int) *cluster {
	cl := &cluster{proto: 2, now: testNow}
	for i := range n {
		sink := new(recorder)
		cl.sinks = append(cl.sinks, sink)
		cl.nodes = append(cl.nodes, &Ctx{
			Env: Env{
				KS: newKeyspace(store.Options{Hash: testHash, Sink: sink}), SlotOf: testSlot, Table: testTable, Scripts: testScripts,
				Owned: func(slot uint16) bool { return int(slot)%n == i },
			},
		})
	}
	return cl
}

// setLimits gives the cluster a table of its own, with the limits that edit sets.
func (cl *cluster) setLimits(edit func(*Limits)) {
	table := *cl.nodes[0].Table
	edit(&table.Limits)
	for _, c := range cl.nodes {
		c.Table = &table
	}
}

// on runs one command on one node.
func (cl *cluster) on(node int, args [][]byte, run func(*Ctx)) []byte {
	c := cl.nodes[node]
	c.Args, c.DB, c.Proto, c.Now, c.Out = args, cl.db, uint8(cl.proto), cl.now, resp.Writer{Proto: cl.proto}
	run(c)
	return c.Out.B
}

// do runs a command as a router would.
func (cl *cluster) do(args ...[]byte) []byte {
	c := cl.nodes[0]
	if err := testTable.CheckError(args); err != "" {
		return cl.on(0, args, func(c *Ctx) { c.Out.Error(err) })
	}
	row := testTable.Lookup(args)
	if row.Route == AllPrimaries {
		var parts [][]byte
		for i := range cl.nodes {
			parts = append(parts, cl.on(i, args, func(c *Ctx) { c.Execute(row) }))
		}
		return cl.on(0, args, func(c *Ctx) { c.Join(row, parts, nil) })
	}
	pos, err := row.KeyPositions(args, nil)
	if err != nil {
		return []byte("-" + err.Error() + "\r\n")
	}
	if len(pos) == 0 {
		return cl.on(0, args, func(c *Ctx) { c.Execute(row) })
	}
	primaries := make([]int, len(pos))
	several := false
	for i, p := range pos {
		primaries[i] = int(c.SlotOf(args[p])) % len(cl.nodes)
		several = several || primaries[i] != primaries[0]
	}
	if !several {
		return cl.on(primaries[0], args, func(c *Ctx) {
			c.Slot = testSlot(args[pos[0]])
			c.Execute(row)
		})
	}
	return cl.split(row, args, pos, primaries)
}

func (cl *cluster) split(row *Row, args [][]byte, pos, primaries []int) []byte {
	switch row.Split {
	case NoSplit:
		return []byte("-" + resp.ErrCrossSlot + "\r\n")
	case SplitGet:
		get := testTable.LookupName("get")
		var replies [][]byte
		for i, p := range pos {
			replies = append(replies, cl.on(primaries[i], [][]byte{[]byte("GET"), args[p]}, func(c *Ctx) {
				c.Slot = testSlot(args[p])
				c.Execute(get)
			}))
		}
		return cl.on(0, args, func(c *Ctx) { row.Gather(c, replies) })
	}
	partOf := make([][][]byte, len(cl.nodes))
	for i, p := range pos {
		if partOf[primaries[i]] == nil {
			partOf[primaries[i]] = [][]byte{args[0]}
		}
		partOf[primaries[i]] = append(partOf[primaries[i]], args[p:p+row.KeyStep]...)
	}
	var parts [][]byte
	partIndex := make([]int, len(cl.nodes))
	for node, part := range partOf {
		if part != nil {
			partIndex[node] = len(parts)
			parts = append(parts, cl.on(node, part, func(c *Ctx) {
				c.Slot = testSlot(part[1])
				c.Execute(row)
			}))
		}
	}
	order := make([]int, len(primaries))
	for i, o := range primaries {
		order[i] = partIndex[o]
	}
	return cl.on(0, args, func(c *Ctx) { c.Join(row, parts, order) })
}

// text runs a command given as words.
func (cl *cluster) text(line string) string {
	var args [][]byte
	for _, w := range strings.Fields(line) {
		args = append(args, []byte(strings.Trim(w, `"`)))
	}
	return string(cl.do(args...))
}

func wantReply(t *testing.T, cl *cluster, line, want string) {
	t.Helper()
	want = strings.ReplaceAll(want, "|", "\r\n") + "\r\n"
	if got := cl.text(line); got != want {
		t.Errorf("%s\n  want %q\n  got  %q", line, want, got)
	}
}

func newKeyspaceWithoutSink() *store.Keyspace { return store.New(store.Options{Hash: testHash}) }

// idleBroker is a broker without subscribers.
var idleBroker = broker.New(broker.Options{})

// rowsOf returns new rows for the commands of a core type.
func rowsOf(t store.Type) []*Row { return testTable.core.byTag[t].Rows() }
