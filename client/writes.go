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

// Writes that may be sent again.
//
// A plain SET is not safe to repeat. The first try may have been done, and the second would undo what somebody else has
// written since. Or the first try lies in a node that hangs, and is done when that node wakes up, long after later writes.
//
// So each write is a script that leaves a receipt: a key with the number of the write. A try that finds its own number
// there, or a higher one, changes nothing. Each write also has a deadline, after which it is refused. Its receipt
// expires at that moment.

// clockSlack is by how much the clocks of the nodes may differ before a write is refused too early.
const clockSlack = 30 * time.Second

// tooLate is the error reply to a write whose deadline has passed.
const tooLate = "ERR the write has come after its deadline; the clocks of the nodes may differ"

// The KEYS of each script are the key, its lock, its stale copy and the receipt. ARGV begins with the number of the
// write and its deadline in unix ms. A receipt that is gone as soon as it is written shows that the deadline has passed.
const receiptSource = `
local first = tonumber(redis.call('GET', KEYS[4]) or 0) < tonumber(ARGV[1])
if first then
  redis.call('SET', KEYS[4], ARGV[1], 'PXAT', ARGV[2])
  if redis.call('EXISTS', KEYS[4]) == 0 then
    return redis.error_reply('` + tooLate + `')
  end
end
`

// evenIfFull begins a script that frees memory, or takes next to none.
const evenIfFull = "#!lua flags=allow-oom\n"

var (
	// ARGV goes on with the value and its time to live.
	setScript = newScript("set", receiptSource+`
if first then
  if ARGV[4] == '0' then redis.call('SET', KEYS[1], ARGV[3]) else redis.call('SET', KEYS[1], ARGV[3], 'PX', ARGV[4]) end
  redis.call('DEL', KEYS[2], KEYS[3])
end
return 1`)

	deleteScript = newScript("delete", evenIfFull+receiptSource+`
if first then redis.call('DEL', KEYS[1], KEYS[2], KEYS[3]) end
return 1`)
)

// script is a Lua script about one key.
type script struct {
	name, source, sum string
}

func newScript(name, source string) *script {
	sum := sha1.Sum([]byte(source))
	return &script{name, source, hex.EncodeToString(sum[:])}
}

// run runs a script, and forgets what this process has kept of the key. The cluster's word of the change may come later
// than the reply, and the caller must not read an older value meanwhile.
func (c *Cache) run(ctx context.Context, s *script, n names, args ...string) (Value, error) {
	seat, number := c.seats.take(n.slot)
	defer c.seats.leave(n.slot, seat)
	defer c.local.drop(n.key, n.stale)

	receipt := n.prefix + "done:" + c.seats.owner + ":" + strconv.Itoa(seat)
	until := uptime() + c.opt.Patience + clockSlack
	deadline, withSource, askedTime := "", false, false
	var latest *line
	r := &request{name: s.name, writes: s == setScript || s == deleteScript}
	r.build = func(l *line) [][]string {
		if latest = l; deadline == "" {
			deadline = strconv.FormatInt(l.offset.Load()+until.Milliseconds(), 10)
		}
		command := append([]string{"EVALSHA", s.sum, "4", n.key, n.lock, n.stale, receipt, strconv.FormatUint(number, 10), deadline}, args...)
		if withSource {
			command[0], command[1] = "EVAL", s.source
		}
		return [][]string{command}
	}
	r.mend = func(err error) bool {
		refused := (*ServerError)(nil)
		switch {
		case !errors.As(err, &refused):
			return false
		case refused.Code() == "NOSCRIPT" && !withSource:
			withSource = true
		case refused.Text == tooLate && !r.unsure && !askedTime: // uptime stands still while the machine sleeps
			latest.readClock(ctx)
			deadline, askedTime = "", true
		default:
			return false
		}
		return true
	}
	k, err := c.laneOf(n.key).send(ctx, r)
	if err != nil {
		return Value{}, err
	}
	return k.replies[0], nil
}

// millis writes a time in ms. It rounds up, because 0 means that a key never expires.
func millis(d time.Duration) string {
	ms := d.Milliseconds()
	if d%time.Millisecond > 0 {
		ms++
	}
	return strconv.FormatInt(ms, 10)
}

// seats lets writes share receipts, so that their number does not grow with the rate of writes. A seat is one receipt
// in one slot. It has one write at a time, and each has a higher number than the one before.
type seats struct {
	owner string // it tells the receipts of this Cache from those of others

	mu     sync.Mutex // guards what follows
	number uint64
	slots  map[uint16]seatRow // those with writes under way
}

type seatRow struct {
	made int
	free []int
}

func newSeats() *seats {
	return &seats{owner: rand.Text()[:16], slots: map[uint16]seatRow{}}
}

func (s *seats) take(slot uint16) (seat int, number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	row := s.slots[slot]
	if last := len(row.free) - 1; last >= 0 {
		seat, row.free = row.free[last], row.free[:last]
	} else {
		seat = row.made
		row.made++
	}
	s.slots[slot] = row
	s.number++
	return seat, s.number
}

func (s *seats) leave(slot uint16, seat int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	row := s.slots[slot]
	if row.free = append(row.free, seat); len(row.free) == row.made {
		delete(s.slots, slot)
	} else {
		s.slots[slot] = row
	}
}
