package clustertest

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// apiVisitor uses the HTTP port as the dashboard's scripts do, and records all responses.
type apiVisitor struct {
	node   *Node
	client http.Client
	basic  string // USER:PASSWORD for basic authentication
	token  string
	seen   strings.Builder
}

func newAPIVisitor(n *Node) *apiVisitor {
	jar, _ := cookiejar.New(nil) // never fails
	return &apiVisitor{node: n, token: "none", client: http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}}
}

func (v *apiVisitor) expect(path, body string, status int) string {
	t, method := v.node.t, http.MethodGet
	t.Helper()
	if body != "" {
		method = http.MethodPost
	}
	r, err := http.NewRequestWithContext(t.Context(), method, v.node.URL(path), strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("X-Ringcache-Page", v.token)
	if user, password, ok := strings.Cut(v.basic, ":"); ok {
		r.SetBasicAuth(user, password)
	}
	resp, err := v.client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		t.Fatalf("%s: status %d, want %d: %s, %v", path, resp.StatusCode, status, got, err)
	}
	fmt.Fprintln(&v.seen, resp.Header, string(got))
	return string(got)
}

func (v *apiVisitor) logIn(user, password string) {
	v.node.t.Helper()
	var reply struct{ Token string }
	body := v.expect("/api/login", fmt.Sprintf(`{"user":%q,"password":%q}`, user, password), http.StatusOK)
	if err := json.Unmarshal([]byte(body), &reply); err != nil {
		v.node.t.Fatal(err)
	}
	v.token = reply.Token
}

func TestUsersOverHTTP(t *testing.T) {
	parallel(t)
	n := Start(t, Options{Nodes: 1, HTTP: true, Args: []string{"--requirepass", "pw"}}).Nodes[0]
	change := func(rules string) { expectAs(n, ":pw", "ACL SETUSER ops "+rules, "OK") }
	change("on >one >two +cluster|status +cluster|view +get %R~mine %W~other")
	v := newAPIVisitor(n)
	v.expect("/healthz", "", http.StatusOK)
	v.expect("/api/status", "", http.StatusUnauthorized)
	v.logIn("ops", "one")
	if got := v.expect("/api/status", "", http.StatusOK); !strings.Contains(got, `"user":"ops"`) || !json.Valid([]byte(got)) {
		t.Errorf("the status is %s", got)
	}
	v.expect("/api/key?key=mine", "", http.StatusOK)
	for _, view := range []string{"key?key=other", "slowlog", "clients"} {
		v.expect("/api/"+view, "", http.StatusForbidden)
	}
	for action, sub := range map[string]string{"remove": "forget", "failover": "handover", "drain": "drain", "undrain": "undrain", "rebalance": "rebalance"} {
		v.expect("/api/"+action, `{"rate":-1}`, http.StatusForbidden)
		change("+cluster|" + sub)
		v.expect("/api/"+action, `{"rate":-1}`, http.StatusBadRequest)
	}
	Eventually(t, readyTimeout, "the user in the log", func() bool { return strings.Contains(n.Log(), "user=ops outcome=failed") })

	v.basic = "ops:one"
	v.expect("/metrics", "", http.StatusForbidden)
	change("+info <two")
	if got := v.expect("/metrics", "", http.StatusOK); !strings.Contains(got, `ringcache_acl_denied_total{reason="key"} 2`) {
		t.Error("the metrics do not count the refused key and slow log")
	}
	for _, revoke := range []string{"<one", "off"} {
		v.expect("/api/status", "", http.StatusOK)
		change(revoke)
		v.expect("/metrics", "", http.StatusUnauthorized)
		change("on >one")
		v.expect("/api/status", "", http.StatusUnauthorized)
		v.logIn("ops", "one")
	}
	expectAs(n, ":pw", "ACL DELUSER ops", "1")
	v.expect("/api/status", "", http.StatusUnauthorized)
}

func TestPasswordsAndHashesStayHidden(t *testing.T) {
	parallel(t)
	const password, login = "planted", "admin:planted"
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(password)))
	plant := strings.NewReplacer("PW", password, "HASH", hash).Replace
	path := filepath.Join(t.TempDir(), "users.acl")
	writeUsersFile(t, path, plant("user admin on >PW ~* &* +@all\n"))
	c := Start(t, Options{Nodes: 2, HTTP: true, Args: []string{
		"--aclfile", path, "--loglevel", "debug", "--slowlog-log-slower-than", "0", "--slowlog-max-len", "10000",
	}})
	n := c.Nodes[0]
	conn, err := net.Dial("tcp", n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(readyTimeout))
	fmt.Fprint(conn, "MONITOR\r\n")
	monitor := bufio.NewScanner(conn)
	monitor.Scan()

	v := newAPIVisitor(n)
	seen := &v.seen
	for _, line := range []string{
		"ACL SETUSER u on >PW #HASH", "ACL SETUSER u <PW", "ACL SETUSER u <PW", "ACL SETUSER u !HASH", "ACL SETUSER u #HASH0",
		"ACL SETUSER u >PW +nosuch", "ACL SETUSER u (>PW)", "ACL SETUSER u (+get >PW", "ACL DRYRUN admin AUTH u PW",
		"AUTH PW", "AUTH admin PW", "AUTH u PW", "HELLO 3 AUTH u PW", "ACL SAVE", "ACL SETUSER default on", "CONFIG SET requirepass PW-2",
	} {
		fmt.Fprintln(seen, runAs(n, login, plant(line)))
	}
	for _, text := range []string{"PW", "user u PW", "user u <PW", "user u #HASH0", "user u (>PW", "user >PW\nuser >PW"} {
		writeUsersFile(t, path, plant(text))
		fmt.Fprintln(seen, runAs(n, login, "ACL LOAD"))
	}
	v.expect("/api/login", plant(`{"user":"u","password":"PW"}`), http.StatusUnauthorized)
	v.logIn("admin", password)
	v.basic = login
	for _, page := range []string{"metrics", "api/status", "api/slowlog", "api/clients", "api/events", "api/logs?level=debug"} {
		v.expect("/"+page, "", http.StatusOK)
	}
	for _, line := range []string{"SLOWLOG GET -1", "ACL LOG", "CONFIG GET *", "INFO everything", "CLUSTER STATUS", "ECHO the-end"} {
		fmt.Fprintln(seen, strings.ReplaceAll(runAs(n, login, line), "] [", "]\n["))
	}
	for !strings.Contains(monitor.Text(), "the-end") {
		if !monitor.Scan() {
			t.Fatalf("MONITOR has ended: %v", monitor.Err())
		}
		fmt.Fprintln(seen, monitor.Text())
	}
	if !strings.Contains(seen.String(), "[ACL SETUSER") {
		t.Error("the slow log lacks the commands")
	}
	for _, n := range c.Nodes {
		n.Kill()
		seen.WriteString(n.Log())
	}
	for line := range strings.Lines(seen.String()) {
		if at := max(strings.Index(line, password), strings.Index(line, hash[:16])); at >= 0 {
			t.Errorf("a secret shows: %.200s", line[max(0, at-100):])
		}
	}
}
