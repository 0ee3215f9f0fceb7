package main

import (
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestIdle(t *testing.T) {
	testenv.Tool(t, "redis-server")
	o, err := parseIdle(strings.Fields("-rounds 2 -nodes 2 -span 200ms"), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	o.launcher = testLauncher()
	if err := runIdle(t.Context(), o, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	rows := cells(t, out.String(), "total |")
	if len(rows) != 2 || !strings.Contains(out.String(), "medians of 2 rounds") {
		t.Fatalf("%d rows in\n%s", len(rows), out.String())
	}
	for i, row := range rows {
		if percent, err := strconv.ParseFloat(row[2], 64); err != nil || percent < 0 || testenv.Soak() && percent == 0 || row[0] != "2" || row[1] != o.subjects[i] {
			t.Errorf("%q, %v", row, err)
		}
	}
}

func TestParseIdle(t *testing.T) {
	for _, bad := range []string{"-nodes 0", "-nodes x", "-span 0s", "-rounds 0", "-subjects " + subjectCluster, "-subjects redis-server:./cached", "more", "-nothing"} {
		if o, err := parseIdle(strings.Fields(bad), io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s gave %+v, %v", bad, o, err)
		}
	}
}
