package pubsub

import (
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/glob"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// testLoop is the only event loop of a single node.
type testLoop struct {
	Subscriptions
	events broker.Loop
	node   *broker.Broker
	posted []func()
}

var oneNode = &ring.Map{Nodes: []ring.Node{{ID: "a"}}}

func newTestLoop() *testLoop {
	a := &testLoop{node: broker.New(broker.Options{Self: "a", Logger: slog.New(slog.DiscardHandler), Map: func() *ring.Map { return oneNode }})}
	a.node.AddLoop(&a.events, func(fn func()) bool { a.posted = append(a.posted, fn); return true })
	a.Init(&a.events)
	return a
}

// batch runs one batch, and reports whether another is due.
func (l *testLoop) batch() bool {
	l.events.Begin()
	for _, fn := range l.posted {
		fn()
	}
	l.posted = nil
	l.events.Work()
	return l.events.Unfinished() || len(l.posted) > 0
}

// settle runs batches while any are due, and returns how many.
func (l *testLoop) settle() (batches int) {
	for batches = 1; l.batch(); batches++ {
	}
	return batches
}

// client records the messages pushed to it.
type client struct {
	proto int
	got   []byte
	long  []byte // the last body passed to PushLong
}

func (c *client) Proto() int             { return c.proto }
func (c *client) AtShardPort() bool      { return false }
func (c *client) Push(p []byte)          { c.got = append(c.got, p...) }
func (c *client) PushCoalesced(p []byte) { c.Push(p) }

func (c *client) PushLong(head, body []byte) {
	c.got, c.long = append(append(append(c.got, head...), body...), "\r\n"...), body
}

func message(proto int, words ...string) string {
	text := map[int]string{2: "*", 3: ">"}[proto] + strconv.Itoa(len(words)) + "\r\n"
	for _, w := range words {
		text += fmt.Sprintf("$%d\r\n%s\r\n", len(w), w)
	}
	return text
}

type subscription struct {
	kind broker.Kind
	name string
}

// TestAgainstModel checks that each client gets exactly the messages published while it was subscribed, in order,
// however late the loop delivers them.
func TestAgainstModel(t *testing.T) {
	type modelClient struct {
		client
		sub  *Subscriber
		has  map[subscription]bool
		want []byte
	}
	// No channel matches two of these patterns, because the order of their messages would be unspecified.
	subscriptions := rapid.SampledFrom([]subscription{{broker.Channel, "a"}, {broker.Channel, "b"}, {broker.Channel, ""}, {broker.Shard, "a"}, {broker.Pattern, "a*"}, {broker.Pattern, "[b]"}})
	testenv.Property(t, 100, func(t *rapid.T) {
		a, members, number := newTestLoop(), make([]*modelClient, 4), 0
		join := func(i int) {
			members[i] = &modelClient{client: client{proto: 2 + i%2}, has: map[subscription]bool{}}
			members[i].sub = NewSubscriber(&members[i].client)
		}
		for i := range members {
			join(i)
		}
		who := rapid.IntRange(0, len(members)-1)
		t.Repeat(map[string]func(*rapid.T){
			"subscribe": func(t *rapid.T) {
				m, s := members[who.Draw(t, "who")], subscriptions.Draw(t, "to")
				if m.has[s] = true; a.Subscribe(m.sub, s.kind, []byte(s.name)) != nil {
					t.Fatal("it is refused")
				}
			},
			"unsubscribe": func(t *rapid.T) {
				m, s := members[who.Draw(t, "who")], subscriptions.Draw(t, "from")
				delete(m.has, s)
				a.Unsubscribe(m.sub, s.kind, s.name)
			},
			"leave": func(t *rapid.T) {
				i := who.Draw(t, "who")
				a.Leave(members[i].sub)
				join(i)
			},
			"batch": func(*rapid.T) { a.batch() },
			"publish": func(t *rapid.T) {
				kind, channel := rapid.SampledFrom([]broker.Kind{broker.Channel, broker.Channel, broker.Shard}).Draw(t, "kind"), rapid.SampledFrom([]string{"a", "ab", "b", ""}).Draw(t, "in")
				for _, size := range rapid.SliceOfN(rapid.SampledFrom([]int{0, 0, 0, runBytes / 2, longBytes, 10 * longBytes}), 1, 3).Draw(t, "sizes") {
					number++
					body, clients := strconv.Itoa(number)+strings.Repeat("x", size), 0
					for _, m := range members {
						if m.has[subscription{kind, channel}] {
							m.want, clients = append(m.want, message(m.proto, map[broker.Kind]string{broker.Channel: "message", broker.Shard: "smessage"}[kind], channel, body)...), clients+1
						}
						for s := range m.has {
							if kind == broker.Channel && s.kind == broker.Pattern && glob.Match([]byte(s.name), []byte(channel)) {
								m.want, clients = append(m.want, message(m.proto, "pmessage", s.name, channel, body)...), clients+1
							}
						}
					}
					if n := a.node.Publish(&broker.Event{Kind: kind, Name: []byte(channel), Body: []byte(body)}); n != clients {
						t.Fatalf("%d clients, want %d", n, clients)
					}
				}
			},
		})
		a.settle()
		for i, m := range members {
			if !slices.Equal(m.got, m.want) {
				t.Fatalf("client %d has got %d bytes, want %d: %.200q", i, len(m.got), len(m.want), m.got)
			}
			a.Leave(m.sub)
		}
		a.settle()
		for kind := broker.Channel; kind <= broker.Pattern; kind++ {
			if a.groups[kind] != nil || a.node.HasSubscribers(kind) {
				t.Fatalf("%q are left", slices.Collect(maps.Keys(a.groups[kind])))
			}
		}
	})
}

// TestManySubscribers checks that a large fan-out is spread over batches, and that a long body is shared rather than
// copied.
func TestManySubscribers(t *testing.T) {
	a, clients := newTestLoop(), make([]client, 500)
	for i := range clients {
		clients[i].proto = 2
		a.Subscribe(NewSubscriber(&clients[i]), broker.Channel, []byte("c"))
	}
	long := strings.Repeat("x", longBytes)
	for _, body := range []string{"short", long} {
		a.node.Publish(&broker.Event{Kind: broker.Channel, Name: []byte("c"), Body: []byte(body)})
		if batches := a.settle(); batches < 3 {
			t.Errorf("%d bytes took %d batches", len(body), batches)
		}
	}
	for i, c := range clients {
		if string(c.got) != message(2, "message", "c", "short")+message(2, "message", "c", long) || &c.long[0] != &clients[0].long[0] {
			t.Fatalf("client %d has got %d bytes, or a copy", i, len(c.got))
		}
	}
}

// TestLeaveInSteps checks that delivery stops at Leave, although removing the subscriptions takes many batches.
func TestLeaveInSteps(t *testing.T) {
	a, c := newTestLoop(), &client{proto: 2}
	s := NewSubscriber(c)
	const many = 3 * leaveBatch
	for i := range many {
		a.Subscribe(s, broker.Channel+broker.Kind(i%2*2), []byte(strconv.Itoa(i)))
	}
	a.Leave(s)
	a.node.Publish(&broker.Event{Kind: broker.Channel, Name: []byte("1")})
	if batches := a.settle(); batches < many/broker.StepsPerBatch-1 || len(c.got) > 0 || a.node.HasSubscribers(broker.Channel) || a.node.HasSubscribers(broker.Pattern) {
		t.Errorf("after %d batches it has got %q, and %d patterns are left", batches, c.got, a.node.Names(broker.Pattern))
	}
}

// TestDeduplication checks that a message with a known ID is dropped, and that the set of IDs is bounded.
func TestDeduplication(t *testing.T) {
	a, c := newTestLoop(), &client{proto: 2}
	a.Subscribe(NewSubscriber(c), broker.Channel, []byte("c"))
	for i, stamp := range []broker.Stamp{{Origin: 1, Number: 5}, {Origin: 2, Number: 5}, {Origin: 1, Number: 5}, {}, {}} {
		a.node.Publish(&broker.Event{Kind: broker.Channel, Stamp: stamp, Name: []byte("c"), Body: []byte(strconv.Itoa(i))})
	}
	if a.settle(); string(c.got) != message(2, "message", "c", "0")+message(2, "message", "c", "1")+message(2, "message", "c", "3")+message(2, "message", "c", "4") {
		t.Errorf("got %q", c.got)
	}
	var s dedupSet
	for i := range uint64(3 * dedupWords) {
		if !s.add(broker.Stamp{Origin: 1, Number: 64 * i}) || i >= dedupWords && i%1000 == 0 && s.add(broker.Stamp{Origin: 1, Number: 64 * (i - dedupWords/2)}) {
			t.Fatalf("wrong at %d", i)
		}
	}
	if len(s.current)+len(s.previous) > 2*dedupWords {
		t.Errorf("%d words are kept", len(s.current)+len(s.previous))
	}
}

// TestMemory checks that a local subscription to a unique name uses no more heap than documented.
func TestMemory(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	count := testenv.Iterations(100_000, 25_000) // a quarter leaves the maps equally full
	for kind, most := range map[broker.Kind]uint64{broker.Channel: 350, broker.Pattern: 650} {
		a, s := newTestLoop(), NewSubscriber(&client{})
		before := heap()
		for i := range count {
			a.Subscribe(s, kind, fmt.Appendf(nil, "user:%07d:news*", i))
		}
		each := (heap() - before) / uint64(count)
		if t.Logf("kind %d: %d bytes", kind, each); each > most || s.Count(kind) != count || len(a.groups[kind]) != count {
			t.Errorf("that is more than %d, or some are missing", most)
		}
	}
}

func heap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// stalledClient never reads, and so retains everything pushed to it.
type stalledClient struct{ kept [][]byte }

func (d *stalledClient) Proto() int              { return 2 }
func (*stalledClient) AtShardPort() bool         { return false }
func (d *stalledClient) Push(p []byte)           { d.kept = append(d.kept, slices.Clone(p)) }
func (d *stalledClient) PushCoalesced(p []byte)  { d.Push(p) }
func (d *stalledClient) PushLong(_, body []byte) { d.kept = append(d.kept, body) }

// TestUnreadMessagesKeepNoOthers checks that an unread message pins about its own size, and not its neighbours in the
// inbox.
func TestUnreadMessagesKeepNoOthers(t *testing.T) {
	const count = 200
	for _, size := range []int{32 << 10, 64 << 10} {
		a, d := newTestLoop(), new(stalledClient)
		if err := a.Subscribe(NewSubscriber(d), broker.Channel, []byte("c")); err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		for range count {
			a.node.Publish(&broker.Event{Kind: broker.Channel, Name: []byte("c"), Body: make([]byte, size)})
		}
		a.settle()
		runtime.GC()
		runtime.ReadMemStats(&after)
		if took := int(after.HeapAlloc-before.HeapAlloc) / count; len(d.kept) != count || took > size*3/2 {
			t.Errorf("each of %d messages of %d bytes takes %d", len(d.kept), size, took)
		}
	}
}
