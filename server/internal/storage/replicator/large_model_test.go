package replicator

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// rollBack runs commands in a transaction that aborts.
func (w *syncPair) rollBack(lines ...string) {
	ks, log, undo := w.from.host.Keyspace, w.from.Log(), new(command.UndoLog)
	ks.LockSlot(w.slot)
	log.Withhold(w.slot)
	ks.UnlockSlot(w.slot)
	w.ctx.UndoLog = undo
	for _, line := range lines {
		w.do(bytes.Fields([]byte(line))...)
	}
	w.ctx.UndoLog = nil
	ks.LockSlot(w.slot)
	defer ks.UnlockSlot(w.slot)
	undo.Rollback(&w.ctx, w.slot)
	log.Discard(w.slot)
}

// busyWrites has writes for each type. The first one fills the collection. In them, $k is the key, $n a number up to
// the initial length, $m a little more than the last $n, $s a small number, $v a member, and $i the next integer.
var busyWrites = map[string][]string{
	"list": {
		"RPUSH $k $v", "LPUSH $k $v $n", "RPUSH $k $s $v", "LPOP $k $s", "RPOP $k $s", "LSET $k $n $v", "LSET $k -$n $s",
		"LREM $k $s $v", "LREM $k -$s $v", "LREM $k -1 $s", "LREM $k 1 $s", "LINSERT $k BEFORE $v $v", "LINSERT $k AFTER $v $s",
		"LTRIM $k $s -2", "LMOVE $k $k LEFT RIGHT", "LMOVE $k $k RIGHT LEFT", "LMPOP 1 $k LEFT COUNT 2",
	},
	"set": {"SADD $k $v", "SADD $k $n $v", "SREM $k $v $v", "SPOP $k $s", "SMOVE $k other $v"},
	"zset": {
		"ZADD $k $n $v", "ZADD $k -inf $v inf $v $s $n", "ZINCRBY $k -$n.1 $v", "ZINCRBY $k $n $v", "ZREM $k $v", "ZPOPMIN $k $s",
		"ZPOPMAX $k $s", "ZREMRANGEBYRANK $k $n $m", "ZREMRANGEBYSCORE $k $n $m", "ZMPOP 1 $k MIN", "ZADD $k $i $v",
	},
	"hash": {
		"HSET $k $n $v", "HDEL $k $n", "HINCRBY $k n$s $n", "HEXPIRE $k 10000$s FIELDS 2 $n $s", "HPERSIST $k FIELDS 1 $s",
		"HSETEX $k KEEPTTL FIELDS 1 $s $v", "HGETDEL $k FIELDS 1 $n", "HPEXPIRE $k 2$s FIELDS 2 $n $m", "HSET $k $s $n",
	},
	"stream": {
		"XADD $k $i f $v", "XADD $k MAXLEN 59$s * f $v", "XADD $k MAXLEN ~ 580 * f $v", "XADD $k IDMP p$s $s * f v", "XDEL $k $n $m $m $m",
		"XTRIM $k MINID $s$s", "XTRIM $k MAXLEN 56$s DELREF", "XTRIM $k MINID ~ $s$s ACKED", "XDELEX $k DELREF IDS 1 $n",
		"XGROUP CREATE $k g$s $n", "XGROUP CREATE $k g$s $n", "XGROUP DESTROY $k g$s", "XGROUP SETID $k g$s $n ENTRIESREAD $n",
		"XGROUP CREATECONSUMER $k g$s c$s", "XGROUP DELCONSUMER $k g$s c$s", "XREADGROUP GROUP g$s c$s COUNT 1$s STREAMS $k >",
		"XREADGROUP GROUP g c COUNT 2 STREAMS $k $n", "XACK $k g $n $m", "XCLAIM $k g c$s 0 $n $n $m FORCE", "XAUTOCLAIM $k g c$s 0 $n COUNT 3",
		"XNACK $k g FAIL IDS 2 $n $n FORCE", "XACKDEL $k g ACKED IDS 1 $n", "XIDMPRECORD $k p$s $n $n", "XCFGSET $k IDMP-MAXSIZE $s",
	},
	"bloom": { // 37 KB, and 75 KB more after 30 further items. BF.LOADCHUNK clears bits, which makes old items new.
		"BF.INSERT $k CAPACITY 630 ERROR 1e-100 ITEMS $i", "BF.ADD $k $i", "BF.ADD $k $s", "BF.MADD $k $n $i $s $i $v",
		"BF.LOADCHUNK $k $n$s$s $v", "BF.LOADCHUNK $k 10$s$s$s$s $v",
	},
}

const busyElements = 600

// busyModel writes to one large collection during a full sync, and during snapshots of both sides.
type busyModel struct {
	*journalModel
	writes      []string
	last, count int
}

var busyVariable = regexp.MustCompile(`\$.`)

