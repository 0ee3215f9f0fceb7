package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
	"github.com/ringcache/ringcache/internal/transfer/split"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/replay"
)

const (
	// wholeBytes is the size of the largest collection for which one RESTORE is preferred. The target holds such a
	// value several times while it decodes and replicates it.
	wholeBytes = 32 << 20
	// restoreOverhead bounds the bytes of a RESTORE request apart from its key and payload.
	restoreOverhead = 256
)

func (im *Import) maxArgument() int64 { return cmp.Or(im.MaxPayload, MaxValueBytes) }

func restoreBytes(e *Entry) int64 { return int64(e.Payload.Len()+len(e.Key)) + restoreOverhead }

// fitsRestore reports whether the target accepts a key as one RESTORE.
func (im *Import) fitsRestore(e *Entry) bool {
	return e.Size <= MaxValueBytes && int64(e.Payload.Len()) <= min(im.maxArgument(), MaxValueBytes)
}

// inPieces reports whether a key should be sent in pieces. Those of module types cannot be.
func (im *Import) inPieces(e *Entry) bool {
	if replay.IsValueType(e.Type) {
		return false
	}
	size := int64(e.Payload.Len())
	largeCollection := e.Type != "string" && max(size, e.Size) > wholeBytes
	return largeCollection || !im.fitsRestore(e) || restoreBytes(e) > im.maxArgument()
}

// sizeObstacle returns why r's key can be sent neither whole nor in pieces, or "".
func (im *Import) sizeObstacle(r *reader) string {
	e := r.entry
	if int64(len(e.Key)) > im.maxArgument() {
		return "its name exceeds the target's proto-max-bulk-len or client-query-buffer-limit of " + humanize.Bytes(im.maxArgument())
	}
	if replay.IsValueType(e.Type) && restoreBytes(e) > im.maxArgument() {
		return fmt.Sprintf("its type is %s, which needs one RESTORE of %s; the target's proto-max-bulk-len or client-query-buffer-limit is %s",
			e.Type, humanize.Bytes(restoreBytes(e)), humanize.Bytes(im.maxArgument()))
	}
	if !im.fitsRestore(e) {
		if err := r.split("", im.maxArgument(), func([]string) error { return nil }); err != nil {
			return err.Error()
		}
		im.counts.update(func(c *Counts) {
			if !slices.Contains(c.SplitTypes, e.Type) {
				c.SplitTypes = append(c.SplitTypes, e.Type)
			}
			if c.LargestSplit == nil {
				c.LargestSplit = map[uint16]int64{}
			}
			slot := ring.SlotOf(e.Key)
			c.LargestSplit[slot] = max(c.LargestSplit[slot], estimateMemory(e))
		})
	}
	return ""
}

func flatPayload(e *Entry) []byte {
	e.Payload = rdbfile.Payload{e.Payload.Take()}
	return e.Payload[0]
}

// split is [split.Commands] for r's entry.
func (r *reader) split(key string, limit int64, emit func(args []string) error) error {
	return split.Commands(flatPayload(r.entry), key, limit, r.permit.Buffer.Trim, emit)
}

// copyInPieces imports r's key, and waits for the result.
func (im *Import) copyInPieces(ctx context.Context, r *reader, q *batcher) error {
	e := r.entry
	u := upload{reader: r, limit: im.maxArgument(), writer: q.writer, target: im.Target}
	err := u.run(ctx)
	reply, isReply := errors.AsType[*client.ServerError](err)
	// RESTORE needs fewer rights, cannot be evicted halfway, and may exceed maxmemory.
	tryRestore := errors.Is(err, errIndivisible) || errors.Is(err, errStagingLost) || Refused(err)
	switch {
	case err == nil:
		info := infoOf(e)
		im.counts.update(func(c *Counts) { c.addKey(e.DB, &info) })
		return nil
	case tryRestore && im.fitsRestore(e):
		return q.add(ctx, e)
	case u.inDoubt:
		im.counts.update(func(c *Counts) { c.InDoubt++ })
	}
	if isReply {
		return &KeyError{newProblem(e.DB, e.Key, e.Offset, "the target replied: "+reply.Error()), reply}
	}
	return fmt.Errorf("cannot import %s%w", newProblem(e.DB, e.Key, e.Offset, ""), err)
}
