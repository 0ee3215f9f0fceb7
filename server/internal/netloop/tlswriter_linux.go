//go:build linux && !front_portable

package netloop

import (
	"sync"
	"syscall"

	"github.com/ringcache/ringcache/internal/bufpool"
	"github.com/ringcache/ringcache/internal/tlsconn"
)

const (
	// tlsChunk is how much plaintext is encrypted for one write, in bytes. With tlsOverhead, which allows for the
	// records' headers and tags, it fills a pooled buffer.
	tlsChunk    = 64<<10 - tlsOverhead
	tlsOverhead = 512
)

// tlsWriter encrypts a connection's output one chunk at a time, when it would otherwise be sent.
//
// If the socket takes a part of the chunk's records, as many bytes of plaintext count as written, but never the last.
// So a connection has a backlog for as long as it has unsent records, and the peer cannot have decrypted more than
// Conn.Written. The plaintext passed to its methods must start at Conn.Written, and pool is that of the calling loop.
type tlsWriter struct {
	*tlsconn.Codec
	mu sync.Mutex // keeps trySend apart from decryption, which can produce output

	out       []byte // out[sent:] is unsent ciphertext
	sent      int
	encrypted int // bytes of output after Conn.Written that are already encrypted
}

// send is like rawSend. It returns an error if p cannot be encrypted.
func (w *tlsWriter) send(fd int32, pool *bufpool.Pool, p []byte) (n int, errno syscall.Errno, err error) {
	for {
		records, err := w.records(pool, p[n:])
		if err != nil {
			return n, errno, err
		}
		var sent int
		if len(records) > 0 {
			sent, errno = rawSend(fd, records)
		}
		if n += w.wrote(pool, sent, len(p)-n); n == len(p) || w.out != nil {
			return n, errno, nil
		}
	}
}

// trySend implements Conn.TryWriteFrom. It leaves unsent records to send.
func (w *tlsWriter) trySend(fd int32, pool *bufpool.Pool, p []byte) (written int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.out != nil || w.encrypted > 0 || len(p) == 0 || len(p) > tlsChunk {
		return 0
	}
	written, _, _ = w.send(fd, pool, p)
	return written
}

// records returns the ciphertext to send next. Once the previous chunk is done, it encrypts the first chunk of p.
func (w *tlsWriter) records(pool *bufpool.Pool, p []byte) ([]byte, error) {
	if w.out == nil && w.encrypted == 0 {
		p = p[:min(len(p), tlsChunk)]
		out, err := w.Encrypt(pool.Get(len(p)+tlsOverhead), p)
		if err != nil {
			return nil, err
		}
		w.out, w.encrypted = out, len(p)
	}
	return w.out[w.sent:], nil
}

// wrote notes that the socket took n bytes of ciphertext, and returns how many bytes of plaintext, up to limit, now
// count as written.
func (w *tlsWriter) wrote(pool *bufpool.Pool, n, limit int) (written int) {
	if w.sent += n; w.sent < len(w.out) {
		written = min(n, max(0, w.encrypted-1), limit)
	} else {
		pool.Put(w.out)
		w.out, w.sent, written = nil, 0, min(w.encrypted, limit)
	}
	w.encrypted -= written
	return written
}

// sendControl makes one attempt to send alerts and answers to key updates. If the socket is full, they precede the next
// chunk of output, which is all that TLS requires.
func (w *tlsWriter) sendControl(fd int32, pool *bufpool.Pool) {
	if w.encrypted == 0 {
		_, _, _ = w.send(fd, pool, nil) // the next read or write reports a broken socket
	}
}
