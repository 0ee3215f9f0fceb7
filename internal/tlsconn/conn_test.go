package tlsconn

import (
	"bytes"
	"crypto/tls"
	"io"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// fill calls TryWrite until it accepts nothing, and returns what it accepted.
func fill(c *Conn) (sent []byte) {
	for i := 0; ; i++ {
		p := bytes.Repeat([]byte{byte(i)}, 50_000)
		n := c.TryWrite(p)
		if n == 0 {
			return sent
		}
		sent = append(sent, p[:n]...)
	}
}

func TestTryWrite(t *testing.T) {
	server, client := connect(t)
	want := fill(server)
	got := make([]byte, len(want))
	if _, err := io.ReadFull(client, got); err != nil || len(want) == 0 || !bytes.Equal(got, want) {
		t.Fatalf("%d accepted bytes do not arrive without another write: %v", len(want), err)
	}
	want = append(fill(server), "end"...)
	go func() {
		io.WriteString(server, "end")
		server.Close()
	}()
	if got, _ := io.ReadAll(client); !bytes.Equal(got, want) {
		t.Errorf("got %d bytes, want %d", len(got), len(want))
	}
}

func TestCloseInterruptsWrites(t *testing.T) {
	server, _ := connect(t)
	fill(server)
	server.Close()
	if _, err := io.WriteString(server, "x"); err == nil || server.TryWrite([]byte("x")) != 0 {
		t.Error("a closed connection accepts output")
	}
}

// TestDetachAnywhere detaches when crypto/tls holds unread plaintext, and any prefix of the following records.
func TestDetachAnywhere(t *testing.T) {
	for cut := 0; cut < 52; cut += 3 {
		server, client := connect(t)
		peer, _, _ := client.Detach()
		first := must(peer.Encrypt(nil, []byte("ab")))
		rest := must(peer.Encrypt(must(peer.Encrypt(nil, []byte("cdef"))), []byte("ghij")))
		client.NetConn().Write(append(first, rest[:cut]...))
		must(server.Read(make([]byte, 1)))
		codec, unread, _ := server.Detach()
		if got := codec.Decrypt(unread, rest[cut:]); string(got) != "bcdefghij" {
			t.Errorf("cut at %d: got %q, %v", cut, got, codec.Err())
		}
	}
}

func TestPeerNameNeedsVerification(t *testing.T) {
	for mode, want := range map[tls.ClientAuthType]string{tls.NoClientCert: "", tls.RequireAnyClientCert: "", tls.RequireAndVerifyClientCert: "alice"} {
		sc, cc := testenv.TLSConfigs()
		sc.ClientAuth = mode
		if server, _ := codecs(t, sc, cc); server.PeerName() != want {
			t.Errorf("%v: got %q, want %q", mode, server.PeerName(), want)
		}
	}
}
