package persistence

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// compressedModel is a node whose 100 MB of keys take a quarter of that in its compacted journal.
func compressedModel(disk int64) *model {
	m := newModel(disk)
	m.u.Bytes, m.u.Free, m.u.Reserve = 25*megabyte, disk-25*megabyte, journal.ReserveOf(disk)
	m.b.compress, m.b.covered, m.b.sizes.base, m.b.sizes.compression = true, m.u.memory, m.u.Bytes, 0.25
	return m
}

// store appends n bytes of records, which take that share of it on the disk.
func (m *model) store(n int64, share float64) {
	m.add(int64(float64(n) * share))
	m.u.Appended += uint64(n - int64(float64(n)*share))
}

// compact runs a compaction to that share of the memory, during which writes take every byte that they get.
func (m *model) compact(t *testing.T, share, writeShare float64) {
	t.Helper()
	if !m.b.fits(&m.u, m.u.memory) {
		t.Fatalf("a journal of %d cannot be compacted with %d free", m.u.Bytes, m.u.Free)
	}
	old := m.u.Bytes
	for m.b.beginRun(&m.u, 0); m.b.run.written < m.u.memory; m.b.run.written += paceBytes {
		_, grant := m.after(time.Millisecond)
		m.store(max(0, grant-paceBytes), writeShare)
		if m.store(paceBytes, share); m.u.freeAbove(deleteReserves) < 0 {
			t.Fatalf("a compaction has left %d free", m.u.Free)
		}
	}
	m.u.Bytes, m.u.Free = m.u.Bytes-old, m.u.Free+old
	m.b.endRun(&m.u, m.u.memory, m.u.memory)
}

func TestOnlySmallDisksAreCompressed(t *testing.T) {
	m := newModel(0)
	for _, step := range []struct {
		disk int64 // in MB
		want bool
	}{{300 * 7 / 8, false}, {240, false}, {230, true}, {240, true}, {250, false}} {
		m.u.Free = step.disk*megabyte - m.u.Bytes
		if m.after(time.Millisecond); m.b.compress != step.want || m.b.compactionDue(&m.u) != step.want {
			t.Errorf("on a disk of %d MB, compression is %v", step.disk, m.b.compress)
		}
	}
}

func TestKeepPlainOnlyPreventsTheFirstCompression(t *testing.T) {
	for _, compressed := range []bool{false, true} {
		m := newModel(0)
		m.u.KeepPlain, m.u.Compressed, m.u.Free = true, compressed, 230*megabyte-m.u.Bytes
		if m.after(time.Millisecond); m.b.compress != compressed {
			t.Errorf("compression is %v, and was %v before the node started", m.b.compress, compressed)
		}
	}
}

// The disk has what SpaceNeeded asks for, less the RDB file.
func TestSpaceNeededLastsUnderOverwrites(t *testing.T) {
	data := DataSize{Keys: 10_000, PlainBytes: 100 * megabyte, FileBytes: 23 * megabyte}
	for _, writeShare := range []float64{0.05, 0.25, 1} {
		m := compressedModel(SpaceNeeded(data, 100*megabyte) - data.FileBytes)
		for range 10 {
			for !m.b.compactionDue(&m.u) {
				_, grant := m.after(time.Millisecond)
				if m.store(grant, writeShare); grant == 0 {
					t.Fatalf("writes of %v wait, but no compaction is due", writeShare)
				}
			}
			m.compact(t, 0.25, writeShare)
		}
	}
}

// Overwrites must stop while the snapshot of their random values still fits.
func TestCompressibleKeysTurnRandom(t *testing.T) {
	m := compressedModel(120 * megabyte)
	var random int64
	for range 100 {
		for grant := int64(1); grant > 0 && !m.b.compactionDue(&m.u); random += grant {
			_, grant = m.after(time.Millisecond)
			m.store(grant, 1)
		}
		m.compact(t, 0.25+0.75*float64(random)/float64(m.u.memory), 0)
	}
	if random < 20*megabyte {
		t.Errorf("writes have stopped after %d bytes", random)
	}
}

func TestSaveBorrowsSpaceOfCompaction(t *testing.T) {
	const file = 25 * megabyte
	m := compressedModel(80 * megabyte)
	var revoked error
	l := &loan{revoke: func(why error) { revoked = why }}
	m.store(20*megabyte, 0.25)
	if !m.b.request(&m.u, l, file, file) {
		t.Fatal("the garbage is not compacted first")
	}
	m.u.Bytes, m.u.Free = m.u.Bytes-5*megabyte, m.u.Free+5*megabyte
	m.b.lend(&m.u)
	m.u.Free -= file
	for grant := int64(1); grant > 0; m.store(grant, 0.25) {
		_, grant = m.after(time.Millisecond)
	}
	if m.u.Bytes < 30*megabyte || m.u.Free < m.b.keptFromOthers(&m.u, true) || !m.b.waitsForSave(&m.u) || revoked != nil {
		t.Fatalf("writes wait at a journal of %d with %d free; revoked: %v", m.u.Bytes, m.u.Free, revoked)
	}
	if m.after(m.b.timeout); !errors.Is(revoked, errRevoked) || m.b.full {
		t.Fatalf("after a node timeout, full is %v; revoked: %v", m.b.full, revoked)
	}
	if m.u.Free >= m.b.keptFromOthers(&m.u, false) {
		t.Error("the new file may stay beside the old one")
	}
	m.u.Free += file
	m.compact(t, 0.25, 0.25)
}
