package main

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// All three load generators use TLS and the user. The server accepts nothing else.
func TestSecureSubject(t *testing.T) {
	testenv.CheckOnly(t, "it starts redis-server")
	testenv.Tool(t, "redis-server")
	testenv.Tool(t, "redis-benchmark")
	o, err := parseSpeed(strings.Fields("-tls -keys 10 -subjects redis-server@acl,memcached"), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	o.newCommand = testenv.CommandContext
	ctx := t.Context()
	missing, err := o.forEachSubject(ctx, t.TempDir(), func(s *subject) error {
		const size = 100 << 10 // several TLS records
		if err := s.fillAll(ctx, o.dataset(size)); err != nil {
			return err
		}
		if _, err := query(ctx, s.port, "CONFIG", "SET", "port", "0", "requirepass", "unknown"); err != nil {
			return err
		}
		for _, driver := range []string{driverRedis, driverOwn} {
			if _, err := o.drive(ctx, s, &point{driver, "get", 2, size, 2}, 200); err != nil {
				return err
			}
		}
		traffic := s.traffic(o.dataset(size), 2, 50)
		traffic.Rate = 1000
		request, enough := traffic.Request, make(chan struct{})
		traffic.Request = func(b []byte, i uint64) []byte {
			if i == 50 {
				close(enough)
			}
			return request(b, i)
		}
		l, err := load.Start(ctx, traffic)
		if err != nil {
			return err
		}
		select {
		case <-enough:
		case <-time.After(time.Minute):
		}
		w := l.Cut()
		if err := l.Stop(); err != nil || w.Errors > 0 || w.Latency.TotalCount() < 50 {
			t.Errorf("%d replies, first error %q: %v", w.Latency.TotalCount(), w.FirstError, err)
		}
		traffic.User = "nobody"
		if _, _, err := load.Closed(ctx, traffic, 1, 1); err == nil {
			return errors.New("a refused login was ignored")
		}
		return nil
	})
	if err != nil || len(missing) != 1 {
		t.Errorf("skipped %q: %v", missing, err)
	}
}
