package admin

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
)

// The CLUSTER subcommands that describe nodes. Clients parse these replies, so they match Redis's format exactly.

// clusterNodes implements CLUSTER NODES, with one line per node:
//
//	<id> <ip:port@cport[,hostname]> <flags> <master> <ping-sent> <pong-recv> <config-epoch> <link-state> <slot> ...
func clusterNodes(c *command.Ctx) {
	t := callerTopology(c)
	masters := mastersOf(t)
	slots := make([][]byte, len(t.Nodes))
	for i := 0; i < len(t.Slots); {
		j, end := samePrimary(t.Slots, i)
		if p := t.Slots[i].Primary; p >= 0 {
			b := strconv.AppendInt(append(slots[p], ' '), int64(t.Slots[i].Start), 10)
			if end != t.Slots[i].Start {
				b = strconv.AppendInt(append(b, '-'), int64(end), 10)
			}
			slots[p] = b
		}
		i = j
	}
	var b []byte
	for i := range t.Nodes {
		b = append(append(t.appendNode(b, i, masters[i]), slots[i]...), '\n')
	}
	c.Out.Verbatim("txt", string(b))
}

// appendNode appends node i's line without its slots. master is the index of its master, or -1 if it is one itself.
func (t *Topology) appendNode(b []byte, i, master int) []byte {
	n := &t.Nodes[i]
	b = append(append(append(b, n.ID...), ' '), n.Host...)
	b = strconv.AppendInt(append(b, ':'), n.clusterPort(), 10)
	b = strconv.AppendInt(append(b, '@'), int64(n.BusPort), 10)
	if n.Hostname != "" {
		b = append(append(b, ','), n.Hostname...)
	}
	b = append(b, ' ')
	if i == t.Self {
		b = append(b, "myself,"...)
	}
	of := "-"
	if master >= 0 {
		b = append(b, "slave"...)
		of = t.Nodes[master].ID
	} else {
		b = append(b, "master"...)
	}
	switch n.State {
	case NodeSuspect, NodeUnknown:
		b = append(b, ",fail?"...)
	case NodeDown:
		b = append(b, ",fail"...)
	}
	b = append(append(append(b, ' '), of...), ' ')
	b = strconv.AppendInt(b, n.PingMilli, 10)
	b = strconv.AppendInt(append(b, ' '), n.PongMilli, 10)
	b = strconv.AppendUint(append(b, ' '), t.Epoch, 10)
	if n.Linked || i == t.Self {
		return append(b, " connected"...)
	}
	return append(b, " disconnected"...)
}

// clusterReplicas implements CLUSTER REPLICAS. Every node that replicates a slot of the named node is listed as its
// slave, even if it is the primary of other slots.
func clusterReplicas(c *command.Ctx) {
	t, id := callerTopology(c), string(c.Args[2])
	of := slices.IndexFunc(t.Nodes, func(n TopologyNode) bool { return n.ID == id })
	switch {
	case of < 0:
		c.Out.Error("ERR Unknown node " + id)
		return
	case mastersOf(t)[of] >= 0:
		c.Out.Error(errNotMaster)
		return
	}
	counts := t.replicaCounts(of)
	found := 0
	for i := range counts {
		if counts[i] > 0 {
			found++
		}
	}
	c.Out.Array(found)
	var b []byte
	for i := range counts {
		if counts[i] > 0 {
			b = t.appendNode(b[:0], i, of)
			c.Out.Bulk(b)
		}
	}
}

// replicaCounts returns, for each node, how many of the primary's slots it replicates.
func (t *Topology) replicaCounts(primary int) []int {
	counts := make([]int, len(t.Nodes))
	for i := range t.Slots {
		r := &t.Slots[i]
		if r.Primary != primary {
			continue
		}
		for _, list := range [2][]int{r.Replicas, r.Lagging} {
			for _, rep := range list {
				counts[rep] += int(r.End) - int(r.Start) + 1
			}
		}
	}
	return counts
}

// samePrimary returns the index after the run of adjacent ranges with the primary of ranges[i], and its last slot.
func samePrimary(ranges []SlotRange, i int) (next int, end uint16) {
	first, end := &ranges[i], ranges[i].End
	for next = i + 1; next < len(ranges); next++ {
		r := &ranges[next]
		if r.Primary != first.Primary || r.Start != end+1 {
			break
		}
		end = r.End
	}
	return next, end
}

// mastersOf returns the master to show for each node: the primary from which it replicates most slots, with ties going
// to the lowest index. The value is -1 for a node that has primary slots or replicates none.
func mastersOf(t *Topology) []int {
	n := countTopology(t)
	masters, most := make([]int, len(t.Nodes)), make([]int, len(t.Nodes))
	for i := range masters {
		masters[i] = -1
	}
	for p, slots := range n.primary {
		if slots == 0 {
			continue
		}
		for i, replicated := range t.replicaCounts(p) {
			if n.primary[i] == 0 && replicated > most[i] {
				masters[i], most[i] = p, replicated
			}
		}
	}
	return masters
}

// shard is an entry of CLUSTER SHARDS: a primary, its slots, and the nodes that replicate any of them. There is only
// one entry per primary, because clients key shards by primary and a second entry would replace the first.
type shard struct {
	primary  int
	slots    [][2]uint16
	replicas map[int]bool // by node index; true if all its replicas of these slots are in sync
}

