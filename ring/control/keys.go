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

// A cluster with a password but no cluster secret authenticates bus connections with a random shared key; see
// docs/internals/failover.md. Per-node public keys in the map would not work: a node that was down would not know the
// members that joined meanwhile, and one of them may be the leader.

const (
	keySize = 32 // bytes
	// fetchEvery is the delay between attempts to fetch the keys. Passwords may differ briefly between nodes.
	fetchEvery = 500 * time.Millisecond
)

// keyState is the content of keysFile.
type keyState struct {
	Key     []byte `json:"key,omitempty"`     // required of every connection; if empty, the bus is open
	Next    []byte `json:"next,omitempty"`    // already accepted; replaces Key once all members have it
	Exposed string `json:"exposed,omitempty"` // fingerprint of a key given to an unauthenticated node
}

// keyFingerprint identifies a key without revealing it. It returns "" for an empty key.
func keyFingerprint(key []byte) string {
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

// keyring supplies the node's keys and password to bus handshakes.
type keyring struct {
	dir      *Dir
	password func() string

	state    atomic.Pointer[keyState] // atomic, so that a hung disk cannot block handshakes
	changing sync.Mutex               // serializes calls of change; lock it before Dir.mu

	stretching    sync.Mutex // guards the fields below
	stretched     []byte
	stretchedFrom string // the password that stretched was derived from
}

// Keys returns the credentials for bus.Identity. password must return the current client password, or "".
func (d *Dir) Keys(password func() string) bus.Keys {
	d.keys.password = password
	return &d.keys
}

// Members returns the keys that this node accepts, and whether a key is required.
func (k *keyring) Members() (keys [][]byte, inUse bool) {
	s := k.current()
	for _, key := range [][]byte{s.Key, s.Next} {
		if len(key) > 0 {
			keys = append(keys, key)
		}
	}
	return keys, len(s.Key) > 0
}

func (k *keyring) HasPassword() bool { return k.password() != "" }

// Password returns the stretched client password, or nil if there is none.
func (k *keyring) Password() []byte {
	now := k.password()
	if now == "" {
		return nil
	}
	k.stretching.Lock()
	defer k.stretching.Unlock()
	if k.stretchedFrom != now {
		k.stretched, k.stretchedFrom = bus.Stretch(now), now
	}
	return k.stretched
}

func (k *keyring) current() keyState { return *k.state.Load() }

// change applies fn to the state, and publishes the result once it is on disk.
func (k *keyring) change(fn func(s *keyState)) error {
	k.changing.Lock()
	defer k.changing.Unlock()
	was := k.current()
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

// stopEnforcing makes the key optional after a version without keys has used this directory: the cluster was downgraded
// and is being upgraded again. The leader reactivates the key once all members have it. An exposed key is dropped.
func (k *keyring) stopEnforcing() error {
	return k.change(func(s *keyState) {
		switch {
		case len(s.Key) == 0:
		case s.Exposed == keyFingerprint(s.Key):
			*s = keyState{}
		default:
			*s = keyState{Next: s.Key}
		}
	})
}

// passwordOnly is a keyring that authenticates with the password alone.
type passwordOnly struct{ *keyring }

func (passwordOnly) Members() ([][]byte, bool) { return nil, true }

// enabled reports whether this node uses bus keys. A cluster secret replaces them once it is required.
func (k *keyManager) enabled() bool {
	id := k.plane.bus.Identity()
	return !id.Policy().RequiresSecret() && id.Keys != nil
}

// bootstrap creates the key of a new cluster that has a password, before any client is served.
func (k *keyManager) bootstrap() error {
	if !k.enabled() || !k.plane.dir.keys.HasPassword() {
		return nil
	}
	return k.plane.dir.keys.change(func(s *keyState) { *s = keyState{Key: newKey()} })
}

// fetchKeys gets the keys from the leader, authenticating with the password.
func (k *keyManager) fetchKeys(ctx context.Context, leader ring.NodeID) error {
	addr, err := k.plane.peers.busAddr(leader)
	if err != nil {
		return err
	}
	id := k.plane.bus.Identity()
	id.Keys, id.KeysOnly = passwordOnly{&k.plane.dir.keys}, true
	c := rpc.NewEndpoint(ctx, id, k.plane.log)
	defer c.Close()
	var got keyState
	if err := c.Call(ctx, addr, leader, "keys", struct{}{}, &got); err != nil {
		return err
	}
	if err := got.validate(); err != nil {
		return err
	}
	if err := k.plane.dir.keys.change(func(s *keyState) { *s = got }); err != nil {
		return err
	}
	signal(k.plane.lease.kick) // the leader is waiting for this node's key report
	return nil
}

var errKeys = errors.New("malformed bus keys")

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

// handleKeys returns the keys to a peer that authenticated with the password.
func (k *keyManager) handleKeys(_ context.Context, from bus.Peer, _ struct{}) (keyState, error) {
	if from.Proof != bus.ProvedPassword || !k.enabled() {
		return keyState{}, errors.New("fetching the bus keys requires password authentication")
	}
	return k.plane.dir.keys.current(), nil
}

// keyFor returns the keys for a newly admitted node. Without a password anyone can join, so the key is then marked as
// exposed.
func (k *keyManager) keyFor(from bus.Peer) (*keyState, error) {
	s := k.plane.dir.keys.current()
	if !k.enabled() || len(s.Key) == 0 || from.Proof == bus.ProvedMember && !k.plane.bus.Identity().Policy().HasSecret() {
		return nil, nil
	}
	// While a secret is optional, a node that joins with it needs the key too, or its own bus would be open.
	if from.Proof != bus.ProvedNothing {
		return &s, nil
	}
	if k.plane.dir.keys.HasPassword() {
		return nil, errors.New("the cluster now requires a password: set the same requirepass on every node")
	}
	err := k.plane.dir.keys.change(func(s *keyState) { s.Exposed = keyFingerprint(s.Key) })
	return &keyState{Key: s.Key, Exposed: keyFingerprint(s.Key)}, err
}
