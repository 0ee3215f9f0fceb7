package bus

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
)

// The handshake. Each message has a fixed-size header with the length of the rest (at most a few hundred bytes), so
// neither side reads past the end of the handshake.
//
//	dialer                                       listener
//	hello: magic, version, kind, auth,    ---->
//	       nonce, cluster id, node id
//	                                      <----  challenge: status, auth, nonce   (or a refusal, with its text)
//	proof: HMAC (with a secret only)      ---->
//	                                      <----  welcome: status, cluster id, node id, HMAC   (or a refusal)
//
// Each proof is an HMAC-SHA256, keyed with the secret, of a label for the side and the transcript so far. The label
// prevents reflection, and the nonces prevent replay. The dialer goes first, so an unauthenticated peer receives
// nothing derived from the secret.
const (
	version = 2 // bus protocol version

	nonceSize = 32 // bytes; random, so no two handshakes have the same transcript
	proofSize = sha256.Size

	// Header sizes in bytes. hello has magic, version, kind, auth, the two ID lengths, and the nonce.
	helloHead     = 4 + 1 + 1 + 1 + 1 + 1 + nonceSize
	challengeHead = 1 + 1 + 1 + nonceSize // status, auth, length of text, nonce
	welcomeHead   = 1 + 1 + 1 + 1         // status, length of cluster id, of node id, of text

	// MaxID is the longest cluster or node id in bytes; ids are 40 hexadecimal digits.
	MaxID = 64

	labelDialler  = "ringcache bus 1 dialler"
	labelListener = "ringcache bus 1 listener"
)

var magic = [4]byte{'R', 'C', 'B', 'S'}

// Handshake errors.
var (
	ErrNotBus    = errors.New("the peer does not speak the ringcache bus protocol")
	ErrVersion   = errors.New("the peer uses a different bus protocol version")
	ErrSecret    = errors.New("the cluster secrets differ")
	ErrCluster   = errors.New("the node belongs to another cluster")
	ErrKind      = errors.New("the node is not accepting this kind of connection")
	ErrNode      = errors.New("a different node is listening at this address")
	ErrSelf      = errors.New("the address belongs to this node")
	ErrHandshake = errors.New("malformed bus handshake")
	ErrBusy      = errors.New("too many pending handshakes")
)

// status is the byte that a challenge or a welcome begins with.
type status byte

const (
	statusOK status = iota
	statusVersion
	statusSecret
	statusCluster
	statusKind
	statusHandshake
	statusSelf
	statusMember // answers a membership query
)

var statusErrors = map[status]error{
	statusVersion:   ErrVersion,
	statusSecret:    ErrSecret,
	statusCluster:   ErrCluster,
	statusKind:      ErrKind,
	statusHandshake: ErrHandshake,
	statusSelf:      ErrSelf,
}

func statusOf(err error) status {
	for s, e := range statusErrors {
		if errors.Is(err, e) {
			return s
		}
	}
	return statusHandshake
}

// maxText is the maximum length of a refusal's text in bytes.
const maxText = 200

func clip(s string) string {
	if len(s) > maxText {
		return s[:maxText]
	}
	return s
}

// hello is the dialer's first message.
type hello struct {
	Kind    Kind
	Auth    bool // the dialer will authenticate
	Nonce   [nonceSize]byte
	Cluster string
	Node    string
}

func (h *hello) bytes() []byte {
	b := append([]byte(nil), magic[:]...)
	b = append(b, version, byte(h.Kind), bit(h.Auth), byte(len(h.Cluster)), byte(len(h.Node)))
	b = append(b, h.Nonce[:]...)
	b = append(b, h.Cluster...)
	return append(b, h.Node...)
}

// errNoHello means that the peer disconnected without sending anything, as port probes and cancelled dials do.
var errNoHello = errors.New("connection closed before the handshake")

// readHello reads a hello, and also returns its bytes for the transcript. It rejects other protocols after five bytes.
func readHello(r io.Reader) (hello, []byte, error) {
	b := make([]byte, helloHead, helloHead+2*MaxID)
	if _, err := io.ReadFull(r, b[:5]); errors.Is(err, io.EOF) {
		return hello{}, nil, errNoHello
	} else if err != nil {
		return hello{}, nil, fmt.Errorf("reading the hello: %w", err)
	}
	if [4]byte(b[:4]) != magic {
		return hello{}, nil, ErrNotBus
	}
	if b[4] != version {
		return hello{}, nil, fmt.Errorf("%w: %d, not %d", ErrVersion, b[4], version)
	}
	if _, err := io.ReadFull(r, b[5:helloHead]); err != nil {
		return hello{}, nil, fmt.Errorf("reading the hello: %w", err)
	}
	h := hello{Kind: Kind(b[5]), Auth: b[6] == 1, Nonce: [nonceSize]byte(b[9:helloHead])}
	clusterLen, nodeLen := int(b[7]), int(b[8])
	if b[6] > 1 || clusterLen > MaxID || nodeLen > MaxID || nodeLen == 0 {
		return hello{}, nil, fmt.Errorf("%w: ids of %d and %d bytes", ErrHandshake, clusterLen, nodeLen)
	}
	b = b[:helloHead+clusterLen+nodeLen]
	if _, err := io.ReadFull(r, b[helloHead:]); err != nil {
		return hello{}, nil, fmt.Errorf("reading the hello: %w", err)
	}
	h.Cluster, h.Node = string(b[helloHead:helloHead+clusterLen]), string(b[helloHead+clusterLen:])
	if !printable(h.Cluster) || !printable(h.Node) {
		return hello{}, nil, fmt.Errorf("%w: an id is not printable", ErrHandshake)
	}
	return h, b, nil
}

