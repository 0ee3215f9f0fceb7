package load

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

// connect opens one connection, with the TLS handshake and login that o asks for.
func (o *Options) connect(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{Timeout: dialTimeout}
	nc, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	_ = nc.SetDeadline(time.Now().Add(o.Timeout)) // the next read reports a broken connection
	if o.TLS != nil {
		config := o.TLS.Clone()
		if config.ServerName == "" {
			config.ServerName, _, _ = net.SplitHostPort(addr)
		}
		secured := tls.Client(&transport{Conn: nc}, config)
		nc, err = secured, secured.HandshakeContext(ctx)
	}
	if err == nil && o.User != "" {
		err = login(nc, o.User, o.Password)
	}
	if err != nil {
		nc.Close()
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	return nc, nil
}

func login(nc net.Conn, user, password string) error {
	if _, err := fmt.Fprintf(nc, "*3\r\n$4\r\nAUTH\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(user), user, len(password), password); err != nil {
		return err
	}
	message, err := RESP(bufio.NewReader(nc))
	if message != "" { // not quoted, because a server without AUTH echoes the password
		return errors.New("the server refused the login: check the user and password")
	}
	return err
}

// transport carries TLS records. It is the socket at first, and two buffers once the open loop has taken that over.
type transport struct {
	net.Conn
	detached bool
	in, out  []byte
}

func (t *transport) Read(p []byte) (int, error) {
	switch {
	case !t.detached:
		return t.Conn.Read(p)
	case len(t.in) == 0:
		return 0, os.ErrDeadlineExceeded // crypto/tls can resume a read after a timeout
	}
	n := copy(p, t.in)
	t.in = t.in[n:]
	return n, nil
}

func (t *transport) Write(p []byte) (int, error) {
	if !t.detached {
		return t.Conn.Write(p)
	}
	t.out = append(t.out, p...)
	return len(p), nil
}

// encrypt replaces the requests that were added since the last flush with TLS records.
func (c *conn) encrypt() error {
	if c.tls == nil {
		return nil
	}
	_, err := c.tls.Write(c.out[c.encrypted:])
	c.out, c.transport.out = append(c.out[:c.encrypted], c.transport.out...), c.transport.out[:0]
	return err
}

// decrypt parses the replies in all complete TLS records. crypto/tls keeps the remainder.
func (l *Load) decrypt(c *conn, records []byte) error {
	c.transport.in = records
	for {
		n, err := c.tls.Read(l.plaintext)
		if n > 0 {
			if err := l.parse(c, l.plaintext[:n]); err != nil {
				return err
			}
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		} else if err != nil {
			return err
		}
	}
}
