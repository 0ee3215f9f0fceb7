//go:build linux && !front_portable

package netloop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestIdleLoopsSleep checks that an idle loop causes few context switches per tick, and lets sysmon sleep. Another
// goroutine runs periodically, as in a real node, because that is what wakes sysmon.
func TestIdleLoopsSleep(t *testing.T) {
	testenv.Timed(t, "it measures wake-ups per second")
	const ticks, each = 10, 40 // about 33 switches per tick, and over 45 if sysmon stays awake
	g, err := New(Options{Loops: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	others := time.NewTicker(TickInterval / 5)
	defer others.Stop()
	switches := func() int64 {
		var r unix.Rusage
		if err := unix.Getrusage(unix.RUSAGE_SELF, &r); err != nil {
			t.Fatal(err)
		}
		return r.Nvcsw
	}
	var all []int64
	for range 5 { // retry, since earlier tests may have left background work
		before := switches()
		for range 5 * ticks {
			<-others.C
		}
		all = append(all, switches()-before)
		if all[len(all)-1] <= ticks*each {
			return
		}
	}
	t.Errorf("threads were switched %d times for %d ticks", all, ticks)
}

// TestBusyLoopsAreNotWatched checks that only an idle loop's epoll set is registered with Go's netpoller.
func TestBusyLoopsAreNotWatched(t *testing.T) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(epoll)
	before := watchedSets(t)
	var s sleeper
	if err := s.open(epoll); err != nil {
		t.Fatal(err)
	}
	defer s.close()
	for range 2 {
		s.tick()
		if n := watchedSets(t) - before; n != 1 {
			t.Errorf("%d sets of an idle loop are watched", n)
		}
		for range maxIdleBatches + 1 {
			s.count(1)
		}
		s.tick()
		if n := watchedSets(t) - before; n != 0 {
			t.Errorf("%d sets of a busy loop are watched", n)
		}
	}
}

// watchedSets counts the epoll sets of this process that are in another set.
func watchedSets(t *testing.T) (n int) {
	t.Helper()
	infos, err := filepath.Glob("/proc/self/fdinfo/*")
	if err != nil {
		t.Fatal(err)
	}
	for _, info := range infos {
		text, _ := os.ReadFile(info) // the directory's own descriptor is closed by now
		for line := range strings.Lines(string(text)) {
			if f := strings.Fields(line); len(f) > 1 && f[0] == "tfd:" {
				if what, _ := os.Readlink("/proc/self/fd/" + f[1]); what == "anon_inode:[eventpoll]" {
					n++
				}
			}
		}
	}
	return n
}
