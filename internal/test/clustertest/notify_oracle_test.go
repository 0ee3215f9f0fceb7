package clustertest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/resp"
)

// TestEventsAsRedis compares keyspace notifications with redis-server, for random commands sent directly, in
// transactions and in scripts. The subscriber and the sender use different nodes.
func TestEventsAsRedis(t *testing.T) {
	parallel(t)
	redis := oracle.StartRedis(t, "--notify-keyspace-events", "KEAmn")
	for _, nodes := range []int{1, 3} {
		c := Start(t, Options{Nodes: nodes, Args: []string{"--notify-keyspace-events", "KEAmn", "--auto-colocate", "no"}})
		c.WaitBalanced()
		asRedis70(t, c)
		for i, n := range c.Nodes {
			for _, way := range []string{"alone", "multi", "eval"} {
				t.Run(fmt.Sprintf("node-%d-of-%d/%s", i+1, nodes, way), func(t *testing.T) {
					x := &eventComparison{
						comparison: comparison{t: t, seed: testenv.Seed(t), want: connect(t, redis, "2"), got: connect(t, n.Addr(), "2")},
						wantEvents: listenForEvents(t, redis, "__key*"), gotEvents: listenForEvents(t, c.Nodes[(i+1)%nodes].Addr(), "__key*"),
						way: way, exact: nodes == 1 && way == "alone",
					}
					x.run(testenv.Iterations(1500, 300) / nodes)
				})
			}
		}
	}
}

// endOfStep is the channel of the marker message that follows each step's events.
const endOfStep = "__key end"

type message struct{ channel, text string }

// event returns the event name and key of a notification.
func (m message) event() (name, key string) {
	_, rest, _ := strings.Cut(m.channel, "__:")
	if strings.HasPrefix(m.channel, "__keyspace@") {
		return m.text, rest
	}
	return rest, m.text
}

// eventListener is a client subscribed to a pattern.
type eventListener struct {
	t *testing.T
	*loadConn
}

func listenForEvents(t *testing.T, addr, pattern string) eventListener {
	t.Helper()
	w, err := dialLoadConn(addr, replyTimeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.close)
	e := eventListener{t, w}
	fmt.Fprintf(w.nc, "PSUBSCRIBE %s\r\n", pattern)
	if raw, err := e.read(); err != nil || resp.IsError(raw) {
		t.Fatalf("PSUBSCRIBE: %q, %v", raw, err)
	}
	return e
}

func (e eventListener) read() ([]byte, error) {
	e.nc.SetDeadline(time.Now().Add(replyTimeout))
	return oracle.ReadReply(e.r, nil)
}

// next waits for the next message.
func (e eventListener) next() (message, error) {
	raw, err := e.read()
	n, body, ok := resp.ParseArray(raw)
	if err != nil || !ok || n != 4 {
		return message{}, fmt.Errorf("no message: %q, %v", raw, err)
	}
	var parts [4]string
	for i := range parts {
		size, _, _ := resp.ReplyLen(body)
		text, _ := resp.ParseBulk(body[:size])
		parts[i], body = string(text), body[size:]
	}
	return message{parts[2], parts[3]}, nil
}

// eventComparison compares the events of two servers.
type eventComparison struct {
	comparison
	wantEvents, gotEvents eventListener
	way                   string
	// exact requires the same total order. Otherwise order is compared per key, and the number of keymiss events may
	// differ but not be zero: a cross-node command reads each key once, even if it then fails.
	exact bool
}

func (x *eventComparison) run(steps int) {
	x.same(byteArgs("FLUSHALL"))
	families := []oracle.Family{
		oracle.Strings, oracle.Keys, oracle.Hashes, oracle.Lists, oracle.Sets, oracle.Zsets, oracle.HLLs, oracle.Bits, oracle.Geo, oracle.Sort, oracle.Select,
	}
	if x.way == "alone" || !oracle.Older() { // see compareTransactions
		families = append(families, oracle.Streams)
	}
	gen, rnd := oracle.NewGen(x.seed, oracle.Options{Families: families, CrossSlot: true}), rand.New(rand.NewPCG(x.seed, 1))
	next := func() [][]byte {
		for {
			if args := gen.Next(); !oracle.TruncatesUnpredictably(args) && !oracle.EventsDiffer(args) {
				return args
			}
		}
	}
	for x.step = range steps {
		commands := [][][]byte{next()}
		for x.way != "alone" && rnd.IntN(3) > 0 {
			commands = append(commands, next())
		}
		x.send(commands)
		x.compareEvents(commands)
	}
	x.finish()
}

// finish exposes any surplus events from the last step.
func (x *eventComparison) finish() {
	end := byteArgs("MSET", "{a}end", "", "{b}end", "", "{key}end", "", "{n1}end", "", "{n2}end", "")
	x.same(end)
	x.compareEvents([][][]byte{end})
}

func (x *eventComparison) send(commands [][][]byte) {
	switch x.way {
	case "alone":
		x.both(commands[0])
	case "multi":
		x.same(byteArgs("MULTI"))
		end := "EXEC"
		for _, args := range commands {
			if w, g := x.both(args); resp.IsError(w) != resp.IsError(g) {
				end = "DISCARD"
			}
		}
		x.both(byteArgs(end))
	default:
		x.both(scriptCalling(commands))
	}
}

// compareEvents reads redis-server's events for commands, then as many from ringcache. A surplus fails the next step.
func (x *eventComparison) compareEvents(commands [][][]byte) {
	x.t.Helper()
	var want, got []message
	misses := map[message]bool{} // still expected
	fail := func(err error) {
		var shown bytes.Buffer
		for _, args := range commands {
			fmt.Fprintln(&shown, oracle.Show(args))
		}
		x.t.Fatalf("seed %d step %d: %v\n%sredis-server %q\nringcache    %q\nmisses that lack %v", x.seed, x.step, err, &shown, want, got, misses)
	}
	must(x.t, x.want, "PUBLISH", endOfStep, "")
	for {
		m, err := x.wantEvents.next()
		if err != nil {
			fail(err)
		}
		if m.channel == endOfStep {
			break
		}
		if name, _ := m.event(); name == "keymiss" && !x.exact {
			misses[m] = true
		} else {
			want = append(want, m)
		}
	}
	if x.exact {
		must(x.t, x.got, "PUBLISH", endOfStep, "")
		want = append(want, message{channel: endOfStep})
	}
	for len(got) < len(want) || len(misses) > 0 && len(got) == len(want) {
		m, err := x.gotEvents.next()
		if err != nil {
			fail(err)
		}
		if name, _ := m.event(); name == "keymiss" && !x.exact {
			delete(misses, m)
		} else {
			got = append(got, m)
		}
		if m.channel == endOfStep {
			break
		}
	}
	// Compare per key (see docs/develop/messaging.md). SORT reads other keys in hash order, and Redis's XREADGROUP may
	// create its consumer in a later stream first.
	if name := strings.ToLower(string(commands[0][0])); !x.exact || strings.HasPrefix(name, "sort") || name == "xreadgroup" {
		for _, list := range [][]message{want, got} {
			slices.SortStableFunc(list, func(a, b message) int {
				_, first := a.event()
				_, second := b.event()
				return strings.Compare(first, second)
			})
		}
	}
	if !slices.Equal(want, got) {
		fail(nil)
	}
}
