package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/tlsnode"
	"github.com/ringcache/ringcache/internal/tlsconf"
)

const pageHeader, rolePassword = "X-Ringcache-Page", "secret"

// securedNode is a node with TLS and users, whose default user is off.
type securedNode struct {
	t             *testing.T
	node          tlsnode.Addrs
	dir           string       // has the certificates
	rdb           string       // a file to import
	byCertificate bool         // the users have no passwords
	admin         *client.Conn // has logged in before the default user was turned off
}

func startSecuredNode(t *testing.T, roles []role, byCertificate bool) *securedNode {
	n := &securedNode{t: t, dir: t.TempDir(), rdb: rdbPath(t, rdbString("imported", "v"), rdbEnd), byCertificate: byCertificate}
	args := []string{"cert", "127.0.0.1", "--dir", n.dir}
	for _, r := range roles {
		args = append(args, "--client", r.name)
	}
	if out := call(t, false, args...); !strings.HasSuffix(out, "exit 0\n") {
		t.Fatal(out)
	}
	n.node = tlsnode.Start(t, n.dir)
	n.admin = n.dial(n.node.Plain, client.Options{})
	for _, r := range roles {
		if !byCertificate {
			r.rules += " >" + rolePassword
		}
		n.administer("ACL SETUSER " + r.name + " on " + r.rules)
	}
	n.administer("SET other confidential")
	n.administer("ACL SETUSER default off")
	return n
}

func (n *securedNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *securedNode) dial(addr string, options client.Options) *client.Conn {
	conn, err := client.Dial(n.t.Context(), addr, options)
	n.must(err)
	n.t.Cleanup(func() { conn.Close() })
	return conn
}

func (n *securedNode) administer(command string) {
	n.t.Helper()
	_, err := n.admin.Do(n.t.Context(), strings.Fields(command)...)
	n.must(err)
}

// roleClient uses HTTP, cachectl and the client port as one user.
type roleClient struct {
	*securedNode
	name  string
	flags []string // of cachectl
	conn  *client.Conn
	web   *http.Client
	token string // of the dashboard's session
}

func (n *securedNode) login(name string) *roleClient {
	files, options := tlsconf.ClientOptions{CAFile: n.dir + "/ca.crt"}, client.Options{}
	u := &roleClient{securedNode: n, name: name, token: "none", flags: []string{"-a", n.node.TLS, "--cacert", files.CAFile}}
	if n.byCertificate {
		files.CertFile, files.KeyFile = filepath.Join(n.dir, name+".crt"), filepath.Join(n.dir, name+".key")
		u.flags = append(u.flags, "--cert", files.CertFile, "--key", files.KeyFile)
	} else {
		options.User, options.Password = name, rolePassword
		u.flags = append(u.flags, "--user", name, "--pass", rolePassword)
	}
	jar, err := cookiejar.New(nil)
	n.must(err)
	options.TLSConfig, err = tlsconf.Client(files)
	n.must(err)
	u.conn = n.dial(n.node.TLS, options)
	u.web = &http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: options.TLSConfig}}
	n.t.Cleanup(u.web.CloseIdleConnections)
	if !n.byCertificate {
		var session map[string]string
		_, body := u.request("POST /api/login", fmt.Sprintf(`{"user":%q,"password":%q}`, name, rolePassword))
		n.must(json.Unmarshal([]byte(body), &session))
		u.token = session["token"]
	}
	return u
}

// request sends a request such as "GET /metrics". headers has pairs of a name and a value.
func (u *roleClient) request(line, body string, headers ...string) (status int, response string) {
	method, path, _ := strings.Cut(line, " ")
	r, err := http.NewRequestWithContext(u.t.Context(), method, "https://"+u.node.HTTPS+path, strings.NewReader(body))
	u.must(err)
	r.Header.Set(pageHeader, u.token)
	if path == "/metrics" && !u.byCertificate {
		r.SetBasicAuth(u.name, rolePassword)
	}
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	reply, err := u.web.Do(r)
	u.must(err)
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	u.must(err)
	return reply.StatusCode, string(text)
}

func (u *roleClient) cachectl(args string) string {
	args = strings.NewReplacer("NODE", u.node.Plain, "RDB", u.rdb, "NEWFILE", filepath.Join(u.dir, u.name+".rdb")).Replace(args)
	return call(u.t, false, slices.Concat(u.flags, strings.Fields(args))...)
}
