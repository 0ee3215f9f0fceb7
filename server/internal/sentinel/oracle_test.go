package sentinel

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/resp"
)

// realSentinel starts Redis as a sentinel that knows a master and another sentinel, neither of which runs.
func realSentinel(t *testing.T, password string) *testClient {
	t.Helper()
	port, dir := testenv.FreePorts(t, 3), t.TempDir()
	conf := filepath.Join(dir, "sentinel.conf")
	text := fmt.Sprintf("port %d\nbind 127.0.0.1\ndir %q\nrequirepass %q\nsentinel monitor mymaster 127.0.0.1 %d 1\n"+
		"sentinel down-after-milliseconds mymaster 3600000\n"+ // the record of a node that is down has more fields
		"sentinel known-sentinel mymaster 127.0.0.1 %d %s\nuser app %s\n", port, dir, password, port+1, port+2, strings.Repeat("a", 40), appRules)
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := testenv.Command(testenv.Tool(t, "redis-server-"+testenv.TargetVersion), conf, "--sentinel")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	for giveUp, tick := time.After(time.Minute), time.Tick(10*time.Millisecond); ; {
		nc, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err == nil {
			t.Cleanup(func() { nc.Close() })
			return &testClient{t, nc, bufio.NewReader(nc)}
		}
		select {
		case <-tick:
		case <-giveUp:
			t.Fatal(err)
		}
	}
}

// shape returns the types of a reply, and the keys of its records, which have more than two elements.
func shape(reply []byte) string {
	n, rest, ok := resp.ParseArray(reply)
	text := string(reply[:1])
	for i := 0; ok && i < n; i++ {
		var element []byte
		element, rest = resp.CutReply(rest)
		if n > 2 && i%2 == 0 {
			text += string(element)
		} else {
			text += shape(element)
		}
	}
	return text
}

func TestRepliesAsRedisSentinel(t *testing.T) {
	same := []string{
		"PING", "PING a", "PING a b", "ROLE", "GET k", "SELECT 1", "AUTH a b", "AUTH a b c", "AUTH default x", "HELLO 4", "HELLO x", "HELLO 2 x",
		"SENTINEL", "SENTINEL x", "SENTINEL MASTER", "SENTINEL MASTER x", "SENTINEL get-master-addr-by-name x", "SENTINEL SENTINELS x",
		"SENTINEL REPLICAS mymaster", "SENTINEL SLAVES mymaster", "SENTINEL CKQUORUM x", "INFO none",
		"CLIENT GETNAME", "CLIENT SETNAME n", "CLIENT GETNAME", "CLIENT SETNAME 'a b'", "CLIENT SETINFO lib-name x", "CLIENT MAINT_NOTIFICATIONS on",
		"CLIENT GETREDIR", "CLIENT TRACKINGINFO", "CLIENT CACHING yes", "CLIENT TRACKING x", "CLIENT TRACKING on x", "CLIENT TRACKING on bcast optin",
		"CLIENT TRACKING on optin optout", "CLIENT TRACKING on redirect x", "CLIENT TRACKING ON OPTIN NOLOOP", "CLIENT TRACKINGINFO", "CLIENT GETREDIR",
		"CLIENT CACHING no", "CLIENT CACHING x", "CLIENT CACHING yes", "CLIENT TRACKING off", "CLIENT TRACKING on bcast prefix a", "CLIENT TRACKING off",
		"CLIENT NO-EVICT on", "CLIENT NO-EVICT x", "CLIENT UNBLOCK 999", "CLIENT UNPAUSE", "CLIENT REPLY x", "CLIENT REPLY on",
		"CLIENT REPLY skip\r\nPING a\r\nPING b", "CLIENT REPLY off\r\nCLIENT REPLY skip\r\nPING\r\nPING\r\nCLIENT REPLY on",
		"CLIENT LIST ID 999", "CLIENT LIST ID x", "CLIENT LIST TYPE pubsub", "CLIENT LIST TYPE x", "CLIENT LIST x",
		"COMMAND INFO x", "COMMAND DOCS x", "COMMAND GETKEYS ping a", "COMMAND GETKEYS x a", "COMMAND LIST x", "ACL WHOAMI",
		"UNSUBSCRIBE", "SUBSCRIBE +switch-master", "SUBSCRIBE +switch-master", "PSUBSCRIBE [-+]sdown", "PING", "PING a", "ROLE",
		"UNSUBSCRIBE x", "UNSUBSCRIBE", "PUNSUBSCRIBE", "PUNSUBSCRIBE", "AUTH x",
	}
	similar := []string{
		"SENTINEL MASTERS", "SENTINEL MASTER mymaster", "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "SENTINEL MYID", "INFO", "HELLO",
		"CLIENT INFO", "CLIENT LIST", "COMMAND COUNT",
	}
	for _, password := range []string{"", "secret"} {
		s, _ := start(t, password)
		redis := realSentinel(t, password) // first, so that its start does not count against the time to log in
		ours := connect(t, s, false)
		compare := func(normalize func([]byte) string, lines ...string) {
			for _, line := range lines {
				ours.send(line)
				redis.send(line)
				if got, want := normalize([]byte(ours.raw())), normalize([]byte(redis.raw())); got != want {
					t.Errorf("%s, with password %q:\n got %q\nwant %q", line, password, got, want)
				}
			}
		}
		exact := func(reply []byte) string { return string(reply) }
		if password != "" {
			compare(exact, "PING", "HELLO 3", "SENTINEL MASTERS", "SUBSCRIBE a", "GET k", "AUTH x", "HELLO 3 AUTH default x", "AUTH x secret", "AUTH secret")
		}
		for _, hello := range []string{"HELLO 2", "HELLO 3 AUTH default secret SETNAME m"} {
			compare(shape, hello)
			compare(shape, similar...)
			compare(func(reply []byte) string {
				_, records, _ := resp.ParseArray(reply)
				return shape(records)
			}, "SENTINEL SENTINELS mymaster")
			compare(exact, same...)
		}
		compare(exact, "AUTH app x", "AUTH app pw", "ACL WHOAMI", "PING", "CLIENT TRACKING on", "CLIENT LIST", "INFO", "ROLE", "SENTINEL MASTERS",
			"SENTINEL REPLICAS mymaster", "SUBSCRIBE +sdown", "PSUBSCRIBE *", "SUBSCRIBE +switch-master")
		ours.want("QUIT", "+OK") // Redis 7.2 lacks it
		ours.expectClosed()
	}
}
