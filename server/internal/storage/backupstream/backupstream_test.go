package backupstream

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
)

func write(b *buffer, p []byte) {
	space := b.Reserve(len(p))
	b.Commit(copy(space[:min(cap(space), len(p))], p))
}

func TestBufferReturnsWhatWasWritten(t *testing.T) {
	rng, b := testenv.Rand(t), newBuffer(minBufferBytes, func(bool) {})
	var written, read []byte
	for i := 0; i < 300 || len(read) < len(written); i++ {
		if i < 300 && rng.IntN(3) > 0 {
			p := bytes.Repeat([]byte{byte(i)}, 1+rng.IntN(1<<rng.IntN(21)))
			write(b, p)
			written = append(written, p...)
			continue
		}
		pieces, size, err := b.read(int64(len(read)))
		if err != nil || size > maxReadBytes {
			t.Fatalf("%d bytes, %v", size, err)
		}
		if rng.IntN(4) > 0 { // otherwise the reply is lost
			read = append(read, bytes.Join(pieces, nil)...)
		}
	}
	if _, _, err := b.read(int64(len(read))); err != nil || !bytes.Equal(read, written) || b.mu.allocated > blockBytes {
		t.Errorf("read %d of %d bytes, with %d still allocated: %v", len(read), len(written), b.mu.allocated, err)
	}
}

func TestBufferIsBounded(t *testing.T) {
	b := newBuffer(2*blockBytes, func(bool) {})
	for _, size := range []int{blockBytes, 10 * blockBytes, blockBytes} {
		write(b, make([]byte, size))
	}
	if _, _, err := b.state(); err != nil {
		t.Fatal("one long record must not count:", err)
	}
	write(b, []byte("x"))
	write(b, []byte("y"))
	if _, _, err := b.read(0); !errors.Is(err, errOverflow) || b.mu.blocks != nil {
		t.Errorf("%v, with %d blocks", err, len(b.mu.blocks))
	}
}

// fakeSource has step bytes in each slot.
type fakeSource struct {
	step      int
	positions replication.Positions
	held      atomic.Bool
}

func (f *fakeSource) HoldWrites(hold bool) { f.held.Store(hold) }

const slotBytes = 1 << 10

func (f *fakeSource) Record(sink replication.Sink) *replication.Recorder {
	return f.positions.AddRecorder(sink)
}

// PrimarySlots returns the first 64 slots.
func (*fakeSource) PrimarySlots() *ring.SlotSet { return &ring.SlotSet{^uint64(0)} }

func (f *fakeSource) Snapshot(_ context.Context, to *replication.Recorder, slots *ring.SlotSet, pace func(uint16, int) error) error {
	keys := make([]byte, f.step)
	for slot := range slots.All() {
		to.SlotKeys(slot, keys)
		if err := pace(slot, f.step); err != nil {
			return err
		}
	}
	return nil
}

func inVirtualTime(t *testing.T, test func(*testing.T, *Manager, *fakeSource)) {
	synctest.Test(t, func(t *testing.T) {
		var running sync.WaitGroup
		ctx, cancel := context.WithCancel(t.Context())
		defer running.Wait()
		defer cancel()
		source := &fakeSource{step: slotBytes}
		test(t, New(Options{Source: source, MemoryUsed: func() int64 { return 0 }, Context: ctx, Go: running.Go}), source)
	})
}

