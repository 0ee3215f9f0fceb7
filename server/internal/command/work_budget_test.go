package command

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const testPatience = time.Minute

func testWorkroom(size int64, patience time.Duration) *Workroom {
	return NewWorkroom(func() int64 { return size }, func() time.Duration { return patience })
}

func TestWorkroom(t *testing.T) {
	w := testWorkroom(100, time.Millisecond)
	if !w.Try(60) || w.Try(60) || !w.Try(40) {
		t.Fatal("it holds more or less than its size")
	}
	if w.take(1) {
		t.Fatal("acquired from an exhausted budget")
	}
	w.Give(60)
	w.Give(40)
	if !w.Try(1000) || w.Try(1) {
		t.Fatal("a sole user must be able to exceed the budget")
	}
	if !w.grow(1000, 1000) {
		t.Fatal("a sole user must be able to grow")
	}
	w.Give(2000)
	if n, waiting := w.Taken(); n != 0 || waiting != 0 {
		t.Fatalf("%d bytes are taken, %d wait", n, waiting)
	}
}

// A waiter may wait longer than the timeout as long as the queue makes progress.
func TestWorkroomLineThatMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := testWorkroom(100, time.Second)
		var wg sync.WaitGroup
		for range 5 {
			wg.Go(func() {
				if !w.take(100) {
					t.Error("acquire timed out")
					return
				}
				<-time.After(600 * time.Millisecond)
				w.Give(100)
			})
		}
		wg.Wait()
	})
}

// Small requests must not overtake a large one.
func TestConcurrentWorkroomKeepsItsOrder(t *testing.T) {
	w := testWorkroom(100, testPatience)
	w.Try(50)
	large := make(chan bool)
	go func() { large <- w.take(100) }()
	waitUntil(t, "the large one to wait", func() bool { _, n := w.Taken(); return n == 1 })
	if w.Try(10) {
		t.Fatal("a small one overtook a large one")
	}
	w.Give(50)
	if !<-large {
		t.Fatal("the large one got nothing")
	}
}

// Many commands each hold part of the budget and need more.
func TestConcurrentWorkroomDoesNotLockUp(t *testing.T) {
	const runs, most = 50, 20 << 20 // each eventually needs most of the budget
	w := testWorkroom(24<<20, testPatience)
	var wg sync.WaitGroup
	for range runs {
		wg.Go(func() {
			c := &Ctx{Env: Env{Table: testTable, Workroom: w}}
			defer c.LeaveRoom()
			for n := 0; n < most; n += 1 << 20 {
				if growRoom(c, n) {
					continue
				}
				if !needRoom(c, 2*max(n, int(c.room))) {
					t.Error("acquire timed out")
					return
				}
				n = 0 // restart
			}
		})
	}
	wg.Wait()
	if n, waiting := w.Taken(); n != 0 || waiting != 0 {
		t.Errorf("%d bytes are taken, %d wait", n, waiting)
	}
}

func waitUntil(t *testing.T, what string, ok func() bool) {
	t.Helper()
	late := time.After(testPatience)
	for !ok() {
		select {
		case <-late:
			t.Fatalf("timed out waiting for %s", what)
		case <-time.After(time.Millisecond):
		}
	}
}

// LCS and KEYS must wait while the budget is exhausted, and then continue or time out.
func TestConcurrentLCSAndKeysWaitForRoom(t *testing.T) {
	cl := newCluster(1)
	for _, line := range []string{"SET {s}a ohmytext", "SET {s}b mynewtext"} {
		cl.text(line)
	}
	for _, tc := range []struct{ line, want string }{{"LCS {s}a {s}b", "$6\r\nmytext\r\n"}, {"KEYS *", "*2\r\n"}} {
		for _, patience := range []time.Duration{time.Millisecond, testPatience} {
			w := testWorkroom(10, patience)
			w.Try(10)
			c := cl.nodes[0]
			c.Workroom, c.Args = w, words(tc.line)
			c.Out.B = nil
			done := make(chan string)
			go func() {
				row := testTable.Lookup(c.Args)
				if row.Route == Everywhere {
					c.Execute(row)
				} else {
					c.Slot = testSlot(c.Args[1])
					c.Execute(row)
				}
				c.LeaveRoom()
				done <- string(c.Out.B)
			}()
			want := "-" + errNoWorkroom
			if patience == testPatience {
				waitUntil(t, "it to wait", func() bool { _, n := w.Taken(); return n == 1 })
				w.Give(10)
				want = tc.want
			}
			if got := <-done; !strings.HasPrefix(got, want) {
				t.Errorf("%s: %q, want %q", tc.line, got, want)
			}
			c.Workroom = nil
		}
	}
}