// challenge is the listener's answer to a hello: its nonce, or why it refuses.
type challenge struct {
	Status status
	Auth   bool // the listener has a secret and wants a proof
	Nonce  [nonceSize]byte
	Text   string // reason for a refusal
}

func (c *challenge) bytes() []byte {
	b := append([]byte(nil), byte(c.Status), bit(c.Auth), byte(len(c.Text)))
	b = append(b, c.Nonce[:]...)
	return append(b, c.Text...)
}

func readChallenge(r io.Reader) (challenge, []byte, error) {
	b := make([]byte, challengeHead, challengeHead+maxText)
	if _, err := io.ReadFull(r, b); err != nil {
		return challenge{}, nil, fmt.Errorf("reading the challenge: %w", err)
	}
	c := challenge{Status: status(b[0]), Auth: b[1] == 1, Nonce: [nonceSize]byte(b[3:])}
	textLen := int(b[2])
	if b[1] > 1 || textLen > maxText {
		return challenge{}, nil, ErrNotBus
	}
	b = b[:challengeHead+textLen]
	if _, err := io.ReadFull(r, b[challengeHead:]); err != nil {
		return challenge{}, nil, fmt.Errorf("reading the challenge: %w", err)
	}
	c.Text = string(b[challengeHead:])
	return c, b, nil
}

// welcome ends the handshake.
type welcome struct {
	Status  status
	Cluster string
	Node    string
	Text    string // reason for a refusal
}

func (w *welcome) append(b []byte) []byte {
	b = append(b, byte(w.Status), byte(len(w.Cluster)), byte(len(w.Node)), byte(len(w.Text)))
	b = append(b, w.Cluster...)
	b = append(b, w.Node...)
	return append(b, w.Text...)
}

func readWelcome(r io.Reader) (welcome, []byte, error) {
	b := make([]byte, welcomeHead, welcomeHead+2*MaxID+maxText)
	if _, err := io.ReadFull(r, b); err != nil {
		return welcome{}, nil, fmt.Errorf("reading the welcome: %w", err)
	}
	clusterLen, nodeLen, textLen := int(b[1]), int(b[2]), int(b[3])
	if clusterLen > MaxID || nodeLen > MaxID || textLen > maxText {
		return welcome{}, nil, fmt.Errorf("%w: ids of %d and %d bytes", ErrHandshake, clusterLen, nodeLen)
	}
	b = b[:welcomeHead+clusterLen+nodeLen+textLen]
	if _, err := io.ReadFull(r, b[welcomeHead:]); err != nil {
		return welcome{}, nil, fmt.Errorf("reading the welcome: %w", err)
	}
	rest := string(b[welcomeHead:])
	w := welcome{Status: status(b[0]), Cluster: rest[:clusterLen], Node: rest[clusterLen : clusterLen+nodeLen], Text: rest[clusterLen+nodeLen:]}
	if !printable(w.Cluster) || !printable(w.Node) {
		return welcome{}, nil, fmt.Errorf("%w: an id is not printable", ErrHandshake)
	}
	return w, b, nil
}

