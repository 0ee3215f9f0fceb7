package acl

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/glob"
)

// newParser returns a parser for commands given as "name@category".
func newParser(commands ...string) Parser {
	var all []*Command
	for _, c := range commands {
		name, category, _ := strings.Cut(c, "@")
		all = append(all, &Command{Name: name, Categories: CategoryNamed(category)})
	}
	return Parser{Commands: NewCommands(all, []string{"migrate"})}
}

func testParser() Parser {
	return newParser("get@read", "set@write", "select", "config", "config|get@admin", "config|set@admin")
}

func mustApply(t *testing.T, p Parser, rules string) *User {
	t.Helper()
	u, err := p.Apply(p.NewUser("u"), Fields(rules))
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// allowedCommands lists the commands of p that u may call with the first argument "x".
func allowedCommands(u *User, p Parser) string {
	var names []string
	for _, c := range p.Commands.all {
		if !u.Check(&Call{Command: c, Args: [][]byte{nil, []byte("x")}}).Denied() {
			names = append(names, c.Name)
		}
	}
	return strings.Join(names, " ")
}

func TestCanonicalText(t *testing.T) {
	for rules, want := range map[string]string{
		"+GET +@read -get +migrate":         "resetchannels -@all +@read -get +migrate",
		"+config|get +select|1 -config":     "resetchannels -@all +select|1 -config",
		"%R~a %W~b %w~a &c &c":              "~a %W~b resetchannels &c -@all",
		"%R~* %W~* ~a":                      "%RW~* ~a resetchannels -@all",
		"&* ( +get ~a ) ()":                 "&* -@all (~a resetchannels -@all +get) (resetchannels -@all)",
		"on >p ~* (+get) reset ~\u00a0\xff": "~\u00a0\xff resetchannels -@all",
	} {
		if got := mustApply(t, testParser(), rules).Text(); got != "off sanitize-payload "+want {
			t.Errorf("%s: got %q, want %q", rules, got, want)
		}
	}
}

func TestPasswords(t *testing.T) {
	for rules, want := range map[string]bool{
		"on >a >b": true, "off >a": false, "on": false, "on nopass": true, "on nopass >b": false, "on >a >b <a": false,
		"on >a resetpass": false, "on #" + DefaultUser("a").PasswordHashes()[0]: true,
	} {
		if got := mustApply(t, testParser(), rules).CheckPassword("a"); got != want {
			t.Errorf("%s: got %v", rules, got)
		}
	}
	if users := NewUsers(); users.Get("nobody").CheckPassword("") || users.Default().CheckPassword("") {
		t.Error("a missing user accepts a password")
	}
}

func TestErrorsHidePasswords(t *testing.T) {
	for _, rules := range [][]string{{"<secret"}, {"#secret"}, {"!secret"}, {"(+get", ">secret)"}, {"(>secret"}, {"on >my secret"}} {
		if _, err := testParser().Apply(NewUser("u"), rules); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", rules, err)
		}
	}
	if _, err := testParser().Apply(NewUser("u"), []string{">my", "secret"}); LogText(err) != "rule 2: Syntax error" {
		t.Error(LogText(err))
	}
}

func TestLimits(t *testing.T) {
	p, half := testParser(), "~"+strings.Repeat("k", MaxTextBytes/2)
	selectors := make([]string, MaxSelectors+1)
	for i := range selectors {
		selectors[i] = fmt.Sprintf("(~%d)", i)
	}
	for i, rules := range [][]string{
		slices.Repeat([]string{"on"}, MaxRules+1), selectors,
		{half + "2"},
		{"(~a) +get)"},
		{`(~"a")`},
		{"+select|1 +@all"},
	} {
		if _, err := p.Apply(mustApply(t, p, half), rules); err == nil {
			t.Errorf("case %d is accepted", i)
		}
	}
	for _, name := range []string{"", "a b", "a\x00", strings.Repeat("n", MaxNameBytes+1)} {
		if _, err := p.Apply(NewUser(name), nil); err == nil {
			t.Errorf("the name %q is accepted", name)
		}
	}
}

func TestTextMeansTheSameInOtherVersions(t *testing.T) {
	other := newParser("new@read", "set@write", "get@read", "config")
	for rules, want := range map[string]string{
		"-@all +@read -get":         "new",
		"+@all -select -config|x":   "new set get",
		"-@all +@future +set":       "set",
		"+@all -@future +get +gone": "get",
	} {
		text := "on sanitize-payload resetchannels " + rules
		for _, p := range []Parser{other, testParser(), {AllChannels: true}} {
			u, err := p.Decode("u", text)
			if err != nil {
				t.Fatal(err)
			}
			if got := allowedCommands(u, other); got != want || u.Text() != text {
				t.Errorf("%s: allows %q as %q, want %q", rules, got, u.Text(), want)
			}
		}
	}
}

// Stored rules for a module's category take effect once a version has its commands, and never cover others.
func TestModuleCategoriesSurviveUpgrades(t *testing.T) {
	now, later := newParser("get@read"), newParser("get@read", "json.get@read", "json.set@write", "bf.add@write", "arget@read")
	for rules, want := range map[string]string{
		"+@all -@JSON":                 "get bf.add arget",
		"+@all -@json +json.get":       "get json.get bf.add arget",
		"+@all -@bloom -@array":        "get json.get json.set",
		"+@json -@write":               "json.get",
		"+@read -@json +@json -@array": "get json.get json.set",
	} {
		text := mustApply(t, now, rules).Text()
		if stored := mustApply(t, now, text).Text(); stored != text {
			t.Errorf("%q loads as %q", text, stored)
		}
		for category := range moduleCategories {
			if strings.Contains(text, "@"+category) {
				t.Errorf("older nodes would take %s in %q for all commands", category, text)
			}
		}
		u, err := later.Decode("u", text)
		if err != nil {
			t.Fatal(err)
		}
		if got := allowedCommands(u, later); got != want {
			t.Errorf("%s, stored as %q: allows %q, want %q", rules, text, got, want)
		}
	}
}

