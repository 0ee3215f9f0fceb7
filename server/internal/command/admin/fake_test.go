package admin

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// fakeConn is a session that remembers what was done to it.
type fakeConn struct {
	info              command.ClientInfo
	authenticated     bool
	mode              command.ReplyMode
	readOnly, asking  bool
	closing, wasReset bool
	denied            int
}

func (f *fakeConn) ID() uint64                       { return f.info.ID }
func (f *fakeConn) Name() string                     { return f.info.Name }
func (f *fakeConn) SetName(name string)              { f.info.Name = name }
func (f *fakeConn) SetDB(db int)                     { f.info.DB = db }
func (f *fakeConn) SetProto(proto int)               { f.info.Proto = proto }
func (f *fakeConn) User() string                     { return f.info.User }
func (f *fakeConn) Authenticated() bool              { return f.authenticated }
func (f *fakeConn) SetReplyMode(m command.ReplyMode) { f.mode = m }
func (f *fakeConn) SetReadOnly(on bool)              { f.readOnly = on }
func (f *fakeConn) SetAsking()                       { f.asking = true }
func (f *fakeConn) SetCapa(letters string)           { f.info.Capa = letters }
func (f *fakeConn) SetNoEvict(on bool)               { f.info.NoEvict = on }
func (f *fakeConn) SetImporter(bool)                 {}
func (f *fakeConn) SetNoTouch(on bool)               { f.info.NoTouch = on }
func (f *fakeConn) CloseAfterReply()                 { f.closing = true }
func (f *fakeConn) Info() command.ClientInfo         { return f.info }
func (f *fakeConn) SetAuthenticated(u *acl.User)     { f.authenticated, f.info.User = true, u.Name() }
func (f *fakeConn) AuthFailed(string)                { f.denied++ }

func (f *fakeConn) SetLib(name, ver string) {
	f.info.LibName, f.info.LibVer = name, ver
}

func (f *fakeConn) Reset() {
	f.wasReset = true
	f.info.Name, f.info.DB, f.info.Proto = "", 0, 2
}

// fakeNode implements Node with a few sessions, settings and a fixed topology.
type fakeNode struct {
	conn        *fakeConn
	others      []command.ClientInfo
	password    string
	standalone  bool
	config      map[string]string
	stats       stats.Snapshot
	topology    Topology
	shutdown    string // "", "now" or "later"
	fullStop    bool
	shutdownErr error  // returned by Shutdown
	mayWait     func() // fails the test if a command that is not Slow calls a blocking method
	scoped      bool   // Scope was called
	resets      int
	listed      int // number of Clients calls
	unblocked   []string
	drained     string
	slotStats   []stats.SlotStat
	hotKeys     []stats.HotKey
}

func (n *fakeNode) Clients() []command.ClientInfo {
	n.mayWait()
	n.listed++
	return append([]command.ClientInfo{n.conn.info}, n.others...)
}

func (n *fakeNode) KillClients(match func(*command.ClientInfo) bool, self uint64) int {
	n.mayWait()
	before := len(n.others)
	n.others = slices.DeleteFunc(n.others, func(c command.ClientInfo) bool { return match(&c) })
	killed := before - len(n.others)
	if n.conn.info.ID == self && match(&n.conn.info) {
		n.conn.closing = true
		killed++
	}
	return killed
}

func (n *fakeNode) UnblockClient(id uint64, asError bool) bool {
	n.mayWait()
	n.unblocked = append(n.unblocked, fmt.Sprint(id, asError))
	return id == n.conn.info.ID
}

func (n *fakeNode) ConfigGet(patterns []string) [][2]string {
	var out [][2]string
	for _, p := range patterns {
		if v, ok := n.config[p]; ok {
			out = append(out, [2]string{p, v})
		}
	}
	return out
}

func (n *fakeNode) ConfigSet(pairs [][2]string) error {
	for _, p := range pairs {
		if _, ok := n.config[p[0]]; !ok {
			return fmt.Errorf("ERR Unknown option or number of arguments for CONFIG SET - '%s'", p[0])
		}
	}
	for _, p := range pairs {
		n.config[p[0]] = p[1]
	}
	return nil
}

func (n *fakeNode) ConfigResetStat() { n.resets++ }
func (n *fakeNode) ConfigRewrite() error {
	return errors.New("ERR The server is running without a config file")
}

func (n *fakeNode) Users() *acl.Users              { return acl.FromPassword(n.password) }
func (n *fakeNode) ScriptUser(*acl.User) *acl.User { return n.Users().Default() }
func (n *fakeNode) Level() int                     { return feature.Current }
func (n *fakeNode) ACLLog() *acl.Log               { return acl.NewLog() }

