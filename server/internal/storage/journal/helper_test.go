package journal_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

const (
	manifest  = "MANIFEST"
	hangAfter = 10 * time.Second
	// recordBytes is the size of a test's records: a kind, a number, and padding.
	recordBytes = 50
)

// pause lets virtual time pass, and the writer finish what it can.
func pause(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func options(disk *faultfs.Disk) journal.Options {
	return journal.Options{
		FS: disk.Mount(), Node: "node", Incarnation: 1, MaxBuffered: 1 << 20, HangAfter: hangAfter, SegmentBytes: 400, OnChange: func() {},
	}
}

// counter is the data of a test: a number, whose increments and snapshots are journaled.
type counter struct {
	*journal.Journal
	t *testing.T
	n uint64
}

func open(t *testing.T, opt journal.Options, policy journal.Policy) *counter {
	t.Helper()
	j, err := journal.Open(opt)
	if err != nil {
		t.Fatal(err)
	}
	j.SetPolicy(policy)
	return &counter{Journal: j, t: t}
}

// started returns a counter whose journal is on, until the test ends.
func started(t *testing.T, disk *faultfs.Disk, policy journal.Policy) *counter {
	t.Helper()
	c := open(t, options(disk), policy)
	t.Cleanup(func() { disk.PowerCut(); c.close() })
	if err := c.snapshot(func() {}); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *counter) close() error { return c.Close(context.Background()) }

func (c *counter) record(kind byte) {
	p := c.Reserve(recordBytes)
	if p != nil {
		p = append(binary.BigEndian.AppendUint64(append(p, kind), c.n), make([]byte, recordBytes-9)...)
	}
	c.Commit(len(p))
}

func (c *counter) increment() {
	c.n++
	c.record('+')
	c.Flush()
}

// mayReply reports whether the reply to the last increment has nothing to wait for.
func (c *counter) mayReply() bool { return c.ReplyNeeded() <= c.ReplyReleased() }

// snapshot calls during before and after its record.
func (c *counter) snapshot(during func()) error {
	ctx := context.Background()
	err := c.BeginSnapshot(ctx)
	if err == nil {
		during()
		c.record('=')
		during()
		err = c.CommitSnapshot(ctx)
	}
	if err != nil {
		_ = c.AbandonSnapshot(ctx)
	}
	return err
}

// load replays the journal. It fails the test unless the records have no gap and, without damage, a snapshot.
func (c *counter) load() (torn int64, err error) {
	c.t.Helper()
	whole := false
	torn, err = c.Replay(func(p []byte, _ int64) error {
		for ; len(p) > 0; p = p[recordBytes:] {
			switch n := binary.BigEndian.Uint64(p[1:]); {
			case !whole:
				whole, c.n = p[0] == '=', n
			case p[0] == '+' && n == c.n+1, p[0] == '=' && n == c.n:
				c.n = n
			default:
				c.t.Errorf("%c%d follows %d", p[0], n, c.n)
			}
		}
		return nil
	})
	if err == nil && c.Stored() != nil && !whole {
		c.t.Error("the journal has no snapshot")
	}
	return torn, err
}

// stored returns the counter that a process would load after a power cut.
func stored(t *testing.T, disk *faultfs.Disk) (n uint64, torn int64, err error) {
	t.Helper()
	disk.PowerCut()
	c := open(t, options(disk), journal.Always)
	defer c.close()
	torn, err = c.load()
	return c.n, torn, err
}

func segmentName(number int) string { return fmt.Sprintf("%012d.segment", number) }
