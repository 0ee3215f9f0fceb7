// Package geo is the arithmetic of the GEO commands: it encodes coordinates as 52-bit geohashes, finds the cells that
// cover a circle, a box or a polygon, and measures distances with the haversine formula.
//
// It knows nothing of keys or replies. Its results are the same on every CPU architecture, so that all nodes agree.
package geo

import "math"

// A geohash (G. Niemeyer, 2008) turns a point into a sorted-set score. Longitudes ±180 and latitudes ±85.05112878
// (where the Mercator projection is square) are each halved 26 times. The interleaved bits form a 52-bit number, which
// a score holds exactly. Points that share the first 2·step bits lie in one cell, and so in one score range.
//
// A search scans the cell of its centre and the eight neighbours, sized to cover the shape, and tests each point.
// Unsorted replies expose the scan order, so everything follows Redis 7.0, down to the floating-point operations.

const (
	lonMax = 180.0
	latMax = 85.05112878

	cellSteps   = 26                 // bits per coordinate in a score
	earthRadius = 6372797.560856     // metres
	mercatorMax = 20037726.37        // metres: half the width of the Mercator map
	degree      = pi / 180           // one degree in radians
	latBits     = 0x5555555555555555 // the bits of an interleaved number that come from the latitude

	pi float64 = math.Pi // typed, so that pi/180 rounds as in C
)

// Point is a longitude and a latitude in degrees.
type Point struct{ Lon, Lat float64 }

// Cell is a geohash of 2·step bits. The zero value means no cell.
type Cell struct {
	bits uint64
	step uint
}

// rect is a bounding box in degrees.
type rect struct{ minLon, minLat, maxLon, maxLat float64 }

// Valid reports whether p can be stored.
func (p Point) Valid() bool {
	return p.Lon >= -lonMax && p.Lon <= lonMax && p.Lat >= -latMax && p.Lat <= latMax
}

// cellOf returns the cell of p on a map that spans latitudes ±maxLat.
func cellOf(p Point, maxLat float64, step uint) Cell {
	scale := float64(uint64(1) << step)
	x := (p.Lon + lonMax) / (2 * lonMax) * scale
	y := (p.Lat + maxLat) / (maxLat + maxLat) * scale
	return Cell{spreadBits(uint32(x))<<1 | spreadBits(uint32(y)), step}
}

// Encode returns the 52-bit geohash of p as a score.
func Encode(p Point) float64 { return float64(cellOf(p, latMax, cellSteps).bits) }

// Decode returns the centre of a score's cell.
func Decode(score float64) Point {
	b := Cell{ScoreBits(score), cellSteps}.bounds()
	return Point{
		max(-lonMax, min(lonMax, (b.minLon+b.maxLon)/2)),
		max(-latMax, min(latMax, (b.minLat+b.maxLat)/2)),
	}
}

// ScoreBits converts a score to an integer. Out-of-range scores convert as on x86-64, so that all nodes agree.
func ScoreBits(score float64) uint64 {
	const half = 1 << 63
	switch {
	case score >= 2*half:
		return 0
	case score >= half:
		return uint64(score-half) | half
	case score > -half: // a score is never NaN
		return uint64(int64(score)) // negative scores wrap around
	}
	return half
}

// spreadBits moves the bits of n to the even bit positions.
func spreadBits(n uint32) uint64 {
	x := uint64(n)
	x = (x | x<<16) & 0x0000ffff0000ffff
	x = (x | x<<8) & 0x00ff00ff00ff00ff
	x = (x | x<<4) & 0x0f0f0f0f0f0f0f0f
	x = (x | x<<2) & 0x3333333333333333
	return (x | x<<1) & latBits
}

// gatherBits is the inverse of spreadBits.
func gatherBits(x uint64) uint32 {
	x &= latBits
	x = (x | x>>1) & 0x3333333333333333
	x = (x | x>>2) & 0x0f0f0f0f0f0f0f0f
	x = (x | x>>4) & 0x00ff00ff00ff00ff
	x = (x | x>>8) & 0x0000ffff0000ffff
	return uint32(x | x>>16)
}

