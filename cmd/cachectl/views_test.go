package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// viewNode serves views whose texts contain terminal control sequences.
func viewNode(t *testing.T) *node {
	return startNode(t, map[string][]string{
		"CLUSTER STATUS": {bulk(`{"epoch":1,"nodes":[{"id":"a","addr":"10.0.0.1:7000","state":"up","zone":"\u001b[2J","disk":"\u001b]0;x\u0007"},
{"id":"b","addr":"10.0.0.2:7000","state":"down"},{"id":"c","addr":"$(x):1","state":"up"}]}`)},
		`CLUSTER VIEW resources {"span_s":0}`: {bulk(`{"step_s":5,"nodes":[
{"id":"b","node":"100.100.100.102:17000","processors":4,"loops":2,"memory_limit":1073741824,"samples":[{"cpu":1.9,"hits":90,"misses":10,"errors":0.2,"evicted":12,"repl_lag_bytes":2048,"memory_used":1000000000,
"memory_resident":1200000000,"net_in":123456789,"net_out":987654321,"disk_free":500000000000,"ops":1234567,"p50_us":0.7,"p99_us":1536,"clients":9000,"keys":123456789}]},
{"id":"a","node":"100.100.100.101:17000","processors":4,"loops":2,"memory_machine":1000,"samples":[{"memory_resident":100}]},
{"id":"c","node":"new\u001b[2J:1","samples":[]}],"missing":[{"node":"d:1","error":"the node is down"}]}`)},
		"CLUSTER VIEW advice null": {bulk(`{"advice":[{"severity":"warning","kind":"hot-key","node":"a:1","title":"The key \u001b[2J\u009b is hot",
"figures":["It gets 27000 ops/s: 45% of the 60000 of the whole cluster, which is much.","It is in slot 7."],
"action":"Split this key into several with different names, or else run ` + "`cachectl rebalance --wait`" + `."}],
"limits":[{"resource":"memory","node":"a:1","share":0.39,"reached_in_s":2500,"text":"400MB of 1GB (maxmemory)"}],
"forecast":{"status":"ready","window_s":900,"points":[{"factor":0.5,"memory_bytes":536870912,"hit_rate":0.612},{"factor":1,"memory_bytes":1073741824,"hit_rate":0.75},
{"factor":2,"memory_bytes":2147483648,"hit_rate":0.78},{"factor":4,"memory_bytes":4294967296,"hit_rate":0.8,"at_least":true}]},"missing":[]}`)},
		"CLUSTER VIEW doctor null": {bulk(`{"findings":[{"check":"clocks","result":"ok","nodes":[],"text":"Fine."},{"check":"open-files","result":"problem",
"nodes":["a:1","b\u001b:1"],"text":"The limit of 1024 open files allows 600 clients, and maxclients is 10000.","action":"Raise it."}],"missing":[]}`)},
	})
}

var colourCode = regexp.MustCompile("\x1b\\[\\d+m")

// Terminal output fits 80 columns, and colours are its only control sequences.
func TestViews(t *testing.T) {
	n := viewNode(t)
	t.Setenv("TERM", "xterm")
	var all strings.Builder
	for _, args := range []string{"top --once", "top --once --sort ops", "advise", "doctor", "nodes", "status"} {
		ask := func(tty bool, noColour string) string {
			t.Setenv("NO_COLOR", noColour)
			return call(t, tty, append([]string{"-a", n.addr}, strings.Fields(args)...)...)
		}
		piped, bare, coloured := ask(false, ""), ask(true, "1"), ask(true, "")
		if coloured == bare || colourCode.ReplaceAllString(coloured, "") != bare {
			t.Errorf("%s in colours:\n%s", args, coloured)
		}
		if strings.ContainsFunc(piped+bare, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) {
			t.Errorf("%s steers the terminal: %q", args, piped+bare)
		}
		for line := range strings.SplitSeq(bare, "\n") {
			if utf8.RuneCountInString(line) > columns {
				t.Errorf("%s: a line is too long: %s", args, line)
			}
		}
		all.WriteString("=== " + args + "\n" + piped + "=== on a terminal\n" + bare)
	}
	file := filepath.Join("testdata", "views.golden")
	if *update {
		os.WriteFile(file, []byte(all.String()), 0o600)
	}
	want, _ := os.ReadFile(file)
	if diff := cmp.Diff(string(want), all.String()); diff != "" {
		t.Errorf("go test ./cmd/cachectl -update writes it anew:\n%s", diff)
	}
}

func TestWideTable(t *testing.T) {
	var out bytes.Buffer
	long := strings.Repeat("x", 30)
	(&env{stdout: &out, tty: true}).table([]any{"a", "b", "c"}, [][]any{{long, long, long}}, "b", "c")
	if got := strings.Fields(out.String()); !slices.Equal(got, []string{"A", "C", long, long}) {
		t.Error(out.String())
	}
}

func TestViewErrors(t *testing.T) {
	n, old := viewNode(t), startNode(t, nil)
	for args, want := range map[string]string{
		"-a " + old.addr + " advise":         "is too old for this command",
		"-a " + old.addr + " top --watch":    "exit 1",
		"doctor -o json":                     "\"missing\":[]}\n--- stderr\ncachectl: 1 problem needs action\n--- exit 1",
		"top --span 1h":                      "--span requires -o json",
		"top --once --watch":                 "exit 2",
		"status --watch --interval 0":        "exit 2",
		"rebalance status --watch --wait":    "exit 2",
		"drain a --watch":                    "unknown flag --watch",
		"completion cmd":                     "exit 2",
		"nodes --watch --interval yesterday": "at least 100ms",
	} {
		if got := call(t, false, append([]string{"-a", n.addr}, strings.Fields(args)...)...); !strings.Contains(got, want) {
			t.Errorf("%s: %s", args, got)
		}
	}
}

