package geo

import (
	"math"
	"testing"
)

// A regular polygon contains its incircle, and nothing outside its circumcircle, however it is cut into chains.
func TestRegularPolygons(t *testing.T) {
	at := func(radius, turn float64) Point {
		sin, cos := math.Sincos(2 * math.Pi * turn)
		return Point{10 + radius*cos, 20 + radius*sin}
	}
	for _, n := range []int{3, 4, 8, 9, 10, 99, 100, 101, 5000} {
		vertices := make([]Point, n)
		for i := range vertices {
			vertices[i] = at(1, float64(i)/float64(n))
		}
		s := Polygon(vertices)
		for turn := 0.0; turn < 1; turn += 1.0 / 512 {
			_, inner := s.Distance(at(0.999*math.Cos(math.Pi/float64(n)), turn))
			_, outer := s.Distance(at(1.001, turn))
			if !inner || outer {
				t.Fatalf("%d vertices, turn %v: contains the inner point: %v, the outer: %v", n, turn, inner, outer)
			}
		}
		if most := 4 * int(math.Sqrt(float64(n))+1); s.Cost() > most {
			t.Errorf("%d vertices: cost %d, want at most %d", n, s.Cost(), most)
		}
	}
}
