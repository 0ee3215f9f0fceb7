package geo

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// The points from Redis's documentation. Expected values come from redis-server 7.0.15.
var (
	palermo = Point{13.361389, 38.115556}
	catania = Point{15.087269, 37.502669}
)

func TestGeoScores(t *testing.T) {
	for _, tc := range []struct {
		point Point
		score float64
		hash  string
	}{
		{palermo, 3479099956230698, "sqc8b49rny0"},
		{catania, 3479447370796909, "sqdtr74hyu0"},
		{Point{0, 0}, 3377699720527872, "s0000000000"},
		{Point{-180, -latMax}, 0, "00bh0hbj200"},
	} {
		if got := Encode(tc.point); got != tc.score {
			t.Errorf("%v: score %.0f, want %.0f", tc.point, got, tc.score)
		}
		if got := string(AppendHash(nil, Decode(tc.score))); got != tc.hash {
			t.Errorf("%v: geohash %s, want %s", tc.point, got, tc.hash)
		}
	}
	if got, want := Decode(Encode(palermo)), (Point{13.36138933897018433, 38.11555639549629859}); got != want {
		t.Errorf("Palermo reads %v, want %v", got, want)
	}
	if got, want := Distance(Decode(Encode(palermo)), Decode(Encode(catania))), 166274.1516; math.Abs(got-want) > 1e-4 {
		t.Errorf("from Palermo to Catania: %f, want %f", got, want)
	}
}

// TestGeoCells checks that every point in a shape lies in exactly one searched cell.
func TestGeoCells(t *testing.T) {
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	near := func(x, limit, d float64) float64 { return max(-limit, min(limit, x+(rnd.Float64()-.5)*d)) }
	inside := 0
	for range 20_000 {
		s := Shape{
			Center: Point{near(0, lonMax, 340), near(0, 60, 120)}, Unit: 1,
			Box: rnd.IntN(2) == 0, Radius: math.Pow(10, 1+rnd.Float64()*5),
		}
		s.Width, s.Height = s.Radius, s.Radius*rnd.Float64()
		s.Prepare()
		degrees := s.Radius / 100_000
		p := Decode(Encode(Point{near(s.Center.Lon, lonMax, degrees*3), near(s.Center.Lat, latMax, degrees*2)}))
		d, ok := s.Distance(p)
		if want := Distance(s.Center, p); ok && math.Abs(d-want) > want*1e-12 || !s.Box && ok != (want <= s.Radius) {
			t.Fatalf("seed %d: %+v to %v: %v %v, want %v", seed, s, p, d, ok, want)
		}
		if !ok || p.Lon == lonMax { // the upper edge of the map is beyond the last cell, and is not found, as in Redis
			continue
		}
		inside++
		found := 0
		seen := map[Cell]bool{}
		for _, cell := range s.cells() {
			if from, to := cell.Scores(); cell.step > 0 && !seen[cell] && Encode(p) >= from && Encode(p) < to {
				found++
			}
			seen[cell] = true
		}
		if found != 1 {
			t.Fatalf("seed %d: %+v: %v is in %d cells", seed, s, p, found)
		}
	}
	if inside < 1000 {
		t.Errorf("seed %d: only %d points were inside", seed, inside)
	}
}

func TestGeoCellNeighbours(t *testing.T) {
	h := cellOf(palermo, latMax, 4)
	if got := h.neighbor(1, 1).neighbor(-1, -1); got != h {
		t.Errorf("there and back again: %v, want %v", got, h)
	}
	east := cellOf(Point{179, 10}, latMax, 5)
	if got, want := east.neighbor(1, 0), cellOf(Point{-179, 10}, latMax, 5); got != want {
		t.Errorf("over the edge of the map: %v, want %v", got, want)
	}
}

// TestOutOfRangeScores checks that scores that are not geohashes still decode to valid points.
func TestOutOfRangeScores(t *testing.T) {
	for score, want := range map[float64]uint64{
		-1: math.MaxUint64, 1.9: 1, 1e19: 1e19, 1e300: 0, math.Inf(1): 0, math.Inf(-1): 1 << 63, -1e300: 1 << 63, -9e18: 1<<64 - 9e18,
	} {
		if got := ScoreBits(score); got != want {
			t.Errorf("%v: %d, want %d", score, got, want)
		}
		if p := Decode(score); !p.Valid() {
			t.Errorf("%v is at %v", score, p)
		}
	}
}

func BenchmarkGeoDistance(b *testing.B) {
	s := Shape{Center: palermo, Radius: 200_000, Unit: 1}
	s.Prepare()
	for b.Loop() {
		s.Distance(catania)
	}
}
