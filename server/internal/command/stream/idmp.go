package stream

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/zeebo/xxh3"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Idempotent production: XADD IDMP and IDMPAUTO, XCFGSET and XIDMPRECORD.
//
// Only the primary reads the clock, detects duplicates and consults the settings. Replicas get "XADD key IDMP pid iid
// id ...", which always appends, and two forms of XCFGSET that clients cannot send:
//
//	XCFGSET key EXPIRE pid now    repeats store.Stream.ExpireIIDs
//	XCFGSET key DUPLICATE         counts a duplicate

const (
	errIdmpTwice    = "ERR syntax error, IDMP/IDMPAUTO specified multiple times"
	errIdmpEmptyIID = "ERR syntax error, IDMP requires a non-empty idempotent ID"
	errIdmpExplicit = "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs"
	errRecordPID    = "ERR producer ID must be non-empty"
	errRecordIID    = "ERR idempotent ID must be non-empty"
	errRecordEntry  = "ERR No such message in stream"
	errRecordOther  = "ERR IID already exists for this producer with a different stream ID"
	errCfgsetEmpty  = "ERR At least one parameter must be specified"
)

var (
	idmpName         = []byte("IDMP")
	xcfgsetName      = []byte("XCFGSET")
	iidExpireName    = []byte("EXPIRE")
	iidDuplicateName = []byte("DUPLICATE")
)

// idmpArg parses IDMP or IDMPAUTO at argument i, and returns the position of its last argument.
func idmpArg(c *command.Ctx, o *addArgs, i int) (end int, ok bool) {
	switch {
	case o.pid != nil:
		c.Out.Error(errIdmpTwice)
	case len(c.Args[i+1]) == 0:
		c.Out.Error("ERR syntax error, " + command.Upper(command.CString(c.Args[i])) + " requires a non-empty producer ID")
	case command.IsWord(c.Args[i], "idmpauto"):
		o.pid = c.Args[i+1]
		return i + 1, true
	case len(c.Args[i+2]) == 0:
		c.Out.Error(errIdmpEmptyIID)
	default:
		o.pid, o.iid = c.Args[i+1], c.Args[i+2]
		return i + 2, true
	}
	return i, false
}

// contentIID returns the IID of IDMPAUTO, which does not depend on the order of the pairs. It equals that of Redis, so
// that a producer's retry is still recognized after an import.
func contentIID(pairs [][]byte) []byte {
	var sum, xor xxh3.Uint128
	var length [8]byte
	h := xxh3.New()
	for i := 0; i < len(pairs); i += 2 {
		h.Reset()
		binary.LittleEndian.PutUint64(length[:], uint64(len(pairs[i])))
		for _, part := range [...][]byte{pairs[i], length[:], pairs[i+1]} {
			_, _ = h.Write(part) // never fails
		}
		pair := h.Sum128()
		sum.Lo, sum.Hi = sum.Lo+pair.Lo, sum.Hi+pair.Hi
		xor.Lo, xor.Hi = xor.Lo^pair.Lo, xor.Hi^pair.Hi
	}
	iid := binary.LittleEndian.AppendUint64(make([]byte, 0, 16), sum.Lo^bits.RotateLeft64(xor.Hi, 1))
	return binary.LittleEndian.AppendUint64(iid, sum.Hi^bits.RotateLeft64(xor.Lo, 1))
}

// expireIIDs removes expired IIDs, among them all of the producer pid, which may be nil.
func expireIIDs(c *command.Ctx, r store.Ref, s *store.Stream, pid []byte) {
	if !c.Applying() && s.ExpireIIDs(pid, c.Now) {
		s.SyncUsage(r)
		c.Emit(r.Slot, r.DB, xcfgsetName, r.Key(), iidExpireName, pid, c.FormatInt(c.Now))
	}
}

// replyDuplicate answers an XADD whose IID is known with the ID of the earlier entry, and reports whether it did. A
// call with an explicit ID replays another server's decision, and is never a duplicate.
func replyDuplicate(c *command.Ctx, r store.Ref, s *store.Stream, o *addArgs) bool {
	if o.pid == nil || !o.auto {
		return false
	}
	id, known := s.LookupIID(o.pid, o.iid)
	if known {
		s.CountDuplicate()
		c.ReplicateAs(r.Slot, r.DB, xcfgsetName, r.Key(), iidDuplicateName)
		writeID(c, id)
	}
	return known
}

