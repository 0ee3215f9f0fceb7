package control

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/durable"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// The files of a data directory. The JSON files are replaced atomically.
const (
	lockFile         = "lock"         // held by the running process (flock)
	nodeFile         = "node.json"    // the node's ID and incarnation
	clusterFile      = "cluster.json" // the cluster ID, and how far the node has joined
	peersFile        = "peers.json"   // last known bus addresses
	levelsFile       = "levels.json"  // last known protocol levels
	shardsFile       = "shards.json"  // last known shard ports
	hostnamesFile    = "hosts.json"   // last known hostnames
	tlsPortsFile     = "tls.json"     // last known TLS ports
	joinersFile      = "joiners.json" // the members that last ran with --join
	keysFile         = "keys.json"    // the shared keys that authenticate bus connections
	predecessorsFile = "former.json"  // clusters that this one has replaced; see recovery_successor.go
	recoveryMapFile  = "anew.json"    // initial map of a recovered cluster
	raftFile         = "raft.db"      // Raft's log and votes
	snapDir          = "snapshots"    // Raft's snapshots

	// maxStateFile is the size limit of a JSON file, in bytes. The largest is recoveryMapFile with a full catalogue.
	maxStateFile = 12 << 20
)

// Errors returned by OpenDir.
var (
	ErrDirInUse = errors.New("the data directory is in use by another process")
	ErrDirState = errors.New("the data directory is damaged")
)

// phase records a node's progress in joining or bootstrapping a cluster. After a crash, the phase and the presence of
// Raft state determine which steps remain.
type phase string

const (
	phaseNone          phase = ""              // no cluster yet
	phaseBootstrapping phase = "bootstrapping" // cluster ID chosen; Raft may not be bootstrapped yet
	phaseJoining       phase = "joining"       // accepted by a cluster; the map may not have arrived yet
	phaseMember        phase = "member"        // Raft state must exist, or the directory is damaged
	phaseRemoved       phase = "removed"       // removed from the cluster

	// phaseMemberWithCatalog stands for phaseMember in clusterFile once the cluster has stored users or functions.
	// Older versions would skip those Raft entries and serve without ACLs. They refuse this phase, and print it.
	phaseMemberWithCatalog phase = "member; needs ringcache 0.3.0 or later"
	// phaseMemberWithDataLevel does the same for the versions that do not check clusterState.DataLevel.
	phaseMemberWithDataLevel phase = "member; needs a ringcache later than 0.3.0"
)

type nodeState struct {
	ID          ring.NodeID `json:"id"`
	Incarnation uint64      `json:"incarnation"`   // identifies the latest start of the process
	Bus         string      `json:"bus,omitempty"` // last advertised bus address

	PreviousBus string `json:"previous_bus,omitempty"` // the address before Bus

	// Level is the protocol level of the version that wrote the file. A level 1 version drops the field.
	Level int `json:"level,omitempty"`

	// Takeover is set when the node begins to load Redis's files. A version that cannot do so drops the field.
	Takeover bool `json:"takeover,omitempty"`
	// WatchesFiles is described at Dir.WatchFiles.
	WatchesFiles string `json:"watches_files,omitempty"`
}

type clusterState struct {
	ID    string `json:"cluster_id"`
	Phase phase  `json:"phase"`

	// Rejoining marks a removed node in phaseNone. No member would invite it, so it must not start without --join.
	Rejoining bool `json:"rejoining,omitempty"`

	ShardPorts bool `json:"shard_ports,omitempty"` // the cluster advertises default shard ports

	// See datalevel.go.
	DataLevel       int  `json:"data_level,omitempty"`
	CompressionUsed bool `json:"compression_used,omitempty"`

	// NodeTimeout is the timeout with which the node last served, or 0; see Plane.recordTimeout.
	NodeTimeout time.Duration `json:"node_timeout,omitempty"`

	catalogUsed bool // see phaseMemberWithCatalog
}

// Dir is an opened data directory: the node's identity, locked against other processes. It is opened before the bus and
// the control plane, because both need the node's id.
type Dir struct {
	path string
	lock *os.File
	node nodeState
	keys keyring

	formerID ring.NodeID // see FormerNodeID

	cluster      atomic.Pointer[clusterState] // atomic, because every bus handshake reads it
	predecessors atomic.Pointer[[]predecessor]
	clusterMu    sync.Mutex             // serializes changes of cluster; lock before mu
	mu           sync.Mutex             // serializes file writes
	lastWriteErr atomic.Pointer[string] // nil if the last write succeeded
}

// problem returns the error text of the last write, or "" if it succeeded.
func (d *Dir) problem() string {
	if s := d.lastWriteErr.Load(); s != nil {
		return *s
	}
	return ""
}

