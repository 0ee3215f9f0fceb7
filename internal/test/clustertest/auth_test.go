package clustertest

import (
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// A node that is reachable from other machines without a password serves, but warns in its log and in CLUSTER STATUS. A
// password clears the warning, even at runtime. A cluster secret does not.
func TestUnprotectedNodeWarns(t *testing.T) {
	parallel(t)
	n := NewNode(t, "--bind", "0.0.0.0", "--cluster-announce-ip", "127.0.0.1", "--cluster-secret", "s")
	n.Start()
	password := ""
	open := func() (open, known bool) {
		c := n.Client(func(o *redis.Options) { o.Password = password })
		text, err := c.Do(t.Context(), "CLUSTER", "STATUS").Text()
		var st struct{ Nodes []struct{ Open bool } }
		if err != nil || json.Unmarshal([]byte(text), &st) != nil || len(st.Nodes) != 1 {
			return false, false
		}
		return st.Nodes[0].Open, true
	}
	Eventually(t, readyTimeout, "the status to show an open node", func() bool { is, _ := open(); return is })
	n.waitLog("set a password with requirepass")
	if err := n.Client().ConfigSet(t.Context(), "requirepass", "p").Err(); err != nil {
		t.Fatal(err)
	}
	password = "p"
	Eventually(t, readyTimeout, "the status to show it no more", func() bool { is, known := open(); return known && !is })
}

// busRequiresAuth reports whether a node's bus rejects a proxy connection that has the cluster ID but no password.
func busRequiresAuth(t *testing.T, n *Node) bool {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(n.Dir, "cluster.json"))
	if err != nil {
		t.Fatal(err)
	}
	var cluster struct {
		ID string `json:"cluster_id"`
	}
	if err := json.Unmarshal(text, &cluster); err != nil || cluster.ID == "" {
		t.Fatalf("%s: %v", text, err)
	}
	who := bus.Identity{ClusterID: func() string { return cluster.ID }, NodeID: string(ring.NewNodeID())}
	refused := false
	// a busy machine may need several tries
	Eventually(t, readyTimeout, "the bus to accept or reject an unauthenticated peer", func() bool {
		nc, _, err := bus.Dial(t.Context(), net.JoinHostPort("127.0.0.1", strconv.Itoa(n.Port+control.BusOffset)), bus.KindProxy, who, "")
		if err == nil {
			nc.Close()
		}
		refused = errors.Is(err, bus.ErrSecret)
		return err == nil || refused
	})
	return refused
}

// With --requirepass, the bus requires authentication from the start.
func TestPasswordGuardsTheBus(t *testing.T) {
	parallel(t)
	n := NewNode(t, "--requirepass", "p")
	n.Start()
	c := n.Client(func(o *redis.Options) { o.Password = "p" })
	Eventually(t, readyTimeout, "the node to serve", func() bool { return c.Set(t.Context(), "k", "v", 0).Err() == nil })
	if !busRequiresAuth(t, n) {
		t.Error("whoever knows no password may read keys through the bus")
	}
}

// Passwords that differ between nodes do not protect the bus, which CLUSTER STATUS reports until they match.
func TestDifferentPasswords(t *testing.T) {
	longRunOnly(t, "ring/control tests the steps by which members get a key")
	parallel(t)
	c := Start(t, Options{Nodes: 2})
	passwords := []string{"", ""}
	client := func(i int) *redis.Client {
		return c.Nodes[i].Client(func(o *redis.Options) { o.Password = passwords[i] })
	}
	set := func(i int, password string) {
		t.Helper()
		if err := client(i).ConfigSet(t.Context(), "requirepass", password).Err(); err != nil {
			t.Fatal(err)
		}
		passwords[i] = password
	}
	open := func() (count int) {
		text, err := client(0).Do(t.Context(), "CLUSTER", "STATUS").Text()
		var st struct {
			Nodes []struct {
				Open bool `json:"open_bus"`
			}
		}
		if err != nil || json.Unmarshal([]byte(text), &st) != nil || len(st.Nodes) != 2 {
			return -1
		}
		for _, n := range st.Nodes {
			if n.Open {
				count++
			}
		}
		return count
	}
	set(0, "p")
	set(1, "q")
	Eventually(t, readyTimeout, "the status to show that the bus is open", func() bool { return open() == 2 })
	set(1, "p")
	Eventually(t, readyTimeout, "the status to show it no more", func() bool { return open() == 0 })
	for _, n := range c.Nodes {
		// a new leader initially reports no open bus
		Eventually(t, readyTimeout, "the bus to be guarded", func() bool { return busRequiresAuth(t, n) })
	}
}
