package command

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Cluster-wide SCAN.
//
// Keys are ordered by slot, then by the top 48 bits of their hash, and a cursor is the position slot<<48 | hash.
// Cursors are thus stateless, and valid on every node however tables grow or slots move. They use at most 62 bits,
// because some clients store them as signed integers.
//
// Each primary scans its own slots from the cursor until it has its share of COUNT. It returns the keys, their
// positions, and its frontier: the position that it reached. The lowest frontier is the next cursor. Keys beyond it are
// dropped, and found again later. So a key that exists throughout is returned exactly once, even while slots move.
//
// If the client's node is the only primary, its part is a page: a finished reply, without positions. A page never
// travels between nodes. If it has skipped slots, further parts follow, and the merge computes its positions.

const (
	// ScanHashBits is how many high bits of a hash position a cursor holds.
	ScanHashBits = 48
	scanEnd      = store.Slots << ScanHashBits // the position after the last key of the last slot

	DefaultScanCount = 10    // default COUNT
	scanSlow         = 1000  // a larger COUNT runs on a worker; this many keys take about 100 us
	scanSamples      = 128   // slots of a range that are sampled to estimate this node's share
	scanStride       = 10127 // sampling stride: coprime to the slot count, and near its golden section
)

type scanOptions struct {
	cursor   uint64
	count    int64
	pattern  []byte // MATCH; nil matches all keys
	typeName []byte // TYPE; nil matches all types
	noScores bool
}

func parseScanOptions(c *Ctx) (o scanOptions, ok bool) {
	if o.cursor, ok = ParseCursor(c.Args[1]); !ok {
		c.Out.Error(resp.ErrInvalidCursor)
		return o, false
	}
	ok = o.parse(c, 2, "type")
	return o, ok
}

// parse reads the options of SCAN, SSCAN or ZSCAN from argument i, or replies with an error. extra is the option that
// the command accepts besides MATCH and COUNT, if any.
func (o *scanOptions) parse(c *Ctx, i int, extra string) (ok bool) {
	o.count = DefaultScanCount
	for ; i < len(c.Args); i += 2 {
		switch arg := c.Args[i]; {
		case extra == "noscores" && IsWord(arg, extra):
			o.noScores = true
			i-- // it has no value
		case i+1 == len(c.Args):
			c.Out.Error(resp.ErrSyntax)
			return false
		case IsWord(arg, "count"):
			if o.count, ok = IntArg(c, i+1); !ok {
				return false
			}
			if o.count < 1 {
				c.Out.Error(resp.ErrSyntax)
				return false
			}
		case IsWord(arg, "match"):
			o.pattern = c.Args[i+1]
			if string(o.pattern) == "*" {
				o.pattern = nil
			}
		case extra == "type" && IsWord(arg, extra):
			o.typeName = c.Args[i+1]
		default:
			c.Out.Error(resp.ErrSyntax)
			return false
		}
	}
	return true
}

