package command_test

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
)

var update = flag.Bool("update", false, "write generated files anew")

func TestDocsAreCurrent(t *testing.T) {
	var b bytes.Buffer
	if err := command.GenerateDocs(&b, testTable); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join("..", "..", "..", "docs", "reference", "commands.md")
	if *update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(have, b.Bytes()) {
		t.Error("docs/reference/commands.md is not what the command table says: run go generate ./server/internal/command")
	}
	for i := range testTable.Len() {
		r := testTable.At(i)
		syntax := "| `" + strings.ReplaceAll(r.Syntax(), "|", `\|`) + "`"
		if (len(r.Sub) == 0 || r.Fn != nil) && !strings.Contains(b.String(), syntax) {
			t.Errorf("%s is not in docs/reference/commands.md", r.FullName())
		}
	}
}

func TestDocsScopeAndSince(t *testing.T) {
	var b strings.Builder
	if err := command.GenerateDocs(&b, testTable); err != nil {
		t.Fatal(err)
	}
	legend, tables, _ := strings.Cut(b.String(), "\n## ")
	got := map[string]string{} // by syntax
	for line := range strings.Lines(tables) {
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		cells := strings.Split(line, " | ")
		if !strings.Contains(legend, "\n| "+cells[2]+" | ") {
			t.Errorf("the scope is not in the legend: %s", line)
		}
		if strings.HasPrefix(cells[1], "0.") {
			t.Errorf("a ringcache version without the Extension flag: %s", line)
		}
		got[strings.ReplaceAll(strings.Trim(cells[0], "| `"), `\|`, "|")] = cells[1] + ", " + cells[2]
	}
	for name, want := range map[string]string{
		"get":             "1.0.0, key",
		"mget":            "1.0.0, split",
		"rename":          "1.0.0, atomic",
		"lcs":             "7.0.0, fetch",
		"blpop":           "2.0.0, blocking",
		"keys":            "1.0.0, all nodes",
		"flushall":        "1.0.0, cluster",
		"multi":           "1.2.0, local",
		"exec":            "1.2.0, atomic",
		"watch":           "2.2.0, cluster",
		"monitor":         "1.0.0, all nodes",
		"publish":         "2.0.0, cluster",
		"pubsub|numsub":   "2.8.0, all nodes",
		"client|list":     "2.4.0, all nodes",
		"config|get":      "2.0.0, local",
		"script|load":     "2.6.0, cluster",
		"script|kill":     "2.6.0, all nodes",
		"cluster|hotkeys": "ringcache 0.1.0, local",
		"cluster|view":    "ringcache 0.2.0, cluster",
	} {
		if have := got[testTable.LookupName(name).Syntax()]; have != want {
			t.Errorf("%s: got %q, want %q", name, have, want)
		}
	}
}

func TestSyntax(t *testing.T) {
	for name, want := range map[string]string{
		"ping":           "PING [message]",
		"mset":           "MSET key value [key value ...]",
		"auth":           "AUTH [username] password",
		"hello":          "HELLO [protover [AUTH username password] [SETNAME clientname]]",
		"client|reply":   "CLIENT REPLY <ON | OFF | SKIP>",
		"client|list":    "CLIENT LIST [TYPE <NORMAL | MASTER | REPLICA | PUBSUB>] [ID client-id [client-id ...]]" + valkeyFilters,
		"client|setinfo": "CLIENT SETINFO <LIB-NAME libname | LIB-VER libver>",
		"config|set":     "CONFIG SET parameter value [parameter value ...]",
		"client":         "CLIENT subcommand [argument ...]",
		"memory|usage":   "MEMORY USAGE key [SAMPLES count]",
		"command|list":   "COMMAND LIST [FILTERBY <MODULE module-name | ACLCAT category | PATTERN pattern>]",
		"set": "SET key value [NX | XX | IFEQ ifeq-value | IFNE ifne-value | IFDEQ ifdeq-digest | IFDNE ifdne-digest] " +
			"[GET] [EX seconds | PX milliseconds | EXAT unix-time-seconds | " +
			"PXAT unix-time-milliseconds | KEEPTTL]",
	} {
		if got := testTable.LookupName(name).Syntax(); got != want {
			t.Errorf("%s\n got %s\nwant %s", name, got, want)
		}
	}
}

const valkeyFilters = " [USER user] [ADDR addr] [LADDR laddr] [SKIPME <YES | NO>] [MAXAGE maxage] [NAME name] [IDLE idle]" +
	" [FLAGS flags] [LIB-NAME lib-name] [LIB-VER lib-ver] [DB db] [CAPA capa] [IP ip] [NOT-ID not-id [not-id ...]]" +
	" [NOT-TYPE <NORMAL | MASTER | PRIMARY | SLAVE | REPLICA | PUBSUB>] [NOT-USER not-user] [NOT-ADDR not-addr]" +
	" [NOT-LADDR not-laddr] [NOT-NAME not-name] [NOT-FLAGS not-flags] [NOT-LIB-NAME not-lib-name]" +
	" [NOT-LIB-VER not-lib-ver] [NOT-DB not-db] [NOT-CAPA not-capa] [NOT-IP not-ip]"
