package geo

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/datatype/geo"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// searchKind selects the argument syntax of a search command.
type searchKind uint8

const (
	fromLonLat searchKind = 1 << iota // the centre is a positional longitude and latitude: GEORADIUS
	fromMember                        // the centre is a positional member: GEORADIUSBYMEMBER
	storable                          // STORE and STOREDIST are options
	byOptions                         // GEOSEARCH and GEOSEARCHSTORE: the centre and the shape are options
	toKey                             // argument 1 is the destination key: GEOSEARCHSTORE
)

func geoSearch(c *command.Ctx) { runSearch(c, 1, byOptions) }

func geoSearchStore(c *command.Ctx) { runSearch(c, 2, byOptions|toKey) }

func geoRadius(c *command.Ctx) { runSearch(c, 1, fromLonLat|storable) }

func geoRadiusRO(c *command.Ctx) { runSearch(c, 1, fromLonLat) }

func geoRadiusByMember(c *command.Ctx) { runSearch(c, 1, fromMember|storable) }

func geoRadiusByMemberRO(c *command.Ctx) { runSearch(c, 1, fromMember) }

type query struct {
	kind                          searchKind
	it                            store.Item // the sorted set
	shape                         geo.Shape
	member, lonLat                bool // whether FROMMEMBER or FROMLONLAT was given
	circle, box, polygon          bool // whether BYRADIUS, BYBOX or BYPOLYGON was given
	withDist, withHash, withCoord bool
	order                         int // 1 ascending, -1 descending, 0 unsorted
	any                           bool
	count                         int64 // COUNT; 0 = no limit
	dest                          int   // position of the key to store to, or 0
	storeDist                     bool
}

// parse reads the arguments from position i, or replies with an error. It looks up members as it goes, because a
// missing member takes precedence over later errors.
func (q *query) parse(c *command.Ctx, i int) bool {
	switch {
	case q.kind&fromLonLat != 0:
		var ok bool
		if q.shape.Center, ok = pointArg(c, i); !ok || !q.circleArgs(c, i+2) {
			return false
		}
		i += 4
	case q.kind&fromMember != 0:
		if q.it.Exists() && (!q.memberArg(c, i) || !q.circleArgs(c, i+1)) {
			return false
		}
		i += 3
	case q.kind&toKey != 0:
		q.dest = 1
	}
	for i < len(c.Args) {
		n, known, ok := q.plainOption(c, i)
		if !known && q.kind&byOptions != 0 {
			n, known, ok = q.shapeOption(c, i)
		}
		if !known {
			c.Out.Error(resp.ErrSyntax)
		}
		if !known || !ok {
			return false
		}
		i += n
	}
	if errText := q.conflict(c); errText != "" {
		c.Out.Error(errText)
		return false
	}
	return true
}

// plainOption parses an option other than the centre or shape. It returns the number of arguments used, and whether it
// knows the option. ok is false after an error reply.
func (q *query) plainOption(c *command.Ctx, i int) (n int, known, ok bool) {
	switch arg, left := c.Args[i], len(c.Args)-i-1; {
	case command.IsWord(arg, "withdist"):
		q.withDist = true
	case command.IsWord(arg, "withhash"):
		q.withHash = true
	case command.IsWord(arg, "withcoord"):
		q.withCoord = true
	case command.IsWord(arg, "any"):
		q.any = true
	case command.IsWord(arg, "asc"):
		q.order = 1
	case command.IsWord(arg, "desc"):
		q.order = -1
	case command.IsWord(arg, "storedist") && q.kind&toKey != 0:
		q.storeDist = true
	case command.IsWord(arg, "count") && left >= 1:
		if q.count, ok = command.IntArg(c, i+1); ok && q.count <= 0 {
			c.Out.Error("ERR COUNT must be > 0")
			ok = false
		}
		return 2, true, ok
	case (command.IsWord(arg, "store") || command.IsWord(arg, "storedist")) && left >= 1 && q.kind&storable != 0:
		q.dest, q.storeDist = i+1, command.IsWord(arg, "storedist")
		return 2, true, true
	default:
		return 0, false, false
	}
	return 1, true, true
}

