package access

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

func TestForbiddenCommandInAPipelinedGroup(t *testing.T) {
	throughEach(t, nodetest.StartReplicated(t), func(t *testing.T, nd *nodetest.Node, admin *nodetest.Client) {
		from, to := key(0, "ok-from"), key(0, "ok-to")
		hidden := "no{" + to + "}" // the same slots, so that it could join the group
		admin.Want("RPUSH "+from+" x x x x x", ":5|")
		var p nodetest.Pipeline
		p.Add("$1|x|", "RPOPLPUSH", from, to)
		p.Add(noKey, "RPOPLPUSH", from, hidden)
		p.Add("$1|x|", "RPOPLPUSH", from, to)
		p.Add("+OK|", "MULTI")
		p.Add(noKey, "RPOPLPUSH", from, hidden)
		p.Add("-EXECABORT Transaction discarded because of previous errors.|", "EXEC")
		p.Check(t, login(t, nd), "the pipeline")
		admin.Want("LLEN "+from, ":3|")
		admin.Want("EXISTS "+hidden, ":0|")
	})
}

func TestForbiddenLongValue(t *testing.T) {
	nodes, value := nodetest.StartReplicated(t), strings.Repeat("v", 2<<20)
	throughEach(t, nodes, func(t *testing.T, nd *nodetest.Node, admin *nodetest.Client) {
		c := login(t, nd)
		c.Send(nodetest.Encode("SET", key(0, "no"), value))
		c.WantReply(noKey)

		grant(t, nodes, "+@all %W~ok*") // the option that needs the right to read comes after the value
		c.Send(nodetest.Encode("SET", key(0, "ok"), value, "GET"))
		c.WantReply(noKey)

		set := nodetest.Encode("SET", key(0, "ok"), value)
		c.SendAndWaitForRead(t, nd, set[:1000])
		grant(t, nodes, "+@all")
		c.Send(set[1000:])
		c.WantReply(noKey)
		admin.Want("DBSIZE", ":0|")

		grant(t, nodes, "+@all ~ok*")
		c.Send(set)
		c.WantReply("+OK|")
	})
}

func TestSortPatternsNeedAllKeys(t *testing.T) {
	const denied = " option of SORT denied due to insufficient ACL permissions."
	nodes := nodetest.Start(t, 3, 1)
	throughEach(t, nodes, func(t *testing.T, nd *nodetest.Node, admin *nodetest.Client) {
		admin.Want("RPUSH ok 1", ":1|")
		admin.Want("SET no1 x", "+OK|")
		c := login(t, nd)
		c.Want("SORT ok BY nosort", "*1|$1|1|")
		c.Want("SORT ok LIMIT 0 1 BY no*", "-ERR BY"+denied+"|")
		c.Want("SORT_RO ok GET no*", "-ERR GET"+denied+"|")
		c.WantMulti("*2|-ERR GET"+denied+"|:1|", "SORT ok GET no*", "LLEN ok")
		c.Send(nodetest.Eval("return redis.call('sort', KEYS[1], 'get', 'no*')", "ok"))
		wantIn(t, c.Reply(), denied)
		grant(t, nodes, "+@all %R~*")
		c.Want("SORT ok GET no*", "*1|$1|x|")
	})
}

func TestRefusedCommandsAreNeitherMonitoredNorTracked(t *testing.T) {
	nodes := nodetest.Start(t, 1, 1)
	grant(t, nodes, "+@all ~ok*")
	c, admin := login(t, nodes[0]), nodes[0].Client(t)
	c.Do("HELLO 3")
	c.Want("CLIENT TRACKING on", "+OK|")
	monitor := nodes[0].Monitor(t)
	c.Want("GET no", noKey)
	c.Send(nodetest.Eval("return redis.call('get', 'no')"))
	wantIn(t, c.Reply(), "ACL failure")
	c.Want("GET ok", "_|")
	wantIn(t, monitor.Reply(), `"EVAL"`)
	wantIn(t, monitor.Reply(), `"GET" "ok"`)
	admin.Want("SET no 1", "+OK|")
	admin.Want("SET ok 1", "+OK|")
	wantIn(t, c.Reply(), "invalidate|*1|$2|ok|")
}

func TestLogContexts(t *testing.T) {
	nodes := nodetest.Start(t, 1, 1)
	grant(t, nodes, "+@all -incr ~ok*")
	c := login(t, nodes[0])
	c.Do("GET no")
	c.Do("PUBLISH channel x")
	c.Do("MULTI")
	c.Do("INCR ok")
	c.Do("DISCARD")
	c.Send(nodetest.Eval("redis.pcall('incr', 'ok') " + spin)) // restarted, but logged once
	c.Reply()
	c.Do("AUTH app wrong")
	c.Do("AUTH hunter2 app")
	var got []string
	for _, e := range nodes[0].ACLLog().Entries(10) {
		if got = append(got, fmt.Sprint(e.Count, " ", e.Reason, " ", e.Context, " ", e.Object, " ", e.User)); !strings.Contains(e.Client, " user=app ") {
			t.Errorf("the client is %q", e.Client)
		}
	}
	want := []string{
		"1 auth toplevel AUTH unknown", "1 auth toplevel AUTH app", "1 command lua incr app", "1 command multi incr app",
		"1 channel toplevel channel app", "1 key toplevel no app",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