func (m *busyModel) expand(line string) string {
	return busyVariable.ReplaceAllStringFunc(line, func(name string) string {
		switch name[1] {
		case 'k':
			return m.key()
		case 'v':
			return strconv.Itoa(m.rng.IntN(busyElements)) + strings.Repeat("v", 250)
		case 's':
			return strconv.Itoa(m.rng.IntN(4))
		case 'i':
			m.count++
			return strconv.Itoa(m.count)
		case 'm':
			m.last += m.rng.IntN(3)
		default:
			m.last = m.rng.IntN(busyElements)
		}
		return strconv.Itoa(m.last)
	})
}

func (m *busyModel) item(rep *Replicator, key string) (it store.Item) {
	ks := rep.host.Keyspace
	m.latched(rep, func() { it = ks.Lookup(ks.Ref(m.slot, m.ctx.DB, []byte(key)), 0, store.Expired) })
	return it
}

// key returns the collection's current name.
func (m *busyModel) key() string {
	if m.item(m.from, "b").Exists() {
		return "b"
	}
	return "a"
}

func (m *busyModel) line() string {
	if m.rng.IntN(12) == 0 {
		return m.expand([]string{"RENAME a b", "RENAME b a", "EXPIRE $k 10000$n", "PERSIST $k"}[m.rng.IntN(4)])
	}
	return m.expand(m.writes[m.rng.IntN(len(m.writes))])
}

func (m *busyModel) change() {
	switch p := m.rng.IntN(20); {
	case p == 0 && m.open == nil:
		m.rollBack(m.line(), m.line(), m.line(), "DEL a b")
	case p == 1, p < 10 && m.open != nil:
		m.moveTxn()
	case m.open == nil || !m.prepared:
		m.runf("%s", m.line())
	}
}

// state is like contents, with all the replicated state of a stream.
func (m *busyModel) state(rep *Replicator) map[string]string {
	all, it := m.contents(rep), m.item(rep, m.key())
	if !it.Exists() {
		return all
	}
	if len(all[fmt.Sprint(m.ctx.DB, " ", m.key())]) > 16<<10 { // the encoding of a shorter list depends on its history
		all["encoding"] = fmt.Sprint(it.Encoding())
	}
	if s, ok := it.Object().(*store.Stream); ok {
		all["head"] = fmt.Sprint(s.Len(), s.FirstID(), s.LastID(), s.MaxDeletedID(), s.Added(), s.Idmp(), s.Producers())
		for _, g := range s.Groups() {
			all[g.Name] = fmt.Sprint(g.NackedIDs())
			for p, ok := g.NextPending(store.StreamID{}, nil); ok; p, ok = g.NextPending(store.StreamID{Ms: p.ID.Ms, Seq: p.ID.Seq + 1}, nil) {
				all[fmt.Sprint(g.Name, " ", p.ID)] = fmt.Sprint(p.ConsumerName(), " ", p.Time, p.Count)
			}
		}
	}
	return all
}

func newBusyModel(t *testing.T, seed uint64, kind string) *busyModel {
	m := &busyModel{journalModel: newJournalModel(t, seed), writes: busyWrites[kind]}
	for range busyElements {
		m.runf("%s", m.expand(m.writes[0]))
	}
	m.runf("XGROUP CREATE a g 0")
	m.runf("XREADGROUP GROUP g c COUNT %d STREAMS a >", []int{2, busyElements / 4}[m.rng.IntN(2)])
	for range m.rng.IntN(40) {
		m.change()
	}
	return m
}

// copyAll calls change between the steps of all copies, and compares them. It returns how often the primary's two
// copies have started, and the bytes of their longest step.
func (m *busyModel) copyAll(change func()) (starts, longest int) {
	m.t.Helper()
	started, sender := map[*largeCopy]bool{nil: true}, m.stream.sender
	primary, replica := m.sides[0], m.sides[1]
	replicaFrom := m.rng.IntN(100) // often during its full sync
	for steps := 0; !sender.Live(m.slot) || !primary.loadable || !replica.loadable; steps++ {
		if steps > 5000 {
			m.t.Fatalf("the copies do not end: %v", m.target.diverged)
		}
		change()
		sent, recorded := sender.End(), len(primary.records)
		m.exchange()
		m.drainBacklog()
		if p := m.rng.IntN(10); p == 0 && !primary.loadable && !primary.step(m.slot) {
			started[primary.running.source.large.running] = true
		} else if p == 1 && !replica.loadable && steps > replicaFrom {
			replica.step(m.slot)
		}
		started[m.stream.source.large.running] = true
		longest = max(longest, int(sender.End()-sent), len(primary.records)-recorded)
	}
	for m.open != nil {
		m.moveTxn()
	}
	m.exchange()
	m.drainBacklog()
	want := m.state(m.from)
	if diff := cmp.Diff(want, m.state(m.to)); diff != "" || len(m.target.diverged) > 0 {
		m.t.Fatalf("the replica differs: %v\n%.2000s", m.target.diverged, diff)
	}
	for _, side := range m.sides {
		loadErr, slotErr := m.load(m.loaded, side.records)
		if diff := cmp.Diff(want, m.state(m.loaded)); diff != "" || loadErr != nil || slotErr != nil {
			m.t.Fatalf("the %s's journal differs: %v, %v\n%.2000s", side.name, loadErr, slotErr, diff)
		}
	}
	return len(started) - 1, longest
}

