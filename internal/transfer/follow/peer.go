package follow

import (
	"context"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer"
)

// attemptTimeout ends an attempt on a node that hangs. It allows for a batch with the largest value.
const attemptTimeout = 30 * time.Second

// peer is a connection that is redialed after a failure. It is not safe for concurrent use.
type peer struct {
	dial Dialer
	conn *client.Conn
}

// retry is transfer.Retry with a new connection after each failure.
func (p *peer) retry(ctx context.Context, attempt func(context.Context, *client.Conn) error) error {
	return transfer.Retry(ctx, func() (err error) {
		if p.conn == nil { // dial has a timeout for each address
			if p.conn, err = p.dial(ctx); err != nil {
				return err
			}
		}
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		if err = attempt(ctx, p.conn); err != nil {
			p.close()
		}
		return err
	})
}

// do runs an idempotent command.
func (p *peer) do(ctx context.Context, args ...string) (reply client.Value, err error) {
	err = p.retry(ctx, func(ctx context.Context, c *client.Conn) error {
		reply, err = c.Do(ctx, args...)
		return err
	})
	return reply, err
}

func (p *peer) close() {
	if p.conn != nil {
		_ = p.conn.Close()
		p.conn = nil
	}
}
