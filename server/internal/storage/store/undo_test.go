package store

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/listpack"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// undoer changes keys of all types at random, with or without an undo log.
type undoer struct {
	t    *testing.T
	rnd  *rand.Rand
	ks   *Keyspace
	undo *UndoLog // nil = not recording
	now  int64
	seq  uint64   // last stream ID used
	done []string // operations since recording began
}

var undoSlots = []uint16{3, 3 + Shards, 4}

// TestUndoLog checks that rolling back random changes restores values, encodings, expiries and access times.
func TestUndoLog(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	const changes, audits = 60, 10
	seed := testenv.Seed(t)
	for round := range uint64(testenv.Iterations(120, 3)) {
		u := &undoer{t: t, rnd: rand.New(rand.NewPCG(seed, round)), ks: newKeyspace(Options{Hash: goodHash, Poison: true}), now: now}
		if round%3 > 0 {
			u.ks.SetThresholds(Thresholds{
				HashEntries: 3, HashValue: 30, SetIntset: 3, SetEntries: 3, SetValue: 30, ZsetEntries: 3, ZsetValue: 30, ListSize: 3, StreamBytes: 300, StreamLength: 4,
			})
		}
		for i := range changes {
			for range u.rnd.IntN(30) {
				u.change()
			}
			before := u.all()
			u.undo, u.done = new(UndoLog), nil
			for range 1 + u.rnd.IntN(30) {
				u.change()
			}
			u.end(before)
			if i%audits > 0 {
				continue
			}
			if err := u.ks.audit(); err != nil {
				t.Fatalf("%v after undoing\n%s", err, strings.Join(u.done, "\n"))
			}
		}
		u.ks.Close()
	}
}

// end rolls back or discards the undo log, and checks the result.
func (u *undoer) end(before map[modelKey]string) {
	undo, discard := u.undo, u.rnd.IntN(5) == 0
	u.undo = nil
	if discard {
		before = u.all()
	}
	for _, slot := range undoSlots {
		u.ks.LockSlot(slot)
		if discard {
			undo.Discard(slot)
		} else {
			undo.Rollback(slot, u.now)
		}
		u.ks.UnlockSlot(slot)
	}
	if after := u.all(); !maps.Equal(before, after) {
		for k := range maps.All(after) {
			if before[k] != after[k] {
				u.t.Errorf("%+v\nis  %.2000s\nwas %.2000s", k, after[k], before[k])
			}
		}
		u.t.Fatalf("%d keys, %d before; discarded: %v\n%s", len(after), len(before), discard, strings.Join(u.done, "\n"))
	}
	if undo.Bytes() != 0 || len(undo.blocks)+len(undo.slots) > 0 || undo.index != nil && *undo.index != [Slots]uint16{} {
		u.t.Fatalf("%d bytes, %d blocks, %d slots of the undo log are left", undo.Bytes(), len(undo.blocks), len(undo.slots))
	}
}

// all returns a textual snapshot of every key.
func (u *undoer) all() map[modelKey]string {
	all := map[modelKey]string{}
	for _, slot := range undoSlots {
		for db := range 3 {
			u.ks.LockSlot(slot)
			u.ks.Walk(slot, db, 0, noLimit, 0, func(it Item) {
				what := fmt.Sprint(it.Type(), it.Encoding(), it.ExpireAt(), it.e.access(), " ")
				all[modelKey{slot, db, string(it.Key())}] = what + u.content(it)
			})
			u.ks.UnlockSlot(slot)
		}
	}
	return all
}

