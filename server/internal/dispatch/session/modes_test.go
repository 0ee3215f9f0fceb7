package session_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// modeRow puts a new session into some modes.
type modeRow struct {
	name         string
	before       string         // commands that the session sends before the probe
	after        string         // and after it
	enter, leave func(*fixture) // run on the event loop
	monitored    bool
	password     bool     // the default user needs one
	firstOnly    bool     // a probe's later commands may take another shortcut: the mode ends, or MULTI is refused
	holds        bool     // commands may be parked until leave
	declined     []string // prefixes of the probes that a shortcut's own check must leave to try
}

func modeRows() []modeRow {
	pause := func(p command.Pause) func(*fixture) { return func(f *fixture) { f.mgr.SetPause(p) } }
	level := func(l int) func(*fixture) { return func(f *fixture) { f.nodes[0].SetLevel(l); f.mgr.BeginBatch() } }
	raise, lower := func(f *fixture) { f.s.RaiseFence() }, func(f *fixture) { f.s.LowerFence() }
	return []modeRow{
		{name: "none"},
		{name: "upgrading", enter: level(feature.Redis8 - 1), leave: level(feature.Current), declined: []string{"long SET IFEQ"}},
		{name: "paused", enter: pause(command.PauseAll), leave: pause(command.NoPause), holds: true},
		{name: "writes paused", enter: pause(command.PauseWrites), leave: pause(command.NoPause), holds: true},
		{name: "monitored", monitored: true, declined: []string{"batch of transactions"}},
		{name: "some rights", before: "AUTH some x"},
		{name: "no rights", before: "AUTH none x", declined: []string{"long SET", "batch"}},
		{name: "unauthenticated", password: true, enter: func(f *fixture) { f.s.LogOut() }, firstOnly: true, declined: []string{"long SET"}},
		{name: "readonly", before: "READONLY"},
		{name: "muted", before: "CLIENT REPLY OFF"},
		{name: "muted once", before: "CLIENT REPLY SKIP", firstOnly: true},
		{name: "hung up", enter: func(f *fixture) { f.s.HalfClose() }},
		{name: "fence raised", enter: raise, leave: lower, holds: true, declined: []string{"long SET", "batch"}},
		{name: "fence lowered", enter: func(f *fixture) { raise(f); lower(f) }},
		{name: "multi", before: "MULTI", after: "EXEC", declined: []string{"batch of moves"}},
		{name: "watching", before: "WATCH {local}list", after: "MULTI; EXEC"},
		{name: "RESP3 subscriber", before: "HELLO 3; SUBSCRIBE channel", declined: []string{"batch"}},
		{name: "former subscriber", before: "SUBSCRIBE channel; UNSUBSCRIBE"},
		{name: "RESP2 subscriber", before: "SUBSCRIBE channel"},
		{name: "monitor", before: "MONITOR"},
		{name: "tracking", before: "HELLO 3; CLIENT TRACKING ON; GET {local}k"},
	}
}

// probe is input that qualifies for one shortcut.
type probe struct {
	name     string
	handled  session.ModeSet
	commands int
	reads    [][]byte // the input, as the session receives it
}

