// Package scan reads a running server with ordinary commands: SCAN, DUMP and PEXPIRETIME. That works where PSYNC is
// forbidden, but is not a snapshot: the result is exact only while nobody writes.
//
// Hosted services and old servers lack various commands, so all but SCAN, DUMP, PTTL and INFO have a fallback.
// A value whose DUMP payload is unreadable is read with range commands.
package scan

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
)

const (
	// PageKeys is the COUNT of a SCAN.
	PageKeys = 1000

	// roundTripTimeout bounds one pipeline, which may transfer a value of 512 MB.
	roundTripTimeout = 5 * time.Minute

	// usualDatabases is how many databases are probed, in addition to those that INFO lists.
	usualDatabases = 16
)

// Conn reads the keys of one server. It connects on first use, and is not safe for concurrent use.
type Conn struct {
	name     string
	dial     func(context.Context) (*client.Conn, error)
	isTarget bool // a ringcache cluster, whose cursors survive a failover and whose sizes are exact

	dialSocket func(context.Context) (net.Conn, error) // for a large reply
	auth       []string                                // logs such a socket in, if it needs that

	conn *client.Conn
	db   int // selected on conn

	keepOpen  bool       // conn has cursors, and must outlast the server's idle timeout
	keepalive *keepalive // uses conn between round trips, or is nil

	noSizes, noDeadlines bool // the server has refused MEMORY USAGE, PEXPIRETIME
}

// ToSource returns a Conn that never reconnects, because the cursors of Redis do not survive a restart or failover.
func ToSource(e endpoint.Endpoint) *Conn {
	return &Conn{name: "source " + e.String(), dial: e.Dial, dialSocket: e.DialSocket, auth: e.AuthCommand()}
}

// ToTarget returns a Conn that continues at another node if one fails.
func ToTarget(t *transfer.Target) *Conn {
	return &Conn{name: "target", dial: t.Dialer(), dialSocket: t.DialSocket, isTarget: true}
}

// Close closes the connection.
func (c *Conn) Close() {
	c.keepalive.abort()
	if c.conn != nil {
		_ = c.conn.Close()
	}
	c.conn, c.db = nil, 0
}

// pipeline runs requests in a database. The replies may be errors, but not transient ones.
func (c *Conn) pipeline(ctx context.Context, db int, requests ...[]string) (replies []client.Value, err error) {
	err = c.retry(ctx, func() (err error) {
		if replies, err = c.roundTrip(ctx, db, requests); err != nil {
			c.Close()
		}
		if errors.Is(err, client.ErrProtocol) { // such as a reply that is too large
			return transfer.Permanent(err)
		}
		return err
	})
	return replies, err
}

