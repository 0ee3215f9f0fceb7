package command

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const testTimeout = time.Minute

func testBudget(size int64, timeout time.Duration) *WorkBudget {
	return NewWorkBudget(func() int64 { return size }, func() time.Duration { return timeout })
}

func TestWorkBudget(t *testing.T) {
	w := testBudget(100, time.Millisecond)
	if !w.TryAcquire(60) || w.TryAcquire(60) || !w.TryAcquire(40) {
		t.Fatal("it holds more or less than its size")
	}
	if w.acquire(1) {
		t.Fatal("acquired from an exhausted budget")
	}
	w.Release(60)
	w.Release(40)
	if !w.TryAcquire(1000) || w.TryAcquire(1) {
		t.Fatal("a sole user must be able to exceed the budget")
	}
	if !w.grow(1000, 1000) {
		t.Fatal("a sole user must be able to grow")
	}
	w.Release(2000)
	if n, waiting := w.Usage(); n != 0 || waiting != 0 {
		t.Fatalf("%d bytes are taken, %d wait", n, waiting)
	}
}

// A waiter may wait longer than the timeout as long as the queue makes progress.
func TestWorkBudgetProgressExtendsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := testBudget(100, time.Second)
		var wg sync.WaitGroup
		for range 5 {
			wg.Go(func() {
				if !w.acquire(100) {
					t.Error("acquire timed out")
					return
				}
				<-time.After(600 * time.Millisecond)
				w.Release(100)
			})
		}
		wg.Wait()
	})
}

// Small requests must not overtake a large one.
func TestConcurrentWorkBudgetIsFIFO(t *testing.T) {
	w := testBudget(100, testTimeout)
	w.TryAcquire(50)
	large := make(chan bool)
	go func() { large <- w.acquire(100) }()
	waitUntil(t, "the large one to wait", func() bool { _, n := w.Usage(); return n == 1 })
	if w.TryAcquire(10) {
		t.Fatal("a small one overtook a large one")
	}
	w.Release(50)
	if !<-large {
		t.Fatal("the large one got nothing")
	}
}

// Many commands each hold part of the budget and need more.
func TestConcurrentWorkBudgetDoesNotDeadlock(t *testing.T) {
	const runs, most = 50, 20 << 20 // each eventually needs most of the budget
	w := testBudget(24<<20, testTimeout)
	var wg sync.WaitGroup
	for range runs {
		wg.Go(func() {
			c := &Ctx{Env: Env{Table: testTable, WorkBudget: w}}
			defer c.ReleaseBudget()
			for n := 0; n < most; n += 1 << 20 {
				if growBudget(c, n) {
					continue
				}
				if !AcquireBudget(c, 2*max(n, int(c.budgetHeld))) {
					t.Error("acquire timed out")
					return
				}
				n = 0 // restart
			}
		})
	}
	wg.Wait()
	if n, waiting := w.Usage(); n != 0 || waiting != 0 {
		t.Errorf("%d bytes are taken, %d wait", n, waiting)
	}
}

func waitUntil(t *testing.T, what string, ok func() bool) {
	t.Helper()
	late := time.After(testTimeout)
	for !ok() {
		select {
		case <-late:
			t.Fatalf("timed out waiting for %s", what)
		case <-time.After(time.Millisecond):
		}
	}
}

// LCS and KEYS must wait while the budget is exhausted, and then continue or time out.
func TestConcurrentLCSAndKeysWaitForBudget(t *testing.T) {
	cl := newCluster(1)
	for _, line := range []string{"SET {s}a ohmytext", "SET {s}b mynewtext"} {
		cl.text(line)
	}
	for _, tc := range []struct{ line, want string }{{"LCS {s}a {s}b", "$6\r\nmytext\r\n"}, {"KEYS *", "*2\r\n"}} {
		for _, timeout := range []time.Duration{time.Millisecond, testTimeout} {
			w := testBudget(10, timeout)
			w.TryAcquire(10)
			c := cl.nodes[0]
			c.WorkBudget, c.Args = w, words(tc.line)
			c.Out.B = nil
			done := make(chan string)
			go func() {
				row := testTable.Lookup(c.Args)
				if row.Route == AllPrimaries {
					c.Execute(row)
				} else {
					c.Slot = testSlot(c.Args[1])
					c.Execute(row)
				}
				c.ReleaseBudget()
				done <- string(c.Out.B)
			}()
			want := "-" + errBudgetExhausted
			if timeout == testTimeout {
				waitUntil(t, "it to wait", func() bool { _, n := w.Usage(); return n == 1 })
				w.Release(10)
				want = tc.want
			}
			if got := <-done; !strings.HasPrefix(got, want) {
				t.Errorf("%s: %q, want %q", tc.line, got, want)
			}
			c.WorkBudget = nil
		}
	}
}
