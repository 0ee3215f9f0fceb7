package stream

import (
	"bytes"
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	errTrimBoth     = "ERR syntax error, MAXLEN and MINID options at the same time are not compatible"
	errMaxlen       = "ERR The MAXLEN argument must be >= 0."
	errLimit        = "ERR The LIMIT argument must be >= 0."
	errLimitAlone   = "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
	errLimitExact   = "ERR syntax error, LIMIT cannot be used without the special ~ option"
	errTrimMissing  = "ERR syntax error, XTRIM must be called with a trimming strategy"
	errAddZero      = "ERR The ID specified in XADD must be greater than 0-0"
	errAddExhausted = "ERR The stream has exhausted the last possible ID, unable to add more items"
	errAddSmaller   = "ERR The ID specified in XADD is equal or smaller than the target stream top item"
	errAddTooLarge  = "ERR Elements are too large to be stored"
	errSetidDeleted = "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id"
	errSetidGone    = "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id"
	errSetidTop     = "ERR The ID specified in XSETID is smaller than the target stream top item"
	errSetidAdded   = "ERR The entries_added specified in XSETID is smaller than the target stream length"
	errAddedSign    = "ERR entries_added must be positive"
)

// addArgs are the options of XADD and XTRIM.
type addArgs struct {
	noMkstream bool
	trims      bool
	trim       store.Trim
	limited    bool // LIMIT was given
	idAt       int  // position of XADD's ID, or len(args)
	id         store.StreamID
	autoSeq    bool   // the sequence number is generated: the ID is "ms-*" or "*"
	auto       bool   // "*"
	hasRefs    bool   // trim.Refs was given
	pid, iid   []byte // of IDMP; IDMPAUTO has no iid until the entry is hashed
}

// trimsByNode reports whether the trim's result depends on node boundaries, which may differ on a replica.
func (o *addArgs) trimsByNode() bool {
	return o.trim.Approx || o.trims && o.trim.Refs != store.KeepRefs
}

// hasRedis8AddOption reports whether an XADD has a reference policy, IDMP or IDMPAUTO before its ID.
func hasRedis8AddOption(args [][]byte) bool {
	for i := 2; i < len(args)-1; i++ {
		switch arg := args[i]; {
		case command.IsWord(arg, "maxlen"), command.IsWord(arg, "minid"), command.IsWord(arg, "limit"):
			i++
			if op := string(command.TruncateAtNUL(args[i])); op == "~" || op == "=" {
				i++
			}
		case !command.IsWord(arg, "nomkstream"):
			return isRefPolicy(arg) || command.IsWord(arg, "idmp") || command.IsWord(arg, "idmpauto")
		}
	}
	return false
}

// The default LIMIT of approximate trimming is trimNodes full nodes.
const (
	trimNodes     = 100
	trimUnbounded = 10_000 // the default LIMIT if stream-node-max-entries is 0
	maxTrimLimit  = 1_000_000
)

// parseAddArgs parses the options of XADD or, if add is false, XTRIM. It replies with an error on failure.
func parseAddArgs(c *command.Ctx, add bool) (o addArgs, ok bool) {
	i := 2
options:
	for ok = true; ok && i < len(c.Args); i++ {
		arg, last := c.Args[i], i == len(c.Args)-1
		switch {
		case add && string(command.TruncateAtNUL(arg)) == "*":
			o.auto, o.autoSeq = true, true
			break options
		case command.IsWord(arg, "maxlen") && !last, command.IsWord(arg, "minid") && !last:
			i, ok = trimArg(c, &o, i)
		case command.IsWord(arg, "limit") && !last:
			i++
			o.limited = true
			o.trim.AtMost, ok = command.IntWithin(c, i, math.MaxInt64, errLimit)
		case !o.hasRefs && isRefPolicy(arg):
			o.trim.Refs, o.hasRefs = parseRefPolicy(arg)
		case !add:
			c.Out.Error(resp.ErrSyntax)
			return o, false
		case command.IsWord(arg, "nomkstream"):
			o.noMkstream = true
		case command.IsWord(arg, "idmpauto") && !last, command.IsWord(arg, "idmp") && i+2 < len(c.Args):
			i, ok = idmpArg(c, &o, i)
		default:
			ok = explicitIDArg(c, &o, i)
			break options
		}
	}
	o.idAt = i
	return o, ok && trimLimit(c, &o, add)
}

