package bus

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/ringcache/ringcache/internal/tlsconn"
)

// Dial connects to a bus address and performs the handshake. want is the expected node ID, or "" for any. The
// connection has no deadline. If the peer refuses, the error wraps a handshake error such as ErrSecret.
func Dial(ctx context.Context, addr string, k Kind, id Identity, want string) (net.Conn, Peer, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	d := dialing{addr: addr, kind: k, id: id, policy: id.Policy(), want: want}
	nc, p, err := d.tryCredentials(ctx, d.policy.TLS != TLSOff)
	if d.policy.TLS == TLSOptional && errors.As(err, new(tlsError)) && ctx.Err() == nil {
		return d.tryCredentials(ctx, false)
	}
	return nc, p, err
}

// dialing holds what the attempts of one Dial have in common.
type dialing struct {
	addr, want string
	kind       Kind
	id         Identity
	policy     *Policy
}

// tryCredentials makes an attempt with each credential, until the peer accepts one.
func (d *dialing) tryCredentials(ctx context.Context, useTLS bool) (net.Conn, Peer, error) {
	err := fmt.Errorf("%w: this node has no secret", ErrSecret) // returned if there is no credential to try
	tried := false
	for cred := range d.id.credentials(d.kind) {
		nc, p, dialErr := d.attempt(ctx, cred, useTLS)
		if !errors.Is(dialErr, ErrSecret) || errors.As(dialErr, new(tlsError)) {
			return nc, p, dialErr
		}
		if !tried || cred.key != nil { // a wrong proof is a more useful error than a missing one
			err = dialErr
		}
		tried = true
	}
	return nil, Peer{}, err
}

func (d *dialing) attempt(ctx context.Context, cred credential, useTLS bool) (net.Conn, Peer, error) {
	socket, err := d.id.Net().Dial(ctx, d.addr)
	if err != nil {
		return nil, Peer{}, err
	}
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	nc := socket
	var p Peer
	if useTLS {
		c := tlsconn.Client(socket, d.policy.Client)
		nc = c
		p, err = clientHandshakeTLS(c, d.kind, d.id, cred.key)
	} else {
		p, err = clientHandshake(nc, d.kind, d.id, cred.key)
	}
	if !stop() && err == nil {
		err = ctx.Err()
	}
	switch {
	case err != nil && ctx.Err() != nil:
		err = errors.Join(ctx.Err(), err)
	case err != nil:
	case p.NodeID == d.id.NodeID:
		err = ErrSelf
	case d.want != "" && p.NodeID != d.want:
		err = fmt.Errorf("%w: %s, not %s", ErrNode, p.NodeID, d.want)
	case d.kind != KindControl && p.ClusterID != d.id.ClusterID():
		err = fmt.Errorf("%w: %s", ErrCluster, p.ClusterID)
	default:
		nc, err = d.id.Guard.watch(&guardedConn{Conn: nc, secret: cred.secret, dialed: true}, d.policy)
	}
	if err != nil {
		_ = socket.Close()
		return nil, Peer{}, fmt.Errorf("%s connection to %s: %w", d.kind, d.addr, err)
	}
	return nc, p, nil
}
