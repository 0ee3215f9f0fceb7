package transfer

import (
	"context"
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
)

func largeFirstKey() Source {
	value := "\x80" + string(binary.BigEndian.AppendUint32(nil, sharedBytes)) + strings.Repeat("v", sharedBytes)
	return NewStream("", strings.NewReader("REDIS0003\x00\x01a"+value+"\x00\x01b\x01v\xff"), 0)
}

func TestOneLargeValueAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		permits, holder := NewPermits(3), largeFirstKey()
		defer permits[2].Release()
		holder.Next(t.Context(), permits[0])
		ctx, cancel := context.WithCancel(t.Context())
		results := make(chan error, 2)
		for i, ctx := range []context.Context{ctx, t.Context()} {
			go func() {
				_, err := largeFirstKey().Next(ctx, permits[1+i])
				results <- err
			}()
		}
		if synctest.Wait(); len(results) > 0 {
			t.Fatal("two large values are held")
		}
		cancel()
		if err := <-results; !errors.Is(err, context.Canceled) {
			t.Errorf("an interrupted source: %v", err)
		}
		holder.Next(t.Context(), permits[0])
		if err := <-results; err != nil {
			t.Error(err)
		}
	})
}

func TestAllSourcesBeginWithLargeValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var im Import
		if err := im.Run(t.Context(), largeFirstKey(), largeFirstKey(), largeFirstKey()); err != nil || im.Counts().Keys != 6 {
			t.Errorf("%d keys, %v", im.Counts().Keys, err)
		}
	})
}
