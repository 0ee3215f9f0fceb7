package scan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
	"unsafe"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/spill"
	"github.com/ringcache/ringcache/internal/transfer"
)

const (
	// batchBytes bounds the values of one pipeline, in this process and in the server's output buffer. A larger value
	// travels alone.
	batchBytes = 4 << 20

	// unsizedKeys is the length of a pipeline if the server does not reveal the sizes of values.
	unsizedKeys = 16

	// Replies of PTTL and its relatives.
	noExpiry, noKey = -1, -2
)

// Value is the state of one key.
type Value struct {
	Key      string
	Payload  []byte // of DUMP; nil if the key does not exist
	ExpireAt int64  // unix ms, or 0 for none
	Paged    bool   // Payload was built from range commands, so a stream's times are inexact

	exists bool
}

// Values reads a list of keys in pipelines of bounded size.
type Values struct {
	DB   int
	Keys []string // not yet requested

	sizes []int64 // of Keys; nil until measured
	exact int     // how many of the first sizes are not extrapolated
	ready []Value
}

// Done reports whether all values have been returned.
func (v *Values) Done() bool { return len(v.Keys)+len(v.ready) == 0 }

// Next returns the value of the next key, which is valid until p is released. It must not be called after Done.
func (v *Values) Next(ctx context.Context, c *Conn, p *transfer.Permit) (next Value, err error) {
	if len(v.ready) == 0 {
		n, err := v.plan(ctx, c)
		if err != nil {
			return Value{}, err
		}
		if err := p.Reserve(ctx, v.sizes[0]); err != nil { // a large value is first, and alone
			return Value{}, err
		}
		if v.sizes[0] > spill.HeapBytes && p != nil {
			v.ready, err = c.readLarge(ctx, v.DB, v.Keys[0], v.sizes[0], &p.Buffer)
		} else if v.ready, err = c.read(ctx, v.DB, v.Keys[:n], true); errors.Is(err, client.ErrProtocol) && p != nil {
			for i := range n { // a value may be far larger than its estimate
				v.sizes[i] = spill.HeapBytes + 1
			}
			return v.Next(ctx, c, p)
		}
		if err != nil {
			return Value{}, err
		}
		v.Keys, v.sizes, v.exact = v.Keys[n:], v.sizes[n:], max(v.exact-n, 0)
	}
	next, v.ready[0] = v.ready[0], Value{}
	v.ready = v.ready[1:]
	return next, nil
}

// plan returns the number of keys in the next pipeline. Redis extrapolates a collection's size from five elements, and
// so may overlook a large one. An exact size blocks Redis for O(N), so only the candidates for one pipeline get one.
func (v *Values) plan(ctx context.Context, c *Conn) (n int, err error) {
	if v.sizes == nil {
		if v.sizes, err = c.sizes(ctx, v.DB, v.Keys); err != nil {
			return 0, err
		}
	}
	if n = fitting(v.sizes); n > max(v.exact, 1) && !c.isTarget {
		sizes, err := c.sizes(ctx, v.DB, v.Keys[v.exact:n], "SAMPLES", "0")
		if err != nil {
			return 0, err
		}
		v.exact += copy(v.sizes[v.exact:], sizes)
	}
	return fitting(v.sizes[:n]), nil
}

// fitting returns how many of the first values fit into batchBytes, but at least 1.
func fitting(sizes []int64) int {
	n := 1
	for free := batchBytes - sizes[0]; n < len(sizes) && sizes[n] <= free; n++ {
		free -= sizes[n]
	}
	return n
}

// sizes estimates the bytes of each key's value.
func (c *Conn) sizes(ctx context.Context, db int, keys []string, options ...string) ([]int64, error) {
	sizes, requests := make([]int64, len(keys)), make([][]string, len(keys))
	for i, key := range keys {
		sizes[i], requests[i] = batchBytes/unsizedKeys, append([]string{"MEMORY", "USAGE", key}, options...)
	}
	if c.noSizes {
		return sizes, nil
	}
	replies, err := c.pipeline(ctx, db, requests...)
	for i, reply := range replies {
		if reply.Kind == client.KindError {
			c.noSizes = true
		} else {
			sizes[i] = max(reply.Int, 0)
		}
	}
	return sizes, err
}

// read reads the expiries of keys in one pipeline, and with dump also their payloads. A key that either of its commands
// misses counts as absent.
func (c *Conn) read(ctx context.Context, db int, keys []string, dump bool) ([]Value, error) {
	requests := make([][]string, 0, 3*len(keys))
	for _, key := range keys {
		if dump {
			requests = append(requests, []string{"DUMP", key})
		}
		if c.noDeadlines { // each key has its own TIME, because a DUMP can take long
			requests = append(requests, []string{"PTTL", key}, []string{"TIME"})
		} else {
			requests = append(requests, []string{"PEXPIRETIME", key})
		}
	}
	replies, err := c.pipeline(ctx, db, requests...)
	if err != nil {
		return nil, fmt.Errorf("read %d keys, starting with %.200q: %w", len(keys), keys[0], err)
	}
	values, perKey, received := make([]Value, len(keys)), len(replies)/len(keys), time.Now()
	for i, key := range keys {
		payload, rest := client.Value{}, replies[i*perKey:]
		if dump {
			payload, rest = rest[0], rest[1:]
		}
		expiry := rest[0]
		values[i].Key = key
		switch {
		case expiry.Kind == client.KindError && !c.noDeadlines:
			c.noDeadlines = true
			return c.read(ctx, db, keys, dump)
		case expiry.Kind != client.KindInt, !payload.IsNull() && (payload.Kind != client.KindBulk || payload.Str == ""):
			return nil, fmt.Errorf("%s: key %.200q: %w", c.name, key, cmp.Or(payload.Err(), expiry.Err(), client.ErrProtocol))
		case dump && payload.IsNull(), expiry.Int == noKey:
			continue
		case expiry.Int == noExpiry:
		case c.noDeadlines:
			values[i].ExpireAt = parseTime(rest[1], received).UnixMilli() + expiry.Int
		default:
			values[i].ExpireAt = expiry.Int
		}
		if values[i].exists = true; dump { // a copy could take 512 MB, and nothing else refers to the string
			values[i].Payload = unsafe.Slice(unsafe.StringData(payload.Str), len(payload.Str))
		}
	}
	return values, nil
}

// ExactExpiries reports whether all expiries so far were read as such, rather than computed from PTTL.
func (c *Conn) ExactExpiries() bool { return !c.noDeadlines }
