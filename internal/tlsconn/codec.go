package tlsconn

import (
	"crypto/tls"
	"errors"
	"slices"
)

const (
	// MaxRecord is the most plaintext that a TLS record holds, in bytes.
	MaxRecord = 16 << 10

	// maxQueued limits the queued output during a read, in bytes: one chunk of a concurrent Write, and the answers to
	// several hundred key updates.
	maxQueued = writeChunk + MaxRecord

	// maxOverhead limits a Codec's consecutive input without plaintext, in bytes. crypto/tls alone would buffer a
	// post-handshake message of 256 KB.
	maxOverhead = 3 * MaxRecord
)

var (
	errKeyUpdates = errors.New("the peer requests TLS key updates without reading the answers")
	errOverhead   = errors.New("the peer sent too many TLS records without data")
)

// A Codec is the record layer of an established session. It does no I/O, and is for one goroutine at a time.
type Codec struct {
	tls       *tls.Conn
	transport transport
	err       error
}

// read reads plaintext, and limits the output that this causes.
func (c *Codec) read(p []byte) (int, error) {
	if c.transport.queued() > maxQueued {
		return 0, errKeyUpdates
	}
	return c.tls.Read(p)
}

// detach disconnects the socket, and returns the plaintext of all complete records that were read from it.
func (c *Codec) detach() (unread []byte) {
	c.transport.detached = true
	c.transport.out = append([]byte(nil), c.transport.out...) // an idle connection keeps no buffer
	for more := true; more; {
		unread, more = c.next(slices.Grow(unread, 1))
	}
	return unread
}

// next decrypts into the spare capacity of dst, and reports whether more may follow.
func (c *Codec) next(dst []byte) (_ []byte, more bool) {
	n, err := c.read(dst[len(dst):cap(dst)])
	if n > 0 {
		c.transport.overhead = 0
	}
	if err != nil && !errors.Is(err, wouldBlockError{}) {
		c.err = err
	}
	return dst[:len(dst)+n], err == nil
}

// Decrypt consumes src, and appends the plaintext of every record that it completes to dst. Only an incomplete record
// stays buffered. dst is not reallocated if it has len(src)+2*MaxRecord spare bytes. Then check Err and HasOutput.
func (c *Codec) Decrypt(dst, src []byte) []byte {
	// Each read takes a whole record, so no further one is needed to learn that crypto/tls has nothing left.
	for c.transport.in = src; len(c.transport.in) > 0 && c.err == nil; {
		dst, _ = c.next(slices.Grow(dst, MaxRecord))
	}
	c.transport.in = nil
	return dst
}

// Err returns why no more plaintext will follow, or nil. It is io.EOF after the peer's close_notify.
func (c *Codec) Err() error { return c.err }

// HasOutput reports whether Decrypt has queued an alert or the answer to a key update. The next Encrypt returns it.
func (c *Codec) HasOutput() bool { return len(c.transport.out) > 0 }

// Encrypt appends the queued output and the records for src to dst. They must be sent in the order of the calls.
func (c *Codec) Encrypt(dst, src []byte) (_ []byte, err error) {
	t := &c.transport
	t.out = append(dst, t.out...)
	if len(src) > 0 {
		_, err = c.tls.Write(src)
	}
	dst, t.out = t.out, nil
	return dst, err
}

// CloseNotify queues the alert that ends the output.
func (c *Codec) CloseNotify() { _ = c.tls.CloseWrite() } // the transport's Write cannot fail

// PeerName returns the common name of the peer's certificate, or "" unless its chain was verified.
func (c *Codec) PeerName() string {
	if chains := c.tls.ConnectionState().VerifiedChains; len(chains) > 0 {
		return chains[0][0].Subject.CommonName
	}
	return ""
}
