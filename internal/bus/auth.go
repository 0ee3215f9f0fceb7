package bus

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"fmt"
	"iter"
)

// Proof says how a dialing node has authenticated.
type Proof uint8

// The authentication levels.
const (
	ProvedNothing  Proof = iota // no authentication was required
	ProvedPassword              // the dialer knows the listener's client password
	ProvedMember                // the dialer knows the cluster secret or a member key
)

// Keys supplies the credentials of a cluster without a configured secret. It must be safe for concurrent use.
type Keys interface {
	// Members returns the member keys, the preferred one first. If inUse, unauthenticated peers are refused.
	Members() (keys [][]byte, inUse bool)
	// HasPassword reports whether clients need a password. If not, a new node may ask to join unauthenticated.
	HasPassword() bool
	// Password returns the client password's Stretch key, or nil. Nodes without a member key use it for control RPCs.
	Password() []byte
}

// stretchRounds makes each guess of an offline dictionary attack cost milliseconds.
const stretchRounds = 1 << 16

// Stretch derives a key from a password with PBKDF2 (RFC 8018). It takes milliseconds, so cache the result.
func Stretch(password string) []byte {
	key, err := pbkdf2.Key(sha256.New, password, []byte("ringcache bus password 1"), stretchRounds, sha256.Size)
	if err != nil {
		panic(fmt.Sprintf("bus: stretching a password: %v", err)) // unreachable: the parameters are valid constants
	}
	return key
}

// secretError is an ErrSecret with another text.
type secretError string

func (e secretError) Error() string { return string(e) }
func (secretError) Unwrap() error   { return ErrSecret }

const (
	errNoProof    = secretError("the cluster requires a password, and the peer has none: set the same requirepass on every node")
	errWrongProof = secretError("the passwords differ: set the same requirepass on every node")
)

// credential is one way to authenticate. The zero value is not to authenticate.
type credential struct {
	key    []byte // signs the transcript
	secret string // the entry of Policy.Secrets that allows it
	level  Proof  // set by the listener
}

// credentials yields what a dialer tries, in order. Secrets after the first reach a peer that has missed a step of a
// rotation.
func (id *Identity) credentials(k Kind) iter.Seq[credential] {
	return func(yield func(credential) bool) {
		for _, secret := range id.Policy().Secrets {
			if secret != NoSecret {
				if !id.KeysOnly && !yield(credential{key: []byte(secret), secret: secret}) {
					return
				}
				continue
			}
			for key := range id.keys(k) {
				if !yield(credential{key: key}) {
					return
				}
			}
		}
	}
}

// keys yields what a dialer tries in place of NoSecret. nil means no authentication, and is never tried while a member
// key is in use, because the listener could be an impostor. The password comes last because it is slow to derive,
// except on a joining node, which probably needs it.
func (id *Identity) keys(k Kind) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if id.Keys == nil {
			yield(nil)
			return
		}
		keys, inUse := id.Keys.Members()
		password, joins := k == KindControl && id.Keys.HasPassword(), id.ClusterID() == ""
		prove := func() bool {
			p := id.Keys.Password()
			return len(p) == 0 || yield(p) // the password may just have been removed
		}
		if password && joins && !prove() || !inUse && !yield(nil) {
			return
		}
		for _, key := range keys {
			if !yield(key) {
				return
			}
		}
		if password && !joins {
			prove()
		}
	}
}

// checkAuthMode returns an error if the listener does not accept the dialer's choice of whether to authenticate.
func (id *Identity) checkAuthMode(h *hello) error {
	other := fmt.Errorf("%w: only one of the two nodes has a secret", ErrSecret)
	p := id.Policy()
	if id.Keys == nil || p.RequiresSecret() {
		if h.Auth && !p.HasSecret() || !h.Auth && p.RequiresSecret() {
			return other
		}
		return nil
	}
	keys, inUse := id.Keys.Members()
	switch {
	case h.Cluster != "" && id.ClusterID() == "" && h.Node != id.NodeID:
		return errNoCluster // members learn of a joining node before it has the key
	case h.Auth && len(keys) == 0 && !id.Keys.HasPassword() && !p.HasSecret():
		return other
	case h.Auth, !inUse:
		return nil
	case h.Kind == KindControl && h.Cluster == "" && !id.Keys.HasPassword():
		return nil
	}
	return errNoProof
}

// verify finds the credential with which the dialer has signed the transcript.
func (id *Identity) verify(h *hello, got, transcript []byte) (credential, error) {
	proves := func(secret []byte) bool { return hmac.Equal(got, proof(secret, labelDialler, transcript)) }
	p := id.Policy()
	for _, secret := range p.Secrets {
		if secret != NoSecret && proves([]byte(secret)) {
			return credential{key: []byte(secret), secret: secret, level: ProvedMember}, nil
		}
	}
	if id.Keys == nil || p.RequiresSecret() {
		return credential{}, ErrSecret
	}
	keys, _ := id.Keys.Members()
	for _, key := range keys {
		if proves(key) {
			return credential{key: key, level: ProvedMember}, nil
		}
	}
	if h.Kind == KindControl && id.Keys.HasPassword() {
		if password := id.Keys.Password(); len(password) > 0 && proves(password) { // empty if just removed
			return credential{key: password, level: ProvedPassword}, nil
		}
	}
	if p.HasSecret() {
		return credential{}, ErrSecret
	}
	return credential{}, errWrongProof
}