func TestSnapshotWaitsForItsReader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *Manager, source *fakeSource) {
		id := ID{"b", 1}
		_ = m.Open(id, Mode{})
		<-time.After(IdleTimeout / 2)
		if _, unread, err := m.find("b").buffer.state(); err != nil || unread > maxUnreadBytes+2*paceBytes {
			t.Fatalf("%d bytes are unread: %v", unread, err)
		}
		if _, _, ok := m.Mark("b", ring.EverySlot()); ok {
			t.Fatal("a mark inside the snapshot")
		}
		for offset, copied := int64(0), 0; copied < ring.Slots; {
			pieces, n, err := m.Read(id, offset)
			if err != nil {
				t.Fatal(err)
			}
			offset, copied = offset+int64(len(bytes.Join(pieces, nil))), n
		}
		if number, offset, ok := m.Mark("b", ring.EverySlot()); !ok || number != 1 || offset < ring.Slots*slotBytes {
			t.Fatal(number, offset, ok)
		}
		source.positions.FailRecorders(replication.ErrTooLong)
		if _, _, ok := m.Mark("b", ring.EverySlot()); ok {
			t.Fatal("a mark after a lost change")
		}
	})
}

// saturate writes until writes are held, or the stream has failed.
func (f *fakeSource) saturate(b *buffer) {
	frames := make([]byte, 60<<10)
	for _, _, err := b.state(); err == nil && !f.held.Load(); _, _, err = b.state() {
		f.positions.RecordFrames(0, frames, nil)
	}
}

func TestSnapshotEndsUnderSaturatingWrites(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *Manager, source *fakeSource) {
		id := ID{"b", 1}
		_ = m.Open(id, Mode{})
		synctest.Wait()
		b := m.find("b").buffer
		for offset, copied := int64(0), 0; copied < ring.Slots; <-time.After(4 * maxRest) {
			source.saturate(b)
			pieces, n, err := m.Read(id, offset)
			if err != nil || offset > 4*ring.Slots*slotBytes {
				t.Fatalf("%d slots are copied after %d bytes: %v", n, offset, err)
			}
			for _, piece := range pieces {
				offset += int64(len(piece))
			}
			copied = n
		}
		source.saturate(b)
		if <-time.After(stallTimeout + 2*checkInterval); source.held.Load() {
			t.Fatal("writes wait for a reader that has stopped")
		}
	})
}

func TestYieldingStreamHoldsNoWrite(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *Manager, source *fakeSource) {
		id := ID{"b", 1}
		_ = m.Open(id, Mode{Yield: true})
		synctest.Wait()
		source.saturate(m.find("b").buffer) // ends at the first hold, or else with the stream
		if _, _, err := m.Read(id, 0); !errors.Is(err, errOverflow) {
			t.Errorf("the stream ends with %v", err)
		}
	})
}

func TestStreamsAreLimitedAndTimeOut(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *Manager, source *fakeSource) {
		for i := range MaxBackups + 1 {
			if err := m.Open(ID{strconv.Itoa(i), 1}, Mode{}); errors.Is(err, ErrTooMany) != (i == MaxBackups) {
				t.Fatal(i, err)
			}
		}
		if err := errors.Join(m.Open(ID{"0", 2}, Mode{}), m.Open(ID{"0", 1}, Mode{})); err != nil {
			t.Fatal(err)
		}
		m.Close(ID{"0", 1})
		if _, _, err := m.Read(ID{"0", 2}, 0); err != nil {
			t.Fatal("late requests for an earlier stream have ended the new one:", err)
		}
		<-time.After(IdleTimeout + time.Second)
		if _, _, err := m.Read(ID{"0", 2}, 0); !errors.Is(err, ErrNoStream) || source.positions.Recording() {
			t.Fatal("streams without a reader go on:", err)
		}
	})
}

func TestMarkNeedsSnapshotOfItsSlots(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *Manager, source *fakeSource) {
		_ = m.Open(ID{"b", 1}, Mode{PrimariesOnly: true})
		synctest.Wait()
		slots := source.PrimarySlots()
		slots.Remove(0)
		if _, offset, ok := m.Mark("b", slots); !ok || offset/slotBytes != 64 {
			t.Errorf("after losing a slot: offset %d, %v", offset, ok)
		}
		slots.Add(64)
		if _, _, ok := m.Mark("b", slots); ok {
			t.Error("a mark covers a slot that the snapshot has skipped")
		}
	})
}
