package stats

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

// Cost is what a finished call has used. COMMANDLOG logs its sizes, and HOTKEYS charges it to the call's keys.
type Cost struct {
	Row     *command.Row
	Args    [][]byte // may be nil if Shown is set; then no key is charged
	Shown   [][]byte // the arguments as the logs show them; nil derives them from Args
	In, Out int      // bytes of the request and of the reply
	Took    time.Duration
}

// CostOf returns the cost of a call whose reply has out bytes.
func CostOf(row *command.Row, args [][]byte, out int, took time.Duration) *Cost {
	return &Cost{Row: row, Args: args, In: requestSize(args), Out: out, Took: took}
}

// requestSize returns the length of args in RESP.
func requestSize(args [][]byte) int {
	header := func(n int) int {
		size := len("$0\r\n")
		for ; n >= 10; n /= 10 {
			size++
		}
		return size
	}
	size := header(len(args))
	for _, arg := range args {
		size += header(len(arg)) + len(arg) + len("\r\n")
	}
	return size
}

// DetachedCost begins the cost of a call that outlives its arguments. The caller sets Out and Took.
func (s *CommandStats) DetachedCost(row *command.Row, args [][]byte) *Cost {
	c := &Cost{Row: row, Shown: s.SlowLogArgs(row, args), In: requestSize(args)}
	if s.profile.Load() != nil {
		c.Args = command.CloneArgs(args)
	}
	return c
}

// WantsCost returns false if RecordCost would ignore a call whose request and reply have size bytes together, not
// counting a value that is in place. It is on the hot path.
func (s *CommandStats) WantsCost(size int) bool {
	return s.slow.log.MayBeLarge(size) || s.profile.Load() != nil || s.slow.inPlaceValue != nil
}

// RecordCost records a finished request, after its duration. [CommandStats.TakeSlowClient] must follow.
func (s *CommandStats) RecordCost(c *Cost) {
	s.LogIfLarge(c)
	if p := s.profile.Load(); p != nil && !c.Row.IsTransaction() { // its commands have gone through ChargeKeys
		p.charge(c)
	}
}

// ChargeKeys is the part of RecordCost for HOTKEYS.
func (s *CommandStats) ChargeKeys(row *command.Row, args [][]byte, out int, took time.Duration) {
	if p := s.profile.Load(); p != nil {
		p.charge(CostOf(row, args, out, took))
	}
}

// LogIfLarge is the part of RecordCost for COMMANDLOG.
func (s *CommandStats) LogIfLarge(c *Cost) {
	set := s.slow.log.Settings()
	log := func(kind slowlog.Kind, size, threshold int64) {
		if size < threshold || set.MaxLen[kind] == 0 || s.unlogged(c.Row) || c.Row.Has(command.SkipSlowlog) {
			return
		}
		if c.Shown == nil {
			c.Shown = s.SlowLogArgs(c.Row, c.Args)
		}
		s.addEntry(kind, c.Shown, size)
	}
	log(slowlog.LargeRequest, int64(c.In), set.RequestBytes)
	log(slowlog.LargeReply, int64(c.Out), set.ReplyBytes)
}
