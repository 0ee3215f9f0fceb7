package driver

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// wallClock implements txn.Clock.
type wallClock struct{ *store.Keyspace }

func (wallClock) Now() int64 { return time.Now().UnixMilli() }
