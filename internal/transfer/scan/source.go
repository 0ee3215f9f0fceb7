package scan

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

// Source is a [transfer.Source] for one server. It yields the function libraries, and then the keys of the selected
// databases. Filtered and orphaned keys have no payload.
type Source struct {
	*Conn
	// Warning wraps ErrFunctionsHidden if the libraries are left out, which the user must be told. Otherwise it is nil.
	Warning error

	shard  endpoint.Shard
	filter transfer.Filter
	total  int64
	done   atomic.Int64

	libraries []string
	cursors   []Cursor // of the unfinished databases
	rejected  []string // the keys of the current page that are filtered or orphaned
	values    Values   // its other keys
	entry     transfer.Entry
	fallback  fallback
}

// Open connects to a standalone server, or to one primary of a cluster. The caller must close the Source.
func Open(ctx context.Context, shard endpoint.Shard, f transfer.Filter) (*Source, error) {
	s := &Source{Conn: ToSource(shard.Endpoint), shard: shard, filter: f}
	if err := s.begin(ctx); err != nil {
		s.Close()
		return nil, err
	}
	s.keepOpen = true
	return s, nil
}

func (s *Source) begin(ctx context.Context) error {
	if err := s.checkLink(ctx); err != nil {
		return err
	}
	dbs, total, err := s.Databases(ctx, s.filter)
	if err != nil {
		return err
	}
	s.total = total
	for _, db := range dbs {
		s.cursors = append(s.cursors, Cursor{DB: db})
	}
	if s.libraries, err = s.Functions(ctx); errors.Is(err, ErrFunctionsHidden) {
		s.Warning = err
	} else if err != nil {
		return err
	}
	err = s.shard.Check(ctx, s.conn)
	s.Close() // the server may drop a connection that is idle until its turn
	return err
}

// checkLink refuses a disconnected replica, as PSYNC does. Such a replica answers SCAN with stale keys or none.
func (s *Source) checkLink(ctx context.Context) error {
	replies, err := s.pipeline(ctx, s.db, []string{"INFO", "replication"})
	if err == nil && strings.Contains(replies[0].Str, "master_link_status:down") {
		return fmt.Errorf("%s is a replica that is not in sync: use its primary, or promote it with REPLICAOF NO ONE", s.name)
	}
	return err
}

// Next implements [transfer.Source]. It must not be called after an error.
func (s *Source) Next(ctx context.Context, p *transfer.Permit) (*transfer.Entry, error) {
	for e := &s.entry; ; {
		*e = transfer.Entry{DB: s.values.DB, Idle: -1, Freq: -1}
		p.Release()
		switch {
		case len(s.libraries) > 0:
			e.Kind, e.Value, s.libraries = rdbfile.Function, []byte(s.libraries[0]), s.libraries[1:]
			return e, nil
		case len(s.rejected) > 0:
			e.Key, s.rejected = []byte(s.rejected[0]), s.rejected[1:]
			if s.done.Add(1); !s.shard.Serves(e.Key) {
				e.Kind = rdbfile.Orphaned
			}
			return e, nil
		case !s.values.Done():
			v, err := s.values.Next(ctx, s.Conn, p)
			if err != nil {
				return nil, err
			}
			if s.done.Add(1); v.Payload != nil { // otherwise it has expired or was deleted since the SCAN
				if exists, err := s.describe(ctx, v, p); err != nil {
					return nil, fmt.Errorf("key %.200q: %w", v.Key, err)
				} else if exists {
					return e, nil
				}
			}
		case len(s.cursors) > 0:
			if err := s.nextPage(ctx); err != nil {
				return nil, err
			}
		default:
			topology := endpoint.Topology{Cluster: s.shard.Slots != nil, Shards: []endpoint.Shard{s.shard}}
			if err := topology.Check(ctx); err != nil {
				return nil, err
			}
			return nil, io.EOF
		}
	}
}

func (s *Source) describe(ctx context.Context, v Value, p *transfer.Permit) (exists bool, err error) {
	e := &s.entry
	e.Key, e.ExpireAt, e.Untimed = []byte(v.Key), v.ExpireAt, v.Paged
	if err := e.SetDump(v.Payload); err != nil {
		return s.readByCommands(ctx, p, err)
	}
	return true, nil
}

func (s *Source) nextPage(ctx context.Context) error {
	cursor := &s.cursors[0]
	keys, err := cursor.Next(ctx, s.Conn)
	s.values = Values{DB: cursor.DB}
	for _, key := range keys {
		if s.filter.Key(cursor.DB, []byte(key)) && s.shard.Serves([]byte(key)) {
			s.values.Keys = append(s.values.Keys, key)
		} else {
			s.rejected = append(s.rejected, key)
		}
	}
	if cursor.Done() {
		*cursor, s.cursors = Cursor{}, s.cursors[1:]
		return s.checkLink(ctx)
	}
	return err
}

// Progress implements [transfer.Source], in keys.
func (s *Source) Progress() (done, total int64) {
	done = s.done.Load()
	return done, max(done, s.total)
}

// CountsKeys implements [transfer.KeyCounter].
func (*Source) CountsKeys() {}

// String returns the server's address.
func (s *Source) String() string { return s.shard.String() }
