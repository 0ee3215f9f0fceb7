package scan

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringcache/ringcache/client"
)

// Errors of Probe wrap one of these if a right is missing.
var (
	ErrCommandDenied = errors.New("refuses")
	ErrKeyDenied     = errors.New("refuses the key of")
)

// Probe sends harmless requests, and fails if the user may not run one. Other error replies pass, because a server
// checks rights first. A denied command is reported before a denied key.
func (c *Conn) Probe(ctx context.Context, db int, requests ...[]string) error {
	replies, err := c.pipeline(ctx, db, requests...)
	if err != nil {
		return err
	}
	return c.denial(requests, replies)
}

// ProbeQueued is Probe within a transaction that it abandons, which keeps the requests out of the audit log. They must
// still be harmless, because they run if MULTI is refused.
func (c *Conn) ProbeQueued(ctx context.Context, db int, requests ...[]string) error {
	defer c.Close()
	replies, err := c.pipeline(ctx, db, append([][]string{{"MULTI"}}, requests...)...)
	if err != nil {
		return err
	}
	return c.denial(requests, replies[1:])
}

func (c *Conn) denial(requests [][]string, replies []client.Value) (err error) {
	for i, reply := range replies {
		denied, request := strings.Contains(reply.Str, "NOPERM "), requests[i]
		switch {
		case reply.Kind != client.KindError:
		case denied && strings.Contains(reply.Str, " to access ") && len(request) > 1:
			err = fmt.Errorf("the %s %w %s %.200q: %.200s", c.name, ErrKeyDenied, request[0], request[1], reply.Str)
		case denied, !c.isTarget && strings.HasPrefix(reply.Str, "ERR unknown command"): // see rename-command
			return fmt.Errorf("the %s %w %s: %.200s", c.name, ErrCommandDenied, request[0], reply.Str)
		}
	}
	return err
}

// MemoryUsage returns the bytes that each key takes, or 0 if it does not exist or the server does not tell.
func (c *Conn) MemoryUsage(ctx context.Context, db int, keys []string) ([]int64, error) {
	sizes, err := c.sizes(ctx, db, keys)
	if c.noSizes {
		clear(sizes)
	}
	return sizes, err
}

// EachPage lists the keys of some databases.
func (c *Conn) EachPage(ctx context.Context, dbs []int, fn func(db int, keys []string) error) error {
	for _, db := range dbs {
		for cursor := (Cursor{DB: db}); !cursor.Done(); {
			keys, err := cursor.Next(ctx, c)
			if err == nil && len(keys) > 0 {
				err = fn(db, keys)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
