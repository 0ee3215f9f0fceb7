package command

import (
	"encoding/binary"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rdbmodule"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// setRestoreLevels sets Row.Needs of the commands that take a payload, which depends on the table's value types.
func (t *Table) setRestoreLevels() {
	t.LookupName("restore").Needs = t.restoreLevel
	t.LookupName("restore-asking").Needs = func(args [][]byte) int { return max(feature.Redis8, t.restoreLevel(args)) }
}

func (t *Table) restoreLevel(args [][]byte) int {
	if vt := t.payloadType(args[3]); vt != nil {
		return vt.Level
	}
	if isRedis8Payload(args[3]) {
		return feature.Redis8
	}
	return 0
}

// payloadType returns the value type of a payload, or nil if it has none.
func (t *Table) payloadType(payload []byte) *registeredType {
	r, err := rdb.Open(payload, MaxString)
	if err != nil {
		return nil
	}
	if code, err := r.Type(); err != nil || code != rdb.TypeModule {
		return nil
	}
	return t.typeWithID(rdbmodule.NewReader(&r).ID)
}

// isRedis8Payload reports whether only nodes of the level feature.Redis8 can decode a payload. The effect of RESTORE
// carries the client's payload, at best converted for that level, so an older replica would refuse what its primary has
// accepted. It runs only during a rolling upgrade, and takes linear time.
func isRedis8Payload(payload []byte) bool {
	const (
		footerBytes   = 10
		oldMaxVersion = 12
		packedNode    = 2 // the kind of a list node that is a listpack
	)
	end := len(payload) - footerBytes
	if end < 1 {
		return false
	}
	if version := binary.LittleEndian.Uint16(payload[end:]); version > oldMaxVersion && version != rdb.ValkeyVersion {
		return true
	}
	// Errors are left for the handler to report: a payload that has one causes no effect.
	r := rdb.NewReader(payload[1:end], MaxString)
	switch rdb.Type(payload[0]) {
	case rdb.TypeValkeyHash, rdb.TypeHashListpackExPreGA, rdb.TypeStreamListpacks4, rdb.TypeStreamListpacks5:
		return true
	case rdb.TypeHashListpack, rdb.TypeZsetListpack, rdb.TypeSetListpack:
		listpack, err := r.String(nil)
		return err == nil && store.HasShortBacklen(listpack)
	case rdb.TypeHashListpackEx:
		return hasShortBacklen(&r, 1, func() (bool, error) { _, err := r.Millis(); return true, err })
	case rdb.TypeListQuicklist2:
		nodes, _ := r.Count(1)
		return hasShortBacklen(&r, nodes, func() (bool, error) { kind, err := r.Length(); return kind == packedNode, err })
	case rdb.TypeStreamListpacks, rdb.TypeStreamListpacks2, rdb.TypeStreamListpacks3:
		nodes, _ := r.Count(1)
		return hasShortBacklen(&r, nodes, func() (bool, error) { _, err := r.String(nil); return true, err })
	default:
		return false
	}
}

// hasShortBacklen applies [store.HasShortBacklen] to the listpacks among n strings. header reads what precedes each.
func hasShortBacklen(r *rdb.Reader, n int, header func() (isListpack bool, err error)) bool {
	const usualBytes = 8 << 10 // of a list node
	buf := make([]byte, 0, usualBytes)
	for range n {
		isListpack, err := header()
		if err != nil {
			return false
		}
		s, err := r.String(buf)
		if err != nil {
			return false
		}
		if isListpack && store.HasShortBacklen(s) {
			return true
		}
	}
	return false
}
