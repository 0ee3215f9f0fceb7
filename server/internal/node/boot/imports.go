package boot

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/internal/importlease"
	"github.com/ringcache/ringcache/internal/keyfilter"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// followImports applies import-mode and the leases of imports to the keyspace. That takes latches, so it cannot be part
// of tune, which runs under the lock of the settings.
func followImports(ctl *control.Plane, keyspace *store.Keyspace) {
	ctl.Catalog().Subscribe(func(control.Snapshot) {
		var hold store.ImportHold
		leases := control.ImportLeases(ctl.Map())
		if len(leases) > 0 {
			hold = cmp.Or(store.ImportHold(leases.Watermark()), store.HoldEviction)
		}
		keyspace.SetImportScope(importScope(leases))
		keyspace.SetImportHold(hold)
		keyspace.SetImportMode(ctl.ImportMode())
	})
}

// maxMatchSteps limits the matching of one key against all leases to about 10 microseconds, because eviction tries
// hundreds of keys between two looks at the clock, under latches. A key that needs more is protected.
const maxMatchSteps = 1 << 12

// importScope returns the keys that the leases protect together.
func importScope(leases importlease.Table) store.ImportScope {
	var filters []keyfilter.Filter
	for _, l := range leases {
		filters = append(filters, keyfilter.Decode(l.Scope))
	}
	if len(filters) == 0 || slices.ContainsFunc(filters, keyfilter.Filter.All) {
		return nil
	}
	return func(db int, key []byte) bool {
		budget := maxMatchSteps
		selects := func(f keyfilter.Filter) bool { return f.MaySelect(db, key, &budget) }
		return slices.ContainsFunc(filters, selects) || bytes.HasPrefix(key, []byte(importlease.KeyPrefix))
	}
}
