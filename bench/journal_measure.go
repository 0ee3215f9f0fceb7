package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/load"
)

// journalRun measures one subject with one data set.
type journalRun struct {
	*journalOptions
	s       *subject
	data    dataset
	written uint64 // SETs so far
	figures []figure
}

func (r *journalRun) add(name string, value float64) {
	r.figures = append(r.figures, figure{name, value})
}

func (o *journalOptions) measureJournal(ctx context.Context, dir, name string, keys int) ([]figure, error) {
	of, cached := cutBuild(name)
	s, err := o.startSubject(ctx, dir, strings.TrimSuffix(of+"@everysec:"+cached, ":"), o.threads)
	if err != nil {
		return nil, err
	}
	defer s.stop()
	r := &journalRun{journalOptions: o, s: s, data: dataset{keys: uint64(keys), keyLen: benchKeyLen, valueLen: o.size, seed: 1}}
	for _, step := range []func(context.Context) error{
		func(ctx context.Context) error { return r.autoCompact(ctx, "0") },
		func(ctx context.Context) error { return s.fillAll(ctx, &r.data) },
		func(ctx context.Context) error { return r.disturb(ctx, "compaction", "aof_last_cow_size", r.compact) },
		func(ctx context.Context) error { return r.disturb(ctx, "backup", "rdb_last_cow_size", r.backUp) },
		r.compact,
		func(ctx context.Context) error { return r.restart(ctx, "compacted") },
		r.overwrite,
		func(ctx context.Context) error { return r.restart(ctx, "after overwrites") },
	} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return r.figures, nil
}

func (r *journalRun) autoCompact(ctx context.Context, percent string) error {
	_, err := query(ctx, r.s.port, "CONFIG", "SET", "auto-aof-rewrite-percentage", percent)
	return err
}

// background waits for what runs in the background, starts a command, and waits for that.
func (r *journalRun) background(ctx context.Context, command string) error {
	idle := func() (bool, error) {
		v, err := query(ctx, r.s.port, "INFO", "persistence")
		if strings.Contains(v.Str, "_status:err") {
			err = fmt.Errorf("%s has failed:\n%s", command, v.Str)
		}
		return !strings.Contains(v.Str, "_in_progress:1") && !strings.Contains(v.Str, "_scheduled:1"), err
	}
	if err := pollUntil(ctx, idle); err != nil {
		return err
	}
	if _, err := query(ctx, r.s.port, command); err != nil {
		return err
	}
	return pollUntil(ctx, idle)
}

func (r *journalRun) compact(ctx context.Context) error { return r.background(ctx, "BGREWRITEAOF") }

func (r *journalRun) backUp(ctx context.Context) error {
	if r.s.name == subjectRedis {
		return r.background(ctx, "BGSAVE")
	}
	if out, err := r.command(ctx, r.cachectl, "-a", addr(r.s.port), "backup", r.s.file(backupFile)).CombinedOutput(); err != nil {
		return fmt.Errorf("cachectl backup: %w\n%s", err, out)
	}
	return nil
}

// backupFile is also the default of Redis.
const backupFile = "dump.rdb"

// batchPipelines is how many pipelines each client sends before the load checks whether to go on.
const batchPipelines = 100

// writeWhile overwrites random keys until more, which is called between batches, returns false.
func (r *journalRun) writeWhile(ctx context.Context, more func() bool) (all *load.Window, perSecond float64, err error) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // as in driveClosed
	batch, began := uint64(r.conns*r.depth*batchPipelines), time.Now()
	for all == nil || more() {
		t := r.s.requests(&r.data, r.conns, 100, func(i, _ uint64) uint64 { return mix(r.written+i) % r.data.keys })
		w, _, err := load.Closed(ctx, t, r.depth, batch)
		switch r.written += batch; {
		case err != nil:
			return nil, 0, err
		case w.Errors > 0:
			return nil, 0, fmt.Errorf("%d requests failed: %s", w.Errors, w.FirstError)
		case all == nil:
			all = w
		default:
			all.Merge(w)
		}
	}
	return all, float64(all.Replies) / time.Since(began).Seconds(), nil
}

// disturb compares the load before and during an action. cowField is where Redis reports the memory of its fork.
func (r *journalRun) disturb(ctx context.Context, name, cowField string, action func(context.Context) error) error {
	began := time.Now()
	before, rateBefore, err := r.writeWhile(ctx, func() bool { return time.Since(began) < r.span })
	if err != nil {
		return err
	}
	resident, err := r.s.residentMemory()
	if err = errors.Join(err, r.s.resetPeaks()); err != nil {
		return err
	}
	began = time.Now()
	done := make(chan error, 1)
	go func() { done <- action(ctx) }()
	during, rate, err := r.writeWhile(ctx, func() bool { return len(done) == 0 })
	if err = errors.Join(err, <-done); err != nil {
		return err
	}
	r.add(name+": time, s", time.Since(began).Seconds())
	peaks, err := r.s.memory(residentPeak)
	if err != nil {
		return err
	}
	if r.s.name == subjectRedis {
		var copied int64
		copied, err = queryInfo(ctx, r.s.port, "persistence", cowField)
		peaks[0] += copied
	}
	r.add(name+": added memory, %", 100*float64(peaks[0]-resident)/float64(resident))
	r.add(name+": p99 before, ms", before.Milli(99))
	r.add(name+": p99, times before", during.Milli(99)/before.Milli(99))
	r.add(name+": throughput, times before", rate/rateBefore)
	return err
}

// overwrite watches the size on disk with automatic compaction. It must start from a compacted journal.
func (r *journalRun) overwrite(ctx context.Context) error {
	if err := r.autoCompact(ctx, "100"); err != nil {
		return err
	}
	used, err := r.s.usedMemory(ctx)
	if err != nil {
		return err
	}
	sizes, end := []int64{r.sizeOnDisk()}, r.written+uint64(r.overwrites)*r.data.keys
	_, _, err = r.writeWhile(ctx, func() bool {
		sizes = append(sizes, r.sizeOnDisk())
		return r.written < end
	})
	r.add("overwrites: peak size on disk, times compacted", float64(slices.Max(sizes))/float64(sizes[0]))
	r.add("overwrites: peak size on disk, times used_memory", float64(slices.Max(sizes))/float64(used))
	return err
}

// sizeOnDisk returns the size of ringcache's segments, or of Redis's append-only files, including unfinished ones.
func (r *journalRun) sizeOnDisk() (bytes int64) {
	_ = filepath.WalkDir(r.s.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() == backupFile || !slices.Contains([]string{".segment", ".aof", ".rdb"}, filepath.Ext(path)) {
			return nil //nolint:nilerr // compaction deletes files at any time
		}
		if info, err := d.Info(); err == nil {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}

// restart measures the time from the start of a new process until it serves all keys. After a compaction, Redis's
// append-only file is an RDB file.
func (r *journalRun) restart(ctx context.Context, name string) error {
	args := r.s.procs[0].Args
	r.s.stopProcesses()
	r.add("restart, "+name+": size on disk, MB", mb(r.sizeOnDisk()))
	began := time.Now()
	if err := r.s.start(args[0], args[1:]...); err != nil {
		return err
	}
	if err := poll(ctx, r.s.port, func(ctx context.Context) error { return r.s.expectKeys(ctx, int64(r.data.keys)) }); err != nil {
		return err
	}
	r.add("restart, "+name+": time, s", time.Since(began).Seconds())
	peaks, err := r.s.memory(residentPeak)
	if err == nil {
		r.add("restart, "+name+": peak RSS, MB", mb(peaks[0]))
	}
	return err
}