// trimArg parses MAXLEN or MINID at argument i, and returns the position of its last argument.
func trimArg(c *command.Ctx, o *addArgs, i int) (end int, ok bool) {
	if o.trims {
		c.Out.Error(errTrimBoth)
		return i, false
	}
	o.trims, o.trim.MinID = true, command.IsWord(c.Args[i], "minid")
	i++
	if op := string(command.TruncateAtNUL(c.Args[i])); i+1 < len(c.Args) && (op == "~" || op == "=") {
		o.trim.Approx = op == "~"
		o.trim.Nodes = o.trim.Approx && c.Applying() // "~" is exact in an effect: see appendTrim
		i++
	}
	if o.trim.MinID {
		o.trim.ID, ok = idArg(c, i)
		return i, ok
	}
	if o.trim.MaxLen, ok = command.IntArg(c, i); ok && o.trim.MaxLen < 0 {
		c.Out.Error(errMaxlen)
		return i, false
	}
	return i, ok
}

// explicitIDArg parses argument i as the ID of XADD. Only replication streams, also those that an import replays,
// combine it with IDMP.
func explicitIDArg(c *command.Ctx, o *addArgs, i int) (ok bool) {
	replicated := c.Applying() || c.Importing() || c.KS.ImportMode()
	if o.id, o.autoSeq, ok = newID(c, i); ok && o.pid != nil && !replicated {
		c.Out.Error(errIdmpExplicit)
		return false
	}
	return ok
}

// newID parses argument i as a new entry's ID, or replies with an error. autoSeq is set for "ms-*".
func newID(c *command.Ctx, i int) (id store.StreamID, autoSeq, ok bool) {
	arg := command.TruncateAtNUL(c.Args[i])
	if ms, found := bytes.CutSuffix(arg, []byte("-*")); found && bytes.IndexByte(ms, '-') < 0 && len(c.Args[i]) <= maxIDText {
		if id.Ms, ok = parseNumber(ms); !ok {
			c.Out.Error(errStreamID)
		}
		return id, true, ok
	}
	id, ok = idArg(c, i)
	return id, false, ok
}

// trimLimit validates LIMIT, or sets its default for approximate trimming.
func trimLimit(c *command.Ctx, o *addArgs, add bool) bool {
	switch {
	case o.trim.AtMost > 0 && !o.trims:
		c.Out.Error(errLimitAlone)
	case !add && !o.trims:
		c.Out.Error(errTrimMissing)
	case o.limited && !o.trim.Approx:
		c.Out.Error(errLimitExact)
	default:
		if !o.limited && o.trim.Approx {
			n := c.KS.Thresholds().StreamLength
			if n <= 0 || n > math.MaxInt64/trimNodes {
				o.trim.AtMost = trimUnbounded
			} else {
				o.trim.AtMost = min(int64(n)*trimNodes, maxTrimLimit)
			}
		}
		return true
	}
	return false
}

// xadd implements XADD. It replicates the generated ID and the exact result of approximate trimming.
func xadd(c *command.Ctx) {
	o, ok := parseAddArgs(c, true)
	if !ok {
		return
	}
	if n := len(c.Args) - o.idAt - 1; n < 2 || n%2 == 1 {
		c.Out.Error("ERR wrong number of arguments for 'xadd' command")
		return
	}
	if !o.autoSeq && o.id.Zero() {
		c.Out.Error(errAddZero)
		return
	}
	r := c.Ref(1)
	it := c.LookupWrite(r)
	if command.RejectWrongType(c, it, store.TypeStream) {
		return
	}
	s := asStream(it)
	if s == nil && o.noMkstream {
		c.Out.Null()
		return
	}
	pairs := c.Args[o.idAt+1:]
	if o.pid != nil && o.iid == nil {
		o.iid = contentIID(pairs)
	}
	var last store.StreamID
	if s != nil {
		if expireIIDs(c, r, s, o.pid); replyDuplicate(c, r, s, &o) {
			return
		}
		last = s.LastID()
	}
	id, errText := chooseID(c, &o, last)
	if errText == "" && tooLarge(pairs) {
		errText = errAddTooLarge
	}
	if errText != "" {
		c.Out.Error(errText)
		return
	}
	if s == nil {
		s = newStream(c, r, it)
	}
	addEntry(c, r, s, id, &o)
}

