package endpoint

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/slots"
)

func TestParse(t *testing.T) {
	for url, want := range map[string]string{
		"redis://h":               "h:6379 -1 false []",
		"valkey://:a%2Fb@h:1/":    "h:1 -1 false [AUTH a/b]",
		"rediss://default:pw@h/0": "h:6379 0 true [AUTH pw]",
		"valkeys://me:pw@[::1]/3": "[::1]:6379 3 true [AUTH me pw]",
	} {
		e, err := Parse(url)
		if got := fmt.Sprint(e, e.DB, e.TLS != nil, e.AuthCommand()); err != nil || got != want {
			t.Errorf("%s: %s, %v; want %s", url, got, err, want)
		}
	}
	for _, url := range []string{"http://:secret@h", "redis://:secret/@h", "valkey://:secret@h/x"} {
		if _, err := Parse(url); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func array(elems ...client.Value) client.Value { return client.Value{Elems: elems} }

func row(first, last int64, host string) client.Value {
	return array(client.Value{Int: first}, client.Value{Int: last}, array(client.Value{Str: host}, client.Value{Int: 2}))
}

func TestParseSlots(t *testing.T) {
	seed := Endpoint{Addr: "seed:1", Password: "pw"}
	shards, err := seed.parseSlots(array(row(0, 9, ""), row(10, 19, "b"), row(20, 16383, "")))
	if err != nil || fmt.Sprint(shards) != "[b:2 seed:2]" || shards[0].Slots.Len() != 10 || shards[0].Password != "pw" {
		t.Errorf("%v, %v", shards, err)
	}
	for name, reply := range map[string]client.Value{
		"gap":          array(row(1, 16383, "a")),
		"overlap":      array(row(0, 16383, "a"), row(5, 5, "b")),
		"out of range": array(row(0, 16384, "a")),
		"short row":    array(array()),
	} {
		if _, err := seed.parseSlots(reply); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestCheckNodes(t *testing.T) {
	s := Shard{Slots: &slots.Set{0b10111}}
	for own, want := range map[string]error{
		"master - 0 0 1 connected 0-2 4":         nil,
		"master - 0 0 1 connected 0-2":           ErrTopology,
		"master - 0 0 1 connected 0-4":           ErrTopology,
		"master - 0 0 1 connected 0-2 4 [3-<-b]": ErrTopology,
		"slave b 0 0 1 connected":                ErrTopology,
	} {
		if err := s.checkNodes("b :2@3 master - 0 0 2 connected 3\na :1@2 myself," + own + "\n"); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", own, err, want)
		}
	}
}

func FuzzCheckNodes(f *testing.F) {
	f.Add("a :1@2 myself,master - 0 0 1 connected 0-2 4 [3->-b]\n")
	f.Fuzz(func(t *testing.T, nodes string) {
		if (Shard{Slots: &slots.Set{0b10111}}).checkNodes(nodes) == nil && !strings.Contains(nodes, "myself") {
			t.Error("accepted a reply without the node's own line")
		}
	})
}
