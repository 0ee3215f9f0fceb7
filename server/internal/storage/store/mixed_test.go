package store

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// mixed runs random operations on all types in one shard, so that values reuse each other's blocks and handles.
type mixed struct {
	t     *testing.T
	rnd   *rand.Rand
	ks    *Keyspace
	want  map[modelKey]*mixedValue
	steps int
	last  string // recent steps, for failure messages
}

// mixedValue is what a key should hold.
type mixedValue struct {
	typ     Type
	text    []byte            // of a string
	members map[string]string // set members, hash values by field, scores by member, or stream entries by ID
	list    []string
	at      int64
}

const (
	mixedShard = 3
	mixedLater = 1 << 40 // ms after now: nothing expires during a run
	mixedLarge = 4000    // members that one step may add
	mixedSteps = 700     // per round
)

func (m *mixed) fail(format string, args ...any) {
	m.t.Helper()
	m.t.Fatalf("step %d: %s; before it: %s", m.steps, fmt.Sprintf(format, args...), m.last)
}

func (m *mixed) key() modelKey {
	i := m.rnd.IntN(40)
	name := fmt.Sprintf("key:%d", i)
	if long := []int{300, 5000, 16370, 20_000}; i < len(long) {
		name += string(bytes.Repeat([]byte("k"), long[i]))
	}
	return modelKey{slot: uint16(mixedShard + Shards*m.rnd.IntN(3)), db: m.rnd.IntN(2), key: name}
}

// text returns a random value: usually short, sometimes at an encoding boundary.
func (m *mixed) text() string {
	n := m.rnd.IntN(12)
	switch m.rnd.IntN(60) {
	case 0:
		lengths := []int{0, 1, 64, 255, 256, 4095, 4096, 8190, 16_300 + m.rnd.IntN(120), maxBlock, maxBlock + 1, 40_000, 140_000}
		n = lengths[m.rnd.IntN(len(lengths))]
	case 1, 2, 3:
		n = m.rnd.IntN(300)
	case 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14:
		return strconv.FormatInt(m.rnd.Int64()>>m.rnd.IntN(64), 10)
	}
	return string(bytes.Repeat([]byte{byte('a' + m.rnd.IntN(26))}, n))
}

func (m *mixed) member() string {
	if m.rnd.IntN(200) == 0 {
		return m.text()
	}
	i := m.rnd.IntN(mixedLarge)
	if i%3 == 0 {
		return strconv.Itoa(i)
	}
	return fmt.Sprintf("member:%d", i)
}

// many is how many members a step changes.
func (m *mixed) many() int {
	switch m.rnd.IntN(20) {
	case 0:
		return 1 + m.rnd.IntN(300)
	case 1:
		return 1 + m.rnd.IntN(mixedLarge)
	}
	return 1
}

func (m *mixed) find(k modelKey) (Ref, Item) {
	r := m.ks.Ref(k.slot, k.db, []byte(k.key))
	it := m.ks.Lookup(r, now, Touch)
	if v := m.want[k]; it.Exists() != (v != nil) {
		m.fail("%.20s in %d/%d is there: %v, wanted %+v", k.key, k.slot, k.db, it.Exists(), v)
	}
	return r, it
}

// step changes one key.
func (m *mixed) step() {
	m.steps++
	k := m.key()
	r, it := m.find(k)
	v := m.want[k]
	switch {
	case v == nil:
		types := []Type{TypeString, TypeList, TypeSet, TypeZset, TypeHash, TypeStream}
		v = &mixedValue{typ: types[m.rnd.IntN(len(types))], members: map[string]string{}}
		m.want[k] = v
	case m.rnd.IntN(25) == 0:
		m.ks.Delete(r, it)
		delete(m.want, k)
		m.trace("delete", k, v)
		return
	case m.rnd.IntN(25) == 0:
		m.rename(k, r, it)
		return
	}
	m.trace("change", k, v)
	it = m.change(r, it, v)
	if m.rnd.IntN(5) == 0 {
		v.at = int64(m.rnd.IntN(2)) * (now + mixedLater + m.rnd.Int64N(1000))
		it = m.ks.SetExpire(r, it, v.at)
	}
	if m.rnd.IntN(20) == 0 {
		m.check(k, it, v)
	}
}

func (m *mixed) trace(what string, k modelKey, v *mixedValue) {
	m.last = fmt.Sprintf("%s %v %.10s in %d/%d, %.200s", what, v.typ, k.key, k.slot, k.db, m.last)
}

