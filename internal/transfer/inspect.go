package transfer

import (
	"context"
	"fmt"
)

// Inspector takes the place of the target in a dry run. Its methods are called concurrently.
type Inspector interface {
	// Key returns the bytes that one copy of the key would take, for which it gets an estimate.
	Key(ctx context.Context, e *Entry, estimate int64) (memory int64, err error)
	// Library returns an error if a function library would not load.
	Library(ctx context.Context, code string) error
}

// CorruptValue returns the KeyError for a value that RESTORE would refuse with reply.
func CorruptValue(e *Entry, reply error) error {
	reason := fmt.Sprintf("%v (the value is corrupt or inconsistent in the source; leave it out with import --exclude)", reply)
	return &KeyError{newProblem(e.DB, e.Key, e.Offset, reason), reply}
}

// inspect counts a key in a dry run.
func (im *Import) inspect(ctx context.Context, e *Entry) (err error) {
	info := infoOf(e)
	if im.Inspector != nil {
		if info.Memory, err = im.Inspector.Key(ctx, e, info.Memory); err != nil {
			return err
		}
	}
	im.counts.update(func(c *Counts) { c.addKey(e.DB, &info) })
	return nil
}