// OpenDir creates or opens the data directory, locks it, and picks a new incarnation. It picks a new node ID on first
// use and after a removal, because Raft must not mistake the node for the old server, whose votes are forgotten. It
// returns ErrDirInUse if another process holds the lock, and ErrDirState if the files are corrupt.
func OpenDir(path string) (*Dir, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(path, lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if err := lockDir(lock, path); err != nil {
		_ = lock.Close()
		return nil, err
	}
	d := &Dir{path: path, lock: lock}
	d.keys.dir, d.keys.password = d, func() string { return "" }
	if err := d.load(); err != nil {
		_ = lock.Close()
		return nil, err
	}
	return d, nil
}

func lockDir(lock *os.File, path string) error {
	switch err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); {
	case errors.Is(err, syscall.EWOULDBLOCK):
		return fmt.Errorf("%w: %s", ErrDirInUse, path)
	case err != nil:
		return fmt.Errorf("locking %s: %w", path, err)
	}
	return nil
}

func (d *Dir) load() error {
	var cs clusterState
	if _, err := d.read(clusterFile, &cs); err != nil {
		return err
	}
	switch cs.Phase {
	case phaseNone, phaseBootstrapping, phaseJoining, phaseMember, phaseRemoved:
	case phaseMemberWithCatalog, phaseMemberWithDataLevel:
		cs.Phase, cs.catalogUsed = phaseMember, true
	default:
		return fmt.Errorf("%w: %s: phase %q", ErrDirState, clusterFile, cs.Phase)
	}
	if cs.DataLevel > feature.Current {
		return errors.New("the cluster of this data directory has stored keys of a newer type, or compressed ones: start the newer version of ringcache again")
	}
	if (cs.Phase == phaseNone) != (cs.ID == "") || (cs.ID != "" && !isID(cs.ID)) {
		return fmt.Errorf("%w: %s: cluster id %.50q in phase %q", ErrDirState, clusterFile, cs.ID, cs.Phase)
	}
	d.cluster.Store(&cs)
	var former []predecessor
	if _, err := d.read(predecessorsFile, &former); err != nil {
		return err
	}
	d.predecessors.Store(&former)
	var keys keyState
	if _, err := d.read(keysFile, &keys); err != nil {
		return err
	}
	if err := keys.validate(); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrDirState, keysFile, err)
	}
	d.keys.state.Store(&keys)

	found, err := d.read(nodeFile, &d.node)
	switch {
	case err != nil:
		return err
	case !found && cs.ID != "":
		return fmt.Errorf("%w: %s has a cluster id, but %s is missing", ErrDirState, d.path, nodeFile)
	case !found:
		if err := syncParents(d.path, durable.SyncDir); err != nil {
			return fmt.Errorf("data directory: %w", err)
		}
		d.node.ID = ring.NewNodeID()
	case !isID(string(d.node.ID)):
		return fmt.Errorf("%w: %s: node id %.50q", ErrDirState, nodeFile, d.node.ID)
	case cs.Phase == phaseRemoved:
		d.formerID, d.node.ID = d.node.ID, ring.NewNodeID()
	}
	if d.node.Level == 0 {
		if err := d.keys.stopEnforcing(); err != nil {
			return err
		}
	}
	d.node.Level = feature.Current
	d.node.Incarnation = nextIncarnation(d.node.Incarnation, time.Now())
	return d.write(nodeFile, d.node)
}

// nextIncarnation returns an ID for this start of the process. The high bits are the time in ms, so it exceeds all
// earlier incarnations even after a restore from backup. The low bits are random, so cloned directories differ.
func nextIncarnation(last uint64, now time.Time) uint64 {
	return max(last+1, uint64(now.UnixMilli())<<controller.RandomBits|mathrand.Uint64N(1<<controller.RandomBits))
}

// raiseIncarnation ensures that the next start uses an incarnation above the given one.
func (d *Dir) raiseIncarnation(incarnation uint64) error {
	now := d.node
	now.Incarnation = incarnation
	return d.write(nodeFile, now)
}

func (d *Dir) saveBusAddr(addr string) error {
	if d.node.Bus == addr {
		return nil
	}
	d.node.Bus, d.node.PreviousBus = addr, d.node.Bus
	return d.write(nodeFile, d.node)
}

// BeginTakeover records that the node is going to load Redis's files. It must precede [Start].
func (d *Dir) BeginTakeover() error {
	d.node.Takeover = true
	return d.write(nodeFile, d.node)
}

// BeganTakeover reports whether BeginTakeover was called, and no version without it has run here since.
func (d *Dir) BeganTakeover() bool { return d.node.Takeover }

// ClusterOf returns the ID of the cluster that a data directory belongs to, or "" if a node started on it would
// bootstrap or join one. The directory need not exist.
func ClusterOf(path string) (string, error) {
	var cs clusterState
	if _, err := (&Dir{path: path}).read(clusterFile, &cs); err != nil || cs.Phase == phaseNone || cs.Phase == phaseRemoved {
		return "", err
	}
	return cs.ID, nil
}

// NodeID returns the node's ID, which is stable until the node is removed from its cluster.
func (d *Dir) NodeID() ring.NodeID { return d.node.ID }

