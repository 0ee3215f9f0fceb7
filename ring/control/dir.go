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

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// The files of a data directory. Each is replaced as a whole: written beside, synced, renamed, and the directory synced.
const (
	lockFile    = "lock"         // held by the running process (flock)
	nodeFile    = "node.json"    // nodeState
	clusterFile = "cluster.json" // clusterState
	peersFile   = "peers.json"   // where the other nodes were last
	levelsFile  = "levels.json"  // which protocol levels the nodes spoke last
	shardsFile  = "shards.json"  // which shard ports the nodes had last
	keysFile    = "keys.json"    // keyState
	formerFile  = "former.json"  // the clusters whose place this one has taken: see succession.go
	anewFile    = "anew.json"    // the map that a cluster begins with which takes the place of another
	raftFile    = "raft.db"      // Raft's log and votes
	snapDir     = "snapshots"    // Raft's snapshots

	// maxStateFile bounds in bytes what is read of one of the JSON files: ring.MaxNodes peers need about 300 KB.
	maxStateFile = 4 << 20
)

// The errors of a data directory.
var (
	ErrDirInUse = errors.New("control: the data directory is in use by another process")
	ErrDirState = errors.New("control: the data directory is damaged")
)

// phase says how far a node has come in joining or founding its cluster. The first start is a sequence of steps, and a
// crash may interrupt it anywhere. The next start decides by the phase, and by whether Raft has state, what is left to do.
type phase string

const (
	phaseNone          phase = ""              // no cluster yet
	phaseBootstrapping phase = "bootstrapping" // the cluster id is chosen; Raft's first configuration may or may not be written
	phaseJoining       phase = "joining"       // a cluster has accepted the node; its map may not have come yet
	phaseMember        phase = "member"        // Raft has state here; without it the directory is damaged
	phaseRemoved       phase = "removed"       // the cluster has forgotten the node
)

type nodeState struct {
	ID          ring.NodeID `json:"id"`
	Incarnation uint64      `json:"incarnation"`   // see nextIncarnation
	Bus         string      `json:"bus,omitempty"` // where it was to be reached last

	// Level is the protocol level of the version that wrote this. One of level 1 leaves it out, also where it was there.
	Level int `json:"level,omitempty"`
}

type clusterState struct {
	ID    string `json:"cluster_id"`
	Phase phase  `json:"phase"`

	ShardPorts bool `json:"shard_ports,omitempty"` // see shardport.go
}

// Dir is an opened data directory: the node's identity, locked against other processes. It is opened before the bus and
// the control plane, because both need the node's id.
type Dir struct {
	path string
	lock *os.File
	node nodeState
	keys keyring

	cluster  atomic.Pointer[clusterState] // read by every handshake
	former   atomic.Pointer[[]forerunner] // see formerFile
	entering sync.Mutex                   // serialises changes of cluster; comes before mu
	mu       sync.Mutex                   // serialises writes of the files
	fault    atomic.Pointer[string]       // why the last of them failed; nil = it did not
}

// trouble says why the last file could not be written; "" = it could.
func (d *Dir) trouble() string {
	if s := d.fault.Load(); s != nil {
		return *s
	}
	return ""
}

// OpenDir opens the data directory and locks it, and creates it if it does not exist. The first opening chooses the node's
// id. So does the first opening after a cluster has removed the node: Raft must not take it for the old server, whose
// votes are forgotten. Each opening draws a new incarnation. The error is ErrDirInUse if another process holds the
// directory, and ErrDirState if its files can't be read.
func OpenDir(path string) (*Dir, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("control: data directory: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(path, lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("control: data directory: %w", err)
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = lock.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("%w: %s", ErrDirInUse, path)
		}
		return nil, fmt.Errorf("control: locking %s: %w", path, err)
	}
	d := &Dir{path: path, lock: lock}
	d.keys.dir, d.keys.password = d, func() string { return "" }
	if err := d.load(); err != nil {
		_ = lock.Close()
		return nil, err
	}
	return d, nil
}

func (d *Dir) load() error {
	var cs clusterState
	if _, err := d.read(clusterFile, &cs); err != nil {
		return err
	}
	switch cs.Phase {
	case phaseNone, phaseBootstrapping, phaseJoining, phaseMember, phaseRemoved:
	default:
		return fmt.Errorf("%w: %s: phase %q", ErrDirState, clusterFile, cs.Phase)
	}
	if (cs.Phase == phaseNone) != (cs.ID == "") || (cs.ID != "" && !isID(cs.ID)) {
		return fmt.Errorf("%w: %s: cluster id %.50q in phase %q", ErrDirState, clusterFile, cs.ID, cs.Phase)
	}
	d.cluster.Store(&cs)
	var former []forerunner
	if _, err := d.read(formerFile, &former); err != nil {
		return err
	}
	d.former.Store(&former)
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
		d.node.ID = ring.NewNodeID()
	case !isID(string(d.node.ID)):
		return fmt.Errorf("%w: %s: node id %.50q", ErrDirState, nodeFile, d.node.ID)
	case cs.Phase == phaseRemoved:
		d.node.ID = ring.NewNodeID()
	}
	if d.node.Level == 0 {
		if err := d.keys.retract(); err != nil {
			return err
		}
	}
	d.node.Level = feature.Current
	d.node.Incarnation = nextIncarnation(d.node.Incarnation, time.Now())
	return d.write(nodeFile, d.node)
}

