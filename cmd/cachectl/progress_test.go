package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer"
)

func TestBarLine(t *testing.T) {
	const figures, detail = "repair: 123.4MB of 200.1MB, 110.3MB/s, 1s left", "16384 primary and 16384 replica slots"
	for width, want := range map[int]string{
		columns: "███████░░░░░░░  50%  " + figures,
		130:     "███████████████░░░░░░░░░░░░░░░  50%  " + figures + "; " + detail,
	} {
		if got := barLine(0.5, figures+detailSeparator+detail, width); got != want {
			t.Errorf("%d columns: %s", width, got)
		}
	}
	for width := 1; width < 200; width++ {
		if got := barLine(1, figures+detailSeparator+detail, width); utf8.RuneCountInString(got) >= width {
			t.Errorf("%d columns: %s", width, got)
		}
	}
}

// withOperation adds a drain of that many megabytes, half done, to a status.
func withOperation(status string, megabytes int) string {
	return fmt.Sprintf(`{"operations":[{"kind":"drain","name":"drain\u001b","bytes_done":%d,"bytes":%d,"bytes_per_sec":1048576}],%s`,
		megabytes<<19, megabytes<<20, status[1:])
}

func TestCommandsShowOperations(t *testing.T) {
	const line = `50%: drain\x1b: 50MB of 100MB, 1MB/s, 50s left; `
	timeout, status := new(12*time.Second), drainingStatus(9, "")
	for name, command := range map[string]interface{ Run(*env) error }{
		"wait":   &waitCmd{Timeout: timeout},
		"drain":  &drainCmd{Node: "a:1", Timeout: timeout},
		"remove": &removeCmd{Node: "a:1", Drain: true, Timeout: timeout},
	} {
		for _, test := range []struct {
			name, status string
			tty, json    bool
			lines        int
		}{
			{name: "lines", status: withOperation(status, 100), lines: 2},
			{name: "bar", status: withOperation(status, 100), tty: true},
			{name: "json", status: withOperation(status, 100), json: true},
			{name: "small", status: withOperation(status, 2)},
			{name: "old nodes", status: status},
		} {
			t.Run(name+"/"+test.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var stdout, stderr strings.Builder
					login := client.Options{Dialer: statusDialer(func() string { return test.status })}
					e := &env{ctx: t.Context(), addr: "a:1", login: login, stdout: &stdout, stderr: &stderr, tty: test.tty, json: test.json}
					if err := command.Run(e); err == nil {
						t.Error("no timeout")
					}
					if got := stderr.String(); strings.Count(got, line) != test.lines || strings.Count(got, "\n") != test.lines {
						t.Errorf("stderr: %q", got)
					}
					if got := stdout.String(); strings.Contains(got, "50MB of 100MB, 1MB/s, 50s left") != test.tty {
						t.Errorf("stdout: %q", got)
					}
				})
			})
		}
	}
}

func TestStatusShowsOperations(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(withOperation(drainingStatus(9, ""), 2))}})
	if got := call(t, false, "-a", n.addr, "status"); !strings.Contains(got, "\nrunning drain\\x1b: 1MB of 2MB, 1MB/s, 1s left\n\n") {
		t.Error(got)
	}
}

func TestRebalanceProgressText(t *testing.T) {
	old := client.RebalanceStatus{State: "running", ID: 7, Slots: 9, SlotsDone: 2, Bytes: 8 << 20, BytesDone: 2 << 20, ElapsedMs: 2000}
	current, done := old, old
	current.Progress = client.Progress{BytesDone: 4 << 20, Bytes: 8 << 20, BytesPerSec: 2 << 20}
	done.State = "cancelled"
	for want, s := range map[string]*client.RebalanceStatus{
		"rebalance 7 running: 2 of 9 slots, 2MB of 8MB, 1MB/s, 6s left": &old,
		"rebalance 7 running: 2 of 9 slots, 4MB of 8MB, 2MB/s, 2s left": &current,
		"rebalance 7 cancelled: 2 of 9 slots, 2MB of 8MB, 2s, 1MB/s":    &done,
	} {
		if got := progressText(s); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

type byteSource struct {
	transfer.Source
	done, total int64
}

func (s byteSource) Progress() (done, total int64) { return s.done, s.total }

type keySource struct{ byteSource }

func (keySource) CountsKeys() {}

func TestImportProgress(t *testing.T) {
	for want, sources := range map[[2]int64][]transfer.Source{
		{30, 100}:   {byteSource{done: 10, total: 40}, byteSource{done: 20, total: 60}},
		{30, 0}:     {byteSource{done: 10, total: 40}, byteSource{done: 20}},
		{500, 2000}: {keySource{byteSource{done: 10, total: 40}}},
	} {
		if p := progressOf(transfer.Totals{Keys: 7, Bytes: 500}, sources...); [2]int64{p.done, p.total} != want {
			t.Errorf("got %+v, want %v", p, want)
		}
	}
}
