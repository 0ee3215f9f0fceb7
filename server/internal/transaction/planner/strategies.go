package planner

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// strategies has the functions that plan a command whose keys have several primaries.
var strategies = [...]func(w *work, c *call) stage{
	command.OnImages:          planOnImages,
	command.InParts:           planSplit,
	command.InPartsIfAbsent:   msetnx,
	command.InPartsWithExpiry: msetex,
	command.InPartsIfValid:    planChecked,
	command.MoveKey:           moveKey,
	command.MoveMember:        moveMember,
	command.MoveElement:       moveElement,
	command.PopFirst:          popFromFirst,
	command.PerStream:         readStreams,
}

// start returns the first stage of a call.
func (w *work) start(c *call) stage {
	switch {
	case c.isKeyspaceWide():
		c.composed = true
		return planKeyspaceWide(w, c)
	case len(c.slots) == 0: // the arguments are malformed; running on an empty keyspace yields the error
		return finished(w.dryRun(c))
	case !c.wide && !w.spansPrimaries(c.slots):
		return last(c.asOp())
	}
	c.composed = c.Row.Strategy != command.InParts
	return strategies[c.Row.Strategy](w, c)
}

var oomReply = []byte("-" + resp.ErrOOM + "\r\n")