// shardsOf groups the ranges of t by primary, ordered by first slot.
func shardsOf(t *Topology) []*shard {
	var shards []*shard
	of := make([]*shard, len(t.Nodes))
	for i := range t.Slots {
		r := &t.Slots[i]
		if r.Primary < 0 {
			continue
		}
		s := of[r.Primary]
		if s == nil {
			s = &shard{primary: r.Primary, replicas: map[int]bool{}}
			of[r.Primary] = s
			shards = append(shards, s)
		}
		if n := len(s.slots); n > 0 && s.slots[n-1][1]+1 == r.Start {
			s.slots[n-1][1] = r.End
		} else {
			s.slots = append(s.slots, [2]uint16{r.Start, r.End})
		}
		for _, rep := range r.Replicas {
			if _, known := s.replicas[rep]; !known {
				s.replicas[rep] = true
			}
		}
		for _, rep := range r.Lagging {
			s.replicas[rep] = false
		}
	}
	return shards
}

// advertisedShards gives each node one role, as in Redis, because clients rely on that. If a primary is also a replica,
// go-redis refuses its slots while that replica is loading, and scans it in place of the other primary.
//
// A node without any slot gets an entry of its own. If it is down, it is a replica in the first entry instead: go-redis
// fails commands for all primaries while one of them has failed.
func advertisedShards(t *Topology) []*shard {
	shards, n := shardsOf(t), countTopology(t)
	for _, s := range shards {
		maps.DeleteFunc(s.replicas, func(node int, _ bool) bool { return n.primary[node] > 0 })
	}
	for i := range t.Nodes {
		switch {
		case n.primary[i] > 0 || n.replica[i] > 0:
		case t.Nodes[i].State == NodeDown && n.assigned > 0:
			shards[0].replicas[i] = false
		default:
			shards = append(shards, &shard{primary: i})
		}
	}
	return shards
}

// clusterShards implements CLUSTER SHARDS.
func clusterShards(c *command.Ctx) {
	t := nodeOf(c).Topology()
	shards := advertisedShards(t)
	w := &c.Out
	w.Array(len(shards))
	for _, s := range shards {
		w.Map(2)
		w.BulkString("slots")
		w.Array(2 * len(s.slots))
		for _, r := range s.slots {
			w.Int(int64(r[0]))
			w.Int(int64(r[1]))
		}
		w.BulkString("nodes")
		w.Array(1 + len(s.replicas))
		t.writeShardNode(c, &t.Nodes[s.primary], "master", "online")
		for _, rep := range slices.Sorted(maps.Keys(s.replicas)) {
			health := "loading"
			if s.replicas[rep] {
				health = "online"
			}
			t.writeShardNode(c, &t.Nodes[rep], "replica", health)
		}
	}
}

func (t *Topology) writeShardNode(c *command.Ctx, n *TopologyNode, role, health string) {
	if n.State == NodeDown {
		health = "fail"
	}
	w := &c.Out
	fields := 7
	if n.Hostname != "" {
		fields++
	}
	if n.TLS.Port != 0 && !n.TLS.Only {
		fields++
	}
	if n.Zone != "" {
		fields++
	}
	endpoint, _ := t.endpoint(n)
	w.Map(fields)
	w.BulkString("id")
	w.BulkString(n.ID)
	if n.TLS.Port == 0 || !n.TLS.Only {
		w.BulkString("port")
		w.Int(n.clusterPort())
	}
	if n.TLS.Port != 0 {
		w.BulkString("tls-port")
		w.Int(int64(cmp.Or(n.TLS.ShardPort, n.TLS.Port)))
	}
	w.BulkString("ip")
	w.BulkString(n.Host)
	w.BulkString("endpoint")
	w.BulkString(endpoint)
	if n.Hostname != "" {
		w.BulkString("hostname")
		w.BulkString(n.Hostname)
	}
	w.BulkString("role")
	w.BulkString(role)
	w.BulkString("replication-offset")
	w.Int(n.ReplOffset)
	w.BulkString("health")
	w.BulkString(health)
	if n.Zone != "" {
		w.BulkString("availability-zone")
		w.BulkString(n.Zone)
	}
}

func clusterLinks(c *command.Ctx) {
	t := nodeOf(c).Topology()
	linked := func(i int) bool { return i != t.Self && t.Nodes[i].Linked }
	count := 0
	for i := range t.Nodes {
		if linked(i) {
			count++
		}
	}
	w := &c.Out
	w.Array(count)
	for i := range t.Nodes {
		if !linked(i) {
			continue
		}
		n := &t.Nodes[i]
		events := "r"
		if n.SendBuffered > 0 {
			events = "rw"
		}
		w.Map(6)
		w.BulkString("direction")
		w.BulkString("to")
		w.BulkString("node")
		w.BulkString(n.ID)
		w.BulkString("create-time")
		w.Int(n.LinkSinceMilli)
		w.BulkString("events")
		w.BulkString(events)
		w.BulkString("send-buffer-allocated")
		w.Int(int64(n.SendBuffered))
		w.BulkString("send-buffer-used")
		w.Int(int64(n.SendBuffered))
	}
}

// clusterMyShardID is CLUSTER MYSHARDID. A shard has the id of its primary.
func clusterMyShardID(c *command.Ctx) {
	t := nodeOf(c).Topology()
	id := t.self().ID
	for i, primary := range mastersOf(t) {
		if primary >= 0 && t.Nodes[i].ID == id {
			id = t.Nodes[primary].ID
			break
		}
	}
	c.Out.BulkString(id)
}

func clusterFailureReports(c *command.Ctx) {
	t, id := nodeOf(c).Topology(), string(c.Args[2])
	switch at := slices.IndexFunc(t.Nodes, func(n TopologyNode) bool { return n.ID == id }); {
	case at < 0:
		c.Out.Error("ERR Unknown node " + id)
	case t.Nodes[at].State == NodeSuspect, t.Nodes[at].State == NodeDown:
		c.Out.Int(1)
	default:
		c.Out.Int(0)
	}
}
