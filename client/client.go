// Package client is the Go client for ringcache. Every node serves every command, so a connection to any node reaches
// the whole cluster. The package must import only the standard library.
//
// [Open] returns a [Cache] for applications, with failover, retries and client-side caching.
//
//	cache, err := client.Open(ctx, []string{"10.0.0.1:7000", "10.0.0.2:7000"}, client.CacheOptions{})
//	if err != nil { ... }
//	defer cache.Close()
//	page, err := cache.Fetch(ctx, "page:home", time.Minute, renderHome)
//
// [Dial] returns a single [Conn] to any RESP server, with pipelining and cluster administration methods.
//
//	c, err := client.Dial(ctx, "127.0.0.1:7000", client.Options{})
//	if err != nil { ... }
//	defer c.Close()
//	v, err := c.Do(ctx, "GET", "key")
package client

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"
)

const (
	// DefaultDialTimeout bounds connecting and logging in. It allows for two lost SYN packets.
	DefaultDialTimeout = 5 * time.Second

	// DefaultMaxReply bounds the bytes of memory for one reply: Redis's largest string, plus overhead.
	DefaultMaxReply = 544 << 20

	// writeInline is the largest pipeline, in bytes, that is written before reading; it fits any default send buffer.
	// Larger ones are written concurrently, or both sides could deadlock on full buffers.
	writeInline = 16 << 10

	readBuffer = 16 << 10
)

// ErrClosed is returned by each call on a closed connection or cache.
var ErrClosed = errors.New("connection is closed")

// ErrHandshake is wrapped, together with its cause, when the TLS handshake fails.
var ErrHandshake = errors.New("TLS handshake failed")

// Options configures Dial. The zero value suits a node without a password.
type Options struct {
	User     string      // for AUTH; empty is the default user
	Password string      // if empty, the default user sends no AUTH
	Proto    int         // RESP version, 2 or 3; 0 means 2
	MaxReply int         // bytes of memory that one reply may take; 0 is DefaultMaxReply
	Push     func(Value) // called with each push message (RESP3) while a reply is awaited; nil drops them

	// TLSConfig turns on TLS. Unless it sets ServerName, the certificate must be valid for the dialed host.
	TLSConfig *tls.Config
	// Dialer opens the socket, below TLS. nil is a [net.Dialer].
	Dialer Dialer
}

// Dialer opens sockets, for example through a proxy or on an in-memory network.
type Dialer interface {
	DialContext(ctx context.Context, network, addr string) (net.Conn, error)
}

// Conn is a single connection. It is not safe for concurrent use.
type Conn struct {
	nc     net.Conn
	socket net.Conn // nc without TLS; closing it never blocks
	r      replyReader
	push   func(Value)
	out    []byte // reusable request buffer
	broken error  // set when the connection is closed or out of sync
}

