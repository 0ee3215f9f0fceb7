package replication

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
)

// Keys are prefetched only if several effects arrive together.
func TestPrefetchKeys(t *testing.T) {
	c, p, r, _ := pair(t, 7, 300)
	r.ks.expected = nil
	p.run(7, 0, writeid.ID{}, "SET", "alone", "v")
	c.settle()
	if len(r.ks.expected) > 0 {
		t.Errorf("told of %q, which nothing came with", r.ks.expected)
	}
	p.run(7, 0, writeid.ID{Origin: 1, Number: 1, Low: 1}, "SET", "a", "v")
	p.run(300, 2, writeid.ID{}, "SET", strings.Repeat("b", 200), "v")
	p.run(7, 0, writeid.ID{}, "FLUSHALL")
	p.run(300, 3, writeid.ID{Origin: 1, Number: 2, Low: 1}, "RPUSH", "c", "1", "2")
	c.settle()
	if want := []string{"7 0 a", "300 2 " + strings.Repeat("b", 200), "300 3 c"}; !slices.Equal(r.ks.expected, want) {
		t.Errorf("told of %q, want %q", r.ks.expected, want)
	}
	c.equal(7, p, r)
	c.equal(300, p, r)
}

// The dedup record of a write without effects is replicated, and the reply waits for it.
func TestDedupRecordWithoutEffects(t *testing.T) {
	c, p, r, l := pair(t, 7)
	id := writeid.ID{Origin: 1, Number: 9, Low: 1}
	before := l.s.Last(7)
	p.ks.Lock(7)
	l.s.Append(7, AppendRecord(nil, 7, id, []byte(":0")))
	p.ks.Unlock(7)
	if l.s.Last(7) == before {
		t.Error("the reply does not wait for the replica")
	}
	c.settle()
	if reply, a := r.req.Lookup(id, 7); a != Applied || string(reply) != ":0" {
		t.Errorf("the replica remembers %q, %v", reply, a)
	}
	c.equal(7, p, r)
}
