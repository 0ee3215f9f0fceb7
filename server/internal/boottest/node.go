package boottest

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

// Node is a machine of a Cluster. Only its journal loses unsynced data; the Raft log is in a real directory.
type Node struct {
	*Process // the latest one

	Cluster  *Cluster
	Addr     string   // of the client port
	Settings Settings // for the next start
	Disk     *faultfs.Disk

	nic     *nic // of the latest process
	running bool // the test has not yet waited for that process to exit
}

// Start boots the node, and does not wait for it.
func (n *Node) Start() {
	cfg, err := config.FromValues(n.Settings)
	n.Cluster.Must(err)
	n.nic, n.running = &nic{Network: n.Cluster.Net, node: n}, true
	n.Process = StartProcess(ProcessOptions{Config: cfg, Log: &n.Cluster.log, Journal: n.Disk.Mount(), Network: n.nic})
}

// Start boots those of the nodes that are stopped.
func Start(nodes ...*Node) {
	for _, n := range nodes {
		if !n.running {
			n.Start()
		}
	}
}

// CutPower stops the nodes at the same moment.
func CutPower(nodes ...*Node) {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return !n.running })
	for _, n := range nodes {
		n.Mute(true)
	}
	for _, n := range nodes {
		n.Cluster.Logf("POWER CUT of %s", n.Addr)
		n.Disk.PowerCut()
		n.Abort()
	}
	for _, n := range nodes {
		_ = n.Wait() // the disk has failed under it
		n.running = false
	}
}

// Mute sets whether the node's process can no longer send anything. The next process is not muted.
func (n *Node) Mute(muted bool) { n.nic.down.Store(muted) }

// TryShutDown is ShutDown, but returns the node's error.
func (n *Node) TryShutDown() error {
	n.Signal()
	n.running = false
	return n.Wait()
}

// ShutDown stops the node gracefully.
func (n *Node) ShutDown() {
	n.Cluster.T.Helper()
	if err := n.TryShutDown(); err != nil {
		n.Cluster.T.Fatal(err)
	}
}

// Segments returns the names of the journal's segment files, in order.
func (n *Node) Segments() []string {
	names, _ := n.Disk.Mount().List() // a new mount works
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".segment") })
}