func probes() []probe {
	short := func(name string, handled session.ModeSet, lines string) probe {
		return probe{name, handled, 1 + strings.Count(lines, ";"), [][]byte{encode(lines)}}
	}
	// A shortcut for a long request begins only if a read ends within the request.
	longSet := func(name, key, options string) probe {
		raw := encode("SET " + key + " " + strings.Repeat("x", replicator.ZeroCopyMin) + " " + options)
		return probe{name, session.LongValueModes, 1, [][]byte{raw[:100], raw[100:]}}
	}
	mget := encode("MGET {remote}k" + strings.Repeat(" {remote}", 1<<14+1))
	const transfer = "MULTI; LPOP {local}list; LPUSH {other}list e; EXEC"
	const move = "RPOPLPUSH {local}list {other}list; "
	return []probe{
		short("GET", session.SimpleModes, "GET {local}k"),
		short("GET forwarded", session.SimpleModes, "GET {remote}k"),
		short("SET", session.SimpleModes, "SET {local}k newer"),
		short("SET forwarded", session.SimpleModes, "SET {remote}k newer"),
		short("SET IFEQ", session.SimpleModes, "SET {local}k newer IFEQ old"),
		longSet("long SET", "{local}k", "KEEPTTL"),
		longSet("long SET forwarded", "{remote}k", "GET"),
		longSet("long SET IFEQ", "{local}k", "IFEQ old"),
		{"long MGET", session.LongReadModes, 1, [][]byte{mget[:len(mget)-1], mget[len(mget)-1:]}},
		// LMOVE is forbidden to the user "some", and DELIFEQ is too new during an upgrade.
		short("batch of moves", session.BacklogModes, move+move+"LMOVE {local}list {other}list LEFT LEFT; "+transfer),
		short("batch of transactions", session.BacklogModes, transfer+";"+transfer+"; MULTI; DELIFEQ {local}k old; LPOP {other}list; EXEC"),
	}
}

// TestShortcutsMatchTry runs every shortcut in every mode. A shortcut must be taken in exactly the modes that it
// declares, and must have the same effects as Session.try. The reference run adds a mode that no shortcut knows.
func TestShortcutsMatchTry(t *testing.T) {
	f, probes := newFixture(t), probes()
	var entered session.ModeSet
	takenIn := map[session.ModeSet]session.ModeSet{} // by the shortcut's declaration
	for _, row := range modeRows() {
		for _, p := range probes {
			name := row.name + ", " + p.name
			want, got := f.run(row, p, true), f.run(row, p, false)
			if want.shortcut {
				t.Errorf("%s: the shortcut was taken in an unknown mode", name)
			}
			declined := slices.ContainsFunc(row.declined, func(prefix string) bool { return strings.HasPrefix(p.name, prefix) })
			expected, attributable := got.modes&^p.handled == 0 && !declined, !row.firstOnly || p.commands == 1
			if attributable && got.shortcut != expected {
				t.Errorf("%s: shortcut taken: %v, want %v", name, got.shortcut, expected)
			}
			for what, effect := range want.effects {
				if got.effects[what] != effect {
					t.Errorf("%s: %s:\n got %.400s\nwant %.400s", name, what, got.effects[what], effect)
				}
			}
			if entered |= got.modes; got.shortcut {
				takenIn[p.handled] |= got.modes
			}
		}
	}
	if entered != session.AllModes {
		t.Errorf("the modes %#b have no row", entered^session.AllModes)
	}
	for _, p := range probes {
		if untested := p.handled &^ takenIn[p.handled]; untested != 0 {
			t.Errorf("%s: the shortcut declares the modes %#b, but was never taken in them", p.name, untested)
		}
	}
}

// The hash tags {local} and {other} stand for two slots of node 0, and {remote} for one of node 1.
var tags = strings.NewReplacer("{local}", "{b}", "{other}", "{f}", "{remote}", "{a}")

// encode encodes commands that are separated by semicolons.
func encode(lines string) (raw []byte) {
	for line := range strings.SplitSeq(tags.Replace(lines), ";") {
		raw = append(raw, nodetest.Cmd(line)...)
	}
	return raw
}

// fixture is a cluster of two nodes, in which node 0 also has a replica of {remote}.
type fixture struct {
	t     *testing.T
	nodes []*nodetest.Node
	other *nodetest.Client // of node 0, in no mode
	mgr   *session.Manager // of node 0
	s     *session.Session // the session under test
	input []byte           // its read buffer
}

