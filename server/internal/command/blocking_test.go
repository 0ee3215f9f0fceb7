package command

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/server/resp"
)

// waitStep is one client's command, and the replies that each client must have received after it.
type waitStep struct {
	client int
	line   string
	want   map[int]string
}

func (n *waitingNode) play(t *testing.T, steps []waitStep) {
	t.Helper()
	for _, s := range steps {
		n.do(s.client, s.line)
		for i, cl := range n.clients {
			if got := cl.take(); got != s.want[i] {
				t.Errorf("after %q of %d: client %d got %q, want %q", s.line, s.client, i, got, s.want[i])
			}
		}
	}
	if n.waiters.HasReady() {
		t.Error("queues are still ready")
	}
}

func TestWaiters(t *testing.T) {
	type m = map[int]string
	x := func(elem string) string { return "*2|$4|{t}l|$1|" + elem + "|" }
	for _, tc := range []struct {
		name  string
		steps []waitStep
	}{
		{"several elements serve several", []waitStep{
			{1, "BLPOP {t}l 0", nil},
			{2, "BRPOP {t}l 0", nil},
			{3, "BLMPOP 0 1 {t}l LEFT COUNT 2", nil},
			{4, "BLPOP {t}l 0", nil},
			{0, "RPUSH {t}l a b c d e", m{0: ":5|", 1: x("a"), 2: x("e"), 3: "*2|$4|{t}l|*2|$1|b|$1|c|", 4: x("d")}},
			{0, "EXISTS {t}l", m{0: ":0|"}},
		}},
		{"another type keeps it waiting", []waitStep{
			{1, "BLPOP {t}l {t}m 0", nil},
			{2, "BZPOPMIN {t}l 0", nil},
			{0, "SET {t}l x", m{0: "+OK|"}},
			{0, "DEL {t}l", m{0: ":1|"}},
			{0, "ZADD {t}l 1 x", m{0: ":1|", 2: "*3|$4|{t}l|$1|x|$1|1|"}},
			{0, "SET {t}l x", m{0: "+OK|"}},
			{0, "DEL {t}l", m{0: ":1|"}},
			{0, "RPUSH {t}m a", m{0: ":1|", 1: "*2|$4|{t}m|$1|a|"}},
		}},
		{"all keys are looked at again", []waitStep{
			{1, "BLPOP {t}l {t}m 0", nil},
			{2, "BZMPOP 0 2 {t}l {t}m MIN", nil},
			{0, "SET {t}l x", m{0: "+OK|"}},
			{0, "RPUSH {t}m a", m{0: ":1|", 1: "-" + resp.ErrWrongType + "|"}},
			{1, "BLPOP {t}x 0", nil},
			{0, "RENAME {t}m {t}l", m{0: "+OK|"}},
			{0, "ZADD {t}m 1 x", m{0: ":1|", 2: "-" + resp.ErrWrongType + "|"}},
		}},
		{"a chain", []waitStep{
			{1, "BLMOVE {t}l {t}m LEFT RIGHT 0", nil},
			{2, "BLMOVE {t}m {t}l LEFT RIGHT 0", nil},
			{3, "BRPOPLPUSH {t}l {t}x 0", nil},
			{0, "RPUSH {t}l a", m{0: ":1|", 1: "$1|a|", 2: "$1|a|", 3: "$1|a|"}},
			{0, "LRANGE {t}x 0 -1", m{0: "*1|$1|a|"}},
			{1, "BLMOVE {t}l {t}x LEFT RIGHT 0", nil},
			{0, "SET {t}x 1", m{0: "+OK|"}},
			{0, "RPUSH {t}l b", m{0: ":1|", 1: "-" + resp.ErrWrongType + "|"}},
			{0, "LRANGE {t}l 0 -1", m{0: "*1|$1|b|"}},
		}},
		{"not twice for one key", []waitStep{
			{1, "BLPOP {t}l {t}l {t}l 0", nil},
			{0, "RPUSH {t}l a b", m{0: ":2|", 1: x("a")}},
			{1, "BLPOP {t}m {t}l 0", m{1: x("b")}},
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := newWaitingNode(DefaultWaitLimits)
			n.proto = 2
			n.play(t, tc.steps)
		})
	}
}

// A served command must replicate as its non-blocking equivalent.
func TestWaitersEffects(t *testing.T) {
	n := newWaitingNode(DefaultWaitLimits)
	for i, line := range []string{"BLPOP {t}l 0", "BLMPOP 0 1 {t}l RIGHT COUNT 5", "BZPOPMAX {t}z 0", "BZMPOP 0 1 {t}z MIN COUNT 3"} {
		n.do(i+1, line)
	}
	n.do(0, "RPUSH {t}l a b c")
	n.do(0, "ZADD {t}z 1 a")
	n.do(0, "ZADD {t}z 2 b")
	var got []string
	for _, e := range n.sinks[0].effects {
		got = append(got, fmt.Sprintf("%s", e.args))
	}
	want := "[RPUSH {t}l a b c],[LPOP {t}l],[RPOP {t}l 2],[ZADD {t}z 1 a],[ZPOPMAX {t}z 1],[ZADD {t}z 2 b],[ZPOPMIN {t}z 1]"
	if s := strings.Join(got, ","); s != want {
		t.Errorf("emitted %s\nwant    %s", s, want)
	}
}

