package gossip

import (
	"bufio"
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/bus"
)

// The transport applies AES-GCM, in memberlist's wire format, which nodes before 0.3.0 use. memberlist's own keyring
// cannot turn encryption on while it runs, and when it accepts plaintext too, that would bypass validate.go.
//
//	packet: label header | sealed                                   additional data: label
//	stream: label header (dialer only) | type | length (4) | sealed   additional data: type, length, label
//	sealed: version | nonce | ciphertext | tag
const (
	keyInfo = "ringcache gossip key 1" // binds the derived key to its use
	keySize = 32                       // bytes; selects AES-256

	typeEncrypted = 10
	sealVersion   = 1
	sealOverhead  = 1 + 12 + 16 // bytes of version, nonce and tag
	streamHead    = 1 + 4
)

var errDecrypt = errors.New("no cluster secret of this node decrypts the message")

// newCipher derives the gossip key of a secret. It returns nil for bus.NoSecret.
func newCipher(secret, cluster string) (cipher.AEAD, error) {
	if secret == bus.NoSecret {
		return nil, nil
	}
	key, err := hkdf.Key(sha256.New, []byte(secret), []byte(cluster), keyInfo, keySize)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func seal(key cipher.AEAD, dst, plain, additional []byte) []byte {
	return key.Seal(append(dst, sealVersion), nil, plain, additional)
}

func unseal(key cipher.AEAD, dst, sealed, additional []byte) ([]byte, error) {
	if len(sealed) >= sealOverhead && sealed[0] == sealVersion {
		if plain, err := key.Open(dst, nil, sealed[1:], additional); err == nil {
			return plain, nil
		}
	}
	return nil, errDecrypt
}

// keyring encrypts and decrypts packets with the node's current secrets. It is safe for concurrent use.
type keyring struct {
	id      bus.Identity
	cluster string
	cache   atomic.Pointer[derivedKeys]
}

type derivedKeys struct {
	secrets []string
	keys    []cipher.AEAD // one for each secret; nil stands for plaintext
}

func (r *keyring) keys() ([]cipher.AEAD, error) {
	secrets := r.id.Policy().Secrets
	if d := r.cache.Load(); d != nil && slices.Equal(d.secrets, secrets) {
		return d.keys, nil
	}
	d := &derivedKeys{secrets: secrets}
	for _, secret := range secrets {
		key, err := newCipher(secret, r.cluster)
		if err != nil {
			return nil, err
		}
		d.keys = append(d.keys, key)
	}
	r.cache.Store(d)
	return d.keys, nil
}

func labelHeader(cluster string) []byte {
	return append([]byte{typeLabel, byte(len(cluster))}, cluster...)
}

// sealPacket encrypts one of memberlist's packets with the first secret.
func (r *keyring) sealPacket(p []byte) ([]byte, error) {
	keys, err := r.keys()
	if err != nil || keys[0] == nil {
		return p, err
	}
	head := labelHeader(r.cluster)
	return seal(keys[0], head, bytes.TrimPrefix(p, head), []byte(r.cluster)), nil
}

// openPacket returns the validated plaintext of a received packet, in a new slice.
func (r *keyring) openPacket(p []byte) ([]byte, error) {
	keys, err := r.keys()
	if err != nil {
		return nil, err
	}
	head := labelHeader(r.cluster)
	sealed, labeled := bytes.CutPrefix(p, head)
	for _, key := range keys {
		if key == nil || !labeled {
			continue
		}
		if plain, err := unseal(key, head, sealed, []byte(r.cluster)); err == nil {
			return plain, checkPacket(plain, r.cluster)
		}
	}
	if !slices.Contains(keys, nil) {
		return nil, errDecrypt
	}
	if err := checkPacket(p, r.cluster); err != nil {
		return nil, err
	}
	return bytes.Clone(p), nil
}

// sealedConn encrypts a stream, on which each side sends one message. memberlist writes that with a single call.
type sealedConn struct {
	net.Conn
	key     cipher.AEAD
	cluster string
	dialed  bool
	plain   *bytes.Reader // nil until the message has been read
}

func (c *sealedConn) Write(p []byte) (int, error) {
	if bytes.Equal(p, labelHeader(c.cluster)) {
		return c.Conn.Write(p)
	}
	head := binary.BigEndian.AppendUint32([]byte{typeEncrypted}, uint32(len(p)+sealOverhead))
	if _, err := c.Conn.Write(seal(c.key, head, p, slices.Concat(head, []byte(c.cluster)))); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (c *sealedConn) Read(p []byte) (int, error) {
	if c.plain == nil {
		plain, err := c.readMessage(bufio.NewReader(c.Conn))
		if c.plain = bytes.NewReader(plain); err != nil {
			return 0, err
		}
	}
	return c.plain.Read(p)
}

// readMessage returns what the peer would have sent without encryption.
func (c *sealedConn) readMessage(r io.Reader) ([]byte, error) {
	v := &validator{from: r}
	if !c.dialed {
		if err := v.label(c.cluster); err != nil {
			return nil, err
		}
	}
	label := bytes.Clone(v.got)
	head, err := v.next(streamHead)
	if err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(head[1:])
	if head[0] != typeEncrypted || size > maxMessage {
		return nil, fmt.Errorf("%w: not encrypted, or too long", errMessage)
	}
	sealed, err := v.next(int(size))
	if err != nil {
		return nil, err
	}
	return unseal(c.key, label, sealed, slices.Concat(head, []byte(c.cluster)))
}
