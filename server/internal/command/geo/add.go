package geo

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/datatype/geo"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// geoAdd implements GEOADD as a ZADD of geohashes. It validates all coordinates before adding any.
func geoAdd(c *command.Ctx) {
	var mode store.AddMode
	ch, i := false, 2
options:
	for ; i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case command.IsWord(arg, "nx"):
			mode |= store.AddNX
		case command.IsWord(arg, "xx"):
			mode |= store.AddXX
		case command.IsWord(arg, "ch"):
			ch = true
		default:
			break options
		}
	}
	if i == len(c.Args) || (len(c.Args)-i)%3 != 0 || mode == store.AddNX|store.AddXX {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	var few [16]float64
	scores := few[:0]
	for at := i; at < len(c.Args); at += 3 {
		p, ok := pointArg(c, at)
		if !ok {
			return
		}
		scores = append(scores, geo.Encode(p))
	}
	added, updated, ok := addPoints(c, scores, i+2, mode)
	switch {
	case !ok:
	case ch:
		c.Out.Int(added + updated)
	default:
		c.Out.Int(added)
	}
}