func (m *mixed) rename(from modelKey, r Ref, it Item) {
	to := m.key()
	if to == from {
		return
	}
	v := m.want[from]
	m.trace("rename", from, v)
	rt, old := m.find(to)
	switch {
	case it.Object() != nil:
		if old.Exists() {
			m.ks.Delete(rt, old)
		}
		at, o := it.ExpireAt(), m.ks.TakeObject(r, it)
		m.ks.SetObject(rt, Item{}, o, at, now)
	case v.typ == TypeString:
		m.ks.SetAs(rt, old, it.Value(), it.Encoding(), it.ExpireAt(), now)
		m.ks.Delete(r, it)
	default:
		m.ks.SetPacked(rt, old, it.Type(), it.Encoding(), it.Value(), it.ExpireAt(), now)
		m.ks.Delete(r, it)
	}
	m.want[to] = v
	delete(m.want, from)
}

func (m *mixed) change(r Ref, it Item, v *mixedValue) Item {
	switch v.typ {
	case TypeString:
		return m.changeString(r, it, v)
	case TypeList:
		return m.changeList(r, it, v)
	case TypeStream:
		return m.changeStream(r, it, v)
	default:
		return m.changeMembers(r, it, v)
	}
}

func (m *mixed) changeString(r Ref, it Item, v *mixedValue) Item {
	if !it.Exists() || m.rnd.IntN(2) == 0 {
		v.text, v.at = []byte(m.text()), 0
		return m.ks.Set(r, it, v.text, 0, now)
	}
	n := len(v.text) + m.rnd.IntN(100)
	if m.rnd.IntN(2) == 0 {
		n = len(m.text())
	}
	it, got := m.ks.Resize(r, it, n, now)
	v.text = append(v.text, make([]byte, max(0, n-len(v.text)))...)[:n]
	if !bytes.Equal(got, v.text) {
		m.fail("a string is not what it was after a change of its length to %d", n)
	}
	return it
}

// changeMembers adds members to a set, a hash or a sorted set, or removes some, but never the last.
func (m *mixed) changeMembers(r Ref, it Item, v *mixedValue) Item {
	add, remove, item := m.members(r, it, v.typ)
	removes := m.rnd.IntN(2) == 0 && len(v.members) > 0
	for range m.many() {
		e := m.member()
		_, there := v.members[e]
		switch {
		case !removes:
			val := ""
			switch v.typ {
			case TypeHash:
				val = m.text()
			case TypeZset:
				val = strconv.Itoa(m.rnd.IntN(50))
			}
			if add(e, val) == there {
				m.fail("%.20q was added: %v", e, !there)
			}
			v.members[e] = val
		case len(v.members) > 1:
			if remove([]byte(e)) != there {
				m.fail("%.20q was there: %v", e, !there)
			}
			delete(v.members, e)
		}
	}
	return item()
}

// members returns functions that change a set, hash or sorted set.
func (m *mixed) members(r Ref, it Item, typ Type) (add func(e, val string) bool, remove func([]byte) bool, item func() Item) {
	switch typ {
	case TypeSet:
		s := m.ks.OpenSet(r, it, now)
		return func(e, _ string) bool { return s.Add([]byte(e)) }, s.Remove, s.Item
	case TypeHash:
		h := m.ks.Hash(r, it, now, false)
		return func(e, val string) bool {
			at := int64(0)
			if m.rnd.IntN(4) == 0 {
				at = now + mixedLater + m.rnd.Int64N(1000)
			}
			return h.Set([]byte(e), []byte(val), at)
		}, h.Delete, h.Item
	default:
		z := m.ks.OpenZset(r, it, now)
		return func(e, val string) bool {
			f, _ := strconv.ParseFloat(val, 64)
			_, did := z.Add([]byte(e), f, 0)
			return did == AddNew
		}, z.Remove, z.Item
	}
}

func (m *mixed) changeList(r Ref, it Item, v *mixedValue) Item {
	l := m.ks.List(r, it, now)
	for range m.many() {
		e, n := m.text(), len(v.list)
		switch what := m.rnd.IntN(8); {
		case n > 2 && what == 0:
			i := m.rnd.IntN(n)
			l.Set(i, []byte(e))
			v.list[i] = e
		case n > 2 && what == 1:
			cut := 1 + m.rnd.IntN(1+n/4)
			l.Cut(true, cut)
			v.list = slices.Clone(v.list[cut:])
		case n > 2 && what == 2:
			cut := 1 + m.rnd.IntN(1+n/4)
			l.Cut(false, cut)
			v.list = v.list[:n-cut]
		case what%2 == 0:
			l.Push(true, []byte(e))
			v.list = slices.Insert(v.list, 0, e)
		default:
			l.Push(false, []byte(e))
			v.list = append(v.list, e)
		}
	}
	l.Shrink()
	return l.Item()
}

