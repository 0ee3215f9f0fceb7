package scan

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/digest"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/servertest"
)

func TestUnreadableDumpsFallBackToCommands(t *testing.T) {
	testenv.CheckOnly(t, "it takes seconds")
	target := servertest.StartCluster(t, 1).Addr()
	for _, server := range []testenv.Server{testenv.Redis8, testenv.Valkey9} {
		t.Run(string(server), func(t *testing.T) {
			source := server.Start(t, "--rename-command", "DUMP", "REALDUMP", "--rename-command", "ECHO", "DUMP")
			from, to := connect(t, source), connect(t, target)
			from("EVAL", everyType, "0")
			to("FLUSHALL")
			s, err := Open(t.Context(), endpoint.Shard{Endpoint: endpoint.Endpoint{Addr: source}}, transfer.Filter{})
			must(t, err)
			defer s.Close()
			var im transfer.Import
			im.Target, err = transfer.OpenTarget(t.Context(), target, client.Options{})
			must(t, err)
			must(t, im.Run(t.Context(), s))
			keys := from("KEYS *").Elems
			if s.fallback.keys != int64(len(keys)) || s.FallbackNote() == "" {
				t.Errorf("%d keys: %s", len(keys), s.FallbackNote())
			}
			for _, key := range keys {
				want, err := digest.Of([]byte(from("REALDUMP", key.Str).Str))
				must(t, err)
				got, err := digest.Of([]byte(to("DUMP", key.Str).Str))
				must(t, err)
				got.Untimed = true
				if aspect, differ := digest.Compare(&want, &got, 0); differ {
					t.Errorf("%s: the %s differ", key.Str, aspect)
				}
				if want, got := from("PEXPIRETIME", key.Str).Int, to("PEXPIRETIME", key.Str).Int; got != want {
					t.Errorf("%s expires at %d, want %d", key.Str, got, want)
				}
			}
		})
	}
}

// describeUnknown reads a key of an unknown type from a server with the given replies.
func describeUnknown(t *testing.T, replies string) (e *transfer.Entry, exists bool, err error) {
	s, permit := &Source{Conn: &Conn{dial: canned(replies).dial}}, transfer.NewPermits(1)[0]
	t.Cleanup(s.Close)
	t.Cleanup(permit.Release)
	exists, err = s.describe(t.Context(), Value{Key: "k", Payload: rdb.AppendFooter([]byte{40}, 0)}, permit)
	return &s.entry, exists, err
}

func TestFallbackReplies(t *testing.T) {
	for _, replies := range []string{
		"+set *2 +5 *2 +a +b *2 +0 *2 +b +c ",
		"+hash *2 +5 *4 +a +v +b +v *2 :-1 :-1 *2 +0 *4 +b +v +c +v *1 :-1 ",
	} {
		if e, _, err := describeUnknown(t, replies); err != nil || e.Elements != 3 {
			t.Errorf("a repeated element in %q: %+v, %v", replies, e, err)
		}
	}
	e, _, err := describeUnknown(t, "+gcra ")
	if err != nil || e.Kind != rdbfile.Unsupported || e.Type != `"gcra"` || !strings.Contains(e.Reason, "opcode 40") {
		t.Errorf("a foreign type: %+v, %v", e, err)
	}
	for replies, want := range map[string]bool{"+none ": false, "+string + +none ": false, "+string + +string ": true} {
		if _, exists, err := describeUnknown(t, replies); exists != want || err != nil {
			t.Errorf("a deleted key or an empty string, %q: %v, %v", replies, exists, err)
		}
	}
	if _, _, err := describeUnknown(t, "-NOPERM "); err == nil || !strings.Contains(err.Error(), "opcode 40") {
		t.Errorf("a refused command: %v", err)
	}
}

func FuzzFallback(f *testing.F) {
	for _, seed := range []string{"+set *2 +5 *2 +a +a *2 +0 *0 ", "+hash *2 +0 *3 +f +v +g *1 :-1 ", "+other "} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, replies string) {
		if e, exists, err := describeUnknown(t, replies); err == nil && exists && e.Kind == rdbfile.Key && e.Payload == nil {
			t.Error("a key without a payload")
		}
	})
}
