// Package verify compares a source with the cluster that it was imported into, and writes to neither.
//
// It reads the source once, and compares the digest of each key with that of the target's. Then it lists the target,
// to find the keys that the source lacks. The result is meaningful only while no client writes to either side.
//
// Keys and hash fields may expire meanwhile. Both sides of a key are therefore judged as of one time, which follows
// both reads on the fastest clock. Whatever has expired by then counts as absent, whether or not a server has removed
// it. A key or field that outlives its counterpart is still a difference.
package verify

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/digest"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
	"github.com/ringcache/ringcache/internal/transfer/scan"
)

const (
	batchBytes    = 4 << 20     // of the names and digests that wait for the target's values
	pttlTolerance = time.Second // by which expiries may differ if the source lacks PEXPIRETIME
	maxLibraries  = 100_000     // far more than a target can hold
	noticedSkew   = time.Second // from which a difference between the clocks gets a note
)

// Options configure a comparison.
type Options struct {
	Filter     transfer.Filter // applies to the keys of both sides
	AllowExtra bool            // the target may have additional keys and libraries, as after a merge
	SpoolDir   string          // holds a large value; "" for the system's temporary directory
	Level      int             // as in transfer.Import
	// SkipUnsupported ignores keys of types that ringcache lacks. Otherwise they count as missing.
	SkipUnsupported bool
	// Progress, if not nil, is called after each batch with the number of keys compared, and with the sum of the
	// sources' own progress.
	Progress func(keys, done, total int64)
}

type verifier struct {
	Options
	report  Report
	sources []transfer.Source
	target  *scan.Conn
	permit  *transfer.Permit // holds the current value of either side

	live          bool            // the target may have followed the source's replication stream
	skipFunctions bool            // the source hides its libraries
	clocks        []time.Duration // how far each server is ahead of the local clock
	tolerance     time.Duration   // by which the expiries of a key may differ

	libraries map[library]bool // of the source
	join      *keyJoin
	batch     batch
}

// batch holds keys of one database that wait to be read from the target.
type batch struct {
	scan.Values
	source []state
	bytes  int
}

// Live compares a running server or cluster with the target. With an error, the report covers what was compared so far.
func Live(ctx context.Context, source endpoint.Topology, target *transfer.Target, o Options) (Report, error) {
	v := newVerifier(target, o)
	v.live = true
	for _, shard := range source.Shards {
		s, err := scan.Open(ctx, shard, o.Filter)
		if err != nil {
			return v.report, err
		}
		defer s.Close()
		if s.Warning != nil && !v.skipFunctions {
			v.skipFunctions = true
			v.note("Functions were not compared: %v.", s.Warning)
		}
		v.sources = append(v.sources, s)
	}
	err := v.run(ctx)
	return v.report, err
}

// Snapshot is Live for a file. It also compares the state of streams that Redis does not replicate.
func Snapshot(ctx context.Context, source transfer.Source, target *transfer.Target, o Options) (Report, error) {
	v := newVerifier(target, o)
	v.sources = []transfer.Source{source}
	err := v.run(ctx)
	return v.report, err
}

func newVerifier(target *transfer.Target, o Options) *verifier {
	return &verifier{
		Options: o, target: scan.ToTarget(target), libraries: map[library]bool{}, join: newKeyJoin(),
		report: Report{Counts: map[Kind]int64{}, Differences: []Difference{}},
	}
}

func (v *verifier) note(format string, args ...any) {
	v.report.Notes = append(v.report.Notes, fmt.Sprintf(format, args...))
}

func (v *verifier) run(ctx context.Context) error {
	defer v.target.Close()
	defer v.join.close()
	v.permit = transfer.NewPermits(1)[0]
	v.permit.Buffer.Dir = v.SpoolDir
	defer v.permit.Release()
	if err := v.readClock(ctx, v.target); err != nil {
		return err
	}
	for _, s := range v.sources {
		if err := v.readSource(ctx, s); err != nil {
			return err
		}
	}
	if !v.AllowExtra {
		if err := v.findExtra(ctx); err != nil {
			return err
		}
	}
	if !v.skipFunctions {
		libraries, err := v.target.Functions(ctx)
		if err != nil {
			return err
		}
		v.compareLibraries(libraries)
	}
	if v.tolerance > 0 {
		v.note("TTLs were compared to within %v, because the source lacks PEXPIRETIME.", v.tolerance)
	}
	if skew := slices.Max(v.clocks) - slices.Min(v.clocks); skew > noticedSkew {
		v.note("The servers' clocks differ by %v. Keys count as expired by the fastest one.", skew.Round(time.Second))
	}
	if n := v.report.Unreplicated; n > 0 {
		v.note("Streams that differ only in state that Redis does not fully replicate, such as delivery counts: %d.", n)
	}
	return nil
}

