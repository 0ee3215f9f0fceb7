package sentinel

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const errNoSuchMaster = "ERR No such master with that name"

// sentinelCommands are the subcommands of SENTINEL, with Valkey's aliases.
var sentinelCommands = map[string]row{
	"get-master-addr-by-name":  {arity: 3, categories: slowAdmin, run: (*conn).masterAddr},
	"get-primary-addr-by-name": {arity: 3, categories: slowAdmin, run: (*conn).masterAddr},
	"masters":                  {arity: 2, categories: slowAdmin, run: (*conn).masters},
	"primaries":                {arity: 2, categories: slowAdmin, run: (*conn).masters},
	"master":                   {arity: 3, categories: slowAdmin, run: named((*conn).master)},
	"primary":                  {arity: 3, categories: slowAdmin, run: named((*conn).master)},
	"replicas":                 {arity: 3, categories: slowAdmin, run: named((*conn).replicas)},
	"slaves":                   {arity: 3, categories: slowAdmin, run: named((*conn).replicas)},
	"sentinels":                {arity: 3, categories: slowAdmin, run: named((*conn).sentinels)},
	"ckquorum":                 {arity: 3, categories: slowAdmin, run: named((*conn).checkQuorum)},
	"myid":                     {arity: 2, categories: slowAdmin, run: func(c *conn, _ []string) { c.strings(c.s.opt.Cluster.Topology().Self.ID) }},
	"help":                     {arity: 2, categories: slow, run: (*conn).help},
	"failover":                 {arity: -2, categories: slowAdmin, run: refuse},
	"monitor":                  {arity: -2, categories: slowAdmin, run: refuse},
	"remove":                   {arity: -2, categories: slowAdmin, run: refuse},
	"reset":                    {arity: -2, categories: slowAdmin, run: refuse},
	"set":                      {arity: -2, categories: slowAdmin, run: refuse},
}

// named makes a subcommand of fn, which gets a known master name.
func named(fn func(c *conn, name string)) func(*conn, []string) {
	return func(c *conn, args []string) {
		if slices.Contains(c.s.opt.Names, args[2]) {
			fn(c, args[2])
		} else {
			c.out.Error(errNoSuchMaster)
		}
	}
}

func refuse(c *conn, args []string) {
	c.out.Error("ERR SENTINEL " + strings.ToUpper(args[1]) + " is not supported: the cluster monitors its nodes and fails over by itself; see cachectl")
}

func (c *conn) help([]string) {
	lines := []string{
		"SENTINEL <subcommand> [<arg> ...]. Subcommands are:", "CKQUORUM <master-name>", "GET-MASTER-ADDR-BY-NAME <master-name>",
		"MASTER <master-name>", "MASTERS", "MYID", "REPLICAS <master-name>", "SENTINELS <master-name>", "HELP",
	}
	c.out.Array(len(lines))
	for _, line := range lines {
		c.out.B = append(c.out.B, "+"+line+"\r\n"...)
	}
}

// masterAddr, like masters, gives no error if the master is unknown: some clients would not try another sentinel.
func (c *conn) masterAddr(args []string) {
	var master *Node
	if slices.Contains(c.s.opt.Names, args[2]) {
		master = c.s.lookup(c.bucket)
	}
	if master == nil {
		c.out.NullArray()
		return
	}
	c.out.Array(2)
	c.strings(c.route.host(master), master.Client.like(c.isTLS))
}

func (c *conn) masters([]string) {
	master := c.s.lookup(c.bucket)
	if master == nil {
		c.out.Array(0)
		return
	}
	c.out.Array(len(c.s.opt.Names))
	for _, name := range c.s.opt.Names {
		c.writeMaster(name, master)
	}
}

func (c *conn) master(name string) {
	if master := c.s.lookup(c.bucket); master != nil {
		c.writeMaster(name, master)
	} else {
		c.out.Error(errNoSuchMaster)
	}
}

// replicas lists none, because clients would check that they have the role of a replica.
func (c *conn) replicas(string) { c.out.Array(0) }

func (c *conn) sentinels(string) {
	nodes := c.s.opt.Cluster.Topology().listed(c.isTLS)
	c.out.Array(len(nodes))
	for _, n := range nodes {
		flags := "sentinel"
		if n.Down {
			flags = "s_down,sentinel,disconnected"
		}
		c.writeRecord(n.ID, n, n.Sentinel, flags, "last-hello-message", "0", "voted-leader", "?", "voted-leader-epoch", "0")
	}
}

func (c *conn) checkQuorum(string) {
	usable := 1
	for _, n := range c.s.opt.Cluster.Topology().Others {
		if !n.Down {
			usable++
		}
	}
	if c.s.opt.Cluster.Unleased() > 0 {
		c.out.Error("NOQUORUM 1 usable Sentinels. This node cannot reach a quorum of the cluster")
		return
	}
	c.out.B = fmt.Appendf(c.out.B, "+OK %d usable Sentinels. Quorum and failover authorization can be reached\r\n", usable)
}

func (c *conn) writeMaster(name string, master *Node) {
	t := c.s.opt.Cluster.Topology()
	others := len(t.listed(c.isTLS))
	c.writeRecord(name, master, master.Client, "master",
		"info-refresh", "0", "role-reported", "master", "role-reported-time", "0", "config-epoch", strconv.FormatUint(t.Epoch, 10),
		"num-slaves", "0", "num-other-sentinels", strconv.Itoa(others), "quorum", strconv.Itoa((others+1)/2+1),
		"failover-timeout", strconv.FormatInt(c.s.opt.Settings().Hold.Milliseconds(), 10), "parallel-syncs", "1")
}

// writeRecord writes the fields that masters and sentinels share, and then more. Nodes do not ping each other as
// sentinels do, so those times are 0.
func (c *conn) writeRecord(name string, n *Node, ports Ports, flags string, more ...string) {
	fields := append([]string{
		"name", name, "ip", c.route.host(n), "port", ports.like(c.isTLS), "runid", n.ID, "flags", flags,
		"link-pending-commands", "0", "link-refcount", "1", "last-ping-sent", "0", "last-ok-ping-reply", "0", "last-ping-reply", "0",
		"down-after-milliseconds", strconv.FormatInt(c.s.opt.NodeTimeout.Milliseconds(), 10),
	}, more...)
	c.out.Map(len(fields) / 2)
	c.strings(fields...)
}
