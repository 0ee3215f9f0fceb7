package sentinel

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// clientCommands are the subcommands of CLIENT.
var clientCommands = map[string]row{
	"id":           {arity: 2, categories: slowConnection, run: func(c *conn, _ []string) { c.out.Int(c.id) }},
	"getname":      {arity: 2, categories: slowConnection, run: (*conn).getName},
	"setname":      {arity: 3, categories: slowConnection, run: (*conn).setName},
	"setinfo":      {arity: 4, categories: slowConnection, run: (*conn).setInfo},
	"info":         {arity: 2, categories: slowConnection, run: (*conn).clientInfo},
	"reply":        {arity: 3, categories: slowConnection, run: (*conn).setReply},
	"tracking":     {arity: -3, categories: slowConnection, run: (*conn).setTracking},
	"trackinginfo": {arity: 2, categories: slowConnection, run: (*conn).trackingInfo},
	"caching":      {arity: 3, categories: slowConnection, run: (*conn).caching},
	"getredir":     {arity: 2, categories: slowConnection, run: func(c *conn, _ []string) { c.out.Int(c.tracking.redirectID()) }},
	"help":         {arity: 2, categories: slowConnection, run: (*conn).listSubcommands},
	"list":         {arity: -2, categories: slowConnection | admin, run: (*conn).clientList},
	"no-evict":     {arity: 3, categories: slowConnection | admin, run: (*conn).setNoEvict},
	"unblock":      {arity: -3, categories: slowConnection | admin, run: func(c *conn, _ []string) { c.out.Int(0) }},
	"unpause":      {arity: 2, categories: slowConnection | admin, run: func(c *conn, _ []string) { c.out.OK() }},
	"kill":         {arity: -3, categories: slowConnection | admin, run: refuseControl},
	"pause":        {arity: -3, categories: slowConnection | admin, run: refuseControl},
}

// refuseControl answers the commands with which one client, perhaps unauthenticated, could keep all from a failover.
func refuseControl(c *conn, args []string) {
	c.out.Error("ERR CLIENT " + strings.ToUpper(args[1]) + " is not supported at the sentinel port")
}

func isVisible(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < '!' || r > '~' })
}

// checkName reports whether a client name is valid. If not, it writes the error.
func (c *conn) checkName(name string) bool {
	if !isVisible(name) {
		c.out.Error("ERR Client names cannot contain spaces, newlines or special characters.")
		return false
	}
	return true
}

func (c *conn) setName(args []string) {
	if c.checkName(args[2]) {
		c.name = args[2]
		c.out.OK()
	}
}

func (c *conn) getName([]string) {
	if c.name == "" {
		c.out.Null()
	} else {
		c.out.BulkString(c.name)
	}
}

// setInfo ignores what it cannot show, because earlier releases accept any attribute and value.
func (c *conn) setInfo(args []string) {
	switch attribute := strings.ToLower(args[2]); {
	case !isVisible(args[3]):
	case attribute == "lib-name":
		c.libName = args[3]
	case attribute == "lib-ver":
		c.libVersion = args[3]
	}
	c.out.OK()
}

// setNoEvict only sets a flag, because authenticated clients are never evicted.
func (c *conn) setNoEvict(args []string) {
	if mode := strings.ToLower(args[2]); mode == "on" || mode == "off" {
		c.noEvict = mode == "on"
		c.out.OK()
	} else {
		c.out.Error(resp.ErrSyntax)
	}
}

// replyMode is the state of CLIENT REPLY.
type replyMode uint8

const (
	replyOn replyMode = iota
	replyOff
	replySkip // the next command gets no reply
)

func (c *conn) setReply(args []string) {
	switch strings.ToLower(args[2]) {
	case "on":
		c.replies, c.muted = replyOn, false
		c.out.OK()
	case "off":
		c.replies = replyOff
	case "skip":
		c.replies = cmp.Or(c.replies, replySkip)
	default:
		c.out.Error(resp.ErrSyntax)
	}
}

func (c *conn) clientInfo([]string) {
	c.out.Verbatim("txt", string(c.appendLine(nil, &c.state, time.Now())))
}

// appendLine appends c's line of CLIENT LIST. Any goroutine may call it with a published state.
func (c *conn) appendLine(b []byte, st *state, now time.Time) []byte {
	clip := func(text string) string { return text[:min(len(text), maxName)] }
	return command.AppendClient(b, &command.ClientInfo{
		ID: uint64(c.id), Addr: c.nc.RemoteAddr().String(), LAddr: c.nc.LocalAddr().String(), FD: -1, Events: "r", TLS: c.isTLS,
		AgeSec: int64(now.Sub(c.opened) / time.Second), IdleSec: int64(max(0, now.Sub(st.lastActive)) / time.Second),
		Name: clip(st.name), LibName: clip(st.libName), LibVer: clip(st.libVersion), User: st.user, Cmd: st.lastCommand, Proto: st.proto,
		Flags: st.flags(), NoEvict: st.noEvict, Sub: len(st.channels), PSub: len(st.patterns), Redirect: st.tracking.redirectID() + 1,
	})
}

func (st *state) flags() (flags string) {
	if st.subscriptions() > 0 {
		flags += "P"
	}
	if st.tracking.on {
		flags += "t"
	}
	return cmp.Or(flags, "N")
}

// clientList implements CLIENT LIST [TYPE type | ID id...]. It writes the reply in parts, so that a client that does
// not read holds little memory.
func (c *conn) clientList(args []string) {
	selects, failure := clientFilter(args[2:])
	if failure != "" {
		c.out.Error(failure)
		return
	}
	c.publish()
	var conns []*conn
	var states []*state
	var line []byte
	size, now := 0, time.Now()
	for _, other := range c.s.connections() {
		if st := other.published.Load(); selects(other.id, st) && len(conns) < maxListedClients {
			conns, states, line = append(conns, other), append(states, st), other.appendLine(line[:0], st, now)
			size += len(line)
		}
	}
	if c.out.Proto == 2 {
		c.out.BulkHead(size)
	} else {
		c.out.B = fmt.Appendf(c.out.B, "=%d\r\ntxt:", len("txt:")+size)
	}
	for i, other := range conns {
		if c.out.B = other.appendLine(c.out.B, states[i], now); len(c.out.B) >= flushAt && !c.muted {
			c.flush()
		}
	}
	c.out.B = append(c.out.B, "\r\n"...)
}

// clientFilter parses the options of CLIENT LIST. failure is an error reply, or "".
func clientFilter(options []string) (selects func(id int64, st *state) bool, failure string) {
	switch {
	case len(options) == 0:
		return func(int64, *state) bool { return true }, ""
	case len(options) == 2 && strings.EqualFold(options[0], "type"):
		kind := strings.ToLower(options[1])
		if !slices.Contains([]string{"normal", "pubsub", "master", "replica", "slave"}, kind) {
			return nil, fmt.Sprintf("ERR Unknown client type '%.128s'", options[1])
		}
		return func(_ int64, st *state) bool { return kind == st.kind() }, ""
	case len(options) == 1 || !strings.EqualFold(options[0], "id"):
		return nil, resp.ErrSyntax
	}
	var ids []int64
	for _, text := range options[1:] {
		id, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return nil, "ERR Invalid client ID"
		}
		ids = append(ids, id)
	}
	return func(id int64, _ *state) bool { return slices.Contains(ids, id) }, ""
}

func (st *state) kind() string {
	if st.subscriptions() > 0 {
		return "pubsub"
	}
	return "normal"
}