// randomBits is how many low bits of an incarnation are drawn.
const randomBits = 20

// nextIncarnation names a start of the process. It is random, so that two copies of a directory which are started at once differ, and larger than
// those of all earlier starts, also of those that a backup knows nothing of: it begins with the time in milliseconds.
func nextIncarnation(last uint64, now time.Time) uint64 {
	return max(last+1, uint64(now.UnixMilli())<<randomBits|mathrand.Uint64N(1<<randomBits))
}

// outgrow makes the incarnation of the next start larger than one that the directory does not know of.
func (d *Dir) outgrow(incarnation uint64) error {
	now := d.node
	now.Incarnation = incarnation
	return d.write(nodeFile, now)
}

// reachedAt notes where the node is to be reached now.
func (d *Dir) reachedAt(addr string) error {
	if d.node.Bus == addr {
		return nil
	}
	d.node.Bus = addr
	return d.write(nodeFile, d.node)
}

// ClusterOf is the id of the cluster to which a node returns when it is started on a data directory. It is "" if the node
// would found or join one. The directory may be missing.
func ClusterOf(path string) (string, error) {
	var cs clusterState
	if _, err := (&Dir{path: path}).read(clusterFile, &cs); err != nil || cs.Phase == phaseNone || cs.Phase == phaseRemoved {
		return "", err
	}
	return cs.ID, nil
}

// NodeID is the node's own, for as long as its cluster does not remove it.
func (d *Dir) NodeID() ring.NodeID { return d.node.ID }

// ClusterID is the cluster the node belongs to, "" before it has one. It fits bus.Identity.
func (d *Dir) ClusterID() string { return d.cluster.Load().ID }

// Incarnation names this start of the node: it is larger than those of earlier ones.
func (d *Dir) Incarnation() uint64 { return d.node.Incarnation }

// Path is where the directory is.
func (d *Dir) Path() string { return d.path }

// Close unlocks the directory. A control plane that was started on it closes it when it stops.
func (d *Dir) Close() error { return d.lock.Close() }

func (d *Dir) phase() phase { return d.cluster.Load().Phase }

// enter writes the cluster id and the phase, and only then lets them be seen. Who was removed is no member again before it has joined anew.
func (d *Dir) enter(cluster string, p phase) error {
	d.entering.Lock()
	defer d.entering.Unlock()
	return d.enterLocked(cluster, p)
}

// joined notes that Raft has state of that cluster here, unless the node belongs to another cluster by now.
func (d *Dir) joined(cluster string) error {
	d.entering.Lock()
	defer d.entering.Unlock()
	if d.ClusterID() != cluster {
		return nil
	}
	return d.enterLocked(cluster, phaseMember)
}

func (d *Dir) enterLocked(cluster string, p phase) error {
	is := *d.cluster.Load()
	cs := is
	cs.ID, cs.Phase = cluster, p
	if is == cs || is.Phase == phaseRemoved && p == phaseMember {
		return nil
	}
	return d.setCluster(cs)
}

func (d *Dir) setCluster(cs clusterState) error {
	if err := d.write(clusterFile, cs); err != nil {
		return err
	}
	d.cluster.Store(&cs)
	return nil
}

// forget removes everything that belongs to a cluster which has removed the node. The phase is changed last, so that a
// crash leaves nothing half done.
func (d *Dir) forget() error {
	for _, name := range []string{raftFile, snapDir, peersFile, levelsFile, shardsFile, formerFile, anewFile} {
		if err := os.RemoveAll(filepath.Join(d.path, name)); err != nil {
			return fmt.Errorf("control: data directory: %w", err)
		}
	}
	if err := d.keys.change(func(s *keyState) { *s = keyState{} }); err != nil {
		return err
	}
	d.former.Store(new([]forerunner))
	return d.enter("", phaseNone)
}

// read decodes one file into v; false when it does not exist.
func (d *Dir) read(name string, v any) (bool, error) {
	path := filepath.Join(d.path, name)
	st, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("control: data directory: %w", err)
	}
	if st.Size() > maxStateFile {
		return false, fmt.Errorf("%w: %s has %d bytes", ErrDirState, path, st.Size())
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return false, fmt.Errorf("control: data directory: %w", err)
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
		return fmt.Errorf("control: data directory: %w", err)
	}
	return syncDir(d.path)
}

func (d *Dir) write(name string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("control: encoding %s: %w", name, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := replaceFile(d.path, name, append(b, '\n')); err != nil {
		text := clipDisk(err)
		d.fault.Store(&text)
		return fmt.Errorf("control: writing %s: %w", filepath.Join(d.path, name), err)
	}
	d.fault.Store(nil)
	return nil
}

// replaceFile makes dir/name hold b, durably, and never anything between the old and the new.
func replaceFile(dir, name string, b []byte) error {
	f, err := os.CreateTemp(dir, name+".new-")
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(f.Name(), filepath.Join(dir, name))
	}
	if err != nil {
		_ = os.Remove(f.Name())
		return err
	}
	return syncDir(dir)
}

func syncDir(dir string) error {
	df, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(df.Sync(), df.Close())
}

// newClusterID is 160 random bits in hexadecimal, like a node id.
func newClusterID() string {
	var b [20]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}

func isID(s string) bool {
	return len(s) == 40 && strings.Trim(s, "0123456789abcdef") == ""
}
