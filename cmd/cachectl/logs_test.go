package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
)

var logsAt = time.Date(2026, 1, 31, 12, 0, 0, 0, time.Local)

func logsQuery(fields string) string { return `CLUSTER VIEW logs {` + fields + `}` }

func logsReply(logs client.Logs, messages ...string) []string {
	for _, m := range messages {
		logs.Lines = append(logs.Lines, client.LogLine{TimeUS: logsAt.UnixMicro(), Node: "a:1", Level: "info", Message: m, Attrs: [][2]string{}})
	}
	text, _ := json.Marshal(logs)
	return []string{bulk(string(text))}
}

func TestLogsPrints(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {statusReady}, logsQuery(`"level":"warn","node":"127.0.0.1:7001"`): logsReply(client.Logs{
		Nodes: []string{"b:1", "long:2"}, Missing: []client.Silent{{Node: "b:1", Error: "down\x1b[2J"}}, More: true,
		Lines: []client.LogLine{{
			TimeUS: logsAt.UnixMicro() + 5000, Node: "b:1", Level: "warn", Message: "größe\x1b]0;x\a\n\u009b", Lost: 7,
			Attrs: [][2]string{{"err", `no "key"`}, {"k\r", ""}, {"n", "1"}},
		}},
	})})
	logs := func(tty bool, args ...string) string {
		return call(t, tty, append([]string{"-a", n.addr, "logs", "--level", "warning", "--node", "localhost:7001"}, args...)...)
	}
	const notes = `--- stderr
cachectl: showing the newest 1 line; use --since for older ones
cachectl: showing only the saved warnings of b:1: down\x1b[2J
--- exit 0
`
	const plain = `-- 7 lines from b:1 dropped here
2026-01-31 12:00:00.005 b:1    WARN  größe\x1b]0;x\x07\x0a\xc2\x9b err="no \"key\"" k\x0d="" n=1
` + notes
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	if got := logs(false); got != plain {
		t.Errorf("into a pipe:\n%s", got)
	}
	if got := logs(true); !strings.Contains(got, "\x1b[33mWARN \x1b[0m größe\\x1b]") {
		t.Errorf("on a terminal:\n%q", got)
	}
	object, rest, _ := strings.Cut(logs(true, "-o", "json"), "\n")
	var line client.LogLine
	if err := json.Unmarshal([]byte(object), &line); err != nil || line.Lost != 7 || line.Message != `größe\x1b]0;x\x07\x0a\xc2\x9b` || rest != notes {
		t.Errorf("as JSON: %v\n%s\n%s", err, object, rest)
	}
	t.Setenv("NO_COLOR", "1")
	if got := logs(true); got != plain {
		t.Errorf("with NO_COLOR:\n%q", got)
	}
}

// --since reads all pages, but stops at lines logged after the command started.
func TestLogsSince(t *testing.T) {
	after := func(cursor string) string {
		return logsQuery(fmt.Sprintf(`"since_ms":%d,"level":"debug","limit":2000,"after":%q`, logsAt.UnixMilli(), cursor))
	}
	now := logsAt.Add(time.Minute).UnixMicro()
	n := startNode(t, map[string][]string{
		after("start"): logsReply(client.Logs{TimeUS: now, Cursor: "1", More: true}, "one"),
		after("1"):     logsReply(client.Logs{Cursor: "2", More: true}, "two"),
		after("2"):     logsReply(client.Logs{Cursor: "2", More: true, Lines: []client.LogLine{{TimeUS: now + 1, Message: "flood"}}}),
	})
	got := call(t, false, "-a", n.addr, "logs", "--since", "2026-01-31 12:00:00")
	if strings.Count(got, "one\n")+strings.Count(got, "two\n")+strings.Count(got, "flood\n") != 3 || !strings.HasSuffix(got, "stderr\n--- exit 0\n") {
		t.Error(got)
	}
	if since, err := (&logsCmd{Since: "10m"}).since(logsAt); err != nil || logsAt.Sub(since) != 10*time.Minute {
		t.Error(since, err)
	}
}

func TestLogsRefuses(t *testing.T) {
	old := startNode(t, nil)
	for args, want := range map[string]string{
		"--since soon": "exit 2", "--since=-1m": "exit 2", "--level loud": "exit 2", "-n 2001": "exit 2", "--lines=-1": "exit 2",
		"-f": "is not a ringcache node; upgrade it, or choose another node with -a\n--- exit 1",
	} {
		if got := call(t, false, append([]string{"-a", old.addr, "logs"}, strings.Fields(args)...)...); !strings.Contains(got, want) {
			t.Errorf("%s: %s", args, got)
		}
	}
}

// untilText is a writer that calls end when its output contains text.
type untilText struct {
	got  bytes.Buffer
	text string
	end  func()
}

func (u *untilText) Write(p []byte) (int, error) {
	if u.got.Write(p); strings.Contains(u.got.String(), u.text) {
		u.end()
	}
	return len(p), nil
}

// TestLogsFollowGoesOn: the first node fails, the second is too old, and the third answers only the second time.
func TestLogsFollowGoesOn(t *testing.T) {
	old := startNode(t, nil)
	third := startNode(t, map[string][]string{
		logsQuery(`"level":"debug","limit":2000,"after":"1"`): append([]string{"-ERR not yet\r\n"}, logsReply(client.Logs{Cursor: "2"}, "new")...),
	})
	first := startNode(t, map[string][]string{
		logsQuery(`"level":"debug","limit":1`): logsReply(client.Logs{Cursor: "1", More: true, Nodes: []string{old.addr, third.addr}}, "unwanted"),
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out := &untilText{text: "new\n", end: cancel}
	code := run(ctx, []string{"-a", first.addr, "logs", "-f", "-n", "0"}, out, io.Discard, false)
	if got := out.got.String(); code != exitDone || strings.Count(got, "\n") != 1 || !strings.HasSuffix(got, " new\n") {
		t.Errorf("exit %d: %s", code, got)
	}
}
