package hll

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/datatype/hll"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

const (
	errNoHLLKey     = "ERR The specified key does not exist"
	errHLLNotSparse = "ERR HLL encoding is not sparse"
)

var (
	pfdebugName = []byte("PFDEBUG")
	todenseName = []byte("TODENSE")
)

func pfdebug(c *command.Ctx) {
	r := c.Ref(2)
	it := c.LookupWrite(r)
	if !it.Exists() {
		c.Out.Error(errNoHLLKey)
		return
	}
	it, s, ok := mutableSketch(c, r, it)
	if !ok {
		return
	}
	switch name := c.Args[1]; {
	case command.IsWord(name, "getreg"):
		replyRegisters(c, r, it, s)
	case command.IsWord(name, "decode"):
		replyDecoded(c, s)
	case command.IsWord(name, "encoding"):
		if s.Dense() {
			c.Out.Simple("dense")
		} else {
			c.Out.Simple("sparse")
		}
	case command.IsWord(name, "todense"):
		if s.Dense() {
			c.Out.Int(0)
		} else if _, ok := makeDense(c, r, it, s); ok {
			c.Out.Int(1)
		}
	default:
		c.Out.Error("ERR Unknown PFDEBUG subcommand '" + command.CString(name) + "'")
	}
}

// makeDense converts and stores a sparse sketch, or replies with an error.
func makeDense(c *command.Ctx, r store.Ref, it store.Item, s hll.Sketch) (hll.Sketch, bool) {
	d, ok := s.ToDense()
	if !ok {
		c.Out.Error(errCorruptHLL)
		return nil, false
	}
	c.SetAs(r, it, d, store.EncRaw, it.ExpireAt())
	return d, true
}

// replyRegisters implements PFDEBUG GETREG which, as in Redis, makes the sketch dense.
func replyRegisters(c *command.Ctx, r store.Ref, it store.Item, s hll.Sketch) {
	if !s.Dense() {
		var ok bool
		if s, ok = makeDense(c, r, it, s); !ok {
			return
		}
		c.ReplicateAs(r.Slot, r.DB, pfdebugName, todenseName, r.Key())
	}
	c.Out.Array(hll.NumRegisters)
	for i := range hll.NumRegisters {
		c.Out.Int(int64(s.Register(i)))
	}
}

// replyDecoded implements PFDEBUG DECODE. z:n and Z:n are runs of n zeros, and v:r,n is n registers of rank r.
func replyDecoded(c *command.Ctx, s hll.Sketch) {
	if s.Dense() {
		c.Out.Error(errHLLNotSparse)
		return
	}
	begin := len(c.Out.B)
	c.Out.B = s.AppendRuns(c.Out.B)
	c.Out.InsertBulk(begin)
}

func pfselftest(c *command.Ctx) {
	if msg := hll.SelfTest(sparseMax(c)); msg != "" {
		c.Out.Error("TESTFAILED " + msg)
		return
	}
	c.Out.OK()
}