func (n *fakeNode) Zone() string          { return n.config["zone"] }
func (n *fakeNode) Standalone() bool      { return n.standalone }
func (n *fakeNode) Stats() stats.Snapshot { n.mayWait(); return n.stats }
func (n *fakeNode) Topology() *Topology   { n.mayWait(); return &n.topology }
func (n *fakeNode) View(name string, query []byte) ([]byte, error) {
	n.mayWait()
	return append([]byte(name), query...), nil
}

func (n *fakeNode) Broker() *broker.Broker { return emptyBroker }
func (n *fakeNode) ProbeNodes() error      { n.mayWait(); return nil }
func (n *fakeNode) StatusJSON() []byte     { n.mayWait(); return []byte(`{"epoch":7}`) }
func (n *fakeNode) AskedDatabases() int    { return 0 }
func (n *fakeNode) MaxFootprint() int64    { return 1 << 40 }
func (n *fakeNode) MaxMemory() int64       { return 0 }

func (n *fakeNode) SlotStats() []stats.SlotStat {
	n.mayWait()
	if n.slotStats == nil {
		n.slotStats = make([]stats.SlotStat, store.Slots)
	}
	return n.slotStats
}

func (n *fakeNode) HotKeys(most int) []stats.HotKey {
	n.mayWait()
	return n.hotKeys[:min(most, len(n.hotKeys))]
}

func (n *fakeNode) Failover(id string) (handed, stuck int, err error) {
	n.mayWait()
	if id != idA && id != idB {
		return 0, 0, errors.New("ERR the node is not in the map")
	}
	return 7, 2, nil
}

func (n *fakeNode) Drain(id string, on bool) (handed, stuck int, err error) {
	n.drained = id
	if !on {
		n.drained = ""
	}
	return n.Failover(id)
}

func (n *fakeNode) Rebalance(dryRun bool, rate int64) ([]byte, error) {
	n.mayWait()
	if rate > 1<<40 {
		return nil, errors.New("ERR too fast")
	}
	return fmt.Appendf(nil, `{"dry":%v,"rate":%d}`, dryRun, rate), nil
}

func (n *fakeNode) Recover(plan string) ([]byte, error) {
	n.mayWait()
	if plan == "old" {
		return nil, errors.New("ERR other nodes answer now")
	}
	return []byte(`{"plan":"` + plan + `"}`), nil
}

func (n *fakeNode) Remove(id string) error { _, _, err := n.Failover(id); return err }

func (n *fakeNode) RebalanceStatus() []byte { n.mayWait(); return []byte(`{"state":"none"}`) }

func (n *fakeNode) CancelRebalance() error {
	n.mayWait()
	return errors.New("ERR rebalance: none is under way")
}

func (n *fakeNode) Shutdown(now bool) error {
	n.mayWait()
	n.shutdown = "later"
	if now {
		n.shutdown = "now"
	}
	return n.shutdownErr
}

func (n *fakeNode) ExpectFullStop() { n.fullStop = true }

func (n *fakeNode) ShutdownAbort() bool { return n.shutdownErr != nil }

// admin is a node with one session, for running commands by their text.
type admin struct {
	tb   testing.TB
	ctx  command.Ctx
	conn *fakeConn
	node *fakeNode
	now  int64
}

// In the fake topology, a and b are primaries that replicate each other, c only replicates a, and d has no slots.
const (
	idA = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	idB = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
	idC = "cccccccccccccccccccccccccccccccccccccccc"
	idD = "dddddddddddddddddddddddddddddddddddddddd"
)

