package router

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// TestMultiReadManyStreams checks that the other requests are cancelled only once. Once per reply would take hours.
func TestMultiReadManyStreams(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	const streams = 1 << 20
	x := newMultiRead(&multiWait{router: &Router{req: new(request.Loop)}}, make([]int, streams))
	x.complete(0, []byte("*1\r\n+entry\r\n"))
	began := time.Now()
	for tag := uint32(1); tag < streams-1; tag++ {
		if x.complete(tag, []byte("*-1\r\n")); time.Since(began) > time.Minute {
			t.Fatalf("the replies for %d streams have taken a minute", tag)
		}
	}
	if x.remaining != 1 {
		t.Errorf("%d replies are awaited", x.remaining)
	}
}
