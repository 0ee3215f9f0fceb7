package tlsconn

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"net"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/crypto/chacha20poly1305"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) {
	testenv.RunAndCheckLeaks(m, goleak.IgnoreAnyFunction("os/signal.NotifyContext.func1"))
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// sockets returns both ends of a TCP connection.
func sockets(t testing.TB) (a, b net.Conn) {
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	b = must(net.Dial("tcp", ln.Addr().String()))
	a = must(ln.Accept())
	for _, nc := range []net.Conn{a, b} {
		nc.SetDeadline(time.Now().Add(time.Minute))
		t.Cleanup(func() { nc.Close() })
	}
	return a, b
}

// establish runs both sides of a handshake.
func establish(t testing.TB, server, client *Conn) (_, _ *Conn) {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- server.Handshake() }()
	if err, other := client.Handshake(), <-done; err != nil || other != nil {
		t.Fatal(err, other)
	}
	return server, client
}

// connect returns both ends of a session over TCP.
func connect(t testing.TB) (server, client *Conn) {
	a, b := sockets(t)
	sc, cc := testenv.TLSConfigs()
	return establish(t, Server(a, sc), Client(b, cc))
}

// codecs returns both ends of a detached session.
func codecs(t testing.TB, sc, cc *tls.Config) (server, client *Codec) {
	a, b := net.Pipe()
	sc.SessionTicketsDisabled = true // a pipe has no buffer for them
	s, c := establish(t, Server(a, sc), Client(b, cc))
	server, _, _ = s.Detach()
	client, _, _ = c.Detach()
	return server, client
}

// Content types of records.
const (
	typeAlert     = 21
	typeHandshake = 22
	typeData      = 23
)

// keyUpdateRequest is a KeyUpdate message that asks for an answer.
const keyUpdateRequest = "\x18\x00\x00\x01\x01"

// recordWriter makes the TLS 1.3 client records that crypto/tls has no API for (RFC 8446, sections 5.2 and 7).
type recordWriter struct {
	suite  uint16
	secret []byte
	seq    uint64
}

// scriptedSession is codecs with a recordWriter that takes over the client's output.
func scriptedSession(t testing.TB) (server, client *Codec, w *recordWriter) {
	var keys bytes.Buffer
	sc, cc := testenv.TLSConfigs()
	cc.KeyLogWriter = &keys
	server, client = codecs(t, sc, cc)
	_, line, _ := strings.Cut(keys.String(), "CLIENT_TRAFFIC_SECRET_0")
	return server, client, &recordWriter{suite: server.tls.ConnectionState().CipherSuite, secret: must(hex.DecodeString(strings.Fields(line)[1]))}
}

func (w *recordWriter) expand(label string, size byte) []byte {
	label = "tls13 " + label
	return must(hkdf.Expand(sha256.New, w.secret, string([]byte{0, size, byte(len(label))})+label+"\x00", int(size)))
}

func (w *recordWriter) aead() cipher.AEAD {
	if w.suite == tls.TLS_CHACHA20_POLY1305_SHA256 { // Go's choice on a CPU without AES instructions
		return must(chacha20poly1305.New(w.expand("key", chacha20poly1305.KeySize)))
	}
	return must(cipher.NewGCM(must(aes.NewCipher(w.expand("key", 16)))))
}

func (w *recordWriter) record(contentType byte, content string) []byte {
	aead, nonce := w.aead(), w.expand("iv", 12)
	binary.BigEndian.PutUint64(nonce[4:], binary.BigEndian.Uint64(nonce[4:])^w.seq)
	w.seq++
	if contentType == typeHandshake && content == keyUpdateRequest {
		w.nextKey()
	}
	header := binary.BigEndian.AppendUint16([]byte{typeData, 3, 3}, uint16(len(content)+1+aead.Overhead()))
	return append(header, aead.Seal(nil, nonce, append([]byte(content), contentType), header)...)
}

func (w *recordWriter) nextKey() { w.secret, w.seq = w.expand("traffic upd", 32), 0 }