func newFixture(t *testing.T) *fixture {
	nodes := nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		for _, nd := range nodes {
			nd.Replicate, nd.NodeTimeout = true, 100*nodetest.Timeout
		}
	})
	f := &fixture{t: t, nodes: nodes, other: nodes[0].Client(t), mgr: nodes[0].Loops[0].Sessions}
	remote := tags.Replace("{remote}")
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf(remote), 1, 0) })
	nodetest.WaitFor(t, "the replica to sync", func() bool { return nodes[1].ReplicaIsLive(nodes[0], nodetest.SlotOf(remote)) })

	users := acl.FromPassword("")
	for name, rules := range map[string]string{"some": "on nopass ~* +@all -lmove", "none": "on nopass +@all"} {
		user, err := acl.Parser{Commands: nodes[0].Table().ACL()}.Apply(acl.NewUser(name), strings.Fields(rules))
		if err != nil {
			t.Fatal(err)
		}
		users = users.With(user)
	}
	f.install(users)

	// A replica serves reads once a ping has echoed its acknowledgement. No ping is due yet, so force one.
	stream := nodes[1].Replicator.Replicas(nodes[1].Map())[0].(interface{ PingEarly(time.Duration) })
	reader, pingAt := nodes[0].Client(t), clock.Mono()
	f.onLoop(func() { f.mgr.SetUnknownMode(true) }) // the setup must not depend on a shortcut
	reader.Want("READONLY", "+OK|")
	nodetest.WaitFor(t, "the replica to serve reads", func() bool {
		pingAt += nodes[1].NodeTimeout
		stream.PingEarly(pingAt)
		f.admin("SET {remote}k old")
		before := f.counters()["0 forwarded"]
		reader.Do("GET " + remote)
		return f.counters()["0 forwarded"] == before
	})
	return f
}

func (f *fixture) install(users *acl.Users) {
	for _, nd := range f.nodes {
		if err := nd.InstallUsers(f.t.Context(), users, true); err != nil {
			f.t.Fatal(err)
		}
	}
}

// outcome is what one run of a probe has shown.
type outcome struct {
	modes    session.ModeSet
	shortcut bool // some command bypassed try, or joined the backlog
	effects  map[string]string
}

// run sends a probe on a new session in the modes of row.
func (f *fixture) run(row modeRow, p probe, unknownMode bool) (o outcome) {
	f.admin("DEL {local}list {other}list; RPUSH {local}list 1 2 3 4; MSET {local}k old {remote}k old")
	c := f.connect()
	defer c.Conn.Close()
	f.send(row.before)
	if row.password {
		defer f.install(f.nodes[0].Settings.Load().Users)
		f.install(acl.FromPassword("secret"))
	}
	var monitor *nodetest.Client
	if row.monitored {
		monitor = f.nodes[0].Monitor(f.t)
		defer monitor.Conn.Close()
	}
	before, tried, held := f.counters(), 0, false
	var backlogged int64
	f.onLoop(func() {
		if row.enter != nil {
			row.enter(f)
		}
		f.mgr.SetUnknownMode(unknownMode)
		o.modes, tried, backlogged = f.s.Modes(), f.mgr.Tried(), f.mgr.Backlogged()
		for _, read := range p.reads {
			f.input = append(f.input[:0], read...) // the session may change its input
			f.s.Data(nil, f.input)
		}
		held = row.holds && f.mgr.Paused()+f.mgr.Parked() > 0
	})
	if !held {
		f.awaitIdle()
	}
	f.onLoop(func() {
		o.shortcut = !held && (f.mgr.Tried()-tried < p.commands || f.mgr.Backlogged() > backlogged)
		if row.leave != nil {
			row.leave(f)
		}
	})
	f.awaitIdle()
	f.send(row.after)

	counters := f.counters()
	for name, n := range before {
		counters[name] -= n
	}
	maps.DeleteFunc(counters, func(_ string, n int64) bool { return n == 0 })
	o.effects = map[string]string{"held": strconv.FormatBool(held), "counters": fmt.Sprint(counters)}
	f.send("RESET")
	o.effects["replies"] = readUntilReset(c)
	if row.monitored {
		o.effects["MONITOR output"] = readUntilReset(monitor)
		monitor.Send(nodetest.Cmd("RESET"))
		readUntilReset(monitor)
	}
	nodetest.WaitFor(f.t, "the monitors to end", func() bool { return !f.nodes[0].Broker.HasSubscribers(broker.Monitor) })
	o.effects["keys"] = f.admin("STRLEN {local}k; STRLEN {remote}k; LRANGE {local}list 0 -1; LRANGE {other}list 0 -1")
	return o
}

