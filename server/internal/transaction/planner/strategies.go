package planner

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// strategies maps a command to the function that plans it when its keys have several primaries.
var strategies = map[string]func(w *work, c *call) stage{
	"msetnx": msetnx,

	"rename": moveKey, "renamenx": moveKey, "copy": moveKey,
	"smove": moveMember,
	"lmove": moveElement, "rpoplpush": moveElement, "blmove": moveElement, "brpoplpush": moveElement,

	"lmpop": popFromFirst, "blmpop": popFromFirst, "blpop": popFromFirst, "brpop": popFromFirst,
	"zmpop": popFromFirst, "bzmpop": popFromFirst, "bzpopmin": popFromFirst, "bzpopmax": popFromFirst,

	"xread": readStreams, "xreadgroup": readGroups,

	"sdiff": planOnImages, "sinter": planOnImages, "sunion": planOnImages, "sintercard": planOnImages,
	"sdiffstore": planOnImages, "sinterstore": planOnImages, "sunionstore": planOnImages,
	"zdiff": planOnImages, "zinter": planOnImages, "zunion": planOnImages, "zintercard": planOnImages,
	"zdiffstore": planOnImages, "zinterstore": planOnImages, "zunionstore": planOnImages, "zrangestore": planOnImages,
	"geosearchstore": planOnImages, "georadius": planOnImages, "georadiusbymember": planOnImages,
	"bitop": planOnImages, "lcs": planOnImages, "pfcount": planOnImages, "pfmerge": planOnImages,
	"sort": planOnImages, "sort_ro": planOnImages,
}

// Supports reports whether a command can run with keys on several primaries.
func Supports(row *command.Row) bool {
	return strategies[row.FullName()] != nil || row.Split == command.SplitKeys || row.Split == command.SplitPairs
}

// start returns the first stage of a call.
func (w *work) start(c *call) stage {
	several := c.wide
	for _, slot := range c.slots {
		several = several || w.primary(slot) != w.primary(c.slots[0])
	}
	switch strategy := strategies[c.Row.FullName()]; {
	case c.isKeyspaceWide():
		c.composed = true
		return planKeyspaceWide(w, c)
	case len(c.slots) == 0: // the arguments are malformed; running on an empty keyspace yields the error
		return finished(w.dryRun(c))
	case !several:
		return planSingle(w, c)
	case c.Row.Split == command.SplitKeys || c.Row.Split == command.SplitPairs:
		return planSplit(w, c)
	case strategy != nil:
		c.composed = true
		return strategy(w, c)
	}
	return finished(crossSlot)
}

var (
	crossSlot = []byte("-" + resp.ErrCrossSlot + "\r\n")
	oomReply  = []byte("-" + resp.ErrOOM + "\r\n")
)