// ParseCursor parses a number like Redis's strtoul: a sign is allowed, and the text ends at a NUL.
func ParseCursor(b []byte) (uint64, bool) {
	s := CString(b)
	if s == "" {
		return 0, true
	}
	neg := s[0] == '-'
	if neg || s[0] == '+' {
		s = s[1:]
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if neg {
		n = -n
	}
	return n, err == nil
}

// ownsSlot reports whether this node is the primary of slot.
func ownsSlot(c *Ctx, slot int) bool { return c.Owned == nil || c.Owned(uint16(slot)) }

// scanShare divides COUNT among the primaries, without communication. A node's share is its fraction of the slots
// between the cursor and the slot that it has reached. So all nodes stop at about the same position, whether their
// slots are contiguous or interleaved.
type scanShare struct {
	count      int64
	least      int64 // see leastShare
	first, end int   // the range of slots that has been counted
	owned      int   // this node's slots in that range
}

// leastShare returns this node's share of n by its fraction of all slots. It applies wherever the cursor is, so that a
// large COUNT covers a small database in one call, even if hash tags concentrate its keys.
//
// A part with too few slots to sample gets all of n. It usually consists of deferred, locked slots.
func leastShare(c *Ctx, n int64) int64 {
	if c.OnlyPart {
		return n
	}
	owned := int64(countOwned(c, 0, store.Slots))
	if owned <= store.Slots/scanSamples {
		return n
	}
	return (n*owned + store.Slots - 1) / store.Slots
}

// upTo returns how many keys this node may scan from the cursor to the end of slot, which it owns. That is at least 1.
func (s *scanShare) upTo(c *Ctx, slot int) int {
	if s.least == s.count {
		return int(s.count)
	}
	s.owned += countOwned(c, s.end, slot) + 1
	s.end = slot + 1
	span := int64(s.end - s.first)
	return int(max(s.least, (s.count*int64(s.owned)+span-1)/span))
}

// countOwned returns the number of this node's slots in [from, to). For a long range it is an estimate.
func countOwned(c *Ctx, from, to int) int {
	owned, n := 0, to-from
	for i := range min(n, scanSamples) {
		offset := i
		if n > scanSamples {
			offset = i * scanStride % store.Slots * n / store.Slots
		}
		if ownsSlot(c, from+offset) {
			owned++
		}
	}
	return owned * max(n, scanSamples) / scanSamples
}

// scanPart replies with [frontier, position, key, position, key, ...] for this node, or with a page.
func scanPart(c *Ctx) {
	o, ok := parseScanOptions(c)
	if !ok {
		return
	}
	w := slotWalk{c: c, list: newKeyList(o.pattern, o.typeName)}
	l := &w.list
	l.body.B, l.withPositions = c.Scratch[:0], !c.OnlyPart
	frontier := uint64(scanEnd)
	if o.cursor < scanEnd {
		frontier = o.scanSlots(c, &w)
	}
	if l.withPositions {
		c.Out.Array(1 + 2*l.keys)
		c.Out.Int(int64(frontier))
	} else {
		c.Out.Array(2)
		c.Out.BulkInt(int64(frontier % scanEnd))
		c.Out.Array(l.keys)
	}
	c.Out.Raw(l.body.B)
	c.KeepScratch(l.body.B)
}

// scanSlots scans this node's share into w.list.
func (o *scanOptions) scanSlots(c *Ctx, w *slotWalk) (frontier uint64) {
	first, scanned, l := int(o.cursor>>ScanHashBits), 0, &w.list
	share := scanShare{count: min(o.count, math.MaxInt32), first: first, end: first}
	share.least = leastShare(c, share.count)
	hasBudget := true
	for slot := nextSlot(c, first); slot < store.Slots; slot = nextSlot(c, slot+1) {
		want := share.upTo(c, slot) - scanned
		if want <= 0 || !hasBudget {
			return position(slot, 0)
		}
		if c.StillOwned != nil && !ownsSlot(c, slot) { // asked again: StillOwned refers to the last slot asked for
			continue
		}
		from, size, before := uint64(0), len(l.body.B), l.keys
		if slot == first {
			from = o.cursor << (64 - ScanHashBits)
		}
		next, seen, done := w.walk(uint16(slot), from, want)
		if !w.resultValid(slot) {
			l.body.B, l.keys = l.body.B[:size], before
		}
		if scanned += seen; !done {
			return position(slot, next)
		}
		hasBudget = growBudget(c, replyCopies*len(l.body.B))
	}
	return scanEnd
}

func position(slot int, hash uint64) uint64 {
	return uint64(slot)<<ScanHashBits | hash>>(64-ScanHashBits)
}

// scanJoin merges the primaries' replies: the next cursor is the lowest position reached, and later keys are dropped.
func scanJoin(c *Ctx, parts [][]byte) {
	if len(parts) > 0 && isScanPage(parts[0]) {
		if len(parts) == 1 {
			c.Out.Raw(parts[0])
			return
		}
		parts = append([][]byte{addPositions(c, parts[0])}, parts[1:]...)
	}
	least, longest := uint64(scanEnd), 0
	for _, part := range parts {
		frontier, _, ok := scanHead(part)
		if !ok {
			c.Out.Error(resp.ErrInternal)
			return
		}
		least, longest = min(least, frontier), max(longest, len(part))
	}
	c.Out.B = slices.Grow(c.Out.B, longest/2) // positions take about half of a part
	start := len(c.Out.B)
	c.Out.Array(2)
	c.Out.BulkInt(int64(least % scanEnd))
	at, keys := len(c.Out.B), 0
	for _, part := range parts {
		for frontier, body, _ := scanHead(part); len(body) > 0; {
			pos, key, ok := cutScanEntry(body)
			wanted := frontier == least // all keys of a part precede its own frontier
			if ok && !wanted {
				var n int64
				n, ok = resp.ParseInt(pos)
				wanted = uint64(n) < least
			}
			if !ok {
				c.Out.B = c.Out.B[:start]
				c.Out.Error(resp.ErrInternal)
				return
			}
			if body = body[len(pos)+len(key):]; wanted {
				c.Out.Raw(key)
				keys++
			}
		}
	}
	c.Out.InsertArray(at, keys)
}

// isScanPage tells a page from a part with positions, which has an odd number of elements.
func isScanPage(part []byte) bool { return bytes.HasPrefix(part, []byte("*2\r\n$")) }

// addPositions converts a page to a part with positions. It returns nil if the page is malformed.
func addPositions(c *Ctx, page []byte) []byte {
	_, rest, _ := resp.ParseArray(page)
	element, rest := resp.CutReply(rest)
	digits, _ := resp.ParseBulk(element)
	cursor, isNumber := store.ParseInt(digits)
	keys, rest, isArray := resp.ParseArray(rest)
	if !isNumber || !isArray {
		return nil
	}
	var part resp.Writer
	part.Array(1 + 2*keys)
	part.Int(cmp.Or(cursor, scanEnd))
	for range keys {
		element, rest = resp.CutReply(rest)
		key, ok := resp.ParseBulk(element)
		if !ok {
			return nil
		}
		slot := c.SlotOf(key)
		part.Int(int64(position(int(slot), c.KS.Ref(slot, c.DB, key).Hash)))
		part.Raw(element)
	}
	return part.B
}

// cutScanEntry returns the line and the bulk string at the start of body, still encoded. The parser of arbitrary
// replies would take longer than the scan.
func cutScanEntry(body []byte) (pos, key []byte, ok bool) {
	const crlf = "\r\n"
	pos = body[:bytes.IndexByte(body, '\n')+1]
	key = body[len(pos):]
	digitsEnd := bytes.IndexByte(key, '\r')
	if digitsEnd < 0 || key[0] != '$' {
		return nil, nil, false
	}
	n, ok := store.ParseInt(key[1:digitsEnd])
	framing := digitsEnd + 2*len(crlf)
	if !ok || n < 0 || n > int64(len(key)-framing) {
		return nil, nil, false
	}
	key = key[:framing+int(n)]
	return pos, key, key[digitsEnd+1] == '\n' && string(key[len(key)-len(crlf):]) == crlf
}

// scanHead splits a reply of scanPart into the position that the scan reached, and the rest.
func scanHead(part []byte) (frontier uint64, body []byte, ok bool) {
	elements, body, ok := resp.ParseArray(part)
	if !ok || elements < 1 {
		return 0, nil, false
	}
	n, ok, err := resp.ReplyLen(body)
	if !ok || err != nil {
		return 0, nil, false
	}
	f, ok := resp.ParseInt(body[:n])
	return uint64(f), body[n:], ok
}

// scanIsSlow reports whether a call's COUNT is too large for an event loop.
func scanIsSlow(args [][]byte) bool {
	for i := 2; i+1 < len(args); i += 2 {
		if IsWord(args[i], "count") {
			if n, ok := store.ParseInt(args[i+1]); ok && n > scanSlow { // COUNT may be given several times
				return true
			}
		}
	}
	return false
}

// replyCopies is how many copies of a reply can be in memory while it grows and is sent.
const replyCopies = 3

// keysPart runs KEYS on this node's slots.
func keysPart(c *Ctx) {
	const least = 4 << 20 // smallest memory budget to ask for, in bytes
	for !tryKeysPart(c) { // the memory budget ran out, so start over with a larger one
		if !AcquireBudget(c, max(least, 2*int(c.budgetHeld))) {
			return
		}
		if c.ResetOwned != nil {
			c.ResetOwned() // slots may have moved during the wait
		}
	}
}

// tryKeysPart collects the matching keys. If the memory budget runs out, it returns false without replying.
func tryKeysPart(c *Ctx) bool {
	w := slotWalk{c: c, list: newKeyList(c.Args[1], nil)}
	l, start := &w.list, len(c.Out.B)
	l.body = c.Out
	for slot := nextSlot(c, 0); slot < store.Slots && l.body.Admits(0); slot = nextSlot(c, slot+1) {
		size, before := len(l.body.B), l.keys
		w.walk(uint16(slot), 0, math.MaxInt)
		if !w.resultValid(slot) {
			l.body.B, l.keys = l.body.B[:size], before
		}
		if !growBudget(c, replyCopies*len(l.body.B)) {
			c.Out.B = l.body.B[:start]
			c.releaseReply()
			return false
		}
	}
	c.Out.B = l.body.B
	c.Out.InsertArray(start, l.keys)
	return true
}

// MemberScan holds the options of SSCAN or ZSCAN.
type MemberScan struct {
	Count    int64
	Pattern  []byte // MATCH; nil matches all members
	NoScores bool
}

// ParseMemberScan parses the options after the cursor, or replies with an error. NOSCORES is accepted only if scored.
func ParseMemberScan(c *Ctx, scored bool) (_ MemberScan, ok bool) {
	var o scanOptions
	extra := ""
	if scored {
		extra = "noscores"
	}
	ok = o.parse(c, 3, extra)
	return MemberScan{Count: o.count, Pattern: o.pattern, NoScores: o.noScores}, ok
}

// ReplyMemberScan replies to SSCAN or ZSCAN with the cursor for the hash next, and n encoded elements.
func ReplyMemberScan(c *Ctx, next uint64, n int, elements []byte) {
	c.Out.Array(2)
	var digits [20]byte
	c.Out.Bulk(strconv.AppendUint(digits[:0], next>>(64-ScanHashBits), 10))
	c.Out.Array(n)
	c.Out.Raw(elements)
}