func TestMistypedSubcommandIsNoModuleCommand(t *testing.T) {
	p := testParser()
	if _, err := p.Apply(p.NewUser("u"), []string{"+@all", "-config.set"}); err == nil {
		t.Error("-config.set is accepted, and forbids nothing")
	}
}

func TestMatchingHasOneBudgetPerCall(t *testing.T) {
	p := testParser()
	u := mustApply(t, p, "+get ~*"+strings.Repeat("a", 1000)+"[b]")
	call := Call{Command: p.Commands.all[0], Args: [][]byte{nil, []byte(strings.Repeat("a", 2000) + "b")}, Keys: []int{1}}
	if u.Check(&call).Denied() {
		t.Error("one key is denied")
	}
	if call.Keys = slices.Repeat(call.Keys, 100); len(u.Check(&call).Object) != maxQuotedBytes {
		t.Error("a call beyond the budget is not denied with a truncated key")
	}
}

// FuzzRules checks that any accepted rules survive their canonical text, and never change the original user.
func FuzzRules(f *testing.F) {
	for _, rules := range []string{"on,>p,<q,~a*,%R~b,&c,+@read,-get", "(+select|X,%RW~*,~),-config|get", "reset,(&*),+@all", "clearselectors,(),%W"} {
		f.Add(rules, true)
	}
	f.Fuzz(func(t *testing.T, rules string, allChannels bool) {
		p := testParser()
		old := mustApply(t, p, ">q >r %W~b &d +get +set (+config)")
		before := old.Text()
		p.AllChannels = allChannels
		u, err := p.Apply(old, strings.Split(rules, ","))
		if old.Text() != before {
			t.Fatalf("the original became %q", old.Text())
		}
		if err != nil {
			if strings.ContainsAny(err.Error(), "\r\n") {
				t.Fatalf("the error %q has several lines", err)
			}
			return
		}
		p.AllChannels = !allChannels
		decoded, err := Parser{}.Decode("u", u.Text())
		if err != nil {
			t.Fatalf("%q: %v", u.Text(), err)
		}
		for _, again := range []*User{decoded, mustApply(t, p, u.Text())} {
			if again.Text() != u.Text() || allowedCommands(again, p) != allowedCommands(u, p) || !reflect.DeepEqual(again.Rights(), u.Rights()) {
				t.Fatalf("%q became %q", u.Text(), again.Text())
			}
		}
	})
}

// FuzzPattern checks that compiling a pattern does not change what it matches.
func FuzzPattern(f *testing.F) {
	for _, text := range []string{"", "*", "a", "a**", "a*a", "t*:b", "a?", `a\`, "tenant:1*", "tenant:12:*", "Tenant:12:*", "tenant:12:[a-c]"} {
		for _, name := range []string{"", "a", "a\x00", "tenant:1", "tenant:12:", "tenant:12:b", "tenant:13:b"} {
			f.Add(text, []byte(name))
		}
	}
	f.Fuzz(func(t *testing.T, text string, name []byte) {
		budget := maxSteps
		if got := matchAny([]pattern{newPattern(text, Read)}, name, Read, &budget); budget > 0 && got != glob.Match([]byte(text), name) {
			t.Fatalf("%q on %q: got %v", text, name, got)
		}
	})
}

func TestLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		add := func(l *Log, keys ...string) {
			for _, key := range keys {
				time.Sleep(time.Second)
				l.Add(Denial{ReasonKey, key}, TopLevel, "u", "")
			}
		}
		want := func(entries []Entry, want ...string) {
			t.Helper()
			var got []string
			for i := range entries {
				got = append(got, fmt.Sprintf("%d:%s*%d", entries[i].ID, entries[i].Object, entries[i].Count))
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
		one, two := NewLog(), NewLog()
		add(one, "a", "b", "a")
		add(two, "b")
		want(one.Entries(9), "0:a*2", "1:b*1")
		want(Merge(9, one.Entries(9), two.Entries(9)), "1:b*2", "0:a*2")
		time.Sleep(time.Minute)
		one.SetMaxLen(2)
		add(one, "a")
		want(one.Entries(9), "2:a*1", "0:a*2")
		one.Reset()
		if want(one.Entries(9)); one.Count(ReasonKey) != 4 {
			t.Errorf("counted %d denials", one.Count(ReasonKey))
		}
	})
}

// TestRootAllowsAsCheck compares the shortcut with the full check, around the edges of short prefixes.
func TestRootAllowsAsCheck(t *testing.T) {
	p := testParser()
	get := p.Commands.all[0]
	texts := []string{"", "a", "b", "ab", "a?", "a*", `a\`, "abcdefg", "abcdefgh", "abcdefghi", "abcdefghj"}
	for _, text := range texts {
		for _, form := range []string{"~%s*", "~%s", "~%s*b", "%%R~%s*", "%%W~%s*", "~%s* resetkeys", "~%s* -@all"} {
			u := mustApply(t, p, "+@all "+fmt.Sprintf(form, text))
			for _, key := range append(texts, "\x00", "a\x00") {
				for need := range Read | Write + 1 {
					want := !u.Check(&Call{Command: get, Args: [][]byte{nil, []byte(key)}, Keys: []int{1}, First: need}).Denied()
					if got := u.RootAllows(get, []byte(key), need); got != want {
						t.Errorf("%s, key %q, access %d: got %v", u.Text(), key, need, got)
					}
				}
			}
		}
	}
}
