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

// pacer makes a snapshot rest twice as long as it works, since sending its records takes CPU time too, unless clients
// write more than it does. While the reader lags, the snapshot records two bytes for every three that are read. With a
// smaller share it might never reach the end of a growing collection, and the remainder keeps writes flowing.
type pacer struct {
	*stream
	ctx context.Context

	since    time.Time // the last check
	end      int64     // of the stream, at the last check
	recorded int64     // bytes of the snapshot since the last check
	credit   int64     // bytes that the snapshot may record while the reader lags
	acked    int64     // offset up to which the reader has earned credit
}

func (p *pacer) pace(slot uint16, bytes int) error {
	p.snapshot.Store(int32(slot))
	p.recorded += int64(bytes)
	end, _, err := p.buffer.state()
	if err != nil || p.recorded < paceBytes {
		return err
	}
	if writes := end - p.end - p.recorded; writes < p.recorded {
		err = p.rest(p.ctx, min(2*time.Since(p.since), maxRest))
	}
	p.credit -= p.recorded
	for err == nil && p.isAhead() {
		err = p.rest(p.ctx, maxRest)
	}
	p.since, p.end, p.recorded = time.Now(), end, 0
	return err
}

// isAhead updates the credit, and reports whether the snapshot must wait for the reader.
func (p *pacer) isAhead() bool {
	end, unread, _ := p.buffer.state()
	acked := end - unread
	p.credit, p.acked = min(p.credit+(acked-p.acked)*2/3, maxUnreadBytes), acked
	if unread <= maxUnreadBytes {
		p.credit = 0
	}
	return p.credit < 0 || p.buffer.nearlyFull()
}
