package session

import (
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/bufpool"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Short replies are stored in the ring itself, and must survive its growth, the reuse of entries and later appends.
func TestRingKeepsReplies(t *testing.T) {
	var q replyRing
	var pool bufpool.Pool
	random, want := testenv.Rand(t), map[uint32]string{}
	for i := range 10_000 {
		switch op := random.IntN(20); {
		case op < 3 || q.empty():
			q.push()
		case op < 5:
			p := q.at(q.head)
			if string(p.buf) != want[q.head] {
				t.Fatalf("reply %d is %q, want %q", q.head, p.buf, want[q.head])
			}
			pool.Put(p.buf)
			*p = pendingReply{}
			q.head++
		default:
			pos, reply := q.head+uint32(random.IntN(q.len())), strconv.Itoa(i)
			q.at(pos).append(&pool, []byte(reply))
			want[pos] += reply
		}
	}
}
