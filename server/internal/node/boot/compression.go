package boot

import (
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// followCompression applies value-compression to the keyspace. Call it before the journal is loaded.
func followCompression(ctl *control.Plane, keyspace *store.Keyspace) {
	ctl.Catalog().Subscribe(func(control.Snapshot) {
		switch on, used := ctl.Compression(); {
		case on:
			keyspace.SetCompression(store.CompressAll)
		case used:
			keyspace.SetCompression(store.CompressCopies)
		default: // the flag of a joining node does not count
			keyspace.SetCompression(store.CompressNone)
		}
	})
}