// A command that arrives while a key's queue is ready must queue behind it, on any event loop.
func TestNewcomersQueueUp(t *testing.T) {
	n := newWaitingNode(DefaultWaitLimits)
	n.do(1, "BLPOP {t}l 0")
	w := n.client(0)
	n.run(w, "RPUSH {t}l a b") // the queue is ready, but not served yet
	if !n.do(2, "BLPOP {t}l 0") {
		t.Fatal("the newcomer was first")
	}
	n.serve(&w.ctx)
	for i, want := range map[int]string{1: "*2|$4|{t}l|$1|a|", 2: "*2|$4|{t}l|$1|b|"} {
		if got := n.client(i).take(); got != want {
			t.Errorf("%d got %q, want %q", i, got, want)
		}
	}
	if n.do(3, "BLPOP {t}l 0"); n.waiters.Len() != 1 {
		t.Errorf("%d wait", n.waiters.Len())
	}
}

// If two keys are ready, a waiter pops from the one that it names first, even while the other's queue is being served.
// If another event loop serves the first key, the waiter must keep its position there.
func TestFirstReadyKey(t *testing.T) {
	for _, tc := range []struct {
		name         string
		loop         any // the loop that writes the first key
		first, other string
	}{
		{"one loop", nil, "*2|$4|{t}l|$1|a|", ""},
		{"two loops", new(int), "*2|$4|{t}m|$1|b|", "*2|$4|{t}l|$1|a|"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := newWaitingNode(DefaultWaitLimits)
			n.do(1, "BLPOP {t}l 0")
			n.do(2, "BLPOP {t}l {t}m 0")
			l, m := n.client(3), n.client(4)
			l.ctx.Loop = tc.loop
			n.run(m, "RPUSH {t}m b")
			n.run(l, "RPUSH {t}l a")
			n.serve(&m.ctx)
			n.server.Loop = tc.loop
			n.serve(&l.ctx)
			if first, other := n.client(2).take(), n.client(1).take(); first != tc.first || other != tc.other {
				t.Errorf("got %q and %q, want %q and %q", first, other, tc.first, tc.other)
			}
		})
	}
}

// A waiter is either cancelled or served, exactly once.
func TestWaiterCancel(t *testing.T) {
	n := newWaitingNode(DefaultWaitLimits)
	n.do(1, "BLPOP {t}l {t}m 0")
	n.do(2, "BLPOP {t}l 0")
	first, second := n.client(1).waiter, n.client(2).waiter
	if !first.Cancel() || first.Cancel() {
		t.Error("Cancel must succeed exactly once")
	}
	n.do(0, "RPUSH {t}l a")
	if second.Cancel() {
		t.Error("cancelled a served waiter")
	}
	if n.client(1).take() != "" || n.client(2).take() == "" || n.waiters.Len() != 0 {
		t.Error("the wrong one was served")
	}
	for i := range n.waiters.shards {
		if len(n.waiters.shards[i].queues) > 0 {
			t.Error("a queue stays")
		}
	}
	if n.waiters.bytes.Load() != 0 || n.waiters.HasReady() {
		t.Errorf("%d bytes stay", n.waiters.bytes.Load())
	}
}

func TestWaitLimits(t *testing.T) {
	n := newWaitingNode(WaitLimits{Count: 2, Bytes: 1 << 20})
	n.do(1, "BLPOP {t}l 0")
	n.do(2, "BLPOP {t}l 0")
	if n.do(3, "BLPOP {t}l 0"); n.client(3).take() != "-"+ErrTooManyBlocked+"|" {
		t.Error("a third waits")
	}
	n.client(1).waiter.Cancel()
	if !n.do(3, "BLPOP {t}l 0") {
		t.Error("cannot block after another waiter was cancelled")
	}
	n = newWaitingNode(WaitLimits{Count: 2, Bytes: 10_000})
	if n.do(1, "BLPOP {t}l {t}"+strings.Repeat("x", 10_000)+" 0"); n.client(1).take() != "-"+ErrTooManyBlocked+"|" || n.waiters.bytes.Load() != 0 {
		t.Error("too many bytes wait")
	}
}

