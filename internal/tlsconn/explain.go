package tlsconn

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"time"
)

// failureKind classifies failed handshakes. Each kind has its own log limit, so that a flood of one hides no other.
type failureKind int

const (
	otherFailure failureKind = iota
	notTLS
	noCertificate
	badCertificate
	rejectedByClient
	stalled
	failureKinds
)

const (
	// replyTimeout limits the write of AcceptorOptions.NotTLSReply.
	replyTimeout = time.Second
	// maxLoggedError limits a logged error, in bytes. Some list what the client offered.
	maxLoggedError = 300
)

// classify returns the kind of a handshake error, and advice for the operator.
func classify(err error) (_ failureKind, hint string) {
	if header, ok := errors.AsType[tls.RecordHeaderError](err); ok && header.Conn != nil {
		return notTLS, "the client sent plaintext to a TLS port: enable TLS in the client (--tls, rediss://)"
	}
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return badCertificate, "the client's certificate must be valid for client authentication, and signed by a CA in tls-ca-cert-file"
	}
	switch text := err.Error(); { // crypto/tls has no types for most errors
	case errors.Is(err, errTimeout), errors.Is(err, errEvicted):
		return stalled, "clients stall in the handshake, or connect too often: use connection pools"
	case errors.Is(err, errAbandoned):
		return stalled, "clients connect faster than the node can sign: use connection pools, an ECDSA key, or more CPUs"
	case strings.Contains(text, "provide a certificate"):
		return noCertificate, "give the client a certificate (--cert, --key), or set tls-auth-clients to no"
	case strings.Contains(text, "remote error"), strings.Contains(text, "bad record MAC"), errors.Is(err, io.EOF):
		return rejectedByClient, "the client gave up: check that it trusts the CA (--cacert), and that tls-cert-file names the host"
	}
	return otherFailure, "compare the client's TLS versions and ciphers with the tls-* settings"
}

// explain tells the operator, and a plaintext client, why a handshake failed.
func (a *Acceptor) explain(nc net.Conn, err error) {
	kind, hint := classify(err)
	if n, due := a.logs[kind].Allow(); due {
		text := err.Error()
		a.opts.Logger.Warn("TLS handshake failed", "remote", nc.RemoteAddr().String(), "listener", nc.LocalAddr().String(),
			"err", text[:min(len(text), maxLoggedError)], "hint", hint, "unlogged_before", n)
	}
	if kind == notTLS && a.opts.NotTLSReply != "" {
		_ = nc.SetWriteDeadline(time.Now().Add(replyTimeout))
		_, _ = io.WriteString(nc, a.opts.NotTLSReply)
	}
}
