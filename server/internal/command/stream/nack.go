package stream

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

const (
	errNackMode     = "ERR mode must be SILENT, FAIL, or FATAL"
	errNackNoIDs    = "ERR syntax error, expected IDS keyword"
	errNackNumIDs   = "ERR numids must be a positive integer"
	errNackMismatch = "ERR number of IDs doesn't match numids"
	errNackCount    = "ERR Invalid RETRYCOUNT value, must be >= 0"
)

type nackArgs struct {
	ids   []store.StreamID
	count int64 // the new delivery count, or -1 to keep the old one
	less  int64 // is subtracted from a count that is kept
	force bool
}

func parseNackArgs(c *command.Ctx) (o nackArgs, ok bool) {
	switch mode := c.Args[3]; {
	case command.IsWord(mode, "silent"):
		o.count, o.less = -1, 1
	case command.IsWord(mode, "fail"):
		o.count = -1
	case command.IsWord(mode, "fatal"):
		o.count = math.MaxInt64
	default:
		c.Out.Error(errNackMode)
		return o, false
	}
	var texts [][]byte
	for i := 4; i < len(c.Args); i++ {
		switch arg, more := c.Args[i], i+1 < len(c.Args); {
		case command.IsWord(arg, "ids") && more:
			mismatch := errNackMismatch
			if n, _ := store.ParseInt(c.Args[i+1]); n > math.MaxInt32 {
				mismatch = errNackNumIDs
			}
			if texts = countedIDs(c, i+1, errNackNumIDs, mismatch); texts == nil {
				return o, false
			}
			i += 1 + len(texts)
		case command.IsWord(arg, "force"):
			o.force = true
		case command.IsWord(arg, "retrycount") && more:
			i++
			if o.count, ok = command.IntWithin(c, i, math.MaxInt64, errNackCount); !ok {
				return o, false
			}
		default:
			c.Out.Error("ERR Unrecognized XNACK option '" + command.CString(arg) + "'")
			return o, false
		}
	}
	if texts == nil {
		c.Out.Error(errNackNoIDs)
		return o, false
	}
	o.ids, ok = parseIDs(c, texts)
	return o, ok
}

// xnack implements XNACK.
func xnack(c *command.Ctx) {
	r := c.Ref(1)
	s, g := groupOf(c, c.LookupWrite(r))
	if g == nil {
		return
	}
	o, ok := parseNackArgs(c)
	if !ok {
		return
	}
	n := int64(0)
	for _, id := range o.ids {
		if p, pending := g.PendingOf(id); pending || o.force && s.Has(id) {
			count := o.count
			if count < 0 {
				count = max(p.Count-o.less, 0)
			}
			g.Nack(id, count)
			n++
		}
	}
	if n > 0 {
		s.SyncUsage(r)
		command.MarkChanged(c)
		signalClaimers(c, r, g)
	}
	c.Out.Int(n)
}
