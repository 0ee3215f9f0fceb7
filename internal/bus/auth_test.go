package bus

import (
	"errors"
	"strings"
	"testing"
)

// keyring is a fake Keys that skips the slow key derivation.
type keyring struct {
	keys     []string
	inUse    bool
	password string
}

func (r keyring) Members() (out [][]byte, inUse bool) {
	for _, k := range r.keys {
		out = append(out, []byte(k))
	}
	return out, r.inUse
}
func (r keyring) HasPassword() bool { return r.password != "" }
func (r keyring) Password() []byte  { return []byte(r.password) }

func TestProofs(t *testing.T) {
	closed := keyring{[]string{"k"}, true, "p"}
	for _, tt := range []struct {
		name             string
		listener, dialer Keys
		cluster          string // the dialer's cluster ID
		kind             Kind
		by               Proof
		err              error
	}{
		{"an open cluster", keyring{}, keyring{}, "c", KindProxy, ProvedNothing, nil},
		{"a node that knows of no keys, in an open cluster", keyring{password: "p"}, nil, "c", KindProxy, ProvedNothing, nil},
		{"a listener that knows of no keys", nil, keyring{nil, false, "p"}, "c", KindProxy, ProvedNothing, nil},
		{"joining by such a one", nil, keyring{nil, false, "p"}, "", KindControl, ProvedNothing, nil},
		{"one key", closed, closed, "c", KindProxy, ProvedMember, nil},
		{"the next key", keyring{[]string{"k", "n"}, true, "p"}, keyring{[]string{"n"}, true, "q"}, "c", KindProxy, ProvedMember, nil},
		{"the listener has gone on to the next key", keyring{[]string{"n"}, true, "p"}, keyring{[]string{"k", "n"}, true, "p"}, "c", KindProxy, ProvedMember, nil},
		{"the dialler has not heard that the key is in use", closed, keyring{[]string{"k"}, false, "p"}, "c", KindProxy, ProvedMember, nil},
		{"the listener has not heard it", keyring{[]string{"k"}, false, "p"}, closed, "c", KindProxy, ProvedMember, nil},
		{"nothing", closed, nil, "c", KindProxy, 0, ErrSecret},
		{"nothing, in a control call", closed, nil, "c", KindControl, 0, ErrSecret},
		{"joining with nothing", closed, nil, "", KindControl, 0, ErrSecret},
		{"joining with the password", closed, keyring{password: "p"}, "", KindControl, ProvedPassword, nil},
		{"joining with another password", closed, keyring{password: "q"}, "", KindControl, 0, ErrSecret},
		{"joining where clients need no password", keyring{[]string{"k"}, true, ""}, keyring{}, "", KindControl, ProvedNothing, nil},
		{"the password for data", closed, keyring{password: "p"}, "c", KindProxy, 0, ErrSecret},
		{"an older key, and the password", closed, keyring{[]string{"o"}, true, "p"}, "c", KindControl, ProvedPassword, nil},
		{"nothing, where it could prove only the password, and that is gone", closed, keyring{nil, true, ""}, "c", KindControl, 0, ErrSecret},
		{"a key, to a listener that has none", keyring{}, keyring{[]string{"k"}, true, ""}, "c", KindProxy, 0, ErrSecret},
	} {
		t.Run(tt.name, func(t *testing.T) {
			here, there := identity("a", "c", ""), identity("b", tt.cluster, "")
			here.Keys, there.Keys = tt.listener, tt.dialer
			l, _ := listen(t, here)
			peers := make(chan Peer, 1)
			l.Handle(KindProxy, echo(peers))
			l.Handle(KindControl, echo(peers))
			_, _, err := dial(t, l, tt.kind, there, "a")
			if !errors.Is(err, tt.err) {
				t.Fatalf("the error is %v, not %v", err, tt.err)
			}
			if err == nil {
				if from := <-peers; from.Proof != tt.by {
					t.Errorf("proof %d, not %d", from.Proof, tt.by)
				}
			}
		})
	}
}

// A joining node with a wrong password also tries without one, but must still report the wrong password.
func TestWrongPasswordIsNamed(t *testing.T) {
	here, there := identity("a", "c", ""), identity("b", "", "")
	here.Keys = keyring{[]string{"k"}, true, "p"}
	l, _ := listen(t, here)
	l.Handle(KindControl, echo(make(chan Peer, 1)))
	for password, want := range map[string]error{"q": errWrongProof, "": errNoProof} {
		there.Keys = keyring{password: password}
		if _, _, err := dial(t, l, KindControl, there, ""); !errors.Is(err, ErrSecret) || !strings.Contains(err.Error(), want.Error()) {
			t.Errorf("with password %q: %v, want %v", password, err, want)
		}
	}
}

// removedPassword simulates a password that is removed between the calls of HasPassword and Password.
type removedPassword struct{ keyring }

func (removedPassword) HasPassword() bool { return true }
func (removedPassword) Password() []byte  { return nil }

// While the password is being removed, the empty secret must be neither accepted nor tried.
func TestNoPasswordProvesNothing(t *testing.T) {
	id := identity("a", "c", "")
	id.Keys = removedPassword{keyring{keys: []string{"k"}, inUse: true}}
	h, transcript := hello{Kind: KindControl, Auth: true, Node: "b"}, []byte("said")
	if cred, err := id.verify(&h, proof(nil, labelDialler, transcript), transcript); !errors.Is(err, ErrSecret) || cred.level != ProvedNothing {
		t.Errorf("an empty secret proves %d, with the error %v", cred.level, err)
	}
	for secret := range id.credentials(KindControl) {
		if string(secret.key) != "k" {
			t.Errorf("a member tries the secret %q", secret)
		}
	}
}
