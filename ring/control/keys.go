package control

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// A cluster with a password and without a cluster secret draws a key, which its members prove to each other on the bus. docs/design/failover.md says why.
//
// Rejected: a key for each node, with its public half in the map. A node that was down does not know the members that have come meanwhile, one of whom may lead.

const (
	keySize = 32 // bytes
	// fetchEvery is the least time between two tries to get the keys: nodes may have different passwords for a moment.
	fetchEvery = 500 * time.Millisecond
)

// keyState is the keys file.
type keyState struct {
	Key     []byte `json:"key,omitempty"`     // in use: a connection that does not prove it is refused. Empty if anybody may enter the cluster.
	Next    []byte `json:"next,omitempty"`    // comes after Key, once all members have it; it is accepted already
	Exposed string `json:"exposed,omitempty"` // the name of a key that was told to somebody who had proved nothing
}

// keyName names a key without telling it; "" is that of none.
func keyName(key []byte) string {
	if len(key) == 0 {
		return ""
	}
	sum := sha256.Sum256(append([]byte("ringcache key name 1"), key...))
	return hex.EncodeToString(sum[:8])
}

func newKey() []byte {
	key := make([]byte, keySize)
	_, _ = rand.Read(key) // never fails (crypto/rand)
	return key
}

// keyring is a node's keys and its password. It answers each handshake on the bus.
type keyring struct {
	dir      *Dir
	password func() string

	state    atomic.Pointer[keyState] // a disk that hangs must not hold up handshakes
	changing sync.Mutex               // comes before Dir.mu

	stretching sync.Mutex // guards what follows
	stretched  []byte
	of         string // the password that it is of
}

// Keys is what the node proves on the bus, for bus.Identity. password is the one that clients need now; "" for none.
func (d *Dir) Keys(password func() string) bus.Keys {
	d.keys.password = password
	return &d.keys
}

// Members are the keys that this node takes.
func (k *keyring) Members() (keys [][]byte, inUse bool) {
	s := k.now()
	for _, key := range [][]byte{s.Key, s.Next} {
		if len(key) > 0 {
			keys = append(keys, key)
		}
	}
	return keys, len(s.Key) > 0
}

// HasPassword reports whether clients need one.
func (k *keyring) HasPassword() bool { return k.password() != "" }

// Password is the stretched password; nil for none.
func (k *keyring) Password() []byte {
	now := k.password()
	if now == "" {
		return nil
	}
	k.stretching.Lock()
	defer k.stretching.Unlock()
	if k.of != now {
		k.stretched, k.of = bus.Stretch(now), now
	}
	return k.stretched
}

func (k *keyring) now() keyState { return *k.state.Load() }

// change replaces the state by what fn makes of it, when that has been written to the disk.
func (k *keyring) change(fn func(s *keyState)) error {
	k.changing.Lock()
	defer k.changing.Unlock()
	was := k.now()
	next := was
	fn(&next)
	if slices.Equal(next.Key, was.Key) && slices.Equal(next.Next, was.Next) && next.Exposed == was.Exposed {
		return nil
	}
	if err := k.dir.write(keysFile, next); err != nil {
		return err
	}
	k.state.Store(&next)
	return nil
}

// retract takes the key out of use if an older version, which knows no keys, has run on this directory meanwhile. Then the
// whole cluster went back to that version, and is being upgraded again, node by node. The leader puts the key into use
// when all members can prove it. A key that strangers know is dropped.
func (k *keyring) retract() error {
	return k.change(func(s *keyState) {
		switch {
		case len(s.Key) == 0:
		case s.Exposed == keyName(s.Key):
			*s = keyState{}
		default:
			*s = keyState{Next: s.Key}
		}
	})
}

// byPassword is a keyring that proves the password and nothing else.
type byPassword struct{ *keyring }

func (byPassword) Members() ([][]byte, bool) { return nil, true }

// guarded reports whether this node uses keys at all. It does not if there is a cluster secret.
func (k *keeper) guarded() bool {
	id := k.n.bus.Identity()
	return len(id.Secret) == 0 && id.Keys != nil
}

// found draws the key of a cluster that begins with a password, before anybody is served.
func (k *keeper) found() error {
	if !k.guarded() || !k.n.dir.keys.HasPassword() {
		return nil
	}
	return k.n.dir.keys.change(func(s *keyState) { *s = keyState{Key: newKey()} })
}

// fetchKeys gets the keys from the leader, to whom this node proves the password.
func (k *keeper) fetchKeys(ctx context.Context, leader ring.NodeID) error {
	addr, err := k.n.peers.busAddr(leader)
	if err != nil {
		return err
	}
	id := k.n.bus.Identity()
	id.Keys = byPassword{&k.n.dir.keys}
	c := rpc.NewEndpoint(ctx, id, k.n.log)
	defer c.Close()
	var got keyState
	if err := c.Call(ctx, addr, leader, "keys", struct{}{}, &got); err != nil {
		return err
	}
	if err := got.validate(); err != nil {
		return err
	}
	if err := k.n.dir.keys.change(func(s *keyState) { *s = got }); err != nil {
		return err
	}
	signal(k.n.lease.kick) // the leader waits to hear of it
	return nil
}

var errKeys = errors.New("control: malformed keys")

func (s *keyState) validate() error {
	for _, key := range [][]byte{s.Key, s.Next} {
		if len(key) != 0 && len(key) != keySize {
			return errKeys
		}
	}
	if len(s.Exposed) > 2*keySize {
		return errKeys
	}
	return nil
}

// handleKeys tells the keys to who has proved the password.
func (k *keeper) handleKeys(_ context.Context, from bus.Peer, _ struct{}) (keyState, error) {
	if from.Proof != bus.ProvedPassword || !k.guarded() {
		return keyState{}, errors.New("control: the keys are for who proves the password")
	}
	return k.n.dir.keys.now(), nil
}

// keyFor is the key for a node that has been accepted into the cluster. If clients need no password, anybody can be
// accepted, so the key counts as known to strangers.
func (k *keeper) keyFor(from bus.Peer) (*keyState, error) {
	s := k.n.dir.keys.now()
	if !k.guarded() || len(s.Key) == 0 || from.Proof == bus.ProvedMember {
		return nil, nil
	}
	if from.Proof == bus.ProvedPassword {
		return &s, nil
	}
	if k.n.dir.keys.HasPassword() {
		return nil, errors.New("control: the password was set just now: prove it")
	}
	err := k.n.dir.keys.change(func(s *keyState) { s.Exposed = keyName(s.Key) })
	return &keyState{Key: s.Key, Exposed: keyName(s.Key)}, err
}