// --watch survives errors, exits with code 0, and restores the terminal.
func TestWatch(t *testing.T) {
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "1")
	for _, test := range []struct {
		tty          bool
		format, last string
		want         string // a pattern of the output
	}{
		{false, "table", "epoch   3", `^healthy: .*\n\nepoch   7\n[^\x1b]*\n\nepoch   3\n[^\x1b]*$`},
		{true, "json", `"epoch":3`, `^{"epoch":7.*}\n{"epoch":3.*}\n$`},
		{true, "table", "epoch   3", "(?s)^" + regexp.QuoteMeta(enterScreen) + ".*cachectl status, every 100ms.*epoch   7.*cachectl: no.*epoch   3.*" + regexp.QuoteMeta(leaveScreen) + "$"},
	} {
		n := startNode(t, map[string][]string{"CLUSTER STATUS": {statusReady, "-ERR no\r\n", statusStarting}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		out, stderr := &untilText{text: test.last, end: cancel}, &bytes.Buffer{}
		code := run(ctx, []string{"-a", n.addr, "-o", test.format, "status", "-w", "--interval", "0.1"}, out, stderr, test.tty)
		cancel()
		if code != exitDone || !regexp.MustCompile(test.want).Match(out.got.Bytes()) || !strings.Contains(out.got.String()+stderr.String(), "cachectl: no") {
			t.Errorf("%+v: exit %d, %q, %q", test, code, out.got.String(), stderr.String())
		}
	}
	var stderr bytes.Buffer
	if code := run(t.Context(), []string{"-a", viewNode(t).addr, "nodes", "-w"}, full{}, &stderr, false); code != exitFailed {
		t.Errorf("a watch on a full disk ends with %d", code)
	}
}

func TestCountText(t *testing.T) {
	for n, want := range map[float64]string{0: "0", 9999: "9999", 12345: "12.3k", 99999: "100k", 999999: "1.0M", 5e9: "5.0G"} {
		if got := countText(n); got != want {
			t.Errorf("%v: %s, want %s", n, got, want)
		}
	}
}

func TestCompletion(t *testing.T) {
	n := viewNode(t)
	t.Setenv("RINGCACHE_ADDR", startNode(t, nil).addr)
	for line, want := range map[string]string{
		"cachectl d":                          "doctor drain",
		"cachectl -o ":                        "json table",
		"cachectl top --s":                    "--sni --sort --span",
		"cachectl rebalance c":                "cancel",
		"cachectl completion ":                "bash fish zsh",
		"cachectl -a " + n.addr + " drain ":   "10.0.0.1:7000 10.0.0.2:7000",
		"cachectl --addr=" + n.addr + " fail": "failover",
		"cachectl remove -a " + n.addr + " 1": "10.0.0.1:7000 10.0.0.2:7000",
		"cachectl -o json --addr":             "--addr",
		"cachectl failover ":                  "",
	} {
		t.Setenv("COMP_LINE", line)
		got, rest, _ := strings.Cut(call(t, false, completeWord), "--- stderr\n")
		if strings.Join(slices.Sorted(strings.FieldsSeq(got)), " ") != want || rest != "--- exit 0\n" {
			t.Errorf("%q: %q, %q", line, got, rest)
		}
	}
	if got := call(t, false, "-a", n.addr, "status"); !strings.HasPrefix(got, "down: ") {
		t.Errorf("with COMP_LINE of another program: %s", got)
	}
}

// Each shell runs its script against a stub cachectl. Zsh's builtins need a terminal, so they are stubbed too.
func TestCompletionScripts(t *testing.T) {
	dir := t.TempDir()
	const program = "#!/bin/sh\n[ \"$1 $COMP_LINE\" = '__complete cachectl drain 10.0.0.1:7' ] && echo 10.0.0.1:7000\n"
	if err := os.WriteFile(filepath.Join(dir, "cachectl"), []byte(program), 0o700); err != nil {
		t.Fatal(err)
	}
	for shell, test := range map[string]struct{ before, after, want string }{
		"bash": {"", `COMP_WORDBREAKS=: COMP_LINE='cachectl drain 10.0.0.1:7' COMP_POINT=25; _cachectl cachectl; echo "${COMPREPLY[@]}"`, "7000"},
		"zsh": {
			"compdef() { : }; compset() { : }; compadd() { print -r -- ${@[(r)10*]} }\n",
			"words=(cachectl drain 10.0.0.1:7) CURRENT=3 PREFIX=10.0.0.1:7; _cachectl", "10.0.0.1:7000",
		},
		"fish": {"", "complete -C 'cachectl drain 10.0.0.1:7'", "10.0.0.1:7000"},
	} {
		t.Run(shell, func(t *testing.T) {
			cmd := testenv.Command(testenv.Tool(t, shell), "-c", test.before+completionScripts[shell]+test.after)
			cmd.Env = []string{"HOME=" + dir, "PATH=" + dir + ":" + os.Getenv("PATH")}
			if out, err := cmd.CombinedOutput(); err != nil || strings.TrimSpace(string(out)) != test.want {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
}

func FuzzPlain(f *testing.F) {
	for _, text := range []string{"", "ä \"b\"", "\x1b[2J\r\n\t", "\xff\u009b\u202e\ufffd"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := plain(text)
		if !utf8.ValidString(got) || strings.ContainsFunc(got, func(r rune) bool { return !unicode.IsPrint(r) }) || plain(got) != got || len(got) < len(text) {
			t.Errorf("%q", got)
		}
	})
}