func (u *undoer) content(it Item) string {
	var words []string
	add := func(what ...any) { words = append(words, fmt.Sprint(what...)) }
	switch it.Type() {
	case TypeString:
		return string(it.Value())
	case TypeList:
		l := ListOf(it)
		l.Scan(0, l.Len(), func(e Element) bool { add(string(e.Append(nil))); return true })
		return strings.Join(words, ",")
	case TypeSet:
		m := MembersOf(it)
		m.Each(func(e Element) bool { add(string(e.Append(nil))); return true })
	case TypeZset:
		z := ScoresOf(it)
		for some := z.Range(0, z.Len(), false); ; {
			e, f, ok := some.Next()
			if !ok {
				return strings.Join(words, ",")
			}
			add(string(e.Append(nil)), f)
		}
	case TypeHash:
		h := it.Hash()
		h.EachExpiry(func(field, val Element, at int64) { add(string(field.Append(nil)), "=", string(val.Append(nil)), at) })
	case TypeStream:
		return streamContent(it.Object().(*Stream))
	}
	slices.Sort(words)
	return strings.Join(words, ",")
}

func streamContent(s *Stream) string {
	var b strings.Builder
	fmt.Fprint(&b, s.streamHead, s.Producers())
	for i := range s.Nodes() {
		id, p := s.Node(i)
		fmt.Fprintf(&b, " %v %x", id, []byte(p))
	}
	for _, g := range s.Groups() {
		fmt.Fprint(&b, "\n", g.Name, g.Last, g.Read, g.NackedIDs())
		for _, c := range g.Consumers() {
			fmt.Fprint(&b, " ", c.Name, c.Seen, c.Active, c.Pending())
		}
		for p, ok := g.NextPending(StreamID{}, nil); ok; p, ok = g.NextPending(StreamID{p.ID.Ms, p.ID.Seq + 1}, nil) {
			fmt.Fprint(&b, " ", p.ID, p.Time, p.Count, p.ConsumerName(), g.pending.get(&s.allocator, p.ID).serial)
		}
	}
	return b.String()
}

// change applies a random operation to a random key.
func (u *undoer) change() {
	u.now += u.rnd.Int64N(3000)
	types := []string{"string", "list", "list", "set", "zset", "hash", "stream"}
	key := types[u.rnd.IntN(len(types))] + fmt.Sprint(u.rnd.IntN(2))
	r := u.ks.Ref(undoSlots[u.rnd.IntN(len(undoSlots))], u.rnd.IntN(3), []byte(key))
	other := r
	other.DB = (r.DB + 1) % 3
	set := u.ks.SetOf(r.Slot)
	u.ks.Lock(set)
	defer u.ks.Unlock(set)
	if u.undo != nil {
		u.undo.Record(u.ks, r)
		u.undo.Record(u.ks, other)
		u.ks.SetUndoLog(set, u.undo)
		defer u.ks.SetUndoLog(set, nil)
	}
	it := u.ks.Lookup(r, u.now, Touch)
	say := func(what ...any) {
		u.done = append(u.done, fmt.Sprintf("%d/%d %s: %.200s", r.Slot, r.DB, key, fmt.Sprint(what...)))
	}
	switch n := u.rnd.IntN(60); {
	case n == 0:
		say("flush")
		u.ks.FlushSlotDB(r.Slot, r.DB)
	case n == 1:
		say("swap")
		u.ks.SwapSlot(r.Slot, r.DB, u.rnd.IntN(3))
	case n < 6 && it.Exists():
		say("expire")
		u.ks.SetExpire(r, it, []int64{0, u.now + u.rnd.Int64N(100_000)}[u.rnd.IntN(2)])
	case n < 8 && it.Exists():
		say("delete")
		u.ks.Delete(r, it)
	case n < 12 && it.Exists() && it.Object() != nil:
		say("move")
		at := it.ExpireAt()
		o := u.ks.TakeObject(r, it)
		u.ks.SetObject(other, u.ks.Lookup(other, u.now, 0), o, at, u.now)
	case n < 12 && it.Exists() && u.ks.RenameLong(r, it, other, u.ks.Lookup(other, u.now, Expired)):
		say("rename")
	default:
		say(u.changeValue(r, it))
	}
}

