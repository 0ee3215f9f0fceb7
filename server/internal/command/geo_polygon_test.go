package command

import (
	"fmt"
	"strings"
	"testing"
)

// The limits that package geo sets on a polygon search, and its reply beyond them.
const (
	freeEdgeTests  = 512
	maxEdgeTests   = 1 << 26
	errPolygonWork = "ERR the polygon is too complex for the number of members near it; simplify or split it"
)

// zigzag returns a polygon of n vertices, whose edges all span the latitudes from 0 to 2.
func zigzag(n int) string {
	var b strings.Builder
	fmt.Fprint(&b, "BYPOLYGON ", n)
	for i := range n {
		fmt.Fprint(&b, " ", 2*float64(i)/float64(n), " ", i%2*2)
	}
	return b.String()
}

func TestPolygonWorkIsBounded(t *testing.T) {
	const members = OffloadThreshold / 4
	cl := newCluster(1)
	for i := range members {
		cl.text(fmt.Sprint("GEOADD g ", float64(i)/members, " 1 m", i))
	}
	cl.text("GEOADD far 100 50 m")
	cl.text("SET out kept")
	excessive := zigzag(2 * maxEdgeTests / members)
	for line, want := range map[string]string{
		"GEOSEARCH g COUNT 1 ANY ": "-" + errPolygonWork, "GEOSEARCHSTORE out g ": "-" + errPolygonWork, "GEOSEARCH far ": "*0",
	} {
		if got := cl.text(line + excessive); got != want+"\r\n" {
			t.Errorf("%s: %.100q, want %q", line, got, want)
		}
	}
	wantReply(t, cl, "GET out", "$4|kept")

	c := cl.nodes[0]
	c.ReserveOffload = admitJob
	for vertices, want := range map[int]bool{4: false, 1000: true} {
		cl.text("GEOSEARCH g " + zigzag(vertices))
		if got := c.TakeJob() != nil; got != want {
			t.Errorf("%d vertices: offloaded: %v, want %v", vertices, got, want)
		}
	}
}

// The centre of this polygon is nearer to the pole than any valid point.
func TestPolygonAroundPole(t *testing.T) {
	cl := newCluster(1)
	cl.text("GEOADD g 0 84.5 in 0 83 out")
	wantReply(t, cl, "GEOSEARCH g BYPOLYGON 4 -80 84 80 84 80 85 -80 85", "*1|$2|in")
}
