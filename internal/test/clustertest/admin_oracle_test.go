package clustertest

import (
	"crypto/sha1"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// lineClient runs a command whose words are separated by single spaces; "~" is a space within a word. It returns the
// reply with "|" for line ends.
type lineClient func(line string) string

func dialLines(t *testing.T, addr string) lineClient {
	t.Helper()
	conn, err := oracle.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return func(line string) string {
		var args [][]byte
		for word := range strings.SplitSeq(line, " ") {
			args = append(args, []byte(strings.ReplaceAll(word, "~", " ")))
		}
		reply, err := conn.Do(args...)
		if err != nil {
			return "closed"
		}
		return strings.ReplaceAll(string(reply), "\r\n", "|")
	}
}

// twinClient is a connection to a node and one to a reference server, in the same state.
type twinClient struct{ ours, theirs lineClient }

// same runs a command on both, and compares the replies after mask, which may be nil.
func (c twinClient) same(t *testing.T, line string, mask func(string) string) string {
	t.Helper()
	got, want := c.ours(line), c.theirs(line)
	if mask != nil {
		got, want = mask(got), mask(want)
	}
	if got != want {
		t.Fatalf("%.200s:\n got %.3000s\nwant %.3000s", line, got, want)
	}
	return got
}

// twins returns a RESP2 and a RESP3 client for each node.
func (c *connectedCluster) twins(t *testing.T, reference string) (all []twinClient) {
	for i := range 2 * len(c.via) {
		twin := twinClient{dialLines(t, c.via[i/2].Options().Addr), dialLines(t, reference)}
		twin.same(t, fmt.Sprint("HELLO ", 2+i%2, " SETNAME twin", i), func(s string) string { return s[:1] })
		all = append(all, twin)
	}
	return all
}

// anyOf returns one of the choices, which are separated by commas.
func anyOf(rnd *rand.Rand, choices string) string {
	list := strings.Split(choices, ",")
	return list[rnd.IntN(len(list))]
}

// TestNewerAdminCommands compares a cluster, through each node, with a single Redis 8 or Valkey 9.
func TestNewerAdminCommands(t *testing.T) {
	parallel(t)
	redis8, valkey := testenv.Redis8.Start(t), testenv.Valkey9.Start(t)
	c := startConnected(t)
	t.Run("hotkeys", func(t *testing.T) { compareHotKeys(t, c.twins(t, redis8)) })
	t.Run("hotkeys of slots", c.checkHotSlots)
	t.Run("costs", c.checkCosts)
	t.Run("commandlog", func(t *testing.T) { compareCommandLog(t, c.twins(t, valkey)) })
	t.Run("scripts", func(t *testing.T) { compareValkeyScripts(t, c.twins(t, valkey)) })
	t.Run("client filters", func(t *testing.T) { compareClientFilters(t, c, valkey) })
}

var (
	profileTimes = regexp.MustCompile(`(-[um]s)\|(:\d+\||\*\d+\|(\$2\|k\d\|:\d+\|)*)`)
	profiledKey  = regexp.MustCompile(`\$2\|k\d\|:\d+\|`)
)

// maskProfile removes the times from HOTKEYS GET, and sorts the keys, whose order is arbitrary for equal loads.
func maskProfile(reply string) string {
	reply = profileTimes.ReplaceAllString(reply, "$1|")
	return profiledKey.ReplaceAllString(reply, "") + fmt.Sprint(slices.Sorted(slices.Values(profiledKey.FindAllString(reply, -1))))
}

func compareHotKeys(t *testing.T, twins []twinClient) {
	rnd := testenv.Rand(t)
	for range testenv.Iterations(20000, 400) {
		line := "HOTKEYS " + anyOf(rnd, "GET,GET,GET,get,STOP,STOP,RESET,GET x,nosuch,START,START METRICS,START COUNT 1")
		switch rnd.IntN(4) {
		case 0:
			line = "HOTKEYS START METRICS " + anyOf(rnd, "1 NET,1 cpu,2 CPU NET,2 net cpu,2 NET x,2 NET NET,2 cpu CPU,2 CPU,1 x,0,3,x")
			for range rnd.IntN(3) {
				line += " " + anyOf(rnd, "COUNT 64,count 9,COUNT 65,COUNT 0,COUNT,DURATION 1000000,DURATION 0,DURATION x,SAMPLE 1,SAMPLE 0,SLOTS 1 1,x y")
			}
		case 1, 2:
			line = fmt.Sprintf(anyOf(rnd, "GET k%d,APPEND k%d value,LLEN k%d,DEL k%d,ECHO %d"), rnd.IntN(8))
		}
		twins[rnd.IntN(len(twins))].same(t, line, maskProfile)
	}
	twins[0].same(t, "HOTKEYS STOP", nil)
	twins[0].same(t, "HOTKEYS RESET", nil)
}

var logEntryVaries = regexp.MustCompile(`\*6\|:\d+\|:\d+|\$\d+\|127\.[\d.]+:\d+`)

func compareCommandLog(t *testing.T, twins []twinClient) {
	rnd, mask := testenv.Rand(t), func(s string) string { return logEntryVaries.ReplaceAllString(s, "") }
	// No reply of COMMANDLOG itself is large: its size depends on the IDs.
	for _, line := range []string{
		"CONFIG SET commandlog-execution-slower-than -1 commandlog-request-larger-than 3000 commandlog-reply-larger-than 4000",
		"CONFIG SET commandlog-large-request-max-len 5 commandlog-large-reply-max-len 3", "CONFIG SET commandlog-reply-larger-than -2",
		"CONFIG GET commandlog-slow-execution-max-len", "FLUSHALL", "COMMANDLOG RESET slow", "COMMANDLOG RESET large-request", "COMMANDLOG RESET large-reply",
	} {
		for _, twin := range twins {
			twin.same(t, line, nil)
		}
	}
	for range testenv.Iterations(20000, 300) {
		line := "COMMANDLOG " + anyOf(rnd, "GET -1,GET 2,get 10,GET 0,GET -2,GET x,GET,LEN,LEN,RESET,nosuch") + " " + anyOf(rnd, "slow,large-request,LARGE-REPLY,x")
		if rnd.IntN(2) == 0 {
			words := strings.NewReplacer("key", fmt.Sprint("k", rnd.IntN(8)), "value", strings.Repeat("v", rnd.IntN(8000)))
			line = words.Replace(anyOf(rnd, "SET key value,GET key,GETSET key value,ECHO value,HGET key value"))
		}
		twins[rnd.IntN(len(twins))].same(t, line, mask)
	}
}

func compareValkeyScripts(t *testing.T, twins []twinClient) {
	for i, script := range []string{
		"return server.call('incr', KEYS[1])", "return server == redis", "local server = 'mine' return server",
		"local function f(server) return server + 1 end return f(1)", "return server.error_reply('MY error')",
		"return {server.sha1hex(''), server.LOG_WARNING, server.REDIS_VERSION}",
	} {
		digest := sha1.Sum([]byte(script))
		twins[0].same(t, fmt.Sprintf("SCRIPT SHOW %x", digest), nil)
		twins[i].same(t, "EVAL "+strings.ReplaceAll(script, " ", "~")+" 1 counter", nil)
		for _, twin := range twins {
			twin.same(t, fmt.Sprintf("SCRIPT SHOW %X", digest), nil)
		}
		twins[i].same(t, "SCRIPT FLUSH", nil)
		twins[0].same(t, fmt.Sprintf("SCRIPT SHOW %x", digest), nil)
	}
	twins[0].same(t, "FUNCTION LOAD #!lua~name=l\nserver.register_function('f',function(k)~return~server.call('incr',k[1])~end)", nil)
	for i, twin := range twins {
		twin.same(t, fmt.Sprint("FCALL f 1 counter", i), nil)
		twin.same(t, "SCRIPT SHOW"+strings.Repeat(" x", i), nil)
	}
}

var twinFields = regexp.MustCompile(`name=twin\d|capa=r`)

func compareClientFilters(t *testing.T, c *connectedCluster, valkey string) {
	rnd := testenv.Rand(t)
	mask := func(s string) string {
		if s[0] == '-' || s[0] == ':' {
			return s
		}
		return s[:1] + fmt.Sprint(slices.Sorted(slices.Values(twinFields.FindAllString(s, -1))))
	}
	filters := func() (text string) {
		for range 1 + rnd.IntN(2) {
			text += anyOf(rnd, " , NOT-") + anyOf(rnd, "TYPE normal,type PRIMARY,TYPE x,USER default,USER x,ADDR x,LADDR x,IP 127.0.0.1,IP 127.0.0,"+
				"NAME twin1,NAME twin4,NAME ,LIB-NAME lib,LIB-NAME ,LIB-VER 1,DB 0,DB 3,DB 16,DB x,FLAGS N,FLAGS e,FLAGS Te,FLAGS z,FLAGS ,"+
				"CAPA r,CAPA x,IDLE 99999,IDLE 0,MAXAGE 99999999999,MAXAGE x,SKIPME yes,SKIPME x,NAME,x y")
		}
		return text
	}
	for range testenv.Iterations(100, 6) {
		twins := c.twins(t, valkey)
		var ourIDs, theirIDs []string
		for _, twin := range twins {
			for range 3 {
				twin.same(t, anyOf(rnd, "SELECT 3,CLIENT CAPA x REDIRECT,CLIENT CAPA x,CLIENT CAPA,CLIENT NO-EVICT on,CLIENT NO-TOUCH on,"+
					"CLIENT SETINFO lib-name lib,CLIENT SETINFO lib-ver 1"), nil)
			}
			ourIDs, theirIDs = append(ourIDs, strings.Trim(twin.ours("CLIENT ID"), ":|")), append(theirIDs, strings.Trim(twin.theirs("CLIENT ID"), ":|"))
		}
		withIDs := func(do lineClient, ids []string) lineClient {
			r := strings.NewReplacer("ALL", strings.Join(ids, " "), "SOME", ids[5]+" "+ids[2])
			return func(line string) string { return do(r.Replace(line)) }
		}
		twin := twins[rnd.IntN(len(twins))]
		caller := twinClient{withIDs(twin.ours, ourIDs), withIDs(twin.theirs, theirIDs)}
		for range 30 {
			caller.same(t, "CLIENT LIST SKIPME no ID ALL"+anyOf(rnd, ", NOT-ID SOME")+filters(), mask)
		}
		for range 3 {
			caller.same(t, "CLIENT KILL ID ALL"+anyOf(rnd, ", NOT-ID SOME")+filters(), nil)
			for _, twin := range twins {
				twin.same(t, "PING", nil)
			}
		}
	}
}
