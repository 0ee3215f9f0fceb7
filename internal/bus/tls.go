package bus

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/ringcache/ringcache/internal/tlsconn"
)

// TLS and plaintext share the bus port, and the first byte tells them apart. The bus handshake runs inside TLS, with
// its proofs bound to the session (RFC 5705). So a certificate alone admits nobody, and even with unverified
// certificates a proof cannot be relayed to another session.

const (
	tlsHandshakeRecord = 0x16 // first byte of a ClientHello
	exporterLabel      = "EXPERIMENTAL ringcache bus 1"
)

// These are ErrSecret, which all versions treat as a refusal that only the operator can fix.
const (
	errNeedsTLS = secretError("the cluster bus requires TLS: set tls-cluster to optional or yes on the connecting node")
	errNoTLS    = secretError("the node has tls-cluster no: set it to optional on all nodes before setting it to yes on any")
)

// channelBinding returns the start of the handshake's transcript: a value that is unique to nc's TLS session, if any.
func channelBinding(nc net.Conn) ([]byte, error) {
	c, ok := nc.(*tlsconn.Conn)
	if !ok {
		return nil, nil
	}
	state := c.ConnectionState()
	unique, err := state.ExportKeyingMaterial(exporterLabel, nil, nonceSize)
	return append([]byte("TLS"), unique...), err // no plaintext transcript has this prefix
}

// replayConn reads from r, which starts with bytes that were already read from Conn.
type replayConn struct {
	net.Conn
	r io.Reader
}

func (c *replayConn) Read(p []byte) (int, error) { return c.r.Read(p) }

// negotiate sets up TLS on an accepted socket if the peer asks for it. The bus handshake must use handshake, and
// everything after it established.
func (l *Listener) negotiate(socket net.Conn, p *Policy) (handshake, established net.Conn, err error) {
	first := make([]byte, 1)
	if _, err := io.ReadFull(socket, first); errors.Is(err, io.EOF) {
		return nil, nil, errNoHello
	} else if err != nil {
		return nil, nil, fmt.Errorf("reading the hello: %w", err)
	}
	plain := &replayConn{socket, io.MultiReader(bytes.NewReader(first), socket)}
	switch wantsTLS := first[0] == tlsHandshakeRecord; {
	case wantsTLS && p.TLS == TLSOff:
		refuse(socket, errNoTLS)
		return nil, nil, errNoTLS
	case wantsTLS:
		c := tlsconn.Server(socket, p.Server)
		c.Unread(first)
		if err := l.tls.Handshake(c); err != nil {
			return nil, nil, fmt.Errorf("TLS handshake: %w", err)
		}
		return c, c, nil
	case p.TLS == TLSRequired:
		h, _, err := readHello(plain)
		if err != nil {
			return nil, nil, err
		}
		if h.Kind == kindMembership {
			return nil, nil, answerMembership(socket, &h, l.id.ClusterID())
		}
		refuse(socket, errNeedsTLS)
		return nil, nil, errNeedsTLS
	}
	return plain, socket, nil
}

// tlsError is a dial's failure in TLS, as opposed to one in TCP's or the bus's handshake.
type tlsError struct{ error }

func (e tlsError) Unwrap() error { return e.error }

// clientHandshakeTLS is clientHandshake inside a new TLS session.
func clientHandshakeTLS(c *tlsconn.Conn, k Kind, id Identity, key []byte) (peer Peer, err error) {
	tlsErr := c.Handshake()
	if err = tlsErr; err == nil {
		peer, err = clientHandshake(c, k, id, key) // in TLS 1.3, only a read reveals a rejected certificate
	}
	op, isOp := errors.AsType[*net.OpError](err)
	alert := isOp && op.Op == "remote error"
	reply, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case notTLS && status(reply.RecordHeader[0]) == statusSecret:
		return peer, tlsError{errNoTLS}
	case notTLS:
		return peer, tlsError{ErrNotBus}
	case isOp && !alert, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed):
		return peer, tlsError{fmt.Errorf("TLS handshake, which nodes before 0.3.0 do not support: %w", err)}
	case alert, tlsErr != nil:
		id.Guard.recordCertError(c.RemoteAddr().String(), err)
		return peer, tlsError{secretError(fmt.Sprintf("TLS handshake: %v: each node's tls-ca-cert-file must contain the CA of the other's certificate", err))}
	}
	return peer, err
}
