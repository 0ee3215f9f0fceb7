package admin

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
)

func userWith(tb testing.TB, rules string) *acl.User {
	tb.Helper()
	u, err := acl.Parser{Commands: testTable.ACL()}.Apply(acl.NewUser("u"), acl.Fields(rules))
	if err != nil {
		tb.Fatal(err)
	}
	return u
}

// TestAuthorize covers what a comparison with Redis 7.2 cannot.
func TestAuthorize(t *testing.T) {
	for _, tc := range []struct{ rules, line, denied string }{
		{"~a*", "georadius a 0 0 1 m store a2 store b", "b"},
		{"~a* ~store", "sort a store store b", ""},
		{"~a* ~streams", "xreadgroup group streams a streams b >", "b"},
		{"~a* +debug|nosuch", "debug object b", "b"},
		{"~a*", "cluster view key {}", "*"},
		{"%W~*", "cluster hotkeys", "*"},
		{"(%R~* +get)", "cluster view bigkeys", "*"},
		{"%R~*", "cluster view key {}", ""},
		{"%R~* -get", "cluster view key {}", "get"},
		{"%R~* -get (~a +get)", "cluster view key {}", "*"},
		{"%R~* -slowlog", "cluster view slowlog", "slowlog|get"},
		{"-client|list", "cluster view clients", "client|list"},
		{"", "cluster view resources", ""},
		{"-cluster|forget", "cluster admin FORGET id", "cluster|forget"},
		{"-cluster|admin", "cluster admin slots", "cluster|admin"},
		{"-cluster|forget", "cluster admin slots", ""},
		{"%W~*", "set k ifeq nx", ""},
		{"%W~*", "set k v ifeq old", "k"},
		{"%W~*", "delex k", ""},
		{"%W~*", "delex k ifdne 0123456789abcdef", "k"},
		{"%W~*", "delifeq k old", "k"},
		{"%W~a*", "msetex 2 a1 v a2 v ex 1", ""},
		{"%W~a*", "msetex 2 a1 v b v", "b"},
		{"%W~*", "hgetdel h fields 1 f", "h"},
		{"%R~*", "hgetex h persist fields 1 f", "h"},
	} {
		args := splitArgs(t, tc.line)
		if d := command.Authorize(userWith(t, "+@all "+tc.rules), testTable.Lookup(args), args); d.Object != tc.denied {
			t.Errorf("%s with %s: denied %q, want %q", tc.line, tc.rules, d.Object, tc.denied)
		}
	}
	if !command.Authorize(nil, testTable.LookupName("ping"), splitArgs(t, "ping")).Denied() {
		t.Error("a nil user has rights")
	}
}

func TestRowsSuitAuthorize(t *testing.T) {
	const writes = command.KeyInsert | command.KeyUpdate | command.KeyDelete
	management := acl.CategoryNamed("admin") | acl.CategoryNamed("dangerous")
	for i := range testTable.Len() {
		r := testTable.At(i)
		if r.Has(command.Extension) && r.Categories()&management != management {
			t.Errorf("%s has the flag Extension, which is only for commands in @admin and @dangerous", r.FullName())
		}
		if p := r.Parent(); p != nil && p.Categories()&^r.Categories() != 0 {
			t.Errorf("%s lacks a category of its container", r.FullName())
		}
		var all command.KeyFlag
		for j := range r.Specs {
			s := &r.Specs[j]
			all |= s.Flags
			if j > 0 && s.Search != command.SearchUnknown && s.Flags != r.Specs[len(r.Specs)-1].Flags || s.FlagsFor != nil && !r.OneKey() {
				t.Errorf("%s: Authorize would ignore the flags of key spec %d", r.FullName(), j)
			}
		}
		// Redis's key specs let a user with read access run these two.
		if r.Has(command.Write) && r.Keyed() && all&writes == 0 && r.Name != "xreadgroup" && r.Name != "pfdebug" {
			t.Errorf("%s writes, but needs no write access", r.FullName())
		}
	}
}

func TestACLSecretsAreNotLogged(t *testing.T) {
	for _, line := range []string{"acl setuser u on >secret #secret", "acl setuser >secret", "acl dryrun u auth secret"} {
		args := splitArgs(t, line)
		row := testTable.Lookup(args)
		logged := string(bytes.Join(row.SlowlogArgs(args), nil))
		if row.Action != nil {
			logged += row.Action(args).Node
		}
		if strings.Contains(logged, "secret") || !row.Has(command.Admin) { // MONITOR hides Admin rows
			t.Errorf("%s is logged as %q", line, logged)
		}
	}
}

// tenPatterns returns a user with the key patterns that format yields for 0 to 9.
func tenPatterns(tb testing.TB, format string) *acl.User {
	tb.Helper()
	rules := []string{"+@all -@dangerous &c*"}
	for i := range 10 {
		rules = append(rules, fmt.Sprintf(format, i))
	}
	return userWith(tb, strings.Join(rules, " "))
}

func TestAuthorizeDoesNotAllocate(t *testing.T) {
	testenv.CountsAllocations(t)
	u := tenPatterns(t, "~k%d*")
	for _, line := range []string{"get k9", "set k9 v get", "mset k1 v k2 v", "eval s 2 k1 k2", "publish c m", "psubscribe c*"} {
		args := splitArgs(t, line)
		if n := testing.AllocsPerRun(100, func() { command.Authorize(u, testTable.Lookup(args), args) }); n > 0 {
			t.Errorf("%s: %v allocations", line, n)
		}
	}
}

// BenchmarkAuthorize measures a user with ten key patterns, of which the last matches.
func BenchmarkAuthorize(b *testing.B) {
	for _, tc := range []struct{ name, pattern, line string }{
		{"get", "~app%d:*", "get app9:0000012345"},
		{"set", "~app%d:*", "set app9:0000012345 v"},
		{"long-prefix", "~production:tenant:%d:*", "get production:tenant:9:12345"},
		{"infix", "~app%d:*:name", "get app9:0000012345:name"},
		{"suffix", "~*:app%d", "get 0000012345:app9"},
		{"mget", "~app%d:*", "mget app9:0001 app9:0002 app9:0003"},
	} {
		b.Run(tc.name, func(b *testing.B) {
			u, args := tenPatterns(b, tc.pattern), splitArgs(b, tc.line)
			row := testTable.Lookup(args)
			for b.Loop() {
				if command.Authorize(u, row, args).Denied() {
					b.Fatal("denied")
				}
			}
		})
	}
}
