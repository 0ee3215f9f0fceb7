package clustertest

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// aclPair is a connection to Redis 7.2, and one to each node.
type aclPair struct {
	t     *testing.T
	redis *oracle.Conn
	nodes []*oracle.Conn
	rules []byte // the reply to ACL LIST, for failure messages
}

func newACLPair(t *testing.T, redis string, c *Cluster, proto string, login ...string) *aclPair {
	t.Helper()
	p := &aclPair{t: t, redis: connect(t, redis, proto)}
	must(t, p.redis, login...)
	for i, n := range c.Nodes {
		p.nodes = append(p.nodes, connect(t, n.Addr(), proto))
		must(t, p.nodes[i], login...)
	}
	return p
}

func aclArgs(line string, more ...string) [][]byte {
	args := bytes.Fields([]byte(line))
	for _, word := range more {
		args = append(args, []byte(word))
	}
	return args
}

func (p *aclPair) do(c *oracle.Conn, args [][]byte) []byte {
	p.t.Helper()
	reply, err := c.Do(args...)
	if err != nil {
		p.t.Fatalf("%s: %v", oracle.Show(args), err)
	}
	return reply
}

// both sends a command to Redis and to the node whose turn it is.
func (p *aclPair) both(turn int, args [][]byte) (want, got []byte) {
	p.t.Helper()
	return p.do(p.redis, args), p.do(p.nodes[turn%len(p.nodes)], args)
}

// same requires equal replies.
func (p *aclPair) same(turn int, args [][]byte) []byte {
	p.t.Helper()
	want, got := p.both(turn, args)
	p.compare(args, want, got)
	return want
}

// sameVerdict requires equal replies if either is a denial, and reports whether Redis's is one.
func (p *aclPair) sameVerdict(turn int, args [][]byte) bool {
	p.t.Helper()
	denies := func(reply []byte) bool {
		return bytes.HasPrefix(reply, []byte("-NOPERM")) || reply[0] == '-' && bytes.Contains(reply, []byte(" ACL "))
	}
	want, got := p.both(turn, args)
	if denies(want) || denies(got) {
		p.compare(args, want, got)
	}
	return denies(want)
}

func (p *aclPair) compare(args [][]byte, want, got []byte) {
	p.t.Helper()
	if !bytes.Equal(want, got) {
		p.t.Errorf("%s\nredis %q\nours  %q\nusers %q", oracle.Show(args), want, got, p.rules)
	}
}

// lists returns the sorted names in the replies of Redis and of a node.
func (p *aclPair) lists(line string) (want, got []string) {
	p.t.Helper()
	names := func(reply []byte) []string {
		words := slices.DeleteFunc(strings.Fields(string(reply))[1:], func(s string) bool { return s[0] == '$' })
		return slices.Sorted(slices.Values(words))
	}
	w, g := p.both(0, aclArgs(line))
	return names(w), names(g)
}