// addEntry completes an XADD that can no longer fail.
func addEntry(c *command.Ctx, r store.Ref, s *store.Stream, id store.StreamID, o *addArgs) {
	buffers := scratchOf(c)
	buffers.recycle(s.Append(id, c.Args[o.idAt+1:], buffers.buf))
	if o.pid != nil {
		s.RecordIID(o.pid, o.iid, id)
	}
	command.Notify(c, store.EventStream, "xadd", r)
	var trimmed store.Trimmed
	if o.trims {
		if trimmed = s.Trim(&o.trim); trimmed.Removed > 0 {
			command.Notify(c, store.EventStream, "xtrim", r)
		}
	}
	s.SyncUsage(r)
	command.SignalKey(c, r)
	writeID(c, id)
	emitAdded(c, r, id, o, trimmed)
}

// newStream creates an empty stream at a missing key.
func newStream(c *command.Ctx, r store.Ref, it store.Item) *store.Stream {
	s := c.KS.NewStream(r.Slot)
	it = c.KS.SetObject(r, it, s, 0, c.Now)
	s.MarkAccounted()
	applyIdmpSettings(c, r, it)
	command.NotifyNew(c, r)
	return s
}

// chooseID returns the new entry's ID, or an error reply.
func chooseID(c *command.Ctx, o *addArgs, last store.StreamID) (id store.StreamID, errText string) {
	id = o.id
	switch {
	case last == store.MaxStreamID:
		return id, errAddExhausted
	case o.auto:
		if id = (store.StreamID{Ms: uint64(c.Now)}); !last.Less(id) {
			id, _ = last.Next()
		}
	case o.autoSeq && id.Ms == last.Ms:
		if last.Seq == math.MaxUint64 {
			return id, errAddSmaller
		}
		id.Seq = last.Seq + 1
	}
	if !last.Less(id) {
		return id, errAddSmaller
	}
	return id, ""
}

// tooLarge reports whether an entry exceeds the size of a stream node.
func tooLarge(pairs [][]byte) bool {
	size := 0
	for _, p := range pairs {
		size += len(p)
	}
	return size > store.PackedMax
}

// emitAdded replicates an XADD, verbatim if it is deterministic.
func emitAdded(c *command.Ctx, r store.Ref, id store.StreamID, o *addArgs, trimmed store.Trimmed) {
	if !o.autoSeq && !o.trimsByNode() {
		command.MarkChanged(c)
		return
	}
	if !c.KS.HasSink() || c.Applying() {
		return
	}
	args := append(scratchOf(c).args[:0], xaddName, r.Key())
	var text, bound [store.StreamIDText]byte
	if o.trims && !o.trimsByNode() {
		args = append(args, c.Args[2:o.idAt]...)
	} else {
		if trimmed.Changed {
			args = appendTrim(args, o.trim.Refs, trimmed, bound[:0])
		}
		if o.pid != nil {
			args = append(args, idmpName, o.pid, o.iid)
		}
	}
	args = append(args, id.Append(text[:0]))
	args = append(args, c.Args[o.idAt+1:]...)
	c.ReplicateAs(r.Slot, r.DB, args...)
	recycleArgs(c, args)
}

// recycleArgs clears args and keeps the slice for reuse.
func recycleArgs(c *command.Ctx, args [][]byte) {
	clear(args)
	if cap(args) <= command.MaxScratchLen {
		scratchOf(c).args = args[:0]
	}
}

