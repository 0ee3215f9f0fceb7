package control

import (
	"context"
	"strconv"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// The data level is the protocol level that a node needs to hold the cluster's keys. It rises with the first key of a
// newer type, and with value-compression. An older node could neither become a replica nor load a journal, so from then
// on it cannot join, and its program refuses the members' directories.

// dataLevelRequest passes a level from RequireLevel to recordDataLevel.
type dataLevelRequest struct {
	level atomic.Int64
	wake  chan struct{} // capacity 1
}

func dataLevelIn(m *ring.Map) int {
	s, _ := m.Setting(controller.DataLevelSetting)
	return controller.ParseDataLevel(s.Value)
}

func compressionUsedIn(m *ring.Map) bool {
	_, found := m.Setting(controller.CompressionUsedSetting)
	return found
}

// RequireLevel raises the data level in the background. A node must call it at each lease renewal, with 0 if its own
// keys need no level, since that retries a failure, and marks the directory after another node has raised the level.
func (pl *Plane) RequireLevel(level int) {
	agreed, marked, compressed := dataLevelIn(pl.Map()), pl.dir.cluster.Load(), compressionUsedIn(pl.Map())
	if compressed {
		level = max(level, feature.ValueCompression)
	}
	dirLags := agreed > marked.DataLevel || compressed && !marked.CompressionUsed
	if level > agreed || dirLags {
		pl.dataLevel.level.Store(int64(max(level, agreed)))
		signal(pl.dataLevel.wake)
	}
}

func (pl *Plane) recordDataLevel(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-pl.dataLevel.wake:
		}
		level := int(pl.dataLevel.level.Load())
		err := pl.dir.raiseDataLevel(level, compressionUsedIn(pl.Map()))
		if err == nil && level > dataLevelIn(pl.Map()) {
			err = pl.SetSetting(ctx, controller.DataLevelSetting, strconv.Itoa(level))
		}
		if err != nil {
			pl.log.Debug("could not record the data level", "level", level, "err", err)
		}
	}
}

func (d *Dir) raiseDataLevel(level int, compressed bool) error {
	d.clusterMu.Lock()
	defer d.clusterMu.Unlock()
	cs := *d.cluster.Load()
	cs.DataLevel, cs.CompressionUsed = max(cs.DataLevel, level), cs.CompressionUsed || compressed
	if cs == *d.cluster.Load() {
		return nil
	}
	return d.setCluster(cs)
}
