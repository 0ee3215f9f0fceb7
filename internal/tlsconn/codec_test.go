package tlsconn

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestCryptoTLSResumesAfterTemporaryError pins the undocumented behavior of crypto/tls that this package needs: a
// temporary error at any offset of a record is returned unchanged, and loses nothing.
func TestCryptoTLSResumesAfterTemporaryError(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		sc, cc := testenv.TLSConfigs()
		cc.MaxVersion = version
		server, client := codecs(t, sc, cc)
		buf := make([]byte, 16)
		for i, b := range must(client.Encrypt(nil, []byte("hello"))) {
			if n, err := server.tls.Read(buf); n != 0 || err != (wouldBlockError{}) {
				t.Fatalf("%s: Read after %d bytes returns %d, %v", tls.VersionName(version), i, n, err)
			}
			server.transport.in = []byte{b}
		}
		if n, err := server.tls.Read(buf); string(buf[:n]) != "hello" || err != nil {
			t.Fatalf("%s: Read returns %q, %v", tls.VersionName(version), buf[:n], err)
		}
	}
}

func decryptInPieces(c *Codec, records []byte, size int) (plain []byte) {
	for piece := range slices.Chunk(records, size) {
		plain = c.Decrypt(plain, piece)
	}
	return plain
}

func TestDecryptInPieces(t *testing.T) {
	want := bytes.Repeat([]byte("0123456789"), 7000)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, size := range []int{1, 2, headerLen, 7, 1000, MaxRecord, 1 << 20} {
			sc, cc := testenv.TLSConfigs()
			cc.MaxVersion = version
			server, client := codecs(t, sc, cc)
			records := must(client.Encrypt(nil, want))
			client.CloseNotify()
			got := decryptInPieces(server, must(client.Encrypt(records, nil)), size)
			if !bytes.Equal(got, want) || server.Err() != io.EOF {
				t.Errorf("%s in pieces of %d: got %d bytes, then %v", tls.VersionName(version), size, len(got), server.Err())
			}
		}
	}
}

func TestKeyUpdate(t *testing.T) {
	server, client, w := scriptedSession(t)
	records := slices.Concat(w.record(typeData, "a"), w.record(typeHandshake, keyUpdateRequest[:2]), w.record(typeHandshake, keyUpdateRequest[2:]))
	w.nextKey()
	if got := decryptInPieces(server, append(records, w.record(typeData, "b")...), 1); string(got) != "ab" || !server.HasOutput() {
		t.Fatalf("got %q, %v; answer queued: %v", got, server.Err(), server.HasOutput())
	}
	if got := client.Decrypt(nil, must(server.Encrypt(nil, []byte("c")))); string(got) != "c" {
		t.Fatalf("the client got %q, %v", got, client.Err())
	}
	for server.Err() == nil && server.transport.queued() < 2*maxQueued {
		server.Decrypt(nil, slices.Concat(w.record(typeHandshake, keyUpdateRequest), w.record(typeData, "x")))
	}
	if !errors.Is(server.Err(), errKeyUpdates) {
		t.Errorf("%d bytes of answers are queued: %v", server.transport.queued(), server.Err())
	}
}

func TestLargePostHandshakeMessage(t *testing.T) {
	server, _, w := scriptedSession(t)
	server.Decrypt(nil, w.record(typeHandshake, "\x0b\x03\xff\xff")) // announces a certificate of 256 KB
	for range 4 {
		server.Decrypt(nil, w.record(typeHandshake, strings.Repeat("x", MaxRecord)))
	}
	if !errors.Is(server.Err(), errOverhead) {
		t.Errorf("got %v", server.Err())
	}
}

func TestRecordAllocations(t *testing.T) {
	testenv.CountsAllocations(t)
	sc, cc := testenv.TLSConfigs()
	server, client := codecs(t, sc, cc)
	text, records, plain := make([]byte, 64), make([]byte, 0, 256), make([]byte, 0, 3*MaxRecord)
	if n := testing.AllocsPerRun(100, func() { server.Decrypt(plain, must(client.Encrypt(records, text))) }); n > 1 {
		t.Errorf("%v allocations per record, want only the one in crypto/tls", n)
	}
}

// FuzzDecrypt checks that the plaintext does not depend on how the input is split. Each line of the script is a content
// type and the content of an authentic record, or else raw input.
func FuzzDecrypt(f *testing.F) {
	f.Add("\x17PING\n\x16"+keyUpdateRequest+"\n\x17\n\x17more\n\x15\x01\x00\n\x17late", uint8(0))
	f.Add("\x17a\nr\x17\x03\x03\x00\x00\n\x17b", uint8(3))
	f.Add("\x16\x18\x00\nr\x17\x03\x03\xff\xff", uint8(200))
	f.Fuzz(func(t *testing.T, script string, size uint8) {
		run := func(size int) (plain string, ended bool) {
			server, _, w := scriptedSession(t)
			var records []byte
			var data strings.Builder
			for line := range strings.SplitSeq(script[:min(len(script), 2000)], "\n") {
				if line == "" {
					continue
				}
				if line[0] < typeAlert || line[0] > typeData {
					records = append(records, line[1:]...)
					continue
				}
				if records = append(records, w.record(line[0], line[1:])...); line[0] == typeData {
					data.WriteString(line[1:])
				}
			}
			if plain = string(decryptInPieces(server, records, size)); !strings.HasPrefix(data.String(), plain) {
				t.Fatalf("decrypted %q, but %q was sent", plain, data.String())
			}
			return plain, server.Err() != nil
		}
		want, wantEnd := run(1 << 20)
		if got, end := run(int(size) + 1); got != want || end != wantEnd {
			t.Errorf("in pieces: %q, ended %v; at once: %q, ended %v", got, end, want, wantEnd)
		}
	})
}
