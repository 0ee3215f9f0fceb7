package planner

import (
	"testing"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Only an identical move may read ahead of the previous one's pop.
func TestFollow(t *testing.T) {
	s := newNodes(t, 2)
	begin := func(line string, db int) txn.Work {
		args := words(line)
		w, err := s.m.New(table.Lookup(args), args, command.Caller{DB: db, Proto: 2}, s.primary)
		if err != nil {
			t.Fatal(err)
		}
		w.Begin()
		return w
	}
	for _, c := range []struct {
		first, second string
		db            int
		want          bool
	}{
		{"RPOPLPUSH a b", "RPOPLPUSH a b", 0, true},
		{"RPOPLPUSH a b", "RPOPLPUSH a b", 1, false},
		{"RPOPLPUSH a b", "RPOPLPUSH {a}2 b", 0, false},
		{"SMOVE a b x", "SMOVE a b x", 0, false},
	} {
		first := begin(c.first, 0)
		first.Next(nil)
		if got := begin(c.second, c.db).(txn.Follower).Follow(first); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
