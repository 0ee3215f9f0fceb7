package command

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

var extendName = []byte("EXTEND")

// createStream emits a stream without nodes, and with only the released ones of many pending entries.
func (ce *ChunkEncoder) createStream(s *store.Stream) {
	pending, group := 0, encodeGroupHead
	for _, g := range s.Groups() {
		pending += g.Pending()
	}
	if pending <= ce.opt.MaxPending {
		group = encodeGroup
		ce.cursor.SkipPending()
	}
	code := streamFormat(s, rdb.TypeStreamListpacks3)
	ce.restore(encodeGroups(encodeEntries(ce.payload[:0], code, s, nil), code, s, group), replaceName)
}

// finishStream emits the state that a cursor does not follow.
func (ce *ChunkEncoder) finishStream(s *store.Stream) {
	const code = rdb.TypeStreamListpacks3
	ce.restore(encodeGroups(encodeEntries(ce.payload[:0], code, s, nil), code, s, encodeGroupHead), extendName)
	for _, g := range s.Groups() {
		ce.xgroup("SETID", g.Name, g.Last.Append(nil), entriesreadName, decimalArg(g.Read))
	}
}

// encodeGroupHead is like encodeGroup, but omits the pending entries that have a consumer, or that code cannot hold.
func encodeGroupHead(dst []byte, code rdb.Type, g *store.StreamGroup) []byte {
	var nacked []store.StreamID
	if code >= rdb.TypeStreamListpacks5 {
		nacked = g.NackedIDs()
	}
	dst = rdb.AppendLength(appendIDLengths(rdb.AppendString(dst, []byte(g.Name)), g.Last), uint64(g.Read))
	dst = rdb.AppendLength(dst, uint64(len(nacked)))
	for _, id := range slices.SortedFunc(slices.Values(nacked), store.StreamID.Compare) {
		p, _ := g.PendingOf(id)
		dst = rdb.AppendLength(rdb.AppendInt64(appendRawID(dst, id), p.Time), uint64(p.Count))
	}
	dst = rdb.AppendLength(dst, uint64(len(g.Consumers())))
	for _, c := range g.Consumers() {
		dst = rdb.AppendInt64(rdb.AppendInt64(rdb.AppendString(dst, []byte(c.Name)), c.Seen), c.Active)
		dst = rdb.AppendLength(dst, 0) // pending entries
	}
	if code >= rdb.TypeStreamListpacks5 {
		dst = rdb.AppendLength(dst, uint64(len(nacked)))
		for _, id := range nacked {
			dst = appendRawID(dst, id)
		}
	}
	return dst
}

func (ce *ChunkEncoder) xgroup(subcommand, group string, args ...[]byte) {
	ce.opt.Emit(append([][]byte{xgroupName, []byte(subcommand), ce.opt.Staging, []byte(group)}, args...))
}

func (ce *ChunkEncoder) editStream(s *store.Stream, e *store.EditOp) {
	switch e.Kind {
	case store.EditAddNodes:
		nodes := slices.DeleteFunc(nodeRange(int(e.Index), int(e.Index+e.Count)), func(i int) bool { return !s.CopiesNode(i) })
		ce.extend(encodeEntries(ce.payload[:0], rdb.TypeStreamListpacks3, s, nodes))
	case store.EditRemove:
		ce.emit("XDEL", ce.items...)
	case store.EditDropNodes:
		if e.Name == "" {
			ce.emit("XTRIM", maxlenName, approxName, zero)
		} else {
			ce.emit("XTRIM", minidName, approxName, []byte(e.Name))
		}
	case store.EditAddGroup:
		ce.xgroup("CREATE", e.Group, zero)
	case store.EditDeleteGroup:
		ce.xgroup("DESTROY", e.Group)
	case store.EditAddConsumer:
		ce.xgroup("CREATECONSUMER", e.Group, []byte(e.Name))
	case store.EditDeleteConsumer:
		ce.xgroup("DELCONSUMER", e.Group, []byte(e.Name))
	case store.EditAck:
		ce.emit("XACK", append([][]byte{[]byte(e.Group)}, ce.items...)...)
	case store.EditExpireIIDs:
		ce.emit("XCFGSET", iidExpireName, []byte(e.Group), decimalArg(e.Time))
	case store.EditCountDuplicate:
		ce.emit("XCFGSET", iidDuplicateName)
	case store.EditConfigureIdmp:
		ce.emit("XCFGSET", []byte("IDMP-DURATION"), decimalArg(e.Time), []byte("IDMP-MAXSIZE"), decimalArg(e.Count))
	default:
		ce.referToEntries(e)
	}
}

// extend appends a result of encodeEntries to the copy.
func (ce *ChunkEncoder) extend(entries []byte) {
	const groups = 0
	ce.restore(rdb.AppendLength(entries, groups), extendName)
}

// referToEntries emits an edit whose command needs the entries in ce.items to exist. If the copy lacks them, it gets
// placeholders for the duration of that command.
func (ce *ChunkEncoder) referToEntries(e *store.EditOp) {
	if e.Absent {
		ce.extend(encodePlaceholders(ce.payload[:0], ce.items))
	}
	switch group, name, count := []byte(e.Group), []byte(e.Name), decimalArg(e.Count); e.Kind {
	case store.EditDeliver:
		options := [][]byte{timeName, decimalArg(e.Time), retriesName, count, forceName, justidName}
		ce.emit("XCLAIM", slices.Concat([][]byte{group, name, zero}, ce.items, options)...)
	case store.EditNack:
		head := [][]byte{group, []byte("FAIL"), retriesName, count, forceName, []byte("IDS"), decimalArg(int64(len(ce.items)))}
		ce.emit("XNACK", slices.Concat(head, ce.items)...)
	default:
		ce.emit("XIDMPRECORD", group, name, ce.items[0])
	}
	if e.Absent {
		ce.emit("XDEL", ce.items...)
	}
}

// encodePlaceholders is like encodeEntries, for a stream with one node for each ID. The copy takes over its last ID
// and counter. They are the highest, so that the copy stays a valid stream for a snapshot of the receiver.
func encodePlaceholders(dst []byte, texts [][]byte) []byte {
	ids, node := make([]store.StreamID, len(texts)), store.PlaceholderNode()
	for i, text := range texts {
		ids[i], _ = parseStreamID(text, 0, true)
	}
	slices.SortFunc(ids, store.StreamID.Compare)
	ids = slices.Compact(ids)
	n := uint64(len(ids))
	dst = rdb.AppendLength(rdb.AppendType(dst, rdb.TypeStreamListpacks3), n)
	for _, id := range ids {
		dst = rdb.AppendString(appendRawID(rdb.AppendLength(dst, streamIDBytes), id), node)
	}
	dst = appendIDLengths(appendIDLengths(rdb.AppendLength(dst, n), store.MaxStreamID), ids[0])
	return rdb.AppendLength(appendIDLengths(dst, store.StreamID{}), math.MaxInt64)
}

// extendStream appends the nodes of a chunk to an existing stream.
func extendStream(c *Ctx, r store.Ref, it store.Item, val restored) {
	more, isStream := val.(restoredStream)
	if !isStream || !it.Exists() || it.Type() != store.TypeStream {
		c.Out.Error(resp.ErrWrongType)
		return
	}
	s := asStream(it)
	if !s.Extend(more.StreamData) {
		c.Out.Error(errAddSmaller)
		return
	}
	s.SyncUsage(r)
	c.Out.OK()
}