// Dial connects to addr and logs in. ctx bounds both steps. addr is HOST:PORT, unix:PATH, or a URL (see [ParseURL]).
// Options that are set take precedence over the URL.
func Dial(ctx context.Context, addr string, o Options) (c *Conn, err error) {
	u := URL{Addr: addr}
	if isURL(addr) {
		if u, err = ParseURL(addr); err != nil {
			return nil, err
		}
	}
	o.User, o.Password = cmp.Or(o.User, u.User), cmp.Or(o.Password, u.Password)
	ctx, cancel := context.WithTimeout(ctx, DefaultDialTimeout)
	defer cancel()
	c = &Conn{push: o.Push}
	if err = c.connect(ctx, cmp.Or[Dialer](o.Dialer, new(net.Dialer)), u.Addr, u.tlsConfig(o.TLSConfig)); err != nil {
		return nil, err
	}
	c.r = replyReader{r: bufio.NewReaderSize(c.nc, readBuffer), max: cmp.Or(o.MaxReply, DefaultMaxReply)}
	if err = c.login(ctx, o); err == nil {
		err = c.selectDB(ctx, u.DB)
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

// connect opens the socket, and does the TLS handshake unless config is nil.
func (c *Conn) connect(ctx context.Context, d Dialer, addr string, config *tls.Config) (err error) {
	network := "tcp"
	if path, ok := strings.CutPrefix(addr, "unix:"); ok {
		network, addr = "unix", path
	}
	c.socket, err = d.DialContext(ctx, network, addr)
	if c.nc = c.socket; err != nil || config == nil {
		return err
	}
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName, _, _ = net.SplitHostPort(addr) // without a name, the handshake fails
	}
	secured := tls.Client(c.socket, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = c.socket.Close()
		return fmt.Errorf("%w: %w", ErrHandshake, err)
	}
	c.nc = secured
	return nil
}

// selectDB switches a new connection to a database.
func (c *Conn) selectDB(ctx context.Context, db int) error {
	if db == 0 {
		return nil
	}
	if _, err := c.Do(ctx, "SELECT", strconv.Itoa(db)); err != nil {
		return fmt.Errorf("select database %d: %w", db, err)
	}
	return nil
}

func (c *Conn) login(ctx context.Context, o Options) error {
	user := cmp.Or(o.User, "default")
	// A named user logs in even without a password, or it would silently get the default user's permissions.
	auth := o.Password != "" || user != "default"
	var args []string
	switch {
	case o.Proto == 3 && auth:
		args = []string{"HELLO", "3", "AUTH", user, o.Password}
	case o.Proto == 3:
		args = []string{"HELLO", "3"}
	case auth && o.User == "":
		args = []string{"AUTH", o.Password} // works with every Redis version
	case auth:
		args = []string{"AUTH", user, o.Password}
	default:
		return nil
	}
	if _, err := c.Do(ctx, args...); err != nil {
		if refused := (*ServerError)(nil); errors.As(err, &refused) {
			if auth && o.Password == "" && refused.Code() == "WRONGPASS" && c.needsNoLogin(ctx, user) {
				return c.login(ctx, Options{Proto: o.Proto})
			}
			// Strip the echoed arguments from an "unknown command" error: they include the password.
			refused.Text, _, _ = strings.Cut(refused.Text, ", with args beginning with")
		}
		return fmt.Errorf("authentication failed: %w", err)
	}
	return nil
}

// needsNoLogin reports whether the client's certificate has already logged it in as user, or the server has no named
// users. There, a user name without a password is ignored, as it was before version 0.3.0.
func (c *Conn) needsNoLogin(ctx context.Context, user string) bool {
	current, err := c.Do(ctx, "ACL", "WHOAMI")
	if refused := (*ServerError)(nil); errors.As(err, &refused) {
		return strings.HasPrefix(refused.Text, "ERR unknown command") || strings.HasPrefix(refused.Text, "NOPERM User "+user+" has ")
	}
	if current.Str != "default" {
		return current.Str == user
	}
	users, err := c.Do(ctx, "ACL", "USERS")
	return err == nil && len(users.Elems) == 1
}

// Close closes the connection. It returns nil if the connection is already closed or broken.
func (c *Conn) Close() error {
	open := c.broken == nil // a broken connection is already closed
	c.broken = ErrClosed
	if open {
		return c.nc.Close()
	}
	return nil
}

// Do sends a command and returns its reply. An error reply becomes a *ServerError; see Pipeline for other errors.
func (c *Conn) Do(ctx context.Context, args ...string) (Value, error) {
	replies, err := c.Pipeline(ctx, args)
	if err != nil {
		return Value{}, err
	}
	return replies[0], replies[0].Err()
}

// Pipeline sends all requests and returns their replies in order, including error replies (see Value.Err). If it
// returns an error, the connection is broken and any request may have run. The exceptions are an already ended ctx and
// an empty request: then nothing is sent and the connection stays usable.
func (c *Conn) Pipeline(ctx context.Context, requests ...[]string) ([]Value, error) {
	if c.broken != nil {
		return nil, c.broken
	}
	for _, args := range requests {
		if len(args) == 0 {
			return nil, errors.New("empty command")
		}
	}
	if err := contextErr(ctx); err != nil {
		return nil, fmt.Errorf("nothing was sent: %w", err)
	}
	replies, err := c.roundTrip(ctx, requests)
	if err == nil {
		return replies, nil
	}
	if cause := ctx.Err(); cause != nil {
		err = cause // cancellation surfaces as a socket timeout
	}
	c.broken = fmt.Errorf("connection to %s is broken: %w", c.nc.RemoteAddr(), err)
	_ = c.socket.Close()
	return nil, c.broken
}

// contextErr is like ctx.Err, but also detects a passed deadline whose timer has not fired yet.
func contextErr(ctx context.Context) error {
	if end, ok := ctx.Deadline(); ok && ctx.Err() == nil && !time.Now().Before(end) {
		return context.DeadlineExceeded
	}
	return ctx.Err()
}

// roundTrip writes the requests and reads their replies, unless ctx ends first.
func (c *Conn) roundTrip(ctx context.Context, requests [][]string) ([]Value, error) {
	if err := c.nc.SetDeadline(time.Time{}); err != nil {
		return nil, err
	}
	woken := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(woken)
		_ = c.nc.SetDeadline(time.Unix(1, 0)) // interrupts both reader and writer
	})
	defer func() {
		if !stop() {
			<-woken // wait for the callback, or its deadline could interrupt the next round trip
		}
	}()

	written := make(chan error, 1)
	if c.encodeInline(requests) {
		_, err := c.nc.Write(c.out)
		written <- err
	} else {
		go func() {
			w := bufio.NewWriterSize(c.nc, writeBuffer)
			for _, args := range requests {
				writeRequest(w, args)
			}
			written <- w.Flush()
		}()
	}
	replies, err := c.readReplies(len(requests))
	if err != nil {
		_ = c.nc.SetDeadline(time.Unix(1, 0)) // stop the writer
		return nil, errors.Join(err, <-written)
	}
	return replies, <-written
}

// encodeInline encodes the requests into c.out, and reports false as soon as they exceed writeInline.
func (c *Conn) encodeInline(requests [][]string) bool {
	c.out = c.out[:0]
	for _, args := range requests {
		size := len(args)
		for _, arg := range args {
			size += len(arg)
		}
		if size > writeInline {
			return false
		}
		if c.out = appendRequest(c.out, args); len(c.out) > writeInline {
			c.out = nil // an idle connection keeps no large buffer
			return false
		}
	}
	return true
}

func (c *Conn) readReplies(n int) ([]Value, error) {
	replies := make([]Value, 0, min(n, maxFirstElements))
	for len(replies) < n {
		v, err := c.r.read()
		if err != nil {
			return nil, err
		}
		if v.Kind == KindPush {
			if c.push != nil {
				c.push(v)
			}
			continue
		}
		replies = append(replies, v)
	}
	return replies, nil
}

// appendRequest appends a request as RESP: an array of bulk strings.
func appendRequest(b []byte, args []string) []byte {
	b = append(strconv.AppendInt(append(b, '*'), int64(len(args)), 10), '\r', '\n')
	for _, a := range args {
		b = append(strconv.AppendInt(append(b, '$'), int64(len(a)), 10), '\r', '\n')
		b = append(append(b, a...), '\r', '\n')
	}
	return b
}
