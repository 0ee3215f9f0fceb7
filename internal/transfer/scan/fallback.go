package scan

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

// fallbackCount is half of the elements in a value's first page. Most values then take a single page.
const fallbackCount = 8

// fallback records the keys whose DUMP payloads were unreadable, and that were read with ordinary commands.
type fallback struct {
	keys  int64
	first string // the first key, and what was wrong with its payload
}

// readByCommands completes s.entry with ordinary commands. cause is why its payload is unreadable.
func (s *Source) readByCommands(ctx context.Context, permit *transfer.Permit, cause error) (exists bool, err error) {
	if permit == nil { // there is no buffer
		return false, cause
	}
	e := &s.entry
	p := &pager{
		ctx: ctx, conn: s.Conn, db: e.DB, key: string(e.Key), buf: &permit.Buffer, count: fallbackCount, seen: newElementSet(),
	}
	err = p.read()
	if typ, ok := errors.AsType[foreignTypeError](err); ok {
		e.Kind, e.Type, e.Reason = rdbfile.Unsupported, fmt.Sprintf("%.40q", string(typ)), cause.Error()
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("its DUMP payload is unreadable (%w), and ordinary commands failed: %w", cause, err)
	}
	if len(p.buf.B) == 0 {
		return false, nil
	}
	if s.fallback.keys++; s.fallback.keys == 1 {
		s.fallback.first = fmt.Sprintf("%.200q: %v", e.Key, cause)
	}
	e.Untimed = true
	return true, e.SetDump(p.buf.B)
}

// FallbackNote tells the user which keys were read with ordinary commands so far. It is "" if none were. It must not
// be called during Next.
func (s *Source) FallbackNote() string {
	if s.fallback.keys == 0 {
		return ""
	}
	return fmt.Sprintf("Keys of %s that were read with ordinary commands, because their DUMP payloads are unreadable: %d "+
		"(the first is %s). That leaves out any feature that ringcache lacks, and in streams the IDs of XADD IDMP, the "+
		"order of XNACK and the exact delivery times.", s, s.fallback.keys, s.fallback.first)
}

// foreignTypeError is a reply of TYPE that names none of ringcache's types.
type foreignTypeError string

func (e foreignTypeError) Error() string { return fmt.Sprintf("unknown type %.40q", string(e)) }

// elementSet remembers the members or fields of one value by hashes of 128 bits. The cursors of Redis repeat elements
// while a table shrinks, and RESTORE refuses duplicates.
type elementSet struct {
	seeds  [2]maphash.Seed
	hashes map[[2]uint64]struct{}
}

func newElementSet() *elementSet {
	return &elementSet{[2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, map[[2]uint64]struct{}{}}
}

// addNew adds the elements of a page, which have width replies each, and returns the new ones. A nil set returns all.
func (s *elementSet) addNew(page []client.Value, width int) []client.Value {
	if s == nil {
		return page
	}
	fresh := page[:0]
	for element := range slices.Chunk(page, width) {
		hash := [2]uint64{maphash.String(s.seeds[0], element[0].Str), maphash.String(s.seeds[1], element[0].Str)}
		if _, repeated := s.hashes[hash]; !repeated {
			s.hashes[hash], fresh = struct{}{}, append(fresh, element...)
		}
	}
	return fresh
}
