// Package aof reads the append-only files of Redis and Valkey as a snapshot.
//
// The commands never reach the target. They run on a scratch keyspace in which nothing expires, and the import gets the
// keys that result. So filters, checks and verification work as for an RDB file, and a FLUSHALL in the files cannot
// delete the target's keys. Only the keys that commands name pass through that keyspace. The other keys of an RDB base
// go straight to the import.
package aof

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"iter"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/replay"
)

// Source is a [transfer.Source] that can be read repeatedly.
type Source struct {
	// TornTail describes the incomplete end of the last file, which is left out. It is nil if there is none.
	TornTail error

	name     string
	files    []*file
	renames  []Rename
	used     keySet // by commands
	scratch  *replay.Commands
	replayed bool // scratch has the final state
	total    int64
	done     atomic.Int64

	base     *transfer.Stream // nil unless the preamble is being read
	pull     func() (*transfer.Entry, error, bool)
	stopPull func() // nil, like pull, unless scratch is being read
}

// Open checks the format of the files that Find or ReadManifest has returned. name stands for them in messages.
// spoolDir takes the keys that do not fit into memory. renames are in the order of the config file. The caller
// must close the Source.
func Open(ctx context.Context, name string, paths []string, spoolDir string, renames ...Rename) (*Source, error) {
	s := &Source{name: name, renames: renames, scratch: replay.NewCommands(spoolDir)}
	if err := s.open(ctx, paths); err != nil {
		_ = s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Source) open(ctx context.Context, paths []string) error {
	for _, path := range paths { // all at once, because a running server deletes them after a rewrite
		f, size, err := openRegular(path)
		if err != nil {
			return err
		}
		s.files = append(s.files, &file{File: f, end: size, renames: s.renames})
		s.total += size
	}
	if err := s.files[0].measurePreamble(ctx); err != nil {
		return err
	}
	s.used = newKeySet(s.files[0].preamble)
	for i, f := range s.files {
		var err error
		f.end, err = f.eachCommand(ctx, func(_ *reader, args [][]byte) error {
			anyKey, err := s.scratch.Keys(args, s.used.add)
			s.used.all = s.used.all || anyKey
			return err
		})
		if errors.Is(err, errTorn) && i == len(s.files)-1 {
			s.TornTail = err
		} else if err != nil {
			return err
		}
	}
	return s.Rewind()
}

// Next implements transfer.Source.
func (s *Source) Next(ctx context.Context, p *transfer.Permit) (*transfer.Entry, error) {
	if s.base != nil {
		if e, err := s.nextOfBase(ctx, p); err != io.EOF { //nolint:errorlint // only the plain EOF is the proper end
			return e, err
		}
		s.base = nil
	}
	p.Release()
	if s.pull == nil {
		if err := s.replay(ctx); err != nil {
			return nil, err
		}
		s.done.Store(s.total)
		s.pull, s.stopPull = iter.Pull2(s.results)
	}
	e, err, more := s.pull()
	if !more {
		return nil, io.EOF
	}
	return e, err
}

// nextOfBase returns the next entry of the preamble that no command can affect. It puts the others into the scratch.
func (s *Source) nextOfBase(ctx context.Context, p *transfer.Permit) (*transfer.Entry, error) {
	for ctx.Err() == nil {
		e, err := s.base.Next(ctx, p)
		if err != nil {
			return nil, err
		}
		done, size := s.base.Progress()
		s.done.Store(min(done, size)) // done counts decompressed bytes
		isUsed := e.Kind == rdbfile.Key && e.DB < replay.Databases && s.used.has(e.Key)
		switch {
		case !isUsed && e.Kind != rdbfile.Function:
			return e, nil
		case s.replayed:
		case e.Kind == rdbfile.Function:
			err = s.scratch.AddLibrary(e.Value)
		case e.SpoolErr != nil:
			err = e.SpoolErr
		default:
			err = s.scratch.Restore(e.DB, e.Key, e.Payload.Take(), e.ExpireAt)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.base, &rdbfile.Error{Offset: e.Offset, Key: e.Key, Err: err})
		}
	}
	return nil, context.Cause(ctx)
}

// replay runs the commands, unless an earlier pass has done so.
func (s *Source) replay(ctx context.Context) error {
	if s.replayed {
		return nil
	}
	var before int64
	for _, f := range s.files {
		if _, err := f.eachCommand(ctx, func(r *reader, args [][]byte) error {
			s.done.Store(before + r.offset)
			return s.scratch.Run(r.db, args)
		}); err != nil {
			return err
		}
		before += f.end
	}
	s.replayed = true
	return nil
}

// results yields the functions and keys of the scratch.
func (s *Source) results(yield func(*transfer.Entry, error) bool) {
	for _, source := range s.scratch.Libraries() {
		if !yield(&transfer.Entry{Kind: rdbfile.Function, Value: source}, nil) {
			return
		}
	}
	stopped := errors.New("stopped")
	err := s.scratch.Dump(func(key replay.Key) error {
		e := &transfer.Entry{DB: key.DB, Key: key.Name, ExpireAt: key.ExpireAt, Idle: -1, Freq: -1}
		if key.Redis88 != nil { // a stream with its consumers' active times
			key.Value = key.Redis88
		}
		if err := e.SetDump(rdb.AppendFooter(key.Value, 0)); err != nil {
			return fmt.Errorf("key %.200q: %w", key.Name, err)
		}
		if !yield(e, nil) {
			return stopped
		}
		return nil
	})
	if err != nil && !errors.Is(err, stopped) {
		yield(nil, err)
	}
}

// Rewindable is always true.
func (s *Source) Rewindable() bool { return true }

// Rewind makes Next start from the beginning. It must not follow a first pass that is incomplete.
func (s *Source) Rewind() error {
	s.endResults()
	s.done.Store(0)
	if f := s.files[0]; f.preamble > 0 {
		in, _, err := f.contents(f.preamble)
		if err != nil {
			return err
		}
		s.base = transfer.NewStream(f.Name(), in, f.preamble)
	}
	return nil
}

func (s *Source) endResults() {
	if s.stopPull != nil {
		s.stopPull()
		s.pull, s.stopPull = nil, nil
	}
}

// Progress implements transfer.Source, in bytes of the files.
func (s *Source) Progress() (done, total int64) { return s.done.Load(), s.total }

// String implements transfer.Source.
func (s *Source) String() string { return s.name }

// Close frees the keys, and closes the files.
func (s *Source) Close() (err error) {
	s.endResults()
	s.scratch.Close()
	for _, f := range s.files {
		err = errors.Join(err, f.Close())
	}
	return err
}

// maxKeySetBytes limits a keySet, which suffices for tens of millions of keys.
const maxKeySetBytes = 16 << 20

// keySet is a Bloom filter of key names, with one hash function. A false positive only costs time.
type keySet struct {
	all  bool
	seed maphash.Seed
	bits []byte
}

// newKeySet returns a set that will be asked about the keys of a snapshot of that size.
func newKeySet(snapshotBytes int64) keySet {
	return keySet{seed: maphash.MakeSeed(), bits: make([]byte, min(snapshotBytes+1, maxKeySetBytes))}
}

func (s *keySet) position(key []byte) (index uint64, mask byte) {
	h := maphash.Bytes(s.seed, key)
	return h / 8 % uint64(len(s.bits)), 1 << (h % 8)
}

func (s *keySet) add(key []byte) {
	i, mask := s.position(key)
	s.bits[i] |= mask
}

func (s *keySet) has(key []byte) bool {
	i, mask := s.position(key)
	return s.all || s.bits[i]&mask != 0
}