// FormerNodeID returns the ID that OpenDir has replaced because the node was removed, or "".
func (d *Dir) FormerNodeID() ring.NodeID { return d.formerID }

// ClusterID returns the ID of the node's cluster, or "" if it has none yet.
func (d *Dir) ClusterID() string { return d.cluster.Load().ID }

// Incarnation returns the ID of this start of the node, which is greater than all earlier ones.
func (d *Dir) Incarnation() uint64 { return d.node.Incarnation }

// Path returns the directory's path.
func (d *Dir) Path() string { return d.path }

// HasPeers reports whether the node may have had other members when it last ran.
func (d *Dir) HasPeers() bool {
	var peers map[ring.NodeID]string
	_, err := d.read(peersFile, &peers)
	return err != nil || len(peers) > 0 || d.phase() == phaseJoining
}

// Close unlocks the directory. Plane.Stop calls it.
func (d *Dir) Close() error { return d.lock.Close() }

func (d *Dir) phase() phase { return d.cluster.Load().Phase }

// enter persists the cluster ID and phase before it publishes them. It never turns a removed node into a member.
func (d *Dir) enter(cluster string, p phase) error {
	d.clusterMu.Lock()
	defer d.clusterMu.Unlock()
	return d.enterLocked(cluster, p)
}

// markMember records that Raft has state for cluster, unless the node has since moved to another cluster.
func (d *Dir) markMember(cluster string) error {
	d.clusterMu.Lock()
	defer d.clusterMu.Unlock()
	if d.ClusterID() != cluster {
		return nil
	}
	return d.enterLocked(cluster, phaseMember)
}

func (d *Dir) enterLocked(cluster string, p phase) error {
	is := *d.cluster.Load()
	cs := is
	cs.ID, cs.Phase, cs.Rejoining = cluster, p, is.Phase == phaseRemoved && p == phaseNone
	if p == phaseNone {
		cs.catalogUsed, cs.DataLevel, cs.CompressionUsed, cs.NodeTimeout = false, 0, false, 0
	}
	if is == cs || is.Phase == phaseRemoved && p == phaseMember {
		return nil
	}
	return d.setCluster(cs)
}

// markCatalogUsed makes versions without the catalogue refuse the directory.
func (d *Dir) markCatalogUsed() error {
	d.clusterMu.Lock()
	defer d.clusterMu.Unlock()
	cs := *d.cluster.Load()
	if cs.catalogUsed {
		return nil
	}
	cs.catalogUsed = true
	return d.setCluster(cs)
}

func (d *Dir) setCluster(cs clusterState) error {
	stored := cs
	switch {
	case cs.Phase != phaseMember:
	case cs.DataLevel > 0:
		stored.Phase = phaseMemberWithDataLevel
	case cs.catalogUsed:
		stored.Phase = phaseMemberWithCatalog
	}
	if err := d.write(clusterFile, stored); err != nil {
		return err
	}
	d.cluster.Store(&cs)
	return nil
}

// clearClusterState deletes a removed node's cluster state. The phase changes last, so a crash repeats the cleanup.
func (d *Dir) clearClusterState() error {
	for _, name := range []string{raftFile, snapDir, peersFile, levelsFile, shardsFile, hostnamesFile, tlsPortsFile, joinersFile, predecessorsFile, recoveryMapFile} {
		if err := os.RemoveAll(filepath.Join(d.path, name)); err != nil {
			return fmt.Errorf("data directory: %w", err)
		}
	}
	if err := d.keys.change(func(s *keyState) { *s = keyState{} }); err != nil {
		return err
	}
	d.predecessors.Store(new([]predecessor))
	return d.enter("", phaseNone)
}

// read decodes a JSON file into v and reports whether the file exists.
func (d *Dir) read(name string, v any) (bool, error) {
	path := filepath.Join(d.path, name)
	st, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("data directory: %w", err)
	}
	if st.Size() > maxStateFile {
		return false, fmt.Errorf("%w: %s has %d bytes", ErrDirState, path, st.Size())
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return false, fmt.Errorf("data directory: %w", err)
	}
	if err := json.Unmarshal(b, v); err != nil {
		return false, fmt.Errorf("%w: %s: %w", ErrDirState, path, err)
	}
	return true, nil
}

// drop removes one file, durably.
func (d *Dir) drop(name string) error {
	err := os.Remove(filepath.Join(d.path, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return durable.SyncDir(d.path)
}

func (d *Dir) write(name string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encoding %s: %w", name, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := durable.Replace(filepath.Join(d.path, name), append(b, '\n')); err != nil {
		text := diskErrorText(err)
		d.lastWriteErr.Store(&text)
		return fmt.Errorf("writing %s: %w", filepath.Join(d.path, name), err)
	}
	d.lastWriteErr.Store(nil)
	return nil
}

// newClusterID returns 160 random bits in hexadecimal, like a node ID.
func newClusterID() string {
	var b [20]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}

func isID(s string) bool {
	return len(s) == 40 && strings.Trim(s, "0123456789abcdef") == ""
}