// appendTrim appends the options that make a replica trim exactly as far as the primary did. In an effect, "~" means
// that (store.Trim.Nodes). Entry IDs alone cannot identify the nodes, because deleted entries may have any ID.
func appendTrim(args [][]byte, refs store.RefPolicy, trimmed store.Trimmed, buf []byte) [][]byte {
	if refs != store.KeepRefs {
		args = append(args, []byte(refPolicyNames[refs]))
	}
	if trimmed.Bounded {
		return append(args, minidName, approxName, trimmed.Bound.Append(buf))
	}
	return append(args, maxlenName, approxName, zero)
}

// streamToChange looks up argument 1 for writing, or replies with WRONGTYPE. s is nil if the key does not exist.
func streamToChange(c *command.Ctx) (s *store.Stream, r store.Ref, ok bool) {
	r = c.Ref(1)
	it := c.LookupWrite(r)
	if command.RejectWrongType(c, it, store.TypeStream) {
		return nil, r, false
	}
	return asStream(it), r, true
}

// existingStream is streamToChange for a key that must exist. It returns nil after an error reply.
func existingStream(c *command.Ctx) (*store.Stream, store.Ref) {
	s, r, ok := streamToChange(c)
	if ok && s == nil {
		c.Out.Error(resp.ErrNoSuchKey)
	}
	return s, r
}

// xtrim implements XTRIM.
func xtrim(c *command.Ctx) {
	o, ok := parseAddArgs(c, false)
	if !ok {
		return
	}
	s, r, ok := streamToChange(c)
	if !ok {
		return
	}
	if s == nil {
		c.Out.Int(0)
		return
	}
	trimmed := s.Trim(&o.trim)
	s.SyncUsage(r)
	if trimmed.Removed > 0 {
		command.Notify(c, store.EventStream, "xtrim", r)
	}
	c.Out.Int(trimmed.Removed)
	switch {
	case !trimmed.Changed:
	case o.trimsByNode():
		args := append(scratchOf(c).args[:0], xtrimName, r.Key())
		args = appendTrim(args, o.trim.Refs, trimmed, nil)
		c.ReplicateAs(r.Slot, r.DB, args...)
		recycleArgs(c, args)
	default:
		command.MarkChanged(c)
	}
}

// xsetid implements XSETID.
func xsetid(c *command.Ctx) {
	id, ok := idArg(c, 2)
	if !ok {
		return
	}
	added, maxDeleted := int64(-1), store.StreamID{}
	for i := 3; i < len(c.Args); i += 2 {
		switch arg, last := c.Args[i], i == len(c.Args)-1; {
		case command.IsWord(arg, "entriesadded") && !last:
			if added, ok = command.IntArg(c, i+1); !ok {
				return
			}
			if added < 0 {
				c.Out.Error(errAddedSign)
				return
			}
		case command.IsWord(arg, "maxdeletedid") && !last:
			if maxDeleted, ok = idArg(c, i+1); !ok {
				return
			}
			if id.Less(maxDeleted) {
				c.Out.Error(errSetidDeleted)
				return
			}
		default:
			c.Out.Error(resp.ErrSyntax)
			return
		}
	}
	s, r := existingStream(c)
	if s == nil {
		return
	}
	top, filled := s.LastEntry()
	switch {
	case id.Less(s.MaxDeletedID()) && !c.Applying(): // an older-version primary may send such an ID
		c.Out.Error(errSetidGone)
	case filled && id.Less(top):
		c.Out.Error(errSetidTop)
	case filled && added >= 0 && int64(s.Len()) > added:
		c.Out.Error(errSetidAdded)
	default:
		s.SetID(id, added, maxDeleted)
		command.MarkChanged(c)
		command.Notify(c, store.EventStream, "xsetid", r)
		c.Out.OK()
	}
}

// mayTrimRecent reports whether an XADD may trim entries of its own batch. A field may count as an option.
func mayTrimRecent(args [][]byte, _ store.Item) bool {
	for rest := args[2:]; len(rest) > 2; rest = rest[1:] {
		if command.IsWord(rest[0], "maxlen") {
			n, ok := store.ParseInt(rest[1])
			if !ok { // the length follows "~" or "="
				n, _ = store.ParseInt(rest[2])
			}
			return n < command.MaxBatchMembers
		}
		if command.IsWord(rest[0], "minid") {
			return true
		}
	}
	return false
}
