package tlsconn

import (
	"net"
	"sync"
	"time"
)

// wouldBlockError means that a detached transport has no more input. crypto/tls does not remember a temporary error,
// and resumes the same record on the next Read. TestCryptoTLSResumesAfterTemporaryError pins that.
type wouldBlockError struct{}

func (wouldBlockError) Error() string   { return "no input is available" }
func (wouldBlockError) Timeout() bool   { return true }
func (wouldBlockError) Temporary() bool { return true }

// transport is the net.Conn beneath crypto/tls. Its Write only queues, because crypto/tls cannot resume a failed write.
type transport struct {
	net.Conn

	handshaking bool
	limits      *handshake // set while an Acceptor runs the handshake
	detached    bool       // the socket must not be used, and only one goroutine uses the transport

	in       []byte // input that precedes the socket's
	framer   framer
	overhead int // bytes read since the handshake or the last plaintext

	mu  sync.Mutex // guards out until detached; no other lock is acquired under it
	out []byte
}

// Read returns at most one record of t.in, so that crypto/tls never buffers a second one.
func (t *transport) Read(p []byte) (n int, err error) {
	switch {
	case t.overhead > maxOverhead && !t.handshaking:
		return 0, errOverhead
	case len(t.in) > 0:
		n = copy(p, t.in[:t.framer.advance(t.in[:min(len(p), len(t.in))])])
		t.in = t.in[n:]
	case t.detached:
		return 0, wouldBlockError{}
	default:
		n, err = t.readSocket(p)
		for rest := p[:n]; len(rest) > 0; {
			rest = rest[t.framer.advance(rest):]
		}
		return n, err
	}
	t.overhead += n
	return n, nil
}

func (t *transport) readSocket(p []byte) (int, error) {
	if !t.handshaking {
		return t.Conn.Read(p)
	}
	if err := t.sendFlight(); err != nil {
		return 0, err
	}
	n, err := t.Conn.Read(p)
	if n > 0 && t.limits != nil {
		if err := t.limits.compute(n); err != nil {
			return 0, err
		}
	}
	return n, err
}

// sendFlight writes the queued handshake messages.
func (t *transport) sendFlight() (err error) {
	out := t.swap(nil)
	if t.limits != nil {
		t.limits.awaitPeer(len(out) > 0)
	}
	if len(out) > 0 {
		_, err = t.Conn.Write(out)
	}
	return err
}

// endHandshake writes the last messages, or the alert of a failed handshake.
func (t *transport) endHandshake() error {
	err := t.sendFlight()
	t.handshaking, t.limits, t.overhead = false, nil, 0
	return err
}

func (t *transport) Write(p []byte) (int, error) {
	if !t.detached {
		t.mu.Lock()
		defer t.mu.Unlock()
	}
	t.out = append(t.out, p...)
	return len(p), nil
}

// queued returns the size of the queued output.
func (t *transport) queued() int {
	if !t.detached {
		t.mu.Lock()
		defer t.mu.Unlock()
	}
	return len(t.out)
}

// swap returns the queued output, and makes buf the queue.
func (t *transport) swap(buf []byte) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	buf, t.out = t.out, buf
	return buf
}

// SetWriteDeadline ignores the deadlines that crypto/tls sets for close_notify.
func (t *transport) SetWriteDeadline(time.Time) error { return nil }

// headerLen is the size of a record's header: type, version, and a big-endian length of two bytes.
const headerLen = 5

// framer finds the ends of records in a stream. crypto/tls validates them.
type framer struct {
	header int    // bytes seen of the current header
	body   uint16 // the last two of them; once the header is complete, the bytes missing from the body
}

// advance consumes p up to the end of the current record, and returns the number of bytes.
func (f *framer) advance(p []byte) (n int) {
	for ; f.header < headerLen; f.header, n = f.header+1, n+1 {
		if n == len(p) {
			return n
		}
		f.body = f.body<<8 | uint16(p[n])
	}
	some := min(len(p)-n, int(f.body))
	if f.body -= uint16(some); f.body == 0 {
		f.header = 0
	}
	return n + some
}
