package json_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

var table = all.NewTable(nil)

func newCtx(sink store.Sink) *command.Ctx {
	c := command.NewCtx(command.Env{KS: store.New(store.Options{Hash: xxhash.Sum64, Sink: sink}), SlotOf: func([]byte) uint16 { return 0 }, Table: table})
	c.Now, c.Proto = 1, 2
	return &c
}

func toArgs(words []string) (args [][]byte) {
	for _, word := range words {
		args = append(args, []byte(word))
	}
	return args
}

func execute(c *command.Ctx, words ...string) string {
	c.Args, c.Out = toArgs(words), resp.Writer{Proto: int(c.Proto)}
	if err := table.CheckError(c.Args); err != "" {
		c.Out.Error(err)
	} else {
		c.Execute(table.Lookup(c.Args))
	}
	return string(c.Out.B)
}

// plain drops the length from a reply that is one string, and turns line ends into spaces.
func plain(reply string) string {
	if _, text, _ := strings.Cut(reply, "\r\n"); text != "" && reply[0] == '$' {
		reply = text
	}
	return strings.ReplaceAll(strings.TrimSuffix(reply, "\r\n"), "\r\n", " ")
}

// pair is a primary with a replica. It records the effects and the events of its last command.
type pair struct {
	testing.TB
	primary, replica *command.Ctx
	effects, events  []string
}

func newPair(t testing.TB) *pair {
	p := &pair{TB: t, replica: newCtx(nil)}
	p.primary = newCtx(p)
	p.primary.KS.SetEvents(&store.Events{Classes: store.EventModule | store.EventGeneric, To: p})
	return p
}

func (p *pair) Effect(slot uint16, db int, args [][]byte) {
	p.effects, p.replica.Out = append(p.effects, string(bytes.Join(args, []byte(" ")))), resp.Writer{}
	p.replica.KS.LockSlot(slot)
	defer p.replica.KS.UnlockSlot(slot)
	p.replica.PrepareEffect(slot, args, func() {
		if !p.replica.ApplyLocked(slot, db, args) || resp.IsError(p.replica.Out.B) {
			p.Errorf("the replica refuses %.80q: %s", args, p.replica.Out.B)
		}
	})
}

func (p *pair) Event(name string, r store.Ref, _ *store.UndoLog) {
	p.events = append(p.events, name+" "+string(r.Key()))
}

func stored(c *command.Ctx) string {
	c.KS.LockSlot(0)
	defer c.KS.UnlockSlot(0)
	if it := c.KS.Lookup(c.KS.Ref(0, 0, []byte("k")), c.Now, store.Expired); it.Exists() {
		return string(it.Value())
	}
	return ""
}

// do runs a command. It checks that an error has no effect, and that the replica has the same key "k".
func (p *pair) do(words ...string) string {
	p.Helper()
	p.effects, p.events = nil, nil
	reply := execute(p.primary, words...)
	if strings.HasPrefix(reply, "-") && len(p.effects)+len(p.events) > 0 {
		p.Errorf("%.80q fails with %s but emits %.80q and %q", words, reply, p.effects, p.events)
	}
	if stored(p.primary) != stored(p.replica) {
		p.Fatalf("after %.80q, the replica differs", words)
	}
	return plain(reply)
}

// want runs a command whose arguments have no spaces, and checks the start of its reply.
func (p *pair) want(line, prefix string) {
	p.Helper()
	if got := p.do(strings.Split(line, " ")...); !strings.HasPrefix(got, prefix) {
		p.Errorf("%.100s: got %.100s, want %.100s", line, got, prefix)
	}
}

func list(n int, element string) string { return strings.Repeat(element+",", n-1) + element }

func arrayOf(n int, element string) string { return "[" + list(n, element) + "]" }

func objectOf(n int, value string) string {
	members := make([]string, n)
	for i := range members {
		members[i] = fmt.Sprintf(`"field%d":%s`, i, value)
	}
	return "{" + strings.Join(members, ",") + "}"
}

func stringOf(n int) string { return `"` + strings.Repeat("x", n) + `"` }

func nested(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