// shapeOption is plainOption for the centre and the shape.
func (q *query) shapeOption(c *command.Ctx, i int) (n int, known, ok bool) {
	switch arg, left := c.Args[i], len(c.Args)-i-1; {
	case command.IsWord(arg, "bypolygon") && left >= 2 && command.CountTrue(q.member, q.lonLat, q.circle, q.box) == 0:
		q.polygon = true
		n, ok = q.polygonArgs(c, i+1)
		return 1 + n, true, ok
	case q.polygon: // excludes a centre and the other shapes
	case command.IsWord(arg, "frommember") && left >= 1 && !q.lonLat:
		q.member = true
		return 2, true, !q.it.Exists() || q.memberArg(c, i+1)
	case command.IsWord(arg, "fromlonlat") && left >= 2 && !q.member:
		q.lonLat = true
		q.shape.Center, ok = pointArg(c, i+1)
		return 3, true, ok
	case command.IsWord(arg, "byradius") && left >= 2 && !q.box:
		q.circle = true
		return 3, true, q.circleArgs(c, i+1)
	case command.IsWord(arg, "bybox") && left >= 3 && !q.circle:
		q.box = true
		return 4, true, q.boxArgs(c, i+1)
	}
	return 0, false, false
}

// conflict returns the error for incompatible options, or "".
func (q *query) conflict(c *command.Ctx) string {
	searching := q.kind&byOptions != 0
	switch {
	case q.dest > 0 && (q.withDist || q.withHash || q.withCoord):
		name := "STORE option in GEORADIUS"
		if searching {
			name = "GEOSEARCHSTORE"
		}
		return "ERR " + name + " is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
	case searching && !q.polygon && !q.member && !q.lonLat:
		return "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " + string(c.Args[0])
	case searching && !q.polygon && !q.circle && !q.box:
		return "ERR exactly one of BYRADIUS and BYBOX can be specified for " + string(c.Args[0])
	case q.any && q.count == 0:
		return "ERR the ANY argument requires COUNT argument"
	}
	return ""
}

// memberArg centres the search on the member in argument i, or replies with an error.
func (q *query) memberArg(c *command.Ctx, i int) bool {
	score, ok := scoreOf(q.it, c.Args[i])
	if !ok {
		c.Out.Error("ERR could not decode requested zset member")
		return false
	}
	q.shape.Center = geo.Decode(score)
	return true
}

// circleArgs parses a radius and unit at argument i, or replies with an error.
func (q *query) circleArgs(c *command.Ctx, i int) (ok bool) {
	s := &q.shape
	if s.Radius, ok = floatArg(c, i, "ERR need numeric radius"); !ok {
		return false
	}
	if s.Radius < 0 {
		c.Out.Error("ERR radius cannot be negative")
		return false
	}
	s.Box = false
	s.Unit, ok = unitArg(c, i+1)
	return ok
}

// boxArgs parses a width, height and unit at argument i, or replies with an error.
func (q *query) boxArgs(c *command.Ctx, i int) (ok bool) {
	s := &q.shape
	if s.Width, ok = floatArg(c, i, "ERR need numeric width"); !ok {
		return false
	}
	if s.Height, ok = floatArg(c, i+1, "ERR need numeric height"); !ok {
		return false
	}
	if s.Width < 0 || s.Height < 0 {
		c.Out.Error("ERR height or width cannot be negative")
		return false
	}
	s.Box = true
	s.Unit, ok = unitArg(c, i+2)
	return ok
}

// polygonArgs parses a count and that many vertices at argument i, or replies with an error. It returns the number of
// arguments used.
func (q *query) polygonArgs(c *command.Ctx, i int) (used int, ok bool) {
	n, ok := store.ParseInt(c.Args[i])
	switch {
	case !ok || n < math.MinInt32 || n > math.MaxInt32:
		c.Out.Error("ERR invalid number of vertices")
		return 0, false
	case n < 3 || 2*n >= int64(len(c.Args)-i):
		c.Out.Error("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices")
		return 0, false
	}
	vertices := make([]geo.Point, n, n+1)
	for j := range vertices {
		if vertices[j], ok = pointArg(c, i+1+2*j); !ok {
			return 0, false
		}
	}
	q.shape = geo.Polygon(vertices)
	return 1 + 2*len(vertices), true
}