func (u *undoer) changeValue(r Ref, it Item) (what string) {
	switch key := string(r.Key()); key[:len(key)-1] {
	case "string":
		return u.changeString(r, it)
	case "list":
		return u.changeList(r, it)
	case "hash":
		return u.changeHash(r, it)
	case "stream":
		return u.changeStream(r, it)
	case "set":
		s := u.ks.OpenSet(r, it, u.now)
		for range 1 + u.rnd.IntN(20) {
			if m := fmt.Append(nil, u.rnd.IntN(60)); u.rnd.IntN(3) > 0 {
				s.Add(m)
			} else if s.Remove(m) && s.Len() == 0 {
				u.ks.Delete(r, s.Item())
				return "emptied"
			}
		}
		if n := s.Len(); n > 1 && u.rnd.IntN(3) == 0 {
			s.Pop(1+u.rnd.IntN(n-1), func(Element) {})
		}
		return "changed"
	}
	z := u.ks.OpenZset(r, it, u.now)
	for range 1 + u.rnd.IntN(20) {
		if m := fmt.Append(nil, "m", u.rnd.IntN(60)); u.rnd.IntN(3) > 0 {
			z.Add(m, float64(u.rnd.IntN(9)), 0)
		} else if z.Remove(m) && z.Len() == 0 {
			u.ks.Delete(r, z.Item())
			return "emptied"
		}
	}
	if n := z.Len(); n > 1 && u.rnd.IntN(3) == 0 {
		z.RemoveRange(1, u.rnd.IntN(n-1))
	}
	return "changed"
}

func (u *undoer) changeString(r Ref, it Item) string {
	n := u.rnd.IntN(100)
	if u.rnd.IntN(3) == 0 {
		n = 10_000 + u.rnd.IntN(80_000)
	}
	text := []byte(strings.Repeat(string(rune('a'+u.rnd.IntN(26))), n))
	if !it.Exists() || u.rnd.IntN(3) == 0 {
		u.ks.Set(r, it, text, 0, u.now)
		return fmt.Sprint("set to ", n, " bytes")
	}
	from, to := u.rnd.IntN(it.Len()+1), it.Len()
	if u.rnd.IntN(4) == 0 { // truncate, without RecordRange
		_, val := u.ks.Resize(r, it, max(from, 1), u.now)
		copy(val, text)
		return fmt.Sprint("cut to ", from)
	}
	if to = max(to, from+n); u.undo != nil && u.rnd.IntN(4) > 0 {
		u.undo.RecordRange(it, from, from+n)
	}
	_, val := u.ks.Resize(r, it, max(to, 1), u.now)
	copy(val[from:], text)
	return fmt.Sprint("from ", from, " on ", n, " bytes")
}

func (u *undoer) changeList(r Ref, it Item) string {
	l := u.ks.List(r, it, u.now)
	word := func() []byte {
		if u.rnd.IntN(1000) == 0 {
			return []byte(strings.Repeat("long", 5000))
		}
		return fmt.Append(nil, u.rnd.IntN(20))
	}
	n, left := l.Len(), u.rnd.IntN(2) == 0
	if n == 0 || u.rnd.IntN(3) == 0 {
		words := make([][]byte, 1+u.rnd.IntN(10))
		if u.rnd.IntN(6) == 0 {
			words = make([][]byte, 400)
		}
		for i := range words {
			words[i] = word()
		}
		l.Push(left, words...)
		return fmt.Sprint("push ", len(words), left)
	}
	var what string
	switch u.rnd.IntN(7) {
	case 0, 1:
		k := u.rnd.IntN(min(n, 5))
		l.Cut(left, k)
		what = fmt.Sprint("cut ", k, left)
	case 2:
		k := u.rnd.IntN(n)
		l.Cut(left, k)
		what = fmt.Sprint("cut ", k, left)
	case 3:
		k := u.rnd.IntN(n)
		l.Set(k, word())
		what = fmt.Sprint("set ", k)
	case 4:
		l.Insert(left, word(), word())
		what = "insert"
	case 5:
		p := listpack.New(nil)
		for range 1 + u.rnd.IntN(9) {
			p = p.Append(word())
		}
		l.Add(p)
		what = "add"
	default:
		count := u.rnd.IntN(7) - 3
		what = fmt.Sprint("remove ", count, ": ", l.Remove(count, word()))
	}
	if l.Len() == 0 {
		u.ks.Delete(r, l.Item())
	} else {
		l.Shrink()
	}
	return what
}

