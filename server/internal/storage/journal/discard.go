package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
)

// This file has all deletions. A journal deletes what its own snapshot or other nodes' copies have superseded, and
// everything at TurnOff. Files that may have the only copy of a write are set aside before any operation runs.
//
// Segments without a manifest are damage. An unfinished first snapshot and an unfinished deletion leave such segments
// too, so both write garbageMarker first. Beside a manifest, the marker means nothing.
const garbageMarker = "GARBAGE"

// Reason says why a journal is set aside.
type Reason string

// The reasons.
const (
	Damaged   Reason = "damaged"
	Foreign   Reason = "foreign"   // it belongs to another node ID, or to another cluster
	Bypassed  Reason = "bypassed"  // the cluster has gone on without it
	Displaced Reason = "displaced" // a single node has loaded a newer file of Redis instead
)

// Preserve has the stored journal set aside before it changes. Until that succeeds, all operations fail. Preserve must
// follow Replay, and precede the first operation. Damage that Open or Replay has found needs no such call.
func (j *Journal) Preserve(why Reason) { j.files.preserve = why }

// PreserveRunning has a journal that is in use set aside as Bypassed, with the records that were appended until now. It
// does not wait for the disk.
func (j *Journal) PreserveRunning() {
	defer j.wakeWriter()
	j.mu.Lock()
	defer j.mu.Unlock()
	j.files.bypassed.Store(true)
	if j.mu.recording { // otherwise the files do not change before the next operation
		j.mu.enqueue(operation{run: j.files.afterSetAside(j.files.nextSegment)})
	}
}

// Preserving reports whether PreserveRunning has yet to take effect.
func (j *Journal) Preserving() bool { return j.files.bypassed.Load() }

// DiscardFormer has the journal of Options.FormerNode deleted rather than set aside, if it is superseded. It must
// precede the first operation.
func (j *Journal) DiscardFormer(superseded func(incarnations []uint64) bool) {
	if len(j.files.former) > 0 && superseded(j.files.former) {
		j.files.preserve = ""
	}
}

// DiscardSuperseded has the next BeginSnapshot delete a failed journal first, to make space. Other nodes' copies must
// have superseded all its slots. What is due to be set aside still is.
func (j *Journal) DiscardSuperseded() { j.files.obsolete.Store(true) }

// afterSetAside returns an operation that calls run once nothing remains to be set aside.
func (f *files) afterSetAside(run func() error) func() error {
	return func() error {
		bypassed := f.bypassed.Load()
		if bypassed {
			f.preserve = cmp.Or(f.preserve, Bypassed)
		}
		if err := f.setAside(); err != nil {
			return fmt.Errorf("cannot set the previous journal aside: %w", err)
		}
		if bypassed {
			f.bypassed.Store(false)
		}
		return run()
	}
}

// setAside sets the stored journal aside, if that is due. The files also stay in place, so that a crash before the next
// snapshot finds them again.
func (f *files) setAside() error {
	if f.preserve == "" {
		return nil
	}
	names, err := f.dir.List()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(names, isSegment) {
		names = slices.DeleteFunc(names, func(name string) bool { return name != manifestName && !isSegment(name) })
		path, err := f.dir.SetAside(names, f.preserve)
		if err != nil {
			return err
		}
		if f.onSetAside != nil {
			f.onSetAside(path, f.preserve)
		}
	}
	f.preserve = ""
	return nil
}

// markGarbage durably writes garbageMarker.
func (f *files) markGarbage() error {
	file, err := f.dir.Create(garbageMarker)
	if err != nil {
		return err
	}
	return errors.Join(file.Close(), f.dir.Sync())
}

// unmarkGarbage may fail, or be undone by a crash: each later manifest repeats it.
func (f *files) unmarkGarbage() { _ = f.dir.Remove(garbageMarker) }

// remove deletes the journal.
func (f *files) remove() error {
	names, err := f.dir.List()
	switch {
	case err != nil:
	case slices.Contains(names, manifestName):
		err = errors.Join(f.dir.Rename(manifestName, garbageMarker), f.dir.Sync()) // works on a full disk
	case slices.Contains(names, garbageMarker):
		err = f.dir.Sync() // an earlier attempt may have failed to
	case slices.ContainsFunc(names, isSegment):
		err = f.markGarbage()
	}
	if err != nil {
		return err
	}
	f.setStored(nil)
	f.obsolete.Store(false)
	if err := f.detach(); err != nil || len(names) == 0 {
		return err
	}
	if err := f.dir.Sync(); err != nil { // no segment may outlast the marker
		return err
	}
	f.unmarkGarbage()
	return nil
}

// garbage returns the segment files that are not in use, and recounts the size of the others.
func (f *files) garbage() ([]string, error) {
	names, err := f.dir.List()
	used, total := map[uint64]bool{}, f.unsynced()
	for _, s := range slices.Concat(f.segments, f.stored) {
		if !used[s.Number] {
			used[s.Number], total = true, total+s.Bytes
		}
	}
	f.total.Store(total)
	return slices.DeleteFunc(names, func(name string) bool {
		number, ok := segmentNumber(name)
		return !ok || used[number]
	}), err
}

func (f *files) removeGarbage() error {
	names, err := f.garbage()
	return errors.Join(err, removeAll(f.dir, names))
}

func removeAll(dir FS, names []string) (err error) {
	for _, name := range names {
		if failure := dir.Remove(name); !errors.Is(failure, fs.ErrNotExist) {
			err = errors.Join(err, failure)
		}
	}
	return err
}