func (c Cell) bounds() rect {
	x, y := gatherBits(c.bits>>1), gatherBits(c.bits)
	scale := float64(uint64(1) << c.step)
	return rect{
		minLon: -lonMax + float64(float64(x)/scale*(2*lonMax)), maxLon: -lonMax + float64((float64(x)+1)/scale*(2*lonMax)),
		minLat: -latMax + float64(float64(y)/scale*(2*latMax)), maxLat: -latMax + float64((float64(y)+1)/scale*(2*latMax)),
	}
}

// neighbor returns the cell at the given offset, wrapping around the map. An unchanged coordinate is not wrapped,
// because points on the upper edge lie in a cell beyond the last.
func (c Cell) neighbor(east, north int) Cell {
	mask := uint32(1)<<c.step - 1
	x, y := gatherBits(c.bits>>1), gatherBits(c.bits)
	if east != 0 {
		x = (x + uint32(east)) & mask // a negative number wraps
	}
	if north != 0 {
		y = (y + uint32(north)) & mask
	}
	return Cell{spreadBits(x)<<1 | spreadBits(y), c.step}
}

// Scores returns the cell's score range [from, to).
func (c Cell) Scores() (from, to float64) {
	shift := 2 * (cellSteps - c.step)
	return float64(c.bits << shift), float64((c.bits + 1) << shift)
}

// Shape is a circle, a box or a [Polygon] around a centre. Lengths are in the client's unit.
type Shape struct {
	Center        Point
	Box           bool
	Radius        float64
	Width, Height float64
	Unit          float64 // metres per unit
	polygon       *polygon

	// Set by Prepare.
	cosLat, maxHaversine float64
	limits               rect
	limited              bool
}

func (s *Shape) boundingBox() rect {
	if s.polygon != nil {
		return s.polygon.bounds
	}
	h, w := s.Unit*s.Radius, s.Unit*s.Radius
	if s.Box {
		h, w = s.Unit*(s.Height/2), s.Unit*(s.Width/2)
	}
	lat := h / earthRadius / degree
	widest := s.Center.Lat + lat // the edge nearest the pole spans the most longitude
	if s.Center.Lat < 0 {
		widest = s.Center.Lat - lat
	}
	lon := w / earthRadius / cosOf(widest*degree) / degree
	return rect{s.Center.Lon - lon, s.Center.Lat - lat, s.Center.Lon + lon, s.Center.Lat + lat}
}

// steps estimates the geohash precision at which nine cells cover the shape.
func (s *Shape) steps() uint {
	r := s.Radius
	if s.Box {
		r = math.Sqrt(float64(s.Width/2*(s.Width/2)) + float64(s.Height/2*(s.Height/2)))
	}
	r *= s.Unit
	if r == 0 {
		return cellSteps
	}
	step := -1
	for ; r < mercatorMax; r *= 2 {
		step++
	}
	if lat := math.Abs(s.Center.Lat); lat > 80 {
		step -= 2
	} else if lat > 66 {
		step--
	}
	return uint(max(1, min(step, cellSteps)))
}

// cells returns the cells that may intersect the shape, in search order. Unneeded ones are zero.
func (s *Shape) cells() [9]Cell {
	limits, step := s.boundingBox(), s.steps()
	middle := Point{s.Center.Lon, max(-latMax, min(latMax, s.Center.Lat))} // a polygon's centre may be off the map
	centre := cellOf(middle, latMax, step)
	if step > 1 && !centre.covered(limits) {
		step--
		centre = cellOf(middle, latMax, step)
	}
	all := [...]struct{ east, north int }{{0, 0}, {0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}}
	own := centre.bounds()
	var list [len(all)]Cell
	for i, to := range all {
		switch { // skip the neighbours on sides where the centre cell already covers the bounding box
		case step < 2:
		case to.north < 0 && own.minLat < limits.minLat, to.north > 0 && own.maxLat > limits.maxLat,
			to.east < 0 && own.minLon < limits.minLon, to.east > 0 && own.maxLon > limits.maxLon:
			continue
		}
		list[i] = centre.neighbor(to.east, to.north)
	}
	return list
}

// covered reports whether a cell and its neighbours cover limits.
func (c Cell) covered(limits rect) bool {
	return !(c.neighbor(0, 1).bounds().maxLat < limits.maxLat || c.neighbor(0, -1).bounds().minLat > limits.minLat ||
		c.neighbor(1, 0).bounds().maxLon < limits.maxLon || c.neighbor(-1, 0).bounds().minLon > limits.minLon)
}