func (v *verifier) readClock(ctx context.Context, c *scan.Conn) error {
	ahead, err := c.Clock(ctx)
	v.clocks = append(v.clocks, ahead)
	return err
}

// now returns the time of the fastest server, in unix ms.
func (v *verifier) now() int64 { return time.Now().Add(slices.Max(v.clocks)).UnixMilli() }

func (v *verifier) readSource(ctx context.Context, s transfer.Source) error {
	server, isServer := s.(*scan.Source)
	if isServer {
		if err := v.readClock(ctx, server.Conn); err != nil {
			return err
		}
	}
	for ctx.Err() == nil {
		e, err := s.Next(ctx, v.permit)
		if err == io.EOF { //nolint:errorlint // a wrapped EOF is a broken connection
			if isServer && server.FallbackNote() != "" {
				v.note("%s Only what the commands show was compared.", server.FallbackNote())
			}
			return v.flush(ctx)
		} else if err != nil {
			return err
		}
		if isServer && !server.ExactExpiries() {
			v.tolerance = pttlTolerance
		}
		if err := v.addEntry(ctx, e); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

func (v *verifier) addEntry(ctx context.Context, e *transfer.Entry) (err error) {
	source := state{Digest: digest.Digest{Type: e.Type}, expireAt: e.ExpireAt}
	switch {
	case e.Kind == rdbfile.Function:
		if v.libraries[parseLibrary(string(e.Value))] = true; len(v.libraries) > maxLibraries {
			return errors.New("the source has too many function libraries")
		}
		return nil
	case !v.Filter.Key(e.DB, e.Key), v.SkipUnsupported && e.DB >= transfer.Databases:
		return nil
	case e.SpoolErr != nil:
		return e.SpoolErr
	}
	transfer.CheckValueType(e, v.Level)
	switch {
	case e.Kind == rdbfile.Key:
		if source.Digest, err = digest.Of(e.Payload.Take()); err != nil {
			return fmt.Errorf("key %.200q of the source: %w", e.Key, err)
		}
		source.Untimed = e.Untimed
	case e.Kind != rdbfile.Unsupported, v.SkipUnsupported:
		return nil
	}
	key := string(e.Key)
	v.report.Keys++
	if e.DB >= transfer.Databases {
		v.compare(e.DB, key, &source, &state{}, v.now())
		return nil
	}
	if !v.AllowExtra {
		if err := v.join.addSource(e.DB, key); err != nil {
			return err
		}
	}
	return v.enqueue(ctx, e.DB, key, source)
}

// enqueue schedules the comparison of a key.
func (v *verifier) enqueue(ctx context.Context, db int, key string, source state) error {
	b := &v.batch
	if db != b.DB || len(b.Keys) == scan.PageKeys || b.bytes > batchBytes {
		if err := v.flush(ctx); err != nil {
			return err
		}
	}
	b.DB, b.Keys, b.source = db, append(b.Keys, key), append(b.source, source)
	b.bytes += len(key) + source.Bytes()
	return nil
}

// flush reads the batch's keys from the target, and compares them.
func (v *verifier) flush(ctx context.Context) error {
	b := &v.batch
	for i := range b.source {
		v.permit.Release()
		value, err := b.Next(ctx, v.target, v.permit)
		if err != nil {
			return err
		}
		target := state{expireAt: value.ExpireAt}
		if value.Payload != nil {
			if target.Digest, err = digest.Of(value.Payload); err != nil {
				return fmt.Errorf("key %.200q of the target: %w", value.Key, err)
			}
		}
		target.Untimed = value.Paged
		v.compare(b.DB, value.Key, &b.source[i], &target, v.now())
	}
	clear(b.source)
	*b = batch{source: b.source[:0]}
	if v.Progress != nil {
		var done, total int64
		for _, s := range v.sources {
			d, t := s.Progress()
			done, total = done+d, total+t
		}
		v.Progress(v.report.Keys, done, total)
	}
	return nil
}

// findExtra compares the target's keys that the source has not yielded with an absent key.
func (v *verifier) findExtra(ctx context.Context) error {
	dbs, _, err := v.target.Databases(ctx, v.Filter)
	if err != nil {
		return err
	}
	for _, db := range dbs {
		for cursor := (scan.Cursor{DB: db}); !cursor.Done(); {
			keys, err := cursor.Next(ctx, v.target)
			for _, key := range keys {
				if err == nil && v.Filter.Key(db, []byte(key)) {
					err = v.join.addTarget(db, key)
				}
			}
			if err != nil {
				return err
			}
		}
	}
	if err := v.join.eachExtra(func(db int, key string) error { return v.enqueue(ctx, db, key, state{}) }); err != nil {
		return err
	}
	return v.flush(ctx)
}