// A command that may not block must reply as on timeout.
func TestNoBlock(t *testing.T) {
	n := newWaitingNode(DefaultWaitLimits)
	for line, want := range map[string]string{
		"BLPOP {t}l 0": "*-1|", "BLMOVE {t}l {t}m LEFT LEFT 0": "$-1|", "BRPOPLPUSH {t}l {t}m 0": "$-1|", "BZMPOP 0 1 {t}l MIN": "*-1|",
		"BLMPOP 0 1 {t}l LEFT": "*-1|", "BZPOPMIN {t}l {t}m 0": "*-1|", "BLPOP {t}l x": "-" + errTimeoutNotFloat + "|",
	} {
		cl := n.client(1)
		cl.ctx.NoBlock = true
		if n.do(1, line) {
			t.Errorf("%s waits", line)
		}
		if got := cl.take(); got != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
}

func TestTimeouts(t *testing.T) {
	redis := startRedis(t)
	seconds, millis := &Row{}, &Row{Flags: TimeoutMillis}
	for _, s := range []string{
		"x", "", "-1", "-0.002", "1e300", "inf", "-inf", "nan", "9223372036854775807", "-1e300", "1e16", "0x", "1.5x", " 1", "1_0", "--1",
	} {
		line := fmt.Sprintf("BLPOP nokey %q", s)
		_, err := seconds.timeout([]byte(s))
		if diff := oracle.Compare(splitArgs(t, line), []byte(redis.do(line)), []byte("-"+err+"\r\n")); diff != "" {
			t.Error(diff)
		}
		if s == "9223372036854775807" {
			continue // valid as milliseconds
		}
		want := redis.do(fmt.Sprintf("XREAD BLOCK %q STREAMS nokey $", s))
		if _, err := millis.timeout([]byte(s)); "-"+err+"\r\n" != want {
			t.Errorf("%q ms: %q, want %q", s, err, want)
		}
	}
	for s, want := range map[string]int64{"0": 0, "-0.0": 0, "-0.0005": 0, "1": 1000, "0.0001": 1, "1.0005": 1001, "0x1p-1": 500, "1e3": 1_000_000, "9223372036854775": 9223372036854775000} {
		if got, err := seconds.timeout([]byte(s)); got != want || err != "" {
			t.Errorf("%s s: %d, %q, want %d", s, got, err, want)
		}
	}
	row := testTable.LookupName("blmpop")
	args := [][]byte{[]byte("BLMPOP"), []byte("5"), []byte("1"), []byte("k"), []byte("LEFT")}
	if got := string(row.AppendWithTimeout(nil, args, 1)); got != "*5\r\n$6\r\nBLMPOP\r\n$5\r\n0.001\r\n$1\r\n1\r\n$1\r\nk\r\n$4\r\nLEFT\r\n" {
		t.Errorf("got %q", got)
	}
	if got := string(appendSeconds(nil, 61_234)); got != "61.234" {
		t.Errorf("got %q", got)
	}
}

// SignalKey must mark a queue ready, and must not allocate if there are no waiters.
func TestSignalKey(t *testing.T) {
	n := newWaitingNode(DefaultWaitLimits)
	n.do(1, "BLPOP {t}l 0")
	c := &n.client(0).ctx
	slot := testSlot([]byte("{t}l"))
	r := c.KS.Ref(slot, 0, []byte("{t}l"))
	c.KS.LockSlot(slot)
	SignalKey(c, r)
	SignalKey(c, c.KS.Ref(slot, 0, []byte("{t}other")))
	c.collectReady(c.KS.SetOf(slot))
	c.KS.UnlockSlot(slot)
	if len(c.Ready) != 1 {
		t.Fatalf("%d queues are ready", len(c.Ready))
	}
	n.serve(c) // the key is still missing
	if n.waiters.Len() != 1 {
		t.Error("the command is no longer blocked")
	}
	other := c.KS.Ref(slot, 0, []byte("{t}other"))
	if allocs := testing.AllocsPerRun(100, func() {
		c.KS.LockSlot(slot)
		SignalKey(c, other)
		c.KS.UnlockSlot(slot)
	}); allocs > 0 {
		t.Errorf("%v allocations to notice that nobody waits", allocs)
	}
}

// A waiter on an unserved slot is deferred. Its queue must not stay ready, or the event loops would spin.
func TestWaitersOfASlotNotServed(t *testing.T) {
	n, served := newWaitingNode(DefaultWaitLimits), false
	n.server.Owned = func(uint16) bool { return served }
	n.do(1, "BLPOP {t}l 0")
	n.do(0, "RPUSH {t}l a")
	n.do(0, "RPUSH {t}l b")
	if n.client(1).waiter == nil || n.waiters.HasReady() || !n.server.HasDeferredWaiters() {
		t.Fatalf("it waits: %v, its queue is marked: %v, and kept for later: %v", n.client(1).waiter != nil, n.waiters.HasReady(), n.server.HasDeferredWaiters())
	}
	served = true
	n.server.RetryDeferredWaiters()
	n.serve(n.server)
	if got := n.client(1).take(); got != "*2|$4|{t}l|$1|a|" || n.server.HasDeferredWaiters() {
		t.Errorf("it got %q", got)
	}
}