// retry repeats a failed attempt only at the target.
func (c *Conn) retry(ctx context.Context, attempt func() error) (err error) {
	if c.isTarget {
		err = transfer.Retry(ctx, attempt)
	} else {
		err = attempt()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	return nil
}

func (c *Conn) roundTrip(ctx context.Context, db int, requests [][]string) (replies []client.Value, err error) {
	ctx, cancel := context.WithTimeout(ctx, roundTripTimeout)
	defer cancel()
	if c.conn == nil {
		if c.conn, err = c.dial(ctx); err != nil {
			return nil, err
		}
	}
	if c.keepOpen {
		c.keepalive.stop(ctx)
		defer func() { c.keepalive = startKeepalive(ctx, c.conn) }()
	}
	if db != c.db {
		if _, err := c.conn.Do(ctx, "SELECT", strconv.Itoa(db)); err != nil {
			return nil, fmt.Errorf("SELECT %d: %w", db, err)
		}
		c.db = db
	}
	replies, err = c.conn.Pipeline(ctx, requests...)
	for _, reply := range replies {
		if reply.Kind == client.KindError && transfer.Transient(reply.Str) {
			return nil, reply.Err()
		}
	}
	return replies, err
}

// Databases returns the databases that the filter selects and that may have keys, and their total number of keys.
func (c *Conn) Databases(ctx context.Context, f transfer.Filter) (dbs []int, keys int64, err error) {
	// DBSIZE is also asked, because the INFO of a proxy or a cluster may be stale or cover one node.
	requests := [][]string{{"INFO", "keyspace"}}
	for db := usualDatabases - 1; db >= 0; db-- { // ends in the database in which it began
		requests = append(requests, []string{"SELECT", strconv.Itoa(db)}, []string{"DBSIZE"})
	}
	replies, err := c.pipeline(ctx, 0, requests...)
	if err != nil {
		return nil, 0, err
	}
	if err := replies[0].Err(); err != nil {
		return nil, 0, fmt.Errorf("%s: INFO keyspace: %w", c.name, err)
	}
	sizes := map[int]int64{0: 0}
	for line := range strings.Lines(replies[0].Str) {
		var db int
		var size int64
		if _, err := fmt.Sscanf(line, "db%d:keys=%d", &db, &size); err == nil {
			sizes[db] = size
		}
	}
	for i := range usualDatabases {
		if selected, size := replies[1+2*i], replies[2+2*i].Int; selected.Err() == nil && size > 0 {
			sizes[usualDatabases-1-i] = size
		}
	}
	for _, db := range slices.Sorted(maps.Keys(sizes)) {
		if f.Database(db) {
			dbs, keys = append(dbs, db), keys+sizes[db]
		}
	}
	return dbs, keys, nil
}

// Clock returns how far the server's clock may be ahead of the local one. It is 0 if the server refuses TIME.
func (c *Conn) Clock(ctx context.Context) (ahead time.Duration, err error) {
	const samples = 3 // each overestimates by its latency, and the first may include the login
	ahead = math.MaxInt64
	for range samples {
		sent := time.Now()
		replies, err := c.pipeline(ctx, c.db, []string{"TIME"})
		if err != nil {
			return 0, err
		}
		ahead = min(ahead, parseTime(replies[0], sent).Sub(sent))
	}
	return ahead, nil
}

// parseTime returns the time in a reply to TIME, or else the fallback.
func parseTime(reply client.Value, fallback time.Time) time.Time {
	if len(reply.Elems) != 2 {
		return fallback
	}
	seconds, err := reply.Elems[0].Int64()
	micros, microsErr := reply.Elems[1].Int64()
	if err != nil || microsErr != nil {
		return fallback
	}
	return time.Unix(seconds, micros*1000)
}

// ErrFunctionsHidden is wrapped if a server may have function libraries, but refuses to list them.
var ErrFunctionsHidden = errors.New("function libraries cannot be read")

// Functions returns the source code of each function library.
func (c *Conn) Functions(ctx context.Context) (libraries []string, err error) {
	replies, err := c.pipeline(ctx, c.db, []string{"FUNCTION", "LIST", "WITHCODE"}, []string{"INFO", "server"})
	if err != nil {
		return nil, err
	}
	if replies[0].Kind == client.KindError {
		const firstWithFunctions = 7
		_, version, _ := strings.Cut(replies[1].Str, "redis_version:")
		version, _, _ = strings.Cut(version, ".")
		if major, err := strconv.Atoi(version); err == nil && major < firstWithFunctions {
			return nil, nil
		}
		return nil, fmt.Errorf("%s: %w: %.200q", c.name, ErrFunctionsHidden, replies[0].Str)
	}
	for _, library := range replies[0].Elems {
		for pair := range slices.Chunk(library.Elems, 2) {
			if len(pair) == 2 && pair[0].Str == "library_code" {
				libraries = append(libraries, pair[1].Str)
			}
		}
	}
	if len(libraries) != len(replies[0].Elems) {
		return nil, fmt.Errorf("%s: FUNCTION LIST: %w", c.name, client.ErrProtocol)
	}
	return libraries, nil
}