// No write, RENAME or rollback makes the copy of a collection start over, or differ.
func TestBusyCollectionsAreCopiedOnce(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	for seed := range testenv.Seeds(t, testenv.Iterations(150, 6)) {
		for kind := range busyWrites {
			t.Run(fmt.Sprint(kind, " ", seed), func(t *testing.T) {
				m := newBusyModel(t, seed, kind)
				starts, longest := m.copyAll(func() {
					for range m.rng.IntN(4) {
						m.change()
					}
				})
				if starts == 0 || starts > 2 || longest > 100<<10 {
					t.Errorf("%d copies have started, and one step had %d bytes", starts, longest)
				}
			})
		}
	}
}

// Writes may remove all that has been sent, or all that has not, or the whole collection.
func TestCopiesSurviveDrasticWrites(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	var tail strings.Builder
	for id := 100; id <= 2*busyElements; id++ {
		fmt.Fprint(&tail, " ", id)
	}
	drastic := map[string][]string{
		"list":   {"LTRIM $k 0 $n", "LTRIM $k $n -1", "RPOP $k $n"},
		"set":    {"SPOP $k $n", "SUNIONSTORE $k $k"},
		"zset":   {"ZPOPMIN $k $n", "ZPOPMAX $k $n", "ZUNIONSTORE $k 1 $k WEIGHTS 0;ZREMRANGEBYLEX $k - [2"},
		"hash":   {"MOVE $k 1;FLUSHDB;SWAPDB 0 1", "COPY a b REPLACE", "SET $k v"},
		"stream": {"XTRIM $k MAXLEN $n", "XTRIM $k MAXLEN $n DELREF", "XDEL $k" + tail.String() + ";XADD $k $i f v"},
		"bloom": {
			"DEL $k;BF.RESERVE a 1e-100 40$s", "PEXPIRE $k 1;BF.CARD $k;BF.CARD $k;BF.RESERVE a 0.9 90000$s", "COPY a b REPLACE",
			"BF.MADD $k" + tail.String(), "MOVE $k 1;FLUSHDB;SWAPDB 0 1", "SET $k v",
		},
	}
	for seed := range testenv.Seeds(t, testenv.Iterations(150, 4)) {
		for kind, lines := range drastic {
			t.Run(fmt.Sprint(kind, " ", seed), func(t *testing.T) {
				m := newBusyModel(t, seed, kind)
				m.copyAll(func() {
					if m.change(); m.rng.IntN(30) > 0 || m.open != nil && m.prepared {
						return
					}
					for line := range strings.SplitSeq(lines[m.rng.IntN(len(lines))], ";") {
						m.runf("%s", m.expand(line))
					}
				})
			})
		}
	}
}

// A copy ends although the writes between its steps exceed their budget, or replace the collection.
func TestCopiesOutrunWrites(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	for kind, lines := range map[string]string{
		"stream": strings.Repeat("XADD a MAXLEN 600 $i f $v;", 30) + "XLEN a",
		"list":   strings.Repeat("RPUSH a $v;LPOP a;", 30) + "LLEN a",
		"set":    "SUNIONSTORE new a;RENAME new a",
	} {
		t.Run(kind, func(t *testing.T) {
			m := &busyModel{journalModel: newJournalModel(t, 1)}
			for range busyElements {
				m.runf("%s", m.expand(busyWrites[kind][0]))
			}
			m.copyAll(func() {
				for line := range strings.SplitSeq(lines, ";") {
					m.runf("%s", m.expand(line))
				}
			})
		})
	}
}

// A copy that takes no steps drops its patches at their limit, and starts over.
func TestPatchesAreBounded(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	w := syncPairFrom(t, nil, 2000)
	for range 100 {
		w.mustRun("RPUSH list %s", strings.Repeat("v", 200))
	}
	for w.stream.source.large.running == nil {
		w.exchange()
	}
	value := make([]byte, 512<<10)
	for range minPatchBytes/len(value) + 1 {
		w.do([]byte("LSET"), []byte("list"), []byte("0"), value)
	}
	w.finish()
	if n := w.stream.source.large.overflows; n != 1 || !cmp.Equal(w.contents(w.from), w.contents(w.to)) {
		t.Errorf("%d overflows, or the replica differs", n)
	}
}
