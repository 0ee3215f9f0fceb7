package transfer

import (
	"fmt"
	"math"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
	"github.com/ringcache/ringcache/server/replay"
)

// Level returns the protocol level that the cluster uses, as of NewTarget. A node that reports none counts as level 1.
func (t *Target) Level() int {
	level := math.MaxInt
	if held := feature.OfRelease(t.status.PreserveDowngrade); held > 0 && t.status.DowngradeObstacle == "" {
		level = held
	}
	for i := range t.status.Nodes {
		level = min(level, max(t.status.Nodes[i].Level, 1))
	}
	return level
}

// CheckValueType validates a key of a built-in module type, for a cluster at that protocol level, or at any if it is 0.
// These types have limits that Redis lacks, so a sound source may have values that no node accepts. Such an entry
// becomes [rdbfile.Unsupported], and a valid one gets its exact Size. Other entries stay as they are.
func CheckValueType(e *Entry, level int) {
	if e.Kind != rdbfile.Key || !replay.IsValueType(e.Type) {
		return
	}
	switch size := max(e.Size, int64(e.Payload.Len())); {
	case level != 0 && level < replay.ValueTypeLevel(e.Type):
		e.Reason = "the target supports it only when all of its nodes are upgraded and preserve-downgrade is off"
	case size > MaxValueBytes:
		e.Reason = fmt.Sprintf("its %s exceed the limit of RESTORE, %s", humanize.Bytes(size), humanize.Bytes(MaxValueBytes))
	default:
		stored, err := replay.ModuleValueSize(flatPayload(e))
		if err == nil {
			e.Size = int64(stored)
			return
		}
		e.Reason = err.Error()
	}
	e.Kind = rdbfile.Unsupported
}
