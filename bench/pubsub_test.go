package main

import (
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestPubSub(t *testing.T) {
	testenv.Tool(t, "redis-server")
	o, err := parsePubSub(strings.Fields("-rounds 1 -subscribers 1,20 -pipeline 1,8 -span 50ms -subjects redis-server,"+subjectCluster), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	o.launcher = testLauncher()
	if err := runPubSub(t.Context(), o, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	rows := cells(t, out.String(), "CPU µs/delivery | ratio |")
	if len(rows) != 8 {
		t.Fatalf("%d rows in\n%s", len(rows), out.String())
	}
	for i, row := range rows {
		if rate, err := strconv.ParseFloat(row[3], 64); err != nil || rate <= 0 || row[2] != o.subjects[i%2] || i%2 == 0 && row[4] != "1.00" {
			t.Errorf("%q, %v", row, err)
		}
	}
}

func TestParsePubSub(t *testing.T) {
	for _, bad := range []string{"-subscribers 0", "-pipeline x", "-span 0s", "-rounds 0", "-size -1", "-subjects floor-3", "-subjects " + subjectMemcached, "more"} {
		if o, err := parsePubSub(strings.Fields(bad), io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s gave %+v, %v", bad, o, err)
		}
	}
}
