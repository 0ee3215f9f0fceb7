package backupstream

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// readUnderLoad reads a stream up to offset total, with one read in each interval, while clients write as fast as they
// may. It returns the longest time for which writes were held.
func readUnderLoad(m *Manager, source *fakeSource, interval time.Duration, total int64) (longest time.Duration, err error) {
	id, written := ID{"b", 1}, time.Now()
	_ = m.Open(id, Mode{})
	b := m.find("b").buffer
	for offset := int64(maxReadBytes); offset <= total && err == nil; offset += maxReadBytes {
		for range 4 {
			<-time.After(interval / 4)
			synctest.Wait()
			if longest = max(longest, time.Since(written)); !source.held.Load() {
				written = time.Now()
				source.saturate(b)
			}
		}
		_, _, err = m.Read(id, offset)
	}
	return longest, err
}

// The copy of a queue ends only if the snapshot outruns the writes. It must not stop them for that.
func TestSnapshotSharesTheStream(t *testing.T) {
	const total, interval = 96 << 20, 100 * time.Millisecond
	for step, maxWait := range map[int]time.Duration{16 << 10: 5 * interval, 8 << 20: 20 * interval} {
		t.Run(fmt.Sprint("steps of ", step), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, m *Manager, source *fakeSource) {
				source.step = step
				longest, err := readUnderLoad(m, source, interval, total)
				recorded := int(m.find("b").snapshot.Load()) * step
				if err != nil || longest > maxWait || recorded < total*55/100 {
					t.Errorf("the snapshot has %d%% of the stream, and writes have waited %v: %v", recorded/(total/100), longest, err)
				}
			})
		})
	}
}

func TestSlowReaderLosesItsStream(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, m *Manager, source *fakeSource) {
		longest, err := readUnderLoad(m, source, 800*time.Millisecond, minBufferBytes)
		if !errors.Is(err, errOverflow) || longest > 2*stallTimeout {
			t.Errorf("writes have waited %v: %v", longest, err)
		}
	})
}
