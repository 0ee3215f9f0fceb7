package follow

import (
	"context"
	"math"
	"strconv"
	"sync/atomic"
	"time"
)

// The target keeps overdue keys, because a write that extends a TTL may still be on its way. Once the target has all
// that the source wrote before some time, no such write can follow for a key that had expired by then. That time is the
// watermark, below which the target frees overdue keys, above all those of its other clients.

const (
	watermarkMargin = 5 * time.Second  // allows for corrections of the source's clock
	watermarkStep   = 10 * time.Second // each step changes the target's cluster map
)

// position says that a source had written nothing beyond offset at watermark, in unix ms.
type position struct{ offset, watermark int64 }

// watermark tracks that time for one shard.
type watermark struct {
	latest  atomic.Pointer[position]
	awaited *position // stays until it is applied, which a lagging target would never do with latest
	reached atomic.Int64
}

// observe records a source's INFO. The clock of a replica says nothing about its stream, which may lag by any time.
func (w *watermark) observe(info map[string]string, offset int64, now time.Time) {
	micros, err := strconv.ParseInt(info["server_time_usec"], 10, 64)
	if err == nil && info["role"] == "master" {
		at := time.UnixMicro(min(micros, now.UnixMicro())).Add(-watermarkMargin).Truncate(watermarkStep)
		w.latest.Store(&position{offset, at.UnixMilli()})
	}
}

// next returns a watermark that is safe once the target has the stream up to applied, or 0.
func (w *watermark) next(applied int64) (at int64) {
	if w.awaited == nil {
		w.awaited = w.latest.Load()
	}
	if w.awaited != nil && w.awaited.offset <= applied {
		at, w.awaited = w.awaited.watermark, nil
	}
	return at
}

// advance raises the watermark if it can. It first moves the checkpoint's expiry, or the target would free that too.
func (w *watermark) advance(ctx context.Context, a *applier, applied int64) error {
	at := w.next(applied)
	if at <= a.watermark {
		return nil
	}
	a.watermark = at
	if err := a.commit(ctx, nil); err != nil {
		return err
	}
	w.reached.Store(at)
	return nil
}

// Watermark returns the earliest expiry, in unix ms, that the source may still extend. It may be called at any time.
func (s *Session) Watermark() int64 {
	lowest := int64(math.MaxInt64)
	for _, sh := range s.shards {
		lowest = min(lowest, sh.watermark.reached.Load())
	}
	return lowest
}
