package client

import (
	"context"
	"crypto/rand"
	"crypto/sha1" // the server names scripts by it
	"encoding/hex"
	"errors"
	"strconv"
	"sync"
	"time"
)

// Write deduplication. A plain SET is unsafe to retry: the retry could undo another client's newer write, or a hung
// node could apply the first attempt long after later writes.
//
// So each write is a script that stores its sequence number in a dedup key, and does nothing if that key already holds
// the same or a higher number. The dedup key expires at the write's deadline, after which the write is rejected.

// clockSlack is the clock skew between nodes that a write's deadline allows for.
const clockSlack = 30 * time.Second

// tooLate is the error reply to a write whose deadline has passed.
const tooLate = "ERR the write arrived after its deadline: check that the node clocks are synchronized"

// Every script's KEYS are the key, its lock, its stale copy and the dedup key. ARGV starts with the sequence number and
// the deadline in Unix ms. If the dedup key expires immediately, the deadline has passed.
const dedupSource = `
local first = tonumber(redis.call('GET', KEYS[4]) or 0) < tonumber(ARGV[1])
if first then
  redis.call('SET', KEYS[4], ARGV[1], 'PXAT', ARGV[2])
  if redis.call('EXISTS', KEYS[4]) == 0 then
    return redis.error_reply('` + tooLate + `')
  end
end
`

// allowOOM is the header of scripts that free memory or need almost none.
const allowOOM = "#!lua flags=allow-oom\n"

var (
	// ARGV[3] is the value, and ARGV[4] its TTL in ms (0 = no expiry).
	setScript = newScript("set", dedupSource+`
if first then
  if ARGV[4] == '0' then redis.call('SET', KEYS[1], ARGV[3]) else redis.call('SET', KEYS[1], ARGV[3], 'PX', ARGV[4]) end
  redis.call('DEL', KEYS[2], KEYS[3])
end
return 1`)

	deleteScript = newScript("delete", allowOOM+dedupSource+`
if first then redis.call('DEL', KEYS[1], KEYS[2], KEYS[3]) end
return 1`)
)

type script struct {
	name, source, sha string
}

func newScript(name, source string) *script {
	sum := sha1.Sum([]byte(source))
	return &script{name, source, hex.EncodeToString(sum[:])}
}

// run runs s and drops the key from the local cache, because the server's invalidation may arrive after the reply.
func (c *Cache) run(ctx context.Context, s *script, n keyNames, args ...string) (Value, error) {
	index, seq := c.dedup.acquire(n.slot)
	defer c.dedup.release(n.slot, index)
	defer c.local.drop(n.key, n.stale)

	dedupKey := n.prefix + "done:" + c.dedup.clientID + ":" + strconv.Itoa(index)
	until := uptime() + c.opt.Patience + clockSlack
	deadline, withSource, askedTime := "", false, false
	var latest *muxConn
	r := &request{name: s.name, writes: s == setScript || s == deleteScript}
	r.build = func(l *muxConn) [][]string {
		if latest = l; deadline == "" {
			deadline = strconv.FormatInt(l.clockOffset.Load()+until.Milliseconds(), 10)
		}
		command := append([]string{"EVALSHA", s.sha, "4", n.key, n.lock, n.stale, dedupKey, strconv.FormatUint(seq, 10), deadline}, args...)
		if withSource {
			command[0], command[1] = "EVAL", s.source
		}
		return [][]string{command}
	}
	r.adjust = func(err error) bool {
		refused := (*ServerError)(nil)
		switch {
		case !errors.As(err, &refused):
			return false
		case refused.Code() == "NOSCRIPT" && !withSource:
			withSource = true
		case refused.Text == tooLate && !r.inDoubt && !askedTime:
			// clockOffset may be stale: uptime pauses while the machine is suspended
			latest.readClock(ctx)
			deadline, askedTime = "", true
		default:
			return false
		}
		return true
	}
	k, err := c.connFor(n.key).send(ctx, r)
	if err != nil {
		return Value{}, err
	}
	return k.replies[0], nil
}

// millis formats d in milliseconds, rounding up because 0 means no expiry.
func millis(d time.Duration) string {
	ms := d.Milliseconds()
	if d%time.Millisecond > 0 {
		ms++
	}
	return strconv.FormatInt(ms, 10)
}

// dedupPool reuses dedup keys, so that their number does not grow with the write rate. Each is identified by a slot and
// an index, and serves one write at a time, with increasing sequence numbers.
type dedupPool struct {
	clientID string // random; distinguishes this Cache's dedup keys

	mu    sync.Mutex // guards what follows
	seq   uint64
	slots map[uint16]dedupFreeList // free dedup key indexes of each slot with writes in flight
}

type dedupFreeList struct {
	made int
	free []int
}

func newDedupPool() *dedupPool {
	return &dedupPool{clientID: rand.Text()[:16], slots: map[uint16]dedupFreeList{}}
}

func (s *dedupPool) acquire(slot uint16) (index int, seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	row := s.slots[slot]
	if last := len(row.free) - 1; last >= 0 {
		index, row.free = row.free[last], row.free[:last]
	} else {
		index = row.made
		row.made++
	}
	s.slots[slot] = row
	s.seq++
	return index, s.seq
}

func (s *dedupPool) release(slot uint16, index int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	row := s.slots[slot]
	if row.free = append(row.free, index); len(row.free) == row.made {
		delete(s.slots, slot)
	} else {
		s.slots[slot] = row
	}
}