// applyIdmpSettings configures a new stream from the settings, once all nodes can hold that state. Replicas may have
// other settings at this moment, so they get the empty stream by value.
func applyIdmpSettings(c *command.Ctx, r store.Ref, it store.Item) {
	config := c.KS.Thresholds().StreamIdmp
	if config == store.DefaultIdmp || c.Applying() || c.Node != nil && c.Node.Level() < feature.Redis8 {
		return
	}
	asStream(it).ConfigureIdmp(config)
	command.EmitRestore(c, r, it)
}

// xcfgset implements XCFGSET.
func xcfgset(c *command.Ctx) {
	s, r := existingStream(c)
	switch {
	case s == nil:
		return
	case len(c.Args) == 2:
		c.Out.Error(errCfgsetEmpty)
		return
	case c.Applying() && command.IsWord(c.Args[2], "duplicate"):
		s.CountDuplicate()
	case c.Applying() && command.IsWord(c.Args[2], "expire") && len(c.Args) == 5:
		now, _ := store.ParseInt(c.Args[4])
		s.ExpireIIDs(c.Args[3], now)
	default:
		config, ok := parseIdmpConfig(c, s.Idmp().IdmpConfig)
		if !ok {
			return
		}
		if s.ConfigureIdmp(config) {
			command.MarkChanged(c)
		}
	}
	s.SyncUsage(r)
	c.Out.OK()
}

// parseIdmpConfig returns old with the options of XCFGSET applied, or replies with an error.
func parseIdmpConfig(c *command.Ctx, old store.IdmpConfig) (config store.IdmpConfig, ok bool) {
	for i := 2; i < len(c.Args); i += 2 {
		switch arg, more := c.Args[i], i+1 < len(c.Args); {
		case command.IsWord(arg, "idmp-duration") && more:
			ok = idmpLimitArg(c, i, &config.Seconds, store.MaxIdmpSeconds, "seconds")
		case command.IsWord(arg, "idmp-maxsize") && more:
			ok = idmpLimitArg(c, i, &config.Size, store.MaxIdmpSize, "entries")
		default:
			c.Out.Error(resp.ErrSyntax)
			ok = false
		}
		if !ok {
			return config, false
		}
	}
	return store.IdmpConfig{Seconds: cmp.Or(config.Seconds, old.Seconds), Size: cmp.Or(config.Size, old.Size)}, true
}

// idmpLimitArg parses the option at argument i into to, which must still be 0, or replies with an error.
func idmpLimitArg(c *command.Ctx, i int, to *int64, most int64, unit string) (ok bool) {
	name := command.Upper(command.CString(c.Args[i]))
	if *to != 0 {
		c.Out.Error("ERR " + name + " specified multiple times")
		return false
	}
	if *to, ok = command.IntArg(c, i+1); ok && (*to < 1 || *to > most) {
		c.Out.Error(fmt.Sprintf("ERR %s must be between 1 and %d %s", name, most, unit))
		return false
	}
	return ok
}

// xidmprecord implements XIDMPRECORD.
func xidmprecord(c *command.Ctx) {
	pid, iid := c.Args[2], c.Args[3]
	id, ok := idArg(c, 4)
	switch {
	case !ok:
		return
	case len(pid) == 0:
		c.Out.Error(errRecordPID)
		return
	case len(iid) == 0:
		c.Out.Error(errRecordIID)
		return
	}
	s, r := existingStream(c)
	if s == nil {
		return
	}
	if !s.Has(id) {
		c.Out.Error(errRecordEntry)
		return
	}
	expireIIDs(c, r, s, pid)
	if was, known := s.LookupIID(pid, iid); !known {
		s.RecordIID(pid, iid, id)
		s.SyncUsage(r)
		command.MarkChanged(c)
	} else if was != id {
		c.Out.Error(errRecordOther)
		return
	}
	c.Out.OK()
}
