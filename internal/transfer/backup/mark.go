package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/transfer"
)

// mark says where a primary's stream ended while all slots were locked.
type mark struct {
	node   string
	stream int64 // 0 if the node has no stream with a whole snapshot of these slots
	offset int64
	slots  slots.Set
}

// pointInTime is the state of the cluster that a backup has.
type pointInTime struct {
	marks     []mark // each slot is in exactly one
	now       int64  // Unix milliseconds
	functions []byte // as from FUNCTION DUMP
}

// takeMarks runs the transaction. Only the attempt that commits has a reply, so earlier ones leave nothing to ignore.
// No slot holds the functions, so they are read before and after it.
func (b *Backup) takeMarks(ctx context.Context) (*pointInTime, error) {
	var replies []client.Value
	functions := []string{"FUNCTION", "DUMP"}
	err := b.call(ctx, func(ctx context.Context, c *client.Conn) (err error) {
		replies, err = c.Pipeline(ctx, functions, []string{"MULTI"}, []string{"CLUSTER", "BACKUP-MARK", b.id}, []string{"EXEC"}, functions)
		for i := 0; i < len(replies) && err == nil; i++ {
			err = replies[i].Err()
		}
		if why, ok := strings.CutPrefix(replyText(err), "EXECABORT Transaction discarded because of: "); ok && transfer.Transient(why) {
			return errors.New(why)
		}
		return err
	})
	var point *pointInTime
	if err == nil {
		point, err = parseMarks(replies[3])
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("lock all slots: %w", err)
	case replies[0].Str != replies[4].Str:
		return nil, retryError{errors.New("the functions were changing")}
	}
	point.functions = []byte(replies[0].Str)
	return point, nil
}

// parseMarks reads the reply of EXEC.
func parseMarks(exec client.Value) (*pointInTime, error) {
	if len(exec.Elems) != 1 {
		return nil, errReply
	} else if err := exec.Elems[0].Err(); err != nil {
		return nil, err
	}
	var point pointInTime
	var all slots.Set
	total, streams := 0, map[int64]bool{}
	for _, part := range exec.Elems[0].Elems {
		f := part.Elems
		if len(f) < 5 {
			return nil, errReply
		}
		m := mark{node: f[0].Str, stream: f[1].Int, offset: f[2].Int}
		if _, ok := m.slots.Parse([]byte(f[4].Str)); !ok || m.stream != 0 && streams[m.stream] {
			return nil, errReply
		}
		all.AddAll(&m.slots)
		total, streams[m.stream] = total+m.slots.Len(), true
		if point.marks = append(point.marks, m); point.now == 0 || f[3].Int < point.now {
			point.now = f[3].Int // the earliest, so that one wrong clock expires no keys
		}
	}
	if total != slots.Count || all.Len() != slots.Count {
		return nil, fmt.Errorf("%w: %d marks of %d slots", errReply, total, all.Len())
	}
	return &point, nil
}
