package backupstream

import (
	"context"
	"time"
)

const (
	// paceBytes is how much a snapshot records between two checks of its pace.
	paceBytes = 128 << 10
	// maxRest limits a rest, since the time of a step may include a wait for a transaction.
	maxRest = 5 * time.Millisecond
	// maxUnreadBytes is how far a snapshot gets ahead of its reader, unless clients' writes are further ahead.
	maxUnreadBytes = 4 * maxReadBytes
)

// pacer makes a snapshot rest twice as long as it works, since sending its records takes CPU time too, and makes it
// wait for its reader. Neither applies while clients' writes have more than half of the stream, so they cannot starve
// the snapshot.
type pacer struct {
	*stream
	ctx context.Context

	checked  progress   // at the last check
	unread   []progress // the checks that the reader has not passed
	recorded int64      // bytes of the snapshot
	read     int64      // those that the reader has acknowledged
	since    time.Time  // the last check
}

// progress is the size of the snapshot at an offset of the stream.
type progress struct{ offset, recorded int64 }

func (p *pacer) pace(slot uint16, bytes int) error {
	p.snapshot.Store(int32(slot))
	p.recorded += int64(bytes)
	end, _, err := p.buffer.state()
	own := p.recorded - p.checked.recorded
	if err != nil || own < paceBytes {
		return err
	}
	if writes := end - p.checked.offset - own; writes < own {
		err = p.rest(p.ctx, min(2*time.Since(p.since), maxRest))
	}
	p.checked = progress{end, p.recorded}
	p.unread = append(p.unread, p.checked)
	for err == nil && p.isAhead() {
		err = p.rest(p.ctx, maxRest)
	}
	p.since = time.Now()
	return err
}

// isAhead reports whether the snapshot must wait for the reader.
func (p *pacer) isAhead() bool {
	end, unread, _ := p.buffer.state()
	for len(p.unread) > 0 && p.unread[0].offset <= end-unread {
		p.read, p.unread = p.unread[0].recorded, p.unread[1:]
	}
	own := p.recorded - p.read
	return own > max(maxUnreadBytes, unread-own) || p.buffer.nearlyFull()
}