// Prepare precomputes the values that [Shape.Distance] needs.
func (s *Shape) Prepare() {
	s.setLimits()
	s.cosLat = cosOf(s.Center.Lat * degree)
	s.maxHaversine = 2 // no limit: a haversine is at most 1
	if half := s.Radius * s.Unit / (2 * earthRadius); !s.Box && half < math.Pi/2 {
		s.maxHaversine = math.Sin(half) * math.Sin(half) * (1 + slack)
	}
}

// setLimits sets the bounding box that rejects points quickly. It applies to circles that cross no map edge or pole.
func (s *Shape) setLimits() {
	b := s.boundingBox()
	s.limits = rect{b.minLon - slack, b.minLat - slack, b.maxLon + slack, b.maxLat + slack}
	s.limited = !s.Box && b.minLon > -lonMax && b.maxLon < lonMax && b.minLat > -90 && b.maxLat < 90
}

// slack is a safety margin for quick comparisons with the limit: far more than a rounding error.
const slack = 1e-9

// Distance returns p's distance from the centre in metres, and whether p is inside the shape.
func (s *Shape) Distance(p Point) (float64, bool) {
	if s.polygon != nil {
		if !s.polygon.contains(p) {
			return 0, false
		}
		return Distance(s.Center, p), true
	}
	if s.Box {
		if meridianArc(p.Lat, s.Center.Lat) > s.Unit*s.Height/2 {
			return 0, false
		}
		if Distance(p, Point{s.Center.Lon, p.Lat}) > s.Unit*s.Width/2 {
			return 0, false
		}
		return Distance(s.Center, p), true
	}
	if l := &s.limits; s.limited && (p.Lat < l.minLat || p.Lat > l.maxLat || p.Lon < l.minLon || p.Lon > l.maxLon) {
		return 0, false
	}
	a, same := haversine(s.Center, p, s.cosLat)
	if a > s.maxHaversine {
		return 0, false
	}
	d := arc(a)
	if same {
		d = meridianArc(s.Center.Lat, p.Lat)
	}
	return d, !(d > s.Radius*s.Unit)
}

// Distance returns the great-circle distance between two points, in metres.
func Distance(a, b Point) float64 {
	h, same := haversine(a, b, cosOf(a.Lat*degree))
	if same {
		return meridianArc(a.Lat, b.Lat)
	}
	return arc(h)
}

// haversine returns the haversine of the central angle between a and b, or same if they share a meridian. cosLat is the
// cosine of a's latitude. https://en.wikipedia.org/wiki/Haversine_formula
func haversine(a, b Point, cosLat float64) (h float64, same bool) {
	v := sinOf((float64(b.Lon*degree) - float64(a.Lon*degree)) / 2)
	if v == 0 {
		return 0, true
	}
	lat1, lat2 := float64(a.Lat*degree), float64(b.Lat*degree)
	u := sinOf((lat2 - lat1) / 2)
	return float64(u*u) + float64(cosLat*cosOf(lat2)*v*v), false
}

// arc converts a haversine to metres.
func arc(h float64) float64 { return 2 * earthRadius * asinOf(math.Sqrt(h)) }

// meridianArc returns the distance in metres between two latitudes on one meridian.
func meridianArc(a, b float64) float64 {
	return earthRadius * math.Abs(float64(b*degree)-float64(a*degree))
}

// AppendHash appends p's standard 11-character geohash, which always ends in '0': https://en.wikipedia.org/wiki/Geohash
func AppendHash(dst []byte, p Point) []byte {
	const (
		alphabet = "0123456789bcdefghjkmnpqrstuvwxyz"
		length   = 11 // 52 bits fill only 10 characters
		allLat   = 90.0
	)
	bits := cellOf(p, allLat, cellSteps).bits
	for i := 1; i < length; i++ {
		dst = append(dst, alphabet[bits>>(2*cellSteps-5*i)&31])
	}
	return append(dst, alphabet[0])
}

// EachCell calls fn with each cell that may intersect the shape, until fn returns false.
func (s *Shape) EachCell(fn func(Cell) bool) {
	cells := s.cells()
	last := 0
	for i, cell := range cells {
		// At low precision neighbours can coincide. Skip consecutive duplicates.
		if cell.step == 0 || last > 0 && cell == cells[last] {
			continue
		}
		if !fn(cell) {
			return
		}
		last = i
	}
}
