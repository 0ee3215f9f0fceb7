package rpc

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestBroadcast(t *testing.T) {
	// Each target is the time that its call takes.
	targets := []time.Duration{time.Hour, 3 * time.Second, time.Second, time.Hour}
	const timedOut = "0s context deadline exceeded"
	for name, tt := range map[string]struct {
		targets  []time.Duration
		parallel int
		want     []string
	}{
		"no targets": {},
		"outcomes are collected as they arrive": {
			targets: targets[:3],
			want:    []string{"2 at 1s: 1s <nil>", "1 at 3s: 3s <nil>", "0 at 10s: " + timedOut},
		},
		"a call that waits for its turn gets the full timeout": {
			targets: targets, parallel: 2,
			want: []string{"1 at 3s: 3s <nil>", "2 at 4s: 1s <nil>", "0 at 10s: " + timedOut, "3 at 14s: " + timedOut},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				call := func(ctx context.Context, takes time.Duration) (time.Duration, error) {
					select {
					case <-time.After(takes):
						return takes, nil
					case <-ctx.Done():
						return 0, ctx.Err()
					}
				}
				var got []string
				began, limits := time.Now(), Limits{Timeout: 10 * time.Second, Parallel: tt.parallel}
				Broadcast(t.Context(), tt.targets, limits, call, func(i int, reply time.Duration, err error) {
					got = append(got, fmt.Sprintf("%d at %v: %v %v", i, time.Since(began), reply, err))
				})
				if !slices.Equal(got, tt.want) {
					t.Errorf("got %q, want %q", got, tt.want)
				}
			})
		})
	}
}
