package command

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// eventLog is a store.EventSink.
type eventLog []string

func (l *eventLog) Event(name string, r store.Ref, _ *store.UndoLog) {
	*l = append(*l, name+" "+string(r.Key()))
}

func eventCtx() *Ctx {
	return &Ctx{Env: Env{KS: store.New(store.Options{Hash: testHash}), SlotOf: testSlot, Table: testTable}, Call: Call{Now: 1}}
}

func runWords(c *Ctx, args [][]byte) {
	c.Args, c.Slot, c.Out.B = args, c.SlotOf(args[1]), c.Out.B[:0]
	c.Execute(c.Table.Lookup(args))
}

func TestReplicasEmitNoEvents(t *testing.T) {
	c, log := eventCtx(), new(eventLog)
	c.KS.SetEvents(&store.Events{Classes: ^store.EventClass(0), To: log})
	for _, effect := range []string{"SET k 1 PXAT 5", "RPUSH l a", "LPOP l", "HSET h a 1", "DEL h"} {
		if args := bytes.Fields([]byte(effect)); !c.Apply(c.SlotOf(args[1]), 0, args) {
			t.Fatal(effect)
		}
	}
	get := bytes.Fields([]byte("GET k"))
	c.Args, c.Slot, c.Now = get, c.SlotOf(get[1]), 10
	c.ExecuteOnReplica(c.Table.Lookup(get), func(uint16) bool { return true })
	if len(*log) > 0 {
		t.Fatalf("a replica emits %q", *log)
	}
	if runWords(c, get); !slices.Equal(*log, []string{"expired k", "keymiss k"}) {
		t.Errorf("the primary emits %q", *log)
	}
}

// Each letter of notify-keyspace-events must enable only its own events.
func TestClassesOfEvents(t *testing.T) {
	for letters, want := range map[string]string{
		"Kg": "expire k", "E$": "set k", "Kl": "rpush l", "Ks": "sadd s", "Kh": "hset h", "Kz": "zadd z", "Kt": "xadd x", "Kx": "expired k", "Km": "keymiss k", "Ke": "",
		"Kn": "new k,new l,new s,new h,new z,new x", "KA": "set k,expire k,rpush l,sadd s,hset h,zadd z,xadd x,expired k", "A": "", "KE": "",
	} {
		c, log := eventCtx(), new(eventLog)
		if SetNotifications(c.KS, nil, nil, letters); c.KS.Events() != nil {
			c.KS.SetEvents(&store.Events{Classes: c.KS.Events().Classes, To: log})
		}
		for _, line := range []string{"SET k 1 PX 1", "RPUSH l a", "SADD s a", "HSET h a 1", "ZADD z 1 a", "XADD x * a 1", "GET k"} {
			runWords(c, bytes.Fields([]byte(line)))
			c.Now++
		}
		if got := strings.Join(*log, ","); got != want {
			t.Errorf("%s: %q, want %q", letters, got, want)
		}
	}
}

// A script must not exhaust memory with uncommitted events.
func TestPendingEventsAreBounded(t *testing.T) {
	var logged bytes.Buffer
	var loop broker.Loop
	log := slog.New(slog.NewTextHandler(&logged, nil))
	to := broker.New(broker.Options{Self: "a", Logger: log})
	to.AddLoop(&loop, func(func()) bool { return true })
	loop.AddSubscribers(broker.Channel, "__keyevent@0__:set", 1)

	c := eventCtx()
	SetNotifications(c.KS, to, log, "E$")
	const capacity = 10
	c.UndoLog = new(UndoLog)
	c.UndoLog.messages.bytes = maxPendingEventBytes - capacity*(len("__keyevent@0__:set")+len("k")+pendingMessageOverhead)
	for range 10 * capacity {
		if runWords(c, bytes.Fields([]byte("SET k v"))); string(c.Out.B) != "+OK\r\n" {
			t.Fatalf("SET answers %q", c.Out.B)
		}
	}
	if n := c.UndoLog.MessageCount(); n != capacity || !strings.Contains(logged.String(), "keyspace events dropped") {
		t.Errorf("%d events wait, want %d; the log has %q", n, capacity, &logged)
	}
}

// runWithoutSubscribers returns a function that runs a SET and a missing GET on a node without subscribers.
func runWithoutSubscribers(letters string) func() {
	c := eventCtx()
	SetNotifications(c.KS, broker.New(broker.Options{}), nil, letters)
	set, get := bytes.Fields([]byte("SET k v")), bytes.Fields([]byte("GET missing"))
	return func() {
		runWords(c, set)
		runWords(c, get)
	}
}

func TestEventsWithoutSubscribersDoNotAllocate(t *testing.T) {
	for _, letters := range []string{"", "KEAmn"} {
		if n := testing.AllocsPerRun(100, runWithoutSubscribers(letters)); n > 0 {
			t.Errorf("%q: %v allocations", letters, n)
		}
	}
}

func BenchmarkUnheardEvents(b *testing.B) {
	for name, letters := range map[string]string{"off": "", "on": "KEAmn"} {
		b.Run(name, func(b *testing.B) {
			for run := runWithoutSubscribers(letters); b.Loop(); {
				run()
			}
		})
	}
}
