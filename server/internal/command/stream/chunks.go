package stream

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// BeginChunks emits a stream without nodes, and with only the released ones of many pending entries.
func (Type) BeginChunks(w *command.ChunkWriter, it store.Item) {
	s, group := asStream(it), encodeGroupHead
	if w.SkipPending(pendingInAllGroups(s)) {
		group = encodeGroup
	}
	code := formatOf(s, rdb.TypeStreamListpacks3)
	w.Create(encodeGroups(encodeEntries(w.Buffer[:0], code, s, nil), code, s, group))
}

// EndChunks emits the state that a cursor does not follow.
func (Type) EndChunks(w *command.ChunkWriter, it store.Item) {
	s := asStream(it)
	const code = rdb.TypeStreamListpacks3
	w.Extend(encodeGroups(encodeEntries(w.Buffer[:0], code, s, nil), code, s, encodeGroupHead))
	for _, g := range s.Groups() {
		emitXgroup(w, "SETID", g.Name, g.Last.Append(nil), entriesreadName, command.DecimalArg(g.Read))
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

func emitXgroup(w *command.ChunkWriter, subcommand, group string, args ...[]byte) {
	w.EmitSubcommand("XGROUP", subcommand, append([][]byte{[]byte(group)}, args...)...)
}

// Patch repeats an edit on the copy.
func (Type) Patch(w *command.ChunkWriter, o store.Object, e *store.EditOp) {
	s := o.(*store.Stream)
	switch e.Kind {
	case store.EditAddNodes:
		nodes := slices.DeleteFunc(nodeRange(int(e.Index), int(e.Index+e.Count)), func(i int) bool { return !s.CopiesNode(i) })
		appendEntries(w, encodeEntries(w.Buffer[:0], rdb.TypeStreamListpacks3, s, nodes))
	case store.EditRemove:
		w.Emit("XDEL", w.Items...)
	case store.EditDropNodes:
		if e.Name == "" {
			w.Emit("XTRIM", maxlenName, approxName, zero)
		} else {
			w.Emit("XTRIM", minidName, approxName, []byte(e.Name))
		}
	case store.EditAddGroup:
		emitXgroup(w, "CREATE", e.Group, zero)
	case store.EditDeleteGroup:
		emitXgroup(w, "DESTROY", e.Group)
	case store.EditAddConsumer:
		emitXgroup(w, "CREATECONSUMER", e.Group, []byte(e.Name))
	case store.EditDeleteConsumer:
		emitXgroup(w, "DELCONSUMER", e.Group, []byte(e.Name))
	case store.EditAck:
		w.Emit("XACK", append([][]byte{[]byte(e.Group)}, w.Items...)...)
	case store.EditExpireIIDs:
		w.Emit("XCFGSET", iidExpireName, []byte(e.Group), command.DecimalArg(e.Time))
	case store.EditCountDuplicate:
		w.Emit("XCFGSET", iidDuplicateName)
	case store.EditConfigureIdmp:
		w.Emit("XCFGSET", []byte("IDMP-DURATION"), command.DecimalArg(e.Time), []byte("IDMP-MAXSIZE"), command.DecimalArg(e.Count))
	default:
		referToEntries(w, e)
	}
}

// appendEntries appends a result of encodeEntries to the copy.
func appendEntries(w *command.ChunkWriter, entries []byte) {
	const groups = 0
	w.Extend(rdb.AppendLength(entries, groups))
}

// referToEntries emits an edit whose command needs the entries in w.Items to exist. If the copy lacks them, it gets
// placeholders for the duration of that command.
func referToEntries(w *command.ChunkWriter, e *store.EditOp) {
	if e.Absent {
		appendEntries(w, encodePlaceholders(w.Buffer[:0], w.Items))
	}
	switch group, name, count := []byte(e.Group), []byte(e.Name), command.DecimalArg(e.Count); e.Kind {
	case store.EditDeliver:
		options := [][]byte{timeName, command.DecimalArg(e.Time), retriesName, count, forceName, justidName}
		w.Emit("XCLAIM", slices.Concat([][]byte{group, name, zero}, w.Items, options)...)
	case store.EditNack:
		head := [][]byte{group, []byte("FAIL"), retriesName, count, forceName, []byte("IDS"), command.DecimalArg(int64(len(w.Items)))}
		w.Emit("XNACK", slices.Concat(head, w.Items)...)
	default:
		w.Emit("XIDMPRECORD", group, name, w.Items[0])
	}
	if e.Absent {
		w.Emit("XDEL", w.Items...)
	}
}

// encodePlaceholders is like encodeEntries, for a stream with one node for each ID. The copy takes over its last ID
// and counter. They are the highest, so that the copy stays a valid stream for a snapshot of the receiver.
func encodePlaceholders(dst []byte, texts [][]byte) []byte {
	ids, node := make([]store.StreamID, len(texts)), store.PlaceholderNode()
	for i, text := range texts {
		ids[i], _ = parseID(text, 0, true)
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

// Extend appends the nodes of a chunk to an existing stream.
func (s restored) Extend(c *command.Ctx, r store.Ref, it store.Item) {
	if !it.Exists() || it.Type() != store.TypeStream {
		c.Out.Error(resp.ErrWrongType)
		return
	}
	to := asStream(it)
	if !to.Extend(s.StreamData) {
		c.Out.Error(errAddSmaller)
		return
	}
	to.SyncUsage(r)
	c.Out.OK()
}