func newAdmin(tb testing.TB) *admin {
	tb.Helper()
	conn := &fakeConn{authenticated: true, info: command.ClientInfo{
		ID: 7, Addr: "127.0.0.1:1000", LAddr: "127.0.0.1:7000", FD: 9, Flags: "N", Events: "r", Cmd: "client|info",
		User: command.DefaultUser, Proto: 2, Type: "normal", AgeSec: 5,
	}}
	node := &fakeNode{
		conn: conn,
		others: []command.ClientInfo{
			{ID: 8, Addr: "127.0.0.1:1001", LAddr: "127.0.0.1:7000", Type: "normal", User: command.DefaultUser, Proto: 3, AgeSec: 100, Name: "x"},
			{ID: 9, Addr: "127.0.0.2:1001", LAddr: "127.0.0.9:7000", Type: "normal", User: command.DefaultUser, Proto: 2, AgeSec: 50, Flags: "r"},
		},
		config: map[string]string{"maxmemory": "0", "save": "", "appendonly": "no"},
		topology: Topology{
			Epoch: 42, ClusterID: "ee", OK: true, Self: 0,
			Nodes: []TopologyNode{
				{ID: idA, Host: "10.0.0.1", Port: 7000, BusPort: 17000, State: NodeUp, Leader: true, Weight: 1, Zone: "z1"},
				{ID: idB, Host: "10.0.0.2", Port: 7001, BusPort: 17001, State: NodeSuspect, Linked: true, LinkSinceMilli: 5, PongMilli: 6},
				{ID: idC, Host: "10.0.0.3", Port: 7002, BusPort: 17002, State: NodeStandby, Linked: true, SendBuffered: 10},
				{ID: idD, Host: "10.0.0.4", Port: 7003, BusPort: 17003, State: NodeDown, PingMilli: 3},
			},
			Slots: []SlotRange{
				{Start: 0, End: 99, Primary: 0, Replicas: []int{1}},
				{Start: 100, End: 100, Primary: 0, Replicas: []int{2}},
				{Start: 101, End: 16000, Primary: 1, Replicas: []int{0}},
				{Start: 16001, End: 16001, Primary: 0, Replicas: []int{1}},
				{Start: 16002, End: 16383, Primary: -1},
			},
		},
	}
	a := &admin{tb: tb, conn: conn, node: node, now: 1_700_000_000_123}
	a.ctx = command.Ctx{
		Env: command.Env{
			KS: store.New(store.Options{Hash: xxhash.Sum64}),
			SlotOf: func(k []byte) uint16 {
				if i := strings.IndexByte(string(k), ':'); i >= 0 { // "12:name" lives in slot 12
					if n, err := strconv.Atoi(string(k[:i])); err == nil {
						return uint16(n)
					}
				}
				return 0
			},
			Owned: func(uint16) bool { return true }, Node: node, Table: testTable, Scripts: testScripts,
		},
		Call: command.Call{Conn: conn},
	}
	node.mayWait = func() {
		if !a.ctx.Row.IsSlow(a.ctx.Args) {
			tb.Errorf("%s is not Slow and asks the node what may wait", a.ctx.Row.FullName())
		}
	}
	return a
}

// do runs a command line (see splitArgs) and returns the raw reply.
func (a *admin) do(text string) string { return a.run(splitArgs(a.tb, text)) }

func (a *admin) run(args [][]byte) string {
	c := &a.ctx
	c.Args, c.Now, c.DB = args, a.now, a.conn.info.DB
	c.Out = resp.Writer{Proto: a.conn.info.Proto}
	if msg := c.Table.CheckError(args); msg != "" {
		c.Out.Error(msg)
		return string(c.Out.B)
	}
	row := c.Table.Lookup(args)
	if row.OneKey() {
		c.Slot = c.SlotOf(args[row.FirstKey])
	}
	if row.SlotArg != nil {
		c.Slot, _ = row.SlotArg(args)
	}
	c.Execute(row)
	return string(c.Out.B)
}

// put stores a string.
func (a *admin) put(key, val string) {
	slot := a.ctx.SlotOf([]byte(key))
	r := a.ctx.KS.Ref(slot, a.conn.info.DB, []byte(key))
	a.ctx.KS.LockSlot(slot)
	a.ctx.KS.Set(r, a.ctx.KS.Lookup(r, a.now, 0), []byte(val), 0, a.now)
	a.ctx.KS.UnlockSlot(slot)
}

// splitArgs splits text at spaces. An argument in double quotes may use Go's escapes.
func splitArgs(tb testing.TB, text string) [][]byte {
	tb.Helper()
	var args [][]byte
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		if text[0] == '"' {
			q, err := strconv.QuotedPrefix(text)
			if err != nil {
				tb.Fatalf("quoting of %q: %v", text, err)
			}
			s, _ := strconv.Unquote(q)
			args, text = append(args, []byte(s)), text[len(q):]
			continue
		}
		word, rest, _ := strings.Cut(text, " ")
		args, text = append(args, []byte(word)), rest
	}
	return args
}

// pairs is a parsed RESP map.
type pairs [][2]any

// parseReply parses one reply into a string, int64, nil, []any or pairs. Statuses and errors keep their type byte.
func parseReply(tb testing.TB, p []byte) (v any, rest []byte) {
	tb.Helper()
	i := slices.Index(p, '\n')
	if i < 1 {
		tb.Fatalf("no reply in %q", p)
	}
	head, rest := string(p[:i-1]), p[i+1:]
	n, _ := strconv.Atoi(head[1:])
	switch head[0] {
	case ':':
		return int64(n), rest
	case '_':
		return nil, rest
	case '$', '=':
		if n < 0 {
			return nil, rest
		}
		return string(rest[:n]), rest[n+2:]
	case '*', '~':
		if n < 0 {
			return nil, rest
		}
		out := make([]any, n)
		for i := range out {
			out[i], rest = parseReply(tb, rest)
		}
		return out, rest
	case '%':
		out := make(pairs, n)
		for i := range out {
			out[i][0], rest = parseReply(tb, rest)
			out[i][1], rest = parseReply(tb, rest)
		}
		return out, rest
	default:
		return head, rest
	}
}

var (
	testTable   = all.NewTable(Rows())
	testScripts = registry.New(registry.Options{})
)

var emptyBroker = broker.New(broker.Options{})
