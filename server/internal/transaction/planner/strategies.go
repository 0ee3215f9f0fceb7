package planner

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// strategies maps a command to the function that plans it when its keys have several primaries.
var ways = map[string]func(w *work, c *call) stage{
	"msetnx": msetnx,

	"rename": moveKey, "renamenx": moveKey, "copy": moveKey,
	"smove": moveMember,
	"lmove": moveElement, "rpoplpush": moveElement, "blmove": moveElement, "brpoplpush": moveElement,

	"lmpop": fromFirst, "blmpop": fromFirst, "blpop": fromFirst, "brpop": fromFirst,
	"zmpop": fromFirst, "bzmpop": fromFirst, "bzpopmin": fromFirst, "bzpopmax": fromFirst,

	"xread": readStreams, "xreadgroup": readGroups,

	"sdiff": onImages, "sinter": onImages, "sunion": onImages, "sintercard": onImages,
	"sdiffstore": onImages, "sinterstore": onImages, "sunionstore": onImages,
	"zdiff": onImages, "zinter": onImages, "zunion": onImages, "zintercard": onImages,
	"zdiffstore": onImages, "zinterstore": onImages, "zunionstore": onImages, "zrangestore": onImages,
	"geosearchstore": onImages, "georadius": onImages, "georadiusbymember": onImages,
	"bitop": onImages, "lcs": onImages, "pfcount": onImages, "pfmerge": onImages,
	"sort": onImages, "sort_ro": onImages,
}

// Supports reports whether a command can run with keys on several primaries.
func Knows(row *command.Row) bool {
	return ways[row.FullName()] != nil || row.Split == command.SplitKeys || row.Split == command.SplitPairs
}

// start returns the first stage of a call.
func (w *work) start(c *call) stage {
	several := c.wide
	for _, slot := range c.slots {
		several = several || w.owner(slot) != w.owner(c.slots[0])
	}
	switch way := ways[c.Row.FullName()]; {
	case c.isEverywhere():
		c.made = true
		return everywhere(w, c)
	case len(c.slots) == 0: // malformed, so the dry run returns the error
		return over(w.dry(c))
	case !several:
		return plainly(w, c)
	case c.Row.Split == command.SplitKeys || c.Row.Split == command.SplitPairs:
		return inParts(w, c)
	case way != nil:
		c.made = true
		return way(w, c)
	}
	return over(crossSlot)
}

var (
	crossSlot = []byte("-" + resp.ErrCrossSlot + "\r\n")
	noRoom    = []byte("-" + resp.ErrOOM + "\r\n")
)
