package geo

import (
	"math"

	"github.com/ringcache/ringcache/internal/libm"
)

// A point is inside a polygon if a ray from it to the east crosses an odd number of edges (the even-odd rule). As in
// Valkey, edges are straight in longitude and latitude, and never cross the antimeridian.
//
// Only edges that span the point's latitude can be crossed. So the outline of V edges is cut into √V chains, and a test
// skips the chains that lie north or south of the point. For a usual outline it takes O(√V) steps; for a zigzag, O(V).

type polygon struct {
	bounds rect
	chains []chain
	cost   int // see Shape.Cost
}

// chain is a run of consecutive edges.
type chain struct {
	vertices       []Point
	minLat, maxLat float64
}

func (c *chain) spans(lat float64) bool { return c.minLat <= lat && lat < c.maxLat }

// Polygon returns the shape with the given outline of at least three valid points, and takes ownership of the slice.
// Its unit is the metre, and its centre is the mean of the vertices on the sphere.
func Polygon(vertices []Point) Shape {
	g := &polygon{bounds: boundsOf(vertices)}
	s := Shape{Center: sphericalMean(vertices), Unit: 1, polygon: g}
	for _, lon := range [...]float64{g.bounds.minLon, g.bounds.maxLon} {
		for _, lat := range [...]float64{g.bounds.minLat, g.bounds.maxLat} {
			s.Radius = max(s.Radius, Distance(s.Center, Point{lon, lat}))
		}
	}
	g.index(append(vertices, vertices[0]))
	return s
}

// index cuts a closed outline into chains.
func (g *polygon) index(outline []Point) {
	edges := len(outline) - 1
	length := int(math.Sqrt(float64(edges))) + 1
	for from := 0; from < edges; from += length {
		part := outline[from : min(from+length, edges)+1]
		b := boundsOf(part)
		g.chains = append(g.chains, chain{part, b.minLat, b.maxLat})
	}
	for i := range g.chains { // the most chains overlap where one of them begins
		cost := len(g.chains)
		for j := range g.chains {
			if g.chains[j].spans(g.chains[i].minLat) {
				cost += length
			}
		}
		g.cost = max(g.cost, cost)
	}
}

// Cost returns an upper bound on the edge tests of one call of [Shape.Distance]. It is 0 for a circle or a box.
func (s *Shape) Cost() int {
	if s.polygon == nil {
		return 0
	}
	return s.polygon.cost
}

func (g *polygon) contains(p Point) (inside bool) {
	for i := range g.chains {
		c := &g.chains[i]
		if !c.spans(p.Lat) {
			continue
		}
		for j, to := range c.vertices[1:] {
			inside = inside != passesEastOf(c.vertices[j], to, p)
		}
	}
	return inside
}

// passesEastOf reports whether an edge crosses the latitude of p to the east of p.
func passesEastOf(from, to, p Point) bool {
	if p.Lat < min(from.Lat, to.Lat) || p.Lat >= max(from.Lat, to.Lat) {
		return false
	}
	offset := (p.Lat - to.Lat) * (from.Lon - to.Lon) / (from.Lat - to.Lat)
	return to.Lon+offset > p.Lon
}

func boundsOf(points []Point) rect {
	b := rect{lonMax, latMax, -lonMax, -latMax}
	for _, p := range points {
		b = rect{min(b.minLon, p.Lon), min(b.minLat, p.Lat), max(b.maxLon, p.Lon), max(b.maxLat, p.Lat)}
	}
	return b
}

// sphericalMean returns the direction of the sum of the points' unit vectors. It may lie nearer to a pole than latMax.
func sphericalMean(points []Point) Point {
	var x, y, z float64
	for _, p := range points {
		lon, lat := p.Lon*degree, p.Lat*degree
		parallel := cosOf(lat)
		x, y, z = x+float64(parallel*cosOf(lon)), y+float64(parallel*sinOf(lon)), z+sinOf(lat)
	}
	return Point{libm.Atan2(y, x) / degree, libm.Atan2(z, math.Sqrt(float64(x*x)+float64(y*y))) / degree}
}