// TestOracleACL compares users, verdicts and error texts with Redis 7.2, through each of three nodes.
// docs/reference/acl.md lists the intended differences.
func TestOracleACL(t *testing.T) {
	parallel(t)
	redis := testenv.TargetRedisServer(t)
	c := Start(t, Options{})
	admin := newACLPair(t, redis, c, "3", "PING")
	names, arities := compareCategories(admin)
	admin.same(0, aclArgs("ACL SETUSER u on nopass"))
	user := newACLPair(t, redis, c, "2", "AUTH", "u", "p")
	for i, line := range []string{
		"WHOAMI", "USERS", "CAT nosuch", "CAT a b", "GENPASS 0", "GENPASS 4097", "GENPASS x", "LOG", "LOG -1", "LOG x", "LOG 1 2", "LOG RESET",
		"GETUSER nosuch", "GETUSER default", "DELUSER u default", "DELUSER nosuch", "DRYRUN nosuch get k", "DRYRUN u nosuch", "DRYRUN u config nosuch",
	} {
		admin.same(i, aclArgs("ACL "+line))
	}
	gen := oracle.NewGen(testenv.Seed(t), oracle.Options{CrossSlot: true, Families: []oracle.Family{
		oracle.Strings, oracle.Keys, oracle.Hashes, oracle.Lists, oracle.Sets, oracle.Zsets, oracle.Bits, oracle.HLLs, oracle.Geo, oracle.Streams, oracle.Sort,
	}})
	arities["pfmerge"] = -3 // Redis does not check the key of a PFMERGE without sources
	delete(arities, "sync") // Redis lets it reveal keys that the user may not read
	dryRun := aclArgs("ACL DRYRUN u")
	commands := slices.Sorted(maps.Keys(arities))
	turn, denied := 0, 0
	for round := 0; round < testenv.Iterations(1000, 30) && !t.Failed(); round++ {
		admin.same(round, aclArgs("ACL SETUSER u", gen.Rules(names)...))
		for node := range c.Nodes {
			admin.same(node, aclArgs("ACL GETUSER u"))
			admin.rules = admin.same(node, aclArgs("ACL LIST"))
			user.rules = admin.rules
			user.sameVerdict(node, gen.Call("publish", 3))
			for _, name := range []string{"subscribe", "psubscribe", "ssubscribe"} {
				admin.same(node, slices.Concat(dryRun, gen.Call(name, 2+round%2)))
			}
		}
		for range 30 {
			turn++
			name := commands[turn%len(commands)]
			admin.same(turn, slices.Concat(dryRun, gen.Call(name, max(arities[name], round%3-arities[name]))))
			args := gen.Next()
			for malformed.Match(admin.do(admin.redis, args)) || len(args) == 2 && strings.EqualFold(string(args[0]), "pfmerge") {
				args = gen.Next()
			}
			admin.same(turn, slices.Concat(dryRun, args))
			if turn%5 == 0 {
				args = slices.Concat(aclArgs("EVAL", "return redis.pcall(unpack(ARGV))", "0"), args)
			}
			if user.sameVerdict(turn, args) {
				denied++
			}
		}
	}
	t.Logf("%d of %d executed commands were denied", denied, turn)
}

// compareCategories checks the categories and key specs of every command that both servers have. It returns the names
// that rules may use, and the arities of those commands.
func compareCategories(p *aclPair) (names []string, arities map[string]int) {
	p.t.Helper()
	names, ours := p.lists("COMMAND LIST")
	arities = map[string]int{}
	forbidAll := aclArgs("ACL SETUSER u")
	for _, name := range names {
		if forbidAll = append(forbidAll, []byte("-"+name)); !slices.Contains(ours, name) {
			continue
		}
		if slices.Contains(ours, name+"|help") { // a container
			continue
		}
		args := aclArgs("COMMAND INFO", name)
		want, got := p.both(0, args)
		arities[name], _ = strconv.Atoi(strings.Fields(string(want))[4][1:])
		p.compare(args, bytes.Join(aclFields.FindAll(want, -1), nil), bytes.Join(aclFields.FindAll(got, -1), nil))
	}
	p.same(0, forbidAll)
	list := aclArgs("ACL CAT")
	core, all := p.both(0, list)
	p.compare(list, fmt.Appendf(nil, "*23%s$5\r\nbloom\r\n$4\r\njson\r\n", bytes.TrimPrefix(core, []byte("*21"))), all)
	categories, _ := p.lists("ACL CAT")
	for _, category := range categories {
		want, got := p.lists("ACL CAT " + category)
		for _, name := range ours {
			if slices.Contains(names, name) && slices.Contains(want, name) != slices.Contains(got, name) {
				p.t.Errorf("%s in @%s: got %v", name, category, slices.Contains(got, name))
			}
		}
		names = append(names, "@"+category)
	}
	return names, arities
}

// malformed matches the errors of a call that, if it is also forbidden, may get either error.
var malformed = regexp.MustCompile(`^-ERR (wrong number|syntax error|Unbalanced|value is not an integer|The \w+ option is only supported|Missing GROUP|timeout is)`)

// aclFields matches the categories, key flags and key positions in a reply to COMMAND INFO.
var aclFields = regexp.MustCompile(`(?m)^(\+(@\w+|no_auth|RO|RW|OW|RM|access|update|insert|delete|not_key)|:-?\d+)\r`)