func (u *undoer) changeHash(r Ref, it Item) string {
	h := u.ks.Hash(r, it, u.now, false)
	h.ExpireFields()
	for range 1 + u.rnd.IntN(20) {
		field, at := fmt.Append(nil, "f", u.rnd.IntN(60)), int64(0)
		if u.rnd.IntN(4) == 0 {
			at = u.now + u.rnd.Int64N(20_000)
		}
		switch n := u.rnd.IntN(100); {
		case n < 50:
			h.Set(field, []byte(strings.Repeat("v", u.rnd.IntN(40))), at)
		case n == 50:
			h.Set(field, []byte(strings.Repeat("v", 20_000)), KeepExpiry)
		case n < 65 && h.Exists():
			h.SetExpiry(field, at)
		case h.Delete(field) && h.Stored() == 0:
			u.ks.Delete(r, h.Item())
			return "emptied"
		}
	}
	return "changed"
}

func (u *undoer) changeStream(r Ref, it Item) string {
	if !it.Exists() {
		s := u.ks.NewStream(r.Slot)
		it = u.ks.SetObject(r, it, s, 0, u.now)
		s.MarkAccounted()
	}
	s := it.Object().(*Stream)
	defer s.SyncUsage(r)
	id := StreamID{Ms: u.seq - min(u.seq, u.rnd.Uint64N(40))}
	name, consumer := fmt.Append(nil, "g", u.rnd.IntN(2)), fmt.Append(nil, "c", u.rnd.IntN(3))
	g := s.Group(name)
	if g == nil {
		s.AddGroup(name, id, ReadUnknown)
		return "new group"
	}
	switch u.rnd.IntN(12) {
	case 9:
		g.Nack(id, 3)
		g.ByIdleTime()
		return "nack"
	case 10:
		s.ConfigureIdmp(IdmpConfig{Seconds: 1, Size: 2 + u.rnd.Int64N(2)})
		return "configure"
	case 11:
		s.ExpireIIDs(consumer, int64(id.Ms)+s.idmp.Seconds*1000)
		return "expire IIDs"
	case 0, 1, 2, 3:
		for range 1 + u.rnd.IntN(9) {
			u.seq++
			s.RecordIID(consumer, fmt.Append(nil, u.rnd.IntN(5)), StreamID{Ms: u.seq})
			s.Append(StreamID{Ms: u.seq}, [][]byte{[]byte("f"), fmt.Append(nil, u.seq)}, nil)
		}
		return "append"
	case 4:
		s.Delete(id)
		return "delete"
	case 5:
		s.Trim(&Trim{MinID: u.rnd.IntN(2) == 0, ID: id, MaxLen: u.rnd.Int64N(30), Approx: u.rnd.IntN(2) == 0, Refs: RefPolicy(u.rnd.IntN(3))})
		return "trim"
	case 6:
		if u.rnd.IntN(5) == 0 {
			s.DeleteGroup(g)
			return "delete group"
		}
		g.Last, g.Read = id, 7
		return "set group"
	}
	c := g.Consumer(consumer)
	switch {
	case c == nil:
		g.AddConsumer(consumer, u.now)
		return "new consumer"
	case u.rnd.IntN(15) == 0:
		g.DeleteConsumer(c)
		return "delete consumer"
	}
	c.Seen, c.Active = u.now, u.now
	for range u.rnd.IntN(20) {
		if id.Ms++; u.rnd.IntN(3) == 0 {
			g.Ack(id)
		} else {
			g.Deliver(id, c, u.now, 1)
		}
	}
	return "deliver"
}
