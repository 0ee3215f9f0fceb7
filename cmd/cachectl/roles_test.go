package main

import (
	"cmp"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// ability is something that the manual allows or denies to a role, with the requests that try it.
type ability struct {
	http     []string // method and path
	cachectl []string // "?" marks a call that a single node may refuse for other reasons
	commands []string
}

var abilities = map[string]ability{
	"metrics": {http: []string{"GET /metrics"}},
	"status":  {http: []string{"GET /api/status"}, cachectl: []string{"status", "nodes", "wait --timeout 2m"}},
	"charts": {
		http:     []string{"GET /api/now", "GET /api/history?span=300", "GET /api/slots", "GET /api/slotload", "GET /api/events", "GET /api/commands"},
		cachectl: []string{"top", "?doctor", "slots --by keys"},
	},
	"operate": {
		http: []string{
			"POST /api/plan", "POST /api/rebalance", "POST /api/cancel", "POST /api/failover", "POST /api/drain", "POST /api/undrain", "POST /api/remove",
		},
		cachectl: []string{"?rebalance --dry-run", "?failover NODE", "?drain --undo NODE", "?remove NODE", "?recover --dry-run"},
	},
	"logs": {
		http:     []string{"GET /api/logs?level=info", "GET /api/advice", "GET /api/hotkeys", "GET /api/bigkeys", "POST /api/bigkeys"},
		cachectl: []string{"logs", "?advise", "hotkeys", "bigkeys"},
	},
	"own-keys": {commands: []string{"SET app:k v", "GETDEL app:k"}},
	"list":     {commands: []string{"KEYS *", "SCAN 0", "RANDOMKEY"}},
	"values":   {http: []string{"GET /api/key?key=other"}, cachectl: []string{"key other"}, commands: []string{"GET other"}},
	"backup":   {cachectl: []string{"backup NEWFILE"}, commands: []string{"?CLUSTER BACKUP-OPEN b nobody 1", "?CLUSTER BACKUP-READ b nobody 1 0"}},
	"import":   {cachectl: []string{"import --merge RDB"}},
	"clients":  {http: []string{"GET /api/clients"}},
	"admin":    {http: []string{"GET /api/slowlog"}, commands: []string{"ACL LIST", "CLUSTER GETKEYSINSLOT 0 1"}},
}

// role is a user of the manual. It has the listed abilities, and no other.
type role struct{ name, rules, can string }

// fromManual returns the first group of a pattern in a page, without the shell's quotes.
func fromManual(t *testing.T, page, pattern string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../docs", page))
	m := regexp.MustCompile(pattern).FindSubmatch(text)
	if m == nil {
		t.Fatalf("%s lacks %s: %v", page, pattern, err)
	}
	return strings.ReplaceAll(string(m[1]), "'", "")
}

func documentedRoles(t *testing.T) []role {
	rules := func(name string) string { return fromManual(t, "security.md", "ACL SETUSER "+name+" on (.*)") }
	addition := func(command string) string {
		return " " + fromManual(t, "security.md", "(?s)`cachectl "+command+"`.*?`(\\(.*?\\))`")
	}
	const operates = "metrics status charts operate"
	return []role{
		{"admin", fromManual(t, "security.md", "'user admin on (.*?)'"), operates + " logs own-keys list values backup import clients admin"},
		{"app", rules("app"), "metrics own-keys"},
		{"monitor", rules("monitor"), "metrics status"},
		{"operator", rules("operator"), operates},
		{"operator-logs", rules("operator") + addition("logs"), operates + " logs"},
		{"operator-key", rules("operator") + addition("key"), operates + " logs values"},
		{"operator-all-keys", rules("operator") + " %R~*", operates + " logs"},
		{"backup", fromManual(t, "howto/backup.md", "ACL SETUSER backup on >PASSWORD (.*)"), "metrics status backup"},
		{"importer", fromManual(t, "reference/import.md", `(?m)^(~\* \+@read .*)`), "metrics status charts logs own-keys list values import clients"},
		{"stopper", fromManual(t, "howto/restart.md", "An ACL user needs `([^`]*)`"), "status"},
	}
}

func TestDocumentedRoles(t *testing.T) {
	testenv.CheckOnly(t, "it makes a thousand requests over TLS")
	testenv.SkipUnderRace(t, "its requests are sequential")
	roles := documentedRoles(t)
	for _, login := range []string{"password", "certificate"} {
		t.Run(login, func(t *testing.T) {
			n := startSecuredNode(t, roles, login == "certificate")
			for _, r := range roles {
				u := n.login(r.name)
				for _, name := range slices.Sorted(maps.Keys(abilities)) {
					u.try(abilities[name], slices.Contains(strings.Fields(r.can), name))
				}
			}
			for _, command := range []string{"logs", "key other"} {
				advised := regexp.MustCompile(`\(\+.*\)`).FindString(n.login("operator").cachectl(command))
				fromManual(t, "security.md", "("+regexp.QuoteMeta(cmp.Or(advised, "a rule for "+command))+")")
			}
			stop := ability{cachectl: []string{"stop --yes"}}
			n.login("operator").try(stop, false)
			n.login("stopper").try(stop, true)
		})
	}
}

// try checks that all requests of an ability are allowed, or that all are denied.
func (u *roleClient) try(a ability, allowed bool) {
	u.t.Helper()
	check := func(request, out string, done, denied bool) {
		u.t.Helper()
		if denied == allowed || allowed && !done {
			u.t.Errorf("%s: %s: want allowed=%t, got %.300s", u.name, request, allowed, out)
		}
	}
	for _, request := range a.http {
		status, body := u.request(request, "{}")
		refusedAction := strings.HasPrefix(request, "POST") && (status == http.StatusBadRequest || status == http.StatusConflict)
		check(request, body, status == http.StatusOK || refusedAction, status == http.StatusForbidden)
	}
	if !allowed && !u.byCertificate { // cachectl is slow to start, so only one kind of login tries every denied call
		a.cachectl = a.cachectl[:min(1, len(a.cachectl))]
	}
	for _, line := range a.cachectl {
		args, mayFail := strings.CutPrefix(line, "?")
		out := u.cachectl(args)
		_, stderr, _ := strings.Cut(out, "--- stderr")
		check(args, stderr, mayFail || strings.HasSuffix(out, "exit 0\n"), strings.Contains(stderr, "NOPERM"))
	}
	for _, line := range a.commands {
		command, mayFail := strings.CutPrefix(line, "?")
		_, err := u.conn.Do(u.t.Context(), strings.Fields(command)...)
		check(command, errorReply(err), mayFail || err == nil, strings.HasPrefix(errorReply(err), "NOPERM"))
	}
}

// The requests of one user share a connection, which a revocation must affect.
func TestCertificateLoginOverHTTP(t *testing.T) {
	n := startSecuredNode(t, []role{{name: "alice", rules: "~* +@all"}}, true)
	u := n.login("alice")
	want := func(status int, request string, headers ...string) {
		t.Helper()
		if got, body := u.request(request, "{}", headers...); got != status {
			t.Errorf("%s %v: status %d, want %d: %.200s", request, headers, got, status, body)
		}
	}
	if _, body := u.request("GET /api/key?key=other", ""); !strings.Contains(body, "confidential") {
		t.Errorf("the value is hidden: %s", body)
	}
	want(http.StatusUnauthorized, "GET /metrics", "Authorization", "Bearer wrong")
	want(http.StatusUnauthorized, "GET /api/key?key=other", "X-Forwarded-For", "192.0.2.1")

	want(http.StatusMethodNotAllowed, "OPTIONS /api/bigkeys", "Origin", "https://other.example")
	for _, request := range []string{"POST /api/bigkeys", "GET /api/status"} {
		want(http.StatusForbidden, request, pageHeader, "")
		want(http.StatusForbidden, request, "Origin", "https://other.example")
		want(http.StatusForbidden, request, "Sec-Fetch-Site", "same-site")
	}

	for _, step := range []struct {
		command string
		status  int
	}{
		{"ACL SETUSER alice -@all", http.StatusForbidden},
		{"ACL SETUSER alice +@all off", http.StatusUnauthorized},
		{"ACL SETUSER alice on", http.StatusOK},
		{"CONFIG SET tls-auth-clients-user off", http.StatusUnauthorized},
		{"CONFIG SET tls-auth-clients-user CN", http.StatusOK},
		{"ACL DELUSER alice", http.StatusUnauthorized},
		{"ACL SETUSER default on", http.StatusOK},
	} {
		n.administer(step.command)
		for _, request := range []string{"GET /metrics", "GET /api/status", "POST /api/bigkeys"} {
			want(step.status, request)
		}
	}
	n.administer("ACL SETUSER alice on")
	want(http.StatusOK, "GET /metrics") // as default
}