func (m *mixed) changeStream(r Ref, it Item, v *mixedValue) Item {
	var s *Stream
	if it.Exists() {
		s = it.Object().(*Stream)
	} else {
		s = m.ks.NewStream(r.Slot)
	}
	removes := m.rnd.IntN(2) == 0
	for range m.many() {
		if removes && len(v.members) > 1 {
			id := s.FirstID()
			if m.rnd.IntN(2) == 0 {
				id, _ = s.LastEntry()
			}
			if !s.Delete(id) {
				m.fail("entry %v is not there", id)
			}
			delete(v.members, id.String())
			continue
		}
		id, text := StreamID{s.LastID().Ms + 1 + m.rnd.Uint64N(300), 1}, m.text()
		s.Append(id, [][]byte{[]byte("field"), []byte(text)}, nil)
		v.members[id.String()] = text
	}
	if it.Exists() {
		s.SyncUsage(r)
		return it
	}
	it = m.ks.SetObject(r, it, s, 0, now)
	s.MarkAccounted()
	return it
}

// check compares a key with what it should hold.
func (m *mixed) check(k modelKey, it Item, v *mixedValue) {
	if it.Type() != v.typ || string(it.Key()) != k.key || it.ExpireAt() != v.at {
		m.fail("%.10q is %v %.10q, and expires at %d; wanted %v, %d", k.key, it.Type(), it.Key(), it.ExpireAt(), v.typ, v.at)
	}
	got, n := map[string]string{}, 0
	put := func(e, val string) { got[e] = val; n++ }
	text := func(e Element) string { return string(e.Append(nil)) }
	switch v.typ {
	case TypeString:
		if !bytes.Equal(it.Value(), v.text) {
			m.fail("the string %.10q differs", k.key)
		}
	case TypeList:
		l := ListOf(it)
		list := make([]string, 0, l.Len())
		l.Scan(0, l.Len(), func(e Element) bool { list = append(list, text(e)); return true })
		if !slices.Equal(list, v.list) {
			m.fail("the list %.10q differs", k.key)
		}
	case TypeSet:
		s := MembersOf(it)
		s.Each(func(e Element) bool { put(text(e), ""); return true })
	case TypeHash:
		h := m.ks.Hash(m.ks.Ref(k.slot, k.db, []byte(k.key)), it, now, false)
		h.Each(func(f, e Element) { put(text(f), text(e)) })
	case TypeZset:
		s := ScoresOf(it)
		for z := s.Range(0, s.Len(), false); ; {
			e, f, ok := z.Next()
			if !ok {
				break
			}
			put(text(e), strconv.Itoa(int(f)))
		}
	case TypeStream:
		for x := it.Object().(*Stream).Iter(StreamID{}, MaxStreamID, false); x.Next(); {
			_, val := x.Pair()
			put(x.ID().String(), text(val))
		}
	}
	if n != len(got) || !maps.Equal(got, v.members) {
		m.fail("the %v %.10q has %d members, wanted %d", v.typ, k.key, n, len(v.members))
	}
}

// background runs a little maintenance, and occasionally flushes or swaps a slot.
func (m *mixed) background() {
	switch m.rnd.IntN(24) {
	case 0, 1, 2, 3, 4, 5, 6, 7:
		for range m.rnd.IntN(6) {
			m.ks.maintain(mixedShard)
		}
	case 8, 9:
		forceCompaction(m.ks)
	case 10:
		m.ks.large.purge()
	case 11:
		if k := m.key(); m.rnd.IntN(20) == 0 {
			m.ks.FlushSlotDB(k.slot, k.db)
			maps.DeleteFunc(m.want, func(o modelKey, _ *mixedValue) bool { return o.slot == k.slot && o.db == k.db })
			m.last = "flush, " + m.last
		}
	case 12:
		if slot := m.key().slot; m.rnd.IntN(5) == 0 {
			m.ks.SwapSlot(slot, 0, 1)
			swapped := map[modelKey]*mixedValue{}
			for k, v := range m.want {
				if k.slot == slot {
					k.db = 1 - k.db
				}
				swapped[k] = v
			}
			m.want = swapped
			m.last = "swap, " + m.last
		}
	}
}

// TestMixedTypes checks that values of all types in one shard survive their neighbours' changes and compaction.
func TestMixedTypes(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	m := &mixed{t: t, want: map[modelKey]*mixedValue{}}
	m.rnd = rand.New(rand.NewPCG(testenv.Seed(t), 17))
	m.ks = newKeyspace(Options{Hash: goodHash, Poison: true})
	defer m.ks.Close()
	for range testenv.Iterations(48, 6) {
		for range mixedSteps {
			m.step()
			m.background()
		}
		for k, v := range m.want {
			_, it := m.find(k)
			m.check(k, it, v)
		}
		for m.ks.release(&m.ks.shards[mixedShard]) { // audit cannot handle partly freed streams
		}
		if err := m.ks.audit(); err != nil {
			m.fail("%v", err)
		}
	}
}
