package rpc

import (
	"cmp"
	"context"
	"time"
)

// Limits bound a [Broadcast].
type Limits struct {
	Timeout  time.Duration // time limit of each call, from its own start; 0 means no limit
	Parallel int           // maximum concurrent calls; 0 means no limit
}

// Broadcast runs call for all targets concurrently, and returns when every call has returned. As each outcome arrives,
// Broadcast passes it to collect, with the index of its target. collect runs on the caller's goroutine and may be nil.
func Broadcast[T, R any](
	ctx context.Context, targets []T, limits Limits,
	call func(context.Context, T) (R, error), collect func(i int, reply R, err error),
) {
	type outcome struct {
		i     int
		reply R
		err   error
	}
	outcomes := make(chan outcome, len(targets))
	parallel, started := cmp.Or(limits.Parallel, len(targets)), 0
	for done := range targets {
		for ; started < min(len(targets), done+parallel); started++ {
			go func(i int) {
				ctx, cancel := ctx, func() {}
				if limits.Timeout > 0 {
					ctx, cancel = context.WithTimeout(ctx, limits.Timeout)
				}
				reply, err := call(ctx, targets[i])
				cancel()
				outcomes <- outcome{i, reply, err}
			}(started)
		}
		if o := <-outcomes; collect != nil {
			collect(o.i, o.reply, o.err)
		}
	}
}