// clientHandshake runs the dialer's side of the handshake. The caller must enforce a timeout.
func clientHandshake(nc net.Conn, kind Kind, id Identity, secret []byte) (Peer, error) {
	h := hello{Kind: kind, Auth: len(secret) > 0, Cluster: id.ClusterID(), Node: id.NodeID}
	if len(h.Cluster) > MaxID || len(h.Node) > MaxID || h.Node == "" {
		return Peer{}, fmt.Errorf("%w: ids of %d and %d bytes", ErrHandshake, len(h.Cluster), len(h.Node))
	}
	if _, err := rand.Read(h.Nonce[:]); err != nil {
		return Peer{}, fmt.Errorf("generating a nonce: %w", err)
	}
	transcript, err := channelBinding(nc)
	if err != nil {
		return Peer{}, err
	}
	transcript = append(transcript, h.bytes()...)
	if _, err := nc.Write(h.bytes()); err != nil {
		return Peer{}, fmt.Errorf("sending the hello: %w", err)
	}

	c, raw, err := readChallenge(nc)
	if err != nil {
		return Peer{}, err
	}
	if c.Status != statusOK {
		return Peer{}, refusal(c.Status, c.Text)
	}
	if c.Auth != h.Auth {
		return Peer{}, fmt.Errorf("%w: only one of the two nodes has a secret", ErrSecret)
	}
	transcript = append(transcript, raw...)
	if h.Auth {
		if _, err := nc.Write(proof(secret, labelDialler, transcript)); err != nil {
			return Peer{}, fmt.Errorf("sending the authentication proof: %w", err)
		}
	}

	w, raw, err := readWelcome(nc)
	if err != nil {
		return Peer{}, err
	}
	if w.Status != statusOK {
		return Peer{}, refusal(w.Status, w.Text)
	}
	transcript = append(transcript, raw...)
	if h.Auth {
		var got [proofSize]byte
		if _, err := io.ReadFull(nc, got[:]); err != nil {
			return Peer{}, fmt.Errorf("reading the peer's authentication proof: %w", err)
		}
		if !hmac.Equal(got[:], proof(secret, labelListener, transcript)) {
			return Peer{}, ErrSecret
		}
	}
	return Peer{NodeID: w.Node, ClusterID: w.Cluster, Addr: nc.RemoteAddr().String()}, nil
}

// serverHandshake runs the listener's side of the handshake. check accepts or refuses the authenticated dialer. The
// caller must set the connection's deadline.
func serverHandshake(nc net.Conn, id Identity, check func(hello) error) (hello, credential, error) {
	h, raw, err := readHello(nc)
	if err != nil {
		if errors.Is(err, ErrVersion) || errors.Is(err, ErrHandshake) {
			refuse(nc, err)
		}
		return h, credential{}, err
	}
	if h.Kind == kindMembership {
		return h, credential{}, answerMembership(nc, &h, id.ClusterID())
	}
	c := challenge{Auth: h.Auth}
	if _, err := rand.Read(c.Nonce[:]); err != nil {
		return h, credential{}, fmt.Errorf("generating a nonce: %w", err)
	}
	if err := id.checkAuthMode(&h); err != nil {
		refuse(nc, err)
		return h, credential{}, err
	}
	binding, err := channelBinding(nc)
	if err != nil {
		return h, credential{}, err
	}
	out := c.bytes()
	transcript := slices.Concat(binding, raw, out)
	var cred credential
	if c.Auth {
		if _, err := nc.Write(out); err != nil {
			return h, credential{}, fmt.Errorf("sending the challenge: %w", err)
		}
		out = nil
		var got [proofSize]byte
		if _, err := io.ReadFull(nc, got[:]); err != nil {
			return h, credential{}, fmt.Errorf("reading the peer's authentication proof: %w", err)
		}
		if cred, err = id.verify(&h, got[:], transcript); err != nil {
			w := welcome{Status: statusSecret, Text: err.Error()}
			_, _ = nc.Write(w.append(nil))
			return h, credential{}, err
		}
	}
	w := welcome{Cluster: id.ClusterID(), Node: id.NodeID}
	if err := check(h); err != nil {
		w = welcome{Status: statusOf(err), Text: clip(err.Error())}
		_, _ = nc.Write(w.append(out))
		return h, credential{}, err
	}
	transcript = w.append(transcript)
	out = w.append(out)
	if c.Auth {
		out = append(out, proof(cred.key, labelListener, transcript)...)
	}
	if _, err := nc.Write(out); err != nil {
		return h, credential{}, fmt.Errorf("completing the handshake: %w", err)
	}
	return h, cred, nil
}

// refuse answers a hello with a challenge that carries a refusal.
func refuse(nc net.Conn, err error) {
	c := challenge{Status: statusOf(err), Text: clip(err.Error())}
	_, _ = nc.Write(c.bytes())
}

// refusal converts a received status to an error, which includes the peer's text only if that is printable.
func refusal(s status, text string) error {
	err, ok := statusErrors[s]
	if !ok {
		return ErrNotBus
	}
	if text == "" || text == err.Error() || !printable(text) {
		return fmt.Errorf("refused: %w", err)
	}
	return &refusedError{text: text, cause: err}
}

// refusedError wraps a handshake error with the peer's text.
type refusedError struct {
	text  string
	cause error
}

func (e *refusedError) Error() string { return "refused: " + e.text }
func (e *refusedError) Unwrap() error { return e.cause }

func proof(secret []byte, label string, transcript []byte) []byte {
	m := hmac.New(sha256.New, secret)
	m.Write([]byte(label))
	m.Write(transcript)
	return m.Sum(nil)
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// printable reports whether s is printable ASCII, and thus safe to log.
func printable(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}
