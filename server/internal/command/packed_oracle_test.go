package command

import (
	"bytes"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// packedOracleMax limits a collection in these tests, in bytes.
const packedOracleMax = 1 << 22

// packedPair mirrors a listpack in a key on redis-server. The same edits must produce the same bytes in both.
type packedPair struct {
	t     *testing.T
	redis *redisoracle.Conn
	rnd   *rand.Rand
	p     store.Packed
}

func newPackedPair(t *testing.T) *packedPair {
	redis, err := redisoracle.Dial(redisoracle.StartRedis(t,
		"--hash-max-listpack-value", "10000", "--list-max-listpack-size", "-5", "--sanitize-dump-payload", "yes"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(redis.Close)
	seed := testenv.Seed(t)
	return &packedPair{t: t, redis: redis, rnd: rand.New(rand.NewPCG(seed, 0)), p: store.NewPacked(nil)}
}

// do runs a command on redis-server, and fails the test on an error reply.
func (pp *packedPair) do(args ...string) []byte {
	pp.t.Helper()
	raw := make([][]byte, len(args))
	for i, a := range args {
		raw[i] = []byte(a)
	}
	reply, err := pp.redis.Do(raw...)
	if err != nil || reply[0] == '-' {
		pp.t.Fatalf("%.100q: %.100q, %v", args, reply, err)
	}
	return reply
}

// listpack extracts the listpack from the key's DUMP payload.
func (pp *packedPair) listpack(key string) []byte {
	pp.t.Helper()
	reply := pp.do("DUMP", key)
	head := bytes.IndexByte(reply, '\n') + 1
	r, err := rdb.Open(reply[head:len(reply)-2], packedOracleMax)
	if err != nil {
		pp.t.Fatal(err)
	}
	switch typ, _ := r.Type(); typ {
	case rdb.TypeHashListpack:
	case rdb.TypeListQuicklist2:
		nodes, err := r.Length()
		kind, err2 := r.Length()
		const nodePacked = 2
		if nodes != 1 || kind != nodePacked || err != nil || err2 != nil {
			pp.t.Fatalf("%d nodes, the first of kind %d: %v, %v", nodes, kind, err, err2)
		}
	default:
		pp.t.Fatalf("a payload of type %d", typ)
	}
	b, err := r.String(nil)
	if err != nil || r.Remaining() != 0 {
		pp.t.Fatalf("%v, %d bytes left", err, r.Remaining())
	}
	return b
}

// compare requires both listpacks to be identical and valid.
func (pp *packedPair) compare(key string, did []string) {
	pp.t.Helper()
	theirs := pp.listpack(key)
	if _, err := store.Check(theirs, pp.p.Len()); err != nil || !bytes.Equal(theirs, pp.p) {
		pp.t.Fatalf("after %.100q: %v\n% .200x here\n% .200x there", did, err, []byte(pp.p), theirs)
	}
}

// text returns a random string near an encoding boundary.
func (pp *packedPair) text() string {
	switch pp.rnd.IntN(3) {
	case 0:
		return strconv.FormatInt(int64(pp.rnd.Uint64())>>pp.rnd.IntN(64), 10)
	case 1:
		near := []int{0, 62, 124, 4094}[pp.rnd.IntN(4)]
		return strings.Repeat(string(rune('a'+pp.rnd.IntN(3))), near+pp.rnd.IntN(4))
	}
	return []string{"-0", "00", "\xff", "9223372036854775808", "1", "2"}[pp.rnd.IntN(6)]
}

// element returns the index, position and text of a random element. The listpack must not be empty.
func (pp *packedPair) element() (int, store.Pos, string) {
	i := pp.rnd.IntN(pp.p.Len())
	pos, _ := pp.p.Seek(i)
	return i, pos, string(pp.p.At(pos).Append(nil))
}

// Compares elements at the boundaries of encodings and backlen sizes with Redis.
func TestPackedBordersOnRedis(t *testing.T) {
	pp := newPackedPair(t)
	var all []string
	for _, n := range []int{0, 63, 64, 125, 126, 4095, 4096, 16377, 16378, 16379, 1<<21 - 7, 1<<21 - 6, 1<<21 - 5} {
		all = append(all, strings.Repeat("x", n))
	}
	for _, bits := range []int{0, 7, 12, 15, 23, 31, 63} {
		border := uint64(1) << bits
		for _, n := range []uint64{border - 1, border, border + 1} {
			all = append(all, strconv.FormatUint(n, 10), "-"+strconv.FormatUint(n, 10))
		}
	}
	for i, s := range all {
		pp.p = store.NewPacked(pp.p).Append([]byte(s))
		did := []string{"RPUSH", "border" + strconv.Itoa(i), s}
		pp.do(did...)
		pp.compare(did[1], did)
	}
}

// Applies the same random edits to a list here and on Redis.
func TestPackedListOnRedis(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	pp := newPackedPair(t)
	for range 1500 {
		var did []string
		s := pp.text()
		op := pp.rnd.IntN(6)
		switch n := pp.p.Len(); {
		case n < 2 || op == 0:
			did = []string{"RPUSH", "list", s}
			pp.p = pp.p.Append([]byte(s))
		case n > 12:
			did = []string{"LPOP", "list", strconv.Itoa(n / 2)}
			pp.p = pp.p.Delete(pp.p.First(), n/2)
		case op == 1:
			did = []string{"LPUSH", "list", s}
			pp.p = pp.p.Insert(pp.p.First(), true, []byte(s))
		case op == 2:
			i, pos, _ := pp.element()
			did = []string{"LSET", "list", strconv.Itoa(i - pp.rnd.IntN(2)*n), s}
			pp.p, _ = pp.p.Replace(pos, []byte(s))
		case op == 3:
			_, _, pivot := pp.element()
			pos, _ := pp.p.Find(pp.p.First(), 0, []byte(pivot))
			where := []string{"AFTER", "BEFORE"}[pp.rnd.IntN(2)]
			did = []string{"LINSERT", "list", where, pivot, s}
			pp.p = pp.p.Insert(pos, where == "BEFORE", []byte(s))
		case op == 4:
			_, _, s = pp.element()
			pos, _ := pp.p.Find(pp.p.First(), 0, []byte(s))
			did = []string{"LREM", "list", "1", s}
			pp.p = pp.p.Delete(pos, 1)
		default:
			did = []string{"RPOP", "list"}
			pp.p = pp.p.Delete(pp.p.Last(), 1)
		}
		pp.do(did...)
		pp.compare("list", did)
	}
}

// Applies the same random edits to a hash here and on Redis, which must also be able to restore our listpack.
func TestPackedHashOnRedis(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	pp := newPackedPair(t)
	for i := range 1500 {
		field, value := pp.text(), pp.text()
		pos, ok := pp.p.Find(pp.p.First(), 1, []byte(field))
		did := []string{"HSET", "hash", field, value}
		switch {
		case !ok:
			pp.p = pp.p.Append([]byte(field)).Append([]byte(value))
		case pp.rnd.IntN(3) > 0 || pp.p.Len() == 2:
			pos, _ = pp.p.Next(pos)
			pp.p, _ = pp.p.Replace(pos, []byte(value))
		default:
			did = []string{"HDEL", "hash", field}
			pp.p = pp.p.Delete(pos, 2)
		}
		pp.do(did...)
		if pp.p.Len() > 30 {
			did = []string{"HDEL", "hash", string(pp.p.At(pp.p.First()).Append(nil))}
			pp.p = pp.p.Delete(pp.p.First(), 2)
			pp.do(did...)
		}
		pp.compare("hash", did)
		if i%50 == 0 {
			payload := rdb.AppendString(rdb.AppendType(nil, rdb.TypeHashListpack), pp.p)
			pp.do("RESTORE", "copy", "0", string(rdb.AppendFooter(payload, 0)), "REPLACE")
			pp.compare("copy", did)
			if a, b := pp.do("HGETALL", "hash"), pp.do("HGETALL", "copy"); !bytes.Equal(a, b) {
				t.Fatalf("restored:\n%.200q, want\n%.200q", b, a)
			}
		}
	}
}
