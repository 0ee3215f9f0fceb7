package users

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
)

func TestMerge(t *testing.T) {
	canonical := func(rules string) string {
		if rules == "" {
			return ""
		}
		return decode(rules).Text()
	}
	for _, tc := range []struct{ stored, old, now, merged, restricted string }{
		{"on >b", "on >a >b", "on >a >b >c", "on >b >c", "on >b"},
		{"off >a", "on >a", "on >b", "off >b", "off"},
		{"on >a >x", "on >a", "off >a", "off >a >x", "off >a >x"},
		{"on nopass", "on >a", "on >b", "on >b", "on"},
		{"on >x ~*", "", "on >a ~k", "on >a ~k", "on ~k"},
		{"", "on >a", "on >a +get", "", ""},
		{"", "on >a", "on >a >b", "on >b", ""},
		{"~a ~x &c", "~a &c", "%R~a ~b", "%R~a ~x ~b", "%R~a ~x"},
		{"~*", "~a", "~a ~b", "~*", "~*"},
		{"(+get ~a) (+del ~x)", "(+get ~a)", "(+get ~b)", "(+del ~x) (+get ~b)", "(+del ~x)"},
		{"+@read -keys", "+@read", "+@all", "+@all -keys", "+@read -keys"},
		{"+get +@write", "+get", "+get -del", "+get +@write -del", "+get +@write -del"},
		{"+get", "+get +set", "+get +set +del", "+get +del", "+get"},
		{"+set +get", "+get +set", "+set", "+set", "+set"},
		{"+@write -set", "-set +@write", "-set +@write +get", "+@write +get -set", "+@write -set"},
		{"+@all -@admin +acl -del", "+@all -@admin +acl", "+@all -@admin", "+@all -@admin -del", "+@all -@admin -del"},
		{"+@read +@write", "+@all", "+@read", "+@read", "+@read"},
		{"+get", "+@all", "+@read", "+get", "+get"},
		{"+select|0 +select|1", "+select", "+select|1 +select|2", "-select +select|1", "-select +select|1"},
		{"~a:* ~b:* &x", "~* &*", "~a:1* ~c &y", "~a:1*", "~a:1*"},
		{"~a1 ~x", "~a[12]", "~a2", "~x", "~x"},
		{"~a ~x", "~a", "~a*", "~x ~a*", "~a ~x"},
		{"on", "on (+get +set ~a)", "on (+get ~a)", "on", "on"},
		{"on (+get ~a)", "on (+get +set ~a)", "on", "on", "on"},
	} {
		stored, old, now := canonical(tc.stored), canonical(tc.old), canonical(tc.now)
		if got := merge(testTable().ACL(), stored, old, now); got != canonical(tc.merged) {
			t.Errorf("%q: merge returns %q", tc, got)
		}
		if got := restrict(testTable().ACL(), stored, old, now); got != canonical(tc.restricted) {
			t.Errorf("%q: restrict returns %q", tc, got)
		}
	}
}

// The oracle is the check that clients get, so it knows nothing of how rules are merged.
func TestMergeKeepsRevocations(t *testing.T) {
	table := testTable()
	parser := acl.Parser{Commands: table.ACL()}
	rules := strings.Fields("+@all -@all +@read -@read +@write -@write +@string -@string +@admin -@dangerous +get -get " +
		"+set -set +config -config +config|get -config|set +select|0 +select|1 -select")
	calls := []string{"get k", "set k v", "del k", "llen k", "keys *", "config get x", "config set x y", "select 0", "select 1"}
	for seed := range testenv.Seeds(t, testenv.Iterations(2000, 100)) {
		rng := rand.New(rand.NewPCG(seed, 0))
		edit := func(text string) string {
			for range 1 + rng.IntN(4) {
				text += " " + rules[rng.IntN(len(rules))]
			}
			return decode(text).Text()
		}
		common := edit("~*")
		old := edit(common)
		stored, now := edit(old), edit(common)
		texts := [...]string{old, stored, now, merge(table.ACL(), stored, old, now), restrict(table.ACL(), stored, old, now)}
		var users []*acl.User
		for _, text := range texts {
			user, err := parser.Apply(acl.NewUser("a"), acl.Fields(text)) // as after ACL SAVE
			must(t, err)
			users = append(users, user)
		}
		for _, call := range calls {
			args := bytes.Fields([]byte(call))
			may := func(i int) bool { return !command.Authorize(users[i], table.Lookup(args), args).Denied() }
			byOld, byStored, byNow, merged, restricted := may(0), may(1), may(2), may(3), may(4)
			determined, want := byOld || byStored == byNow, byStored && byNow
			if determined && (merged != want || restricted != want) {
				t.Errorf("seed %d: %s should be allowed: %v; the rules are %q", seed, call, want, texts)
			}
			if restricted && !byStored {
				t.Errorf("seed %d: restrict grants %s; the rules are %q", seed, call, texts)
			}
		}
	}
}
