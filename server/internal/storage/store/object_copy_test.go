package store

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestCopyObject checks that a copy is independent, and has the same content and encoding and about the same size.
func TestCopyObject(t *testing.T) {
	const expiring = now + 1000
	fill := map[string]func(ks *Keyspace, r Ref, i int){
		"hash": func(ks *Keyspace, r Ref, i int) {
			h := ks.Hash(r, ks.Lookup(r, now, 0), now, true)
			h.Set(fmt.Append(nil, "field", i), fmt.Append(nil, "value", i), int64(i%3)*expiring)
		},
		"set": func(ks *Keyspace, r Ref, i int) {
			s := ks.OpenSet(r, ks.Lookup(r, now, 0), now)
			s.Add(fmt.Append(nil, "member", i))
		},
		"zset": func(ks *Keyspace, r Ref, i int) {
			z := ks.OpenZset(r, ks.Lookup(r, now, 0), now)
			z.Add(fmt.Append(nil, "member", i), float64(i%100), 0)
		},
		"list": func(ks *Keyspace, r Ref, i int) {
			l := ks.List(r, ks.Lookup(r, now, 0), now)
			l.Push(false, fmt.Append(nil, "element", i))
		},
	}
	contents := func(it Item) (all []string) {
		add := func(e Element, more any) { all = append(all, fmt.Sprint(string(e.Append(nil)), " ", more)) }
		switch it.Type() {
		case TypeHash:
			h := it.Hash()
			h.EachExpiry(func(field, val Element, at int64) { add(field, fmt.Sprint(string(val.Str), " ", at)) })
			slices.Sort(all)
		case TypeSet:
			m := MembersOf(it)
			m.Each(func(e Element) bool { add(e, ""); return true })
			slices.Sort(all)
		case TypeZset:
			s := ScoresOf(it)
			members := s.Range(0, s.Len(), false)
			for e, f, ok := members.Next(); ok; e, f, ok = members.Next() {
				add(e, f)
			}
		default:
			l := ListOf(it)
			l.Scan(0, l.Len(), func(e Element) bool { add(e, ""); return true })
		}
		return all
	}
	for name, add := range fill {
		for _, n := range []int{3, 400, 5000} {
			t.Run(fmt.Sprint(name, n), func(t *testing.T) {
				ks := newKeyspace(Options{Hash: goodHash, Poison: true})
				defer ks.Close()
				ks.SetThresholds(Thresholds{ListSize: 2}) // forces the large forms
				from, to := ks.Ref(7, 0, []byte("from")), ks.Ref(70, 1, []byte("to"))
				locks := ks.SetOf(from.Slot) | ks.SetOf(to.Slot)
				ks.Lock(locks)
				for i := range n {
					add(ks, from, i)
				}
				it := ks.Lookup(from, now, 0)
				want, size, enc := contents(it), it.Object().Size(), it.Encoding()
				obj, ok := ks.CopyObject(it, to.Slot)
				if !ok {
					t.Error("there is no copy")
				}
				if obj.Size() > size*5/4+4096 {
					t.Errorf("the copy takes %d bytes, the collection %d", obj.Size(), size)
				}
				copied := ks.SetObject(to, ks.Lookup(to, now, 0), obj, expiring, now)
				ks.Delete(from, ks.Lookup(from, now, 0))
				if copied.Encoding() != enc || copied.ExpireAt() != expiring {
					t.Errorf("the copy is a %v that expires at %d", copied.Encoding(), copied.ExpireAt())
				}
				if diff := cmp.Diff(want, contents(copied)); diff != "" {
					t.Errorf("the copy differs:\n%.1000s", diff)
				}
				add(ks, to, n)
				if got := len(contents(ks.Lookup(to, now, 0))); got != n+1 {
					t.Errorf("the copy has %d elements after one more has come, want %d", got, n+1)
				}
				ks.Unlock(locks)
				if err := ks.audit(); err != nil {
					t.Error(err)
				}
			})
		}
	}
}
