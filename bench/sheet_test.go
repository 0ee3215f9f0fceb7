package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestSheet(t *testing.T) {
	s := sheet{
		columns:  []column{{title: "ms", ratio: true}, {title: "max", highest: true}},
		progress: io.Discard, against: map[string]string{"SET": "b"},
	}
	for _, ms := range []float64{2, 8, 4} {
		for _, workload := range []string{"GET", "SET"} {
			s.add(workload, "a", 2, 1)
			s.add(workload, "b", ms, ms)
		}
	}
	s.add("GET", "a", 2, 1) // an interrupted round
	var out strings.Builder
	s.write(&out)
	wantText(t, &out, "medians of 3 to 4 rounds", "| workload | subject | ms | ratio | max |",
		"| GET | a | 2 | 1 | 1 |\n| GET | b | 4 | 2.00 (1.00–4.00) | 8 |\n| SET | a | 2 | 0.50 (0.25–1.00) | 1 |\n| SET | b | 4 | 1 | 8 |\n")
}

func TestSheetSubcommandsRejectBadFlags(t *testing.T) {
	for name, flags := range map[string][]string{
		"latency": {"-rate 0", "-clients x", "-size 0", "-set 101", "-span 0s", "-load 0", "-run PUBLISH", "-run GET -rate 5", "-cached /nonexistent"},
		"scaling": {"-nodes 0", "-threads x", "-pipeline 0", "-rate -1", "-span 0s", "-requests 0"},
		"large":   {"-mb 0", "-mb 513", "-rate 0", "-clients 0", "-span 0s", "-keys 0", "-subjects redis-cluster"},
		"pubsub":  {"-subscribers 0", "-pipeline x", "-span 0s", "-size -1", "-subjects memcached"},
		"idle":    {"-nodes 0", "-span 0s", "-subjects ringcache-3-proxied"},
		"start":   {"-threads -1", "-subjects memcached"},
	} {
		for _, bad := range append(flags, "-rounds 0", "more") {
			if err := mainErr(t.Context(), strings.Fields(name+" "+bad)); !errors.Is(err, errUsage) {
				t.Errorf("%s %s: %v", name, bad, err)
			}
		}
	}
}

// wantRows runs a subcommand for one round, and checks that its first table has n rows of known figures.
func wantRows[O interface{ useTestLauncher() }](t *testing.T, n int, args string,
	parse func([]string, io.Writer) (O, error), run func(context.Context, O, io.Writer, io.Writer) error,
) {
	t.Helper()
	o, err := parse(strings.Fields("-rounds 1 "+args), t.Output())
	must(t, err)
	o.useTestLauncher()
	var out strings.Builder
	must(t, run(t.Context(), o, &out, t.Output()))
	rows := cells(t, out.String(), "| workload | subject |")
	if len(rows) != n {
		t.Errorf("%s: want %d rows in\n%s", args, n, &out)
	}
	for _, row := range rows {
		if row[2] == "-" {
			t.Errorf("%s: no figure in %q", args, row)
		}
	}
}

func (o *options) useTestLauncher() { o.launcher = testLauncher() }

func TestSheetSubcommands(t *testing.T) {
	testenv.CheckOnly(t, "it builds cached")
	testenv.Tool(t, "redis-server")
	testenv.Tool(t, "redis-benchmark")
	wantRows(t, 2, "-run transactions.EVAL -keys 100 -span 20ms", parseLatency, runLatency)
	wantRows(t, 1, "-rate 1000 -keys 100 -span 20ms -subjects redis-server", parseLatency, runLatency)
	wantRows(t, 2, "-nodes 1 -threads 2 -requests 100 -keys 100 -rate 0", parseScaling, runScaling)
	wantRows(t, 2, "-mb 2 -keys 100 -span 1ms -subjects redis-server", parseLarge, runLarge)
	wantRows(t, 2, "-subscribers 2 -span 1ms -subjects redis-server", parsePubSub, runPubSub)
	wantRows(t, 1, "-nodes 2 -span 1ms -subjects redis-server", parseIdle, runIdle)
	wantRows(t, 2, "-subjects redis-server,ringcache-1", parseStart, runStart)
}
