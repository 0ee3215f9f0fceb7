package boot

import (
	"cmp"

	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// followImports applies import-mode and the leases of imports to the keyspace. That takes latches, so it cannot be part
// of tune, which runs under the lock of the settings.
func followImports(ctl *control.Plane, keyspace *store.Keyspace) {
	ctl.Catalog().Subscribe(func(control.Snapshot) {
		var hold store.ImportHold
		if leases := control.ImportLeases(ctl.Map()); len(leases) > 0 {
			hold = cmp.Or(store.ImportHold(leases.Watermark()), store.HoldEviction)
		}
		keyspace.SetImportHold(hold)
		keyspace.SetImportMode(ctl.ImportMode())
	})
}