func (f *fixture) onLoop(fn func()) { nodetest.OnLoop(f.t, f.nodes[0].Loops[0], fn) }

// connect opens the session under test. Its input bypasses the socket, so that the test decides where reads end.
func (f *fixture) connect() *nodetest.Client {
	c := f.nodes[0].Client(f.t)
	id := c.Do("CLIENT ID")
	nodetest.OnSessions(f.t, f.nodes[0], func(s *session.Session) {
		if id == fmt.Sprintf(":%d|", s.ID()) {
			f.s = s
		}
	})
	return c
}

// send runs commands on the session under test, and leaves their replies unread.
func (f *fixture) send(lines string) {
	if lines != "" {
		f.onLoop(func() { f.s.Data(nil, encode(lines)) })
		f.awaitIdle()
	}
}

func (f *fixture) awaitIdle() {
	nodetest.WaitFor(f.t, "the session to answer its commands", func() (idle bool) {
		for i := 0; i < 10 && !idle; i++ { // most replies arrive long before WaitFor polls again
			f.onLoop(func() { idle = f.s.Idle() })
		}
		return idle
	})
}

// admin runs commands on another connection, and returns their replies.
func (f *fixture) admin(lines string) (replies string) {
	f.other.Send(string(encode(lines)))
	for range strings.SplitSeq(lines, ";") {
		replies += f.other.Reply()
	}
	return replies
}

// counters returns the request counters and command statistics of both nodes.
func (f *fixture) counters() map[string]int64 {
	all := map[string]int64{}
	for i, nd := range f.nodes {
		nodetest.OnLoop(f.t, nd.Loops[0], func() {
			for name, metric := range map[string]stats.Metric{"reads": stats.Reads, "writes": stats.Writes, "forwarded": stats.Forwarded} {
				all[fmt.Sprint(i, " ", name)] = nd.Loops[0].Stats.Count[metric]
			}
			nd.Loops[0].Stats.Commands.Publish()
		})
		for row, n := range nd.Stats.Commands.Totals() {
			if n.Calls+n.Rejected > 0 {
				name := fmt.Sprint(i, " ", nd.Table().At(row).FullName())
				all[name], all[name+" rejected"], all[name+" failed"] = int64(n.Calls), int64(n.Rejected), int64(n.Failed)
			}
		}
	}
	return all
}

var clientID = regexp.MustCompile(`\|id\|:\d+`)

// readUntilReset returns a client's replies up to that of RESET, or a monitor's lines up to that call.
func readUntilReset(c *nodetest.Client) string {
	var all strings.Builder
	for {
		reply := c.Reply()
		switch {
		case reply == "+RESET|", strings.HasSuffix(reply, `"RESET"|`):
			return all.String()
		case reply[0] == '%': // HELLO
			reply = clientID.ReplaceAllString(reply, "")
		case reply[0] == '+':
			// Of a long SET, try shows the beginning of the value, and the shortcut the options. Both show the size.
			if head, tail, truncated := strings.Cut(reply, "... ("); truncated {
				omitted, _ := strconv.Atoi(strings.Fields(tail)[0])
				call := strings.TrimRight(head, "x")
				reply = call + strconv.Itoa(len(head)-len(call)+omitted)
			}
			reply = nodetest.NormalizeMonitorLine(reply)
		}
		all.WriteString(reply)
	}
}
