package geo

import (
	"bytes"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/datatype/geo"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

func geoPos(c *command.Ctx) {
	it := c.LookupRead(c.Ref(1))
	if command.RejectWrongType(c, it, store.TypeZset) {
		return
	}
	c.Out.Array(len(c.Args) - 2)
	for _, member := range c.Args[2:] {
		if score, ok := scoreOf(it, member); ok {
			writePoint(c, geo.Decode(score))
		} else {
			c.Out.NullArray()
		}
	}
}

func geoHash(c *command.Ctx) {
	it := c.LookupRead(c.Ref(1))
	if command.RejectWrongType(c, it, store.TypeZset) {
		return
	}
	c.Out.Array(len(c.Args) - 2)
	for _, member := range c.Args[2:] {
		if score, ok := scoreOf(it, member); ok {
			var buf [16]byte
			c.Out.Bulk(geo.AppendHash(buf[:0], geo.Decode(score)))
		} else {
			c.Out.Null()
		}
	}
}

func geoDist(c *command.Ctx) {
	unit := 1.0
	switch {
	case len(c.Args) > 5:
		c.Out.Error(resp.ErrSyntax)
		return
	case len(c.Args) == 5:
		var ok bool
		if unit, ok = unitArg(c, 4); !ok {
			return
		}
	}
	it := c.LookupRead(c.Ref(1))
	if command.RejectWrongType(c, it, store.TypeZset) {
		return
	}
	a, ok := scoreOf(it, c.Args[2])
	b, ok2 := scoreOf(it, c.Args[3])
	if !ok || !ok2 {
		c.Out.Null()
		return
	}
	writeDistance(c, geo.Distance(geo.Decode(a), geo.Decode(b))/unit)
}

// writeDistance writes a distance in the client's unit.
func writeDistance(c *command.Ctx, d float64) {
	var buf [32]byte
	c.Out.Bulk(strconv.AppendFloat(buf[:0], d, 'f', 4, 64))
}

func writePoint(c *command.Ctx, p geo.Point) {
	c.Out.Array(2)
	writeDegrees(c, p.Lon)
	writeDegrees(c, p.Lat)
}

// writeDegrees formats f as Redis formats a long double: 17 decimals, without trailing zeros.
func writeDegrees(c *command.Ctx, f float64) {
	var buf [32]byte
	s := strconv.AppendFloat(buf[:0], f, 'f', 17, 64)
	s = bytes.TrimSuffix(bytes.TrimRight(s, "0"), []byte("."))
	if string(s) == "-0" {
		s = s[1:]
	}
	command.ReplyDoubleText(c, s)
}

// pointArg parses arguments i and i+1 as longitude and latitude, or replies with an error.
func pointArg(c *command.Ctx, i int) (p geo.Point, ok bool) {
	if p.Lon, ok = floatArg(c, i, resp.ErrNotFloat); !ok {
		return p, false
	}
	if p.Lat, ok = floatArg(c, i+1, resp.ErrNotFloat); !ok {
		return p, false
	}
	if !p.Valid() {
		c.Out.Error("ERR invalid longitude,latitude pair " + sixDigits(p.Lon) + "," + sixDigits(p.Lat))
		return p, false
	}
	return p, true
}

// sixDigits formats f like C's "%f".
func sixDigits(f float64) string {
	switch s := strconv.FormatFloat(f, 'f', 6, 64); s {
	case "+Inf":
		return "inf"
	case "-Inf":
		return "-inf"
	default:
		return s
	}
}

// floatArg parses argument i as a float, or replies with errText.
func floatArg(c *command.Ctx, i int, errText string) (float64, bool) {
	f, ok := store.ParseScore(c.Args[i])
	if !ok {
		c.Out.Error(errText)
	}
	return f, ok
}

// unitArg returns the length of the unit in argument i, or replies with an error.
func unitArg(c *command.Ctx, i int) (metres float64, ok bool) {
	switch arg := c.Args[i]; {
	case command.IsWord(arg, "m"):
		return 1, true
	case command.IsWord(arg, "km"):
		return 1000, true
	case command.IsWord(arg, "ft"):
		return 0.3048, true
	case command.IsWord(arg, "mi"):
		return 1609.34, true
	}
	c.Out.Error("ERR unsupported unit provided. please use M, KM, FT, MI")
	return 0, false
}
