package main

import (
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestJournal(t *testing.T) {
	testenv.SoakOnly(t, "it builds cachectl")
	testenv.Tool(t, "redis-server")
	o, err := parseJournal(strings.Fields("-keys 20000 -rounds 1 -span 1ms -clients 2"), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	o.launcher = testLauncher()
	if err := runJournal(t.Context(), o, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	for _, row := range cells(t, out.String(), "20000 keys |") {
		for _, cell := range row[1:] {
			if n, err := strconv.ParseFloat(cell, 64); err != nil || n <= 0 && !strings.Contains(row[0], "added memory") {
				t.Errorf("%s", row)
			}
		}
	}
}

func TestParseJournal(t *testing.T) {
	for _, bad := range []string{"-keys 0", "-pipeline 0", "-subjects redis-cluster", "more"} {
		if o, err := parseJournal(strings.Fields(bad), io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s gave %+v, %v", bad, o, err)
		}
	}
}
