package persistence

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

const megabyte = 1 << 20

// model is a node with a compacted journal of 100 MB of keys.
type model struct {
	b budget
	u usage
}

func newModel(disk int64) *model {
	const data = 100 * megabyte
	m := &model{b: budget{timeout: time.Second, sizes: sizes{keys: data, base: data, memory: data}}}
	m.u = usage{Config: Config{RewritePercent: 100, RewriteMinSize: 64 * megabyte}, memory: data, primary: true}
	m.u.State, m.u.Bytes, m.u.Free, m.u.Reserve = journal.OK, data, disk-data, 4*megabyte
	return m
}

func (m *model) add(n int64) {
	m.u.Appended, m.u.Bytes, m.u.Free = m.u.Appended+uint64(n), m.u.Bytes+n, m.u.Free-n
}

// after lets time pass, and returns the pressure and the bytes that writes may append.
func (m *model) after(d time.Duration) (p journal.Pressure, grant int64) {
	m.u.now += d
	p, quota := m.b.decide(&m.u)
	if quota <= m.u.Appended {
		p, quota = p|journal.HoldWrites, m.u.Appended
	}
	m.u.Pressure = p
	return p, int64(min(quota-m.u.Appended, unlimited))
}

// Writers that take every byte that they get stay within the limit and the disk, and never wait for long.
func TestGreedyWriters(t *testing.T) {
	for disk, most := range map[int64]int64{1000 * megabyte: 300 * megabyte, 250 * megabyte: 232 * megabyte} {
		m := newModel(disk)
		write := func() bool {
			_, grant := m.after(time.Millisecond)
			if m.add(grant); m.u.Bytes > most || m.b.full {
				t.Fatalf("a disk of %d has a journal of %d; full: %v", disk, m.u.Bytes, m.b.full)
			}
			return grant > 0
		}
		for range 5 {
			for !m.b.compactionDue(&m.u) {
				write()
			}
			old, wroteAt := m.u.Bytes, int64(0)
			for m.b.beginRun(&m.u, 0); m.b.run.written < m.u.memory; m.b.run.written += paceBytes {
				if write() {
					wroteAt = m.b.run.written
				}
				if m.add(paceBytes); m.b.run.written-wroteAt > m.u.memory/4 {
					t.Fatalf("on a disk of %d, writes wait for a quarter of a compaction", disk)
				}
			}
			m.u.Bytes, m.u.Free = m.u.Bytes-old, m.u.Free+old
			m.b.run, m.b.sizes.base = nil, m.u.Bytes
		}
	}
}

func TestStalledCompactionReleasesWrites(t *testing.T) {
	m := newModel(1000 * megabyte)
	m.b.beginRun(&m.u, 0)
	m.add(100 * megabyte)
	for _, stalled := range []bool{false, true} {
		m.b.run.stalled = stalled
		if _, grant := m.after(time.Second); (grant > 0) != stalled {
			t.Errorf("stalled is %v, and writes get %d bytes", stalled, grant)
		}
	}
}

func TestStagesOfFullDisk(t *testing.T) {
	const onlyFlush = journal.RefuseGrowth | journal.RefuseUpdates | journal.RefuseKeys
	m := newModel(0)
	m.u.primary, m.b.sizes.compression = false, 1 // the keys do not compress
	for _, step := range []struct {
		name                  string
		seconds, free, memory int64 // sizes in MB
		want                  journal.Pressure
		full, fits            bool
	}{
		{"short", 1, 119, 100, journal.HoldWrites, false, true},
		{"failing over", 1, 119, 100, journal.HoldWrites, true, true},
		{"refusing", 1, 119, 100, journal.RefuseGrowth, true, true},
		{"barely enough", 1, 122, 100, journal.RefuseGrowth, true, true},
		{"grown by a full sync", 1, 100, 101, journal.RefuseGrowth | journal.HoldSyncs, true, false},
		{"filled by updates", 1, 60, 100, journal.RefuseGrowth | journal.RefuseUpdates, true, false},
		{"filled by deletions", 1, 11, 90, onlyFlush, true, false},
		{"filled by streams", 1, 7, 90, onlyFlush | journal.IgnoreStreams, true, false},
		{"flushed", 1, 7, 0, onlyFlush | journal.IgnoreStreams, true, true},
		{"compacted", 1, 200, 0, 0, false, true},
		{"short again", 1, 119, 100, journal.HoldWrites, false, true},
		{"full again", 2, 119, 100, journal.RefuseGrowth, true, true},
		{"on probation", 1, 200, 0, journal.RefuseGrowth, true, true},
		{"after probation", minProbation, 200, 0, 0, false, true},
	} {
		m.u.Free, m.u.memory = step.free*megabyte, step.memory*megabyte
		p, _ := m.after(time.Duration(step.seconds) * time.Second)
		if fits := m.b.fits(&m.u, m.u.memory); p != step.want || m.b.full != step.full || fits != step.fits {
			t.Errorf("%s: pressure %b, full %v, fits %v", step.name, p, m.b.full, fits)
		}
		if step.memory == 100 && m.b.compactionDue(&m.u) {
			t.Errorf("%s: a journal without garbage is compacted", step.name)
		}
	}
}

// The disk has three times the data, of which the file system takes an eighth. The journal is about to be compacted.
func TestRecommendedDiskFitsCompaction(t *testing.T) {
	for data := int64(64 * megabyte); data < 1<<40; data *= 2 {
		disk, size := 3*data*7/8, data*145/100
		var b budget
		u := usage{Config: Config{RewritePercent: 100}, memory: data}
		u.Bytes, u.Free, u.Reserve = size, disk-size, journal.ReserveOf(disk)
		if !b.fits(&u, data) {
			t.Errorf("%d MB cannot be compacted", data/megabyte)
		}
	}
}

// The copy of a large key repeats all writes to it. It must still end within the limit.
func TestGreedyWritersOfLargeKey(t *testing.T) {
	for disk, most := range map[int64]int64{1000 * megabyte: 300 * megabyte, 280 * megabyte: 268 * megabyte} {
		m, p := newModel(disk), pacer{large: true}
		m.add(45 * megabyte)
		p.before = m.u.Counters
		m.b.beginRun(&m.u, 0)
		for copied := int64(0); copied < m.u.memory; {
			_, grant := m.after(time.Millisecond)
			writes := min(grant, megabyte)
			step := max(paceBytes, writes) // the copy keeps up with the writes
			m.add(step + 2*writes)
			copied, p.bytes = copied+step, p.bytes+step+writes
			m.b.run.written = p.progress(m.u.Appended)
			if p.checked = p.bytes; m.b.run.written != copied || m.u.Bytes > most {
				t.Fatalf("%d bytes count as %d; a disk of %d has a journal of %d", copied, m.b.run.written, disk, m.u.Bytes)
			}
		}
	}
}
