package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

// maxFunctionBytes is the target's limit for the source of all function libraries.
const maxFunctionBytes = 2 << 20

// Import copies snapshots. Set its fields, and call Run once.
type Import struct {
	Target     *Target // nil for a dry run, which counts what would be imported
	Filter     Filter
	Rate       int64  // bytes of names and serialized values per second; 0 for no limit
	MaxPayload int64  // see Settings; 0 means MaxValueBytes
	Level      int    // see Target.Level; 0 if the target has all types
	SpoolDir   string // holds a large value; "" for the system's temporary directory

	// KeepExpired also sends keys whose TTL has passed, because a later write of the source may extend it. The target
	// must keep overdue keys; see Target.Lease.
	KeepExpired bool
	// SkipUnsupported counts keys that cannot be imported, instead of failing with a KeyError.
	SkipUnsupported bool
	// Prepare, if set, runs before the first write, once every source has delivered data or has ended properly, or
	// one has delivered a large value.
	Prepare func(context.Context) error
	// Inspector, if set, checks what a dry run would import.
	Inspector Inspector

	counts    counter
	libraries libraries
}

// Counts returns the counts so far. It may be called during Run.
func (im *Import) Counts() Counts { return im.counts.snapshot() }

// Run reads the sources concurrently, and returns when the target has acknowledged everything, or after the first
// error. If a single source fails, all of its entries before the failure have been imported.
func (im *Import) Run(ctx context.Context, sources ...Source) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	reading, stopReading := context.WithCancelCause(ctx)
	defer stopReading(nil)

	readers := make([]reader, len(sources))
	for i, p := range NewPermits(len(sources)) {
		p.Buffer.Dir = im.SpoolDir
		readers[i] = reader{Source: sources[i], permit: p}
	}
	defer func() {
		for i := range readers {
			readers[i].permit.Release()
		}
	}()
	for i := range readers {
		if err := im.advance(reading, &readers[i]); err != nil {
			return err
		}
		if readers[i].permit.Held() { // the next source might wait for it
			break
		}
	}
	if im.Prepare != nil {
		if err := im.Prepare(ctx); err != nil {
			return err
		}
	}
	w := startWriter(ctx, im.Target, im.Rate, &im.counts, fail)
	var running sync.WaitGroup
	for i := range readers {
		running.Go(func() {
			q := &batcher{writer: w}
			if err := cmp.Or(im.copyFrom(reading, &readers[i], q), q.flush(ctx)); err != nil {
				stopReading(err)
			}
		})
	}
	running.Wait()
	w.close()
	return context.Cause(reading)
}

// reader is a position in a source.
type reader struct {
	Source
	permit *Permit
	entry  *Entry // to import next; nil at the start and at the end
	ended  bool
}

// copyFrom imports the rest of a source.
func (im *Import) copyFrom(ctx context.Context, r *reader, q *batcher) (err error) {
	for !r.ended && err == nil {
		switch e := r.entry; {
		case e == nil:
		case e.Kind == rdbfile.Function:
			err = im.loadLibrary(ctx, string(e.Value))
		case im.Target == nil:
			err = im.inspect(ctx, e)
		case im.inPieces(e):
			err = im.copyInPieces(ctx, r, q)
		default:
			err = q.add(ctx, e)
		}
		if err == nil {
			err = im.advance(ctx, r)
		}
	}
	return err
}

// advance moves r to the next key or function to import, or to its end.
func (im *Import) advance(ctx context.Context, r *reader) (err error) {
	for {
		switch r.entry, err = r.Next(ctx, r.permit); {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == io.EOF: //nolint:errorlint // a wrapped EOF is a broken connection
			r.ended = true
			r.permit.Release()
			return nil
		case err != nil:
			return fmt.Errorf("read %s: %w", r.Source, err)
		}
		if wanted, err := im.admit(r); wanted || err != nil {
			return err
		}
	}
}

// admit decides whether to import r's entry, and counts it if not.
func (im *Import) admit(r *reader) (bool, error) {
	e := r.entry
	switch {
	case e.Kind == rdbfile.Function:
		return true, nil
	case e.Kind == rdbfile.Aux: // describes the server that wrote the snapshot
		if string(e.Key) == "lua" {
			im.counts.update(func(c *Counts) { c.Skipped.Scripts++ })
		}
	case e.Kind == rdbfile.ModuleAux:
		im.counts.update(func(c *Counts) {
			if len(c.Modules) < maxListed && !slices.Contains(c.Modules, e.Type) {
				c.Modules = append(c.Modules, e.Type)
			}
		})
	case !im.Filter.Key(e.DB, e.Key):
		im.counts.update(func(c *Counts) { c.Skipped.Filtered++ })
	case e.Kind == rdbfile.Orphaned:
		im.counts.update(func(c *Counts) { c.Skipped.Orphaned++ })
	case e.Kind == rdbfile.Empty:
		im.counts.update(func(c *Counts) { c.Skipped.Empty++ })
	case e.ExpireAt != 0 && !im.KeepExpired && e.ExpireAt < time.Now().UnixMilli():
		im.counts.update(func(c *Counts) { c.Skipped.Expired++ })
	case e.SpoolErr != nil:
		return false, e.SpoolErr
	default:
		reason := im.obstacle(r)
		if reason == "" {
			return true, nil
		}
		problem := newProblem(e.DB, e.Key, e.Offset, reason)
		if !im.SkipUnsupported {
			return false, &KeyError{Problem: problem}
		}
		im.counts.update(func(c *Counts) {
			if c.Skipped.Unsupported++; len(c.Problems) < maxListed {
				c.Problems = append(c.Problems, problem)
			}
		})
	}
	return false, nil
}

// obstacle returns why the target cannot hold r's key, or "".
func (im *Import) obstacle(r *reader) string {
	e := r.entry
	CheckValueType(e, im.Level)
	switch {
	case e.Kind == rdbfile.Unsupported:
		return fmt.Sprintf("its type is %s; %s", e.Type, e.Reason)
	case e.DB >= Databases:
		return fmt.Sprintf("the target has only the databases 0 to %d", Databases-1)
	}
	return im.sizeObstacle(r)
}

func (im *Import) loadLibrary(ctx context.Context, code string) error {
	header, _, _ := strings.Cut(code, "\n") // has the library's name
	isNew, err := im.libraries.add(header, code)
	if isNew && im.Target != nil {
		err = im.Target.Write(ctx, 0, "FUNCTION", "LOAD", "REPLACE", code)
	} else if isNew && im.Inspector != nil {
		err = im.Inspector.Library(ctx, code)
	}
	if err != nil {
		return fmt.Errorf("cannot import the function library %.*q: %w", maxNameBytes, header, err)
	}
	if isNew {
		im.counts.update(func(c *Counts) { c.Functions++ })
	}
	return nil
}

// libraries deduplicates function libraries. Each shard of a Redis Cluster has its own, and the target has one set.
type libraries struct {
	mu    sync.Mutex
	code  map[string]string // by first line
	bytes int
}

func (l *libraries) add(header, code string) (isNew bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch known, ok := l.code[header]; {
	case ok && known != code:
		return false, errors.New("the source's shards have different versions of it")
	case ok:
		return false, nil
	case l.bytes+len(code) > maxFunctionBytes:
		return false, fmt.Errorf("all libraries together exceed %s", humanize.Bytes(maxFunctionBytes))
	case l.code == nil:
		l.code = map[string]string{}
	}
	l.code[header] = code
	l.bytes += len(code)
	return true, nil
}
