package clustertest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// typeSample has commands for a value type. In them, @ stands for the key, and # for a number that is never repeated.
type typeSample struct {
	name, category string
	small, large   string // create a value in a small and in a large block
	change, event  string // changes the value each time, and emits the event
	read           string
}

// typeSamples needs an entry for each module that a node lists.
var typeSamples = map[string]typeSample{
	"ReJSON": {
		name: "ReJSON-RL", category: "json", read: "JSON.GET @ $.log",
		small:  `JSON.SET @ $ {"z":1.5,"log":[],"a":"é"}`,
		large:  `JSON.SET @ $ {"log":[],"rest":[` + strings.Repeat(`{"id":1,"name":"x"},`, 3000) + `null]}`,
		change: "JSON.ARRAPPEND @ $.log #", event: "json.arrappend",
	},
	"bf": {
		name: "MBbloom--", category: "bloom", read: "BF.EXISTS @ 1",
		small: "BF.RESERVE @ 0.000001 2", large: "BF.RESERVE @ 0.000001 20000",
		change: "BF.MADD @ a# b# c#", event: "bf.madd", // a tiny filter has many false positives
	},
}

// typedKeys sends the same writes to a cluster and to a lone node, which suffers no fault.
type typedKeys struct {
	t              *testing.T
	cluster, model *redis.Client
	keys           []typedKey
	number         int
}

type typedKey struct {
	typeSample
	key string
}

const typedExpiry = int64(4102444800000)

func (k *typedKeys) args(template, key string) (args []any) {
	k.number++
	for word := range strings.FieldsSeq(strings.NewReplacer("@", key, "#", strconv.Itoa(k.number)).Replace(template)) {
		args = append(args, word)
	}
	return args
}

func (k *typedKeys) do(args ...any) {
	k.t.Helper()
	got, want := k.cluster.Do(k.t.Context(), args...), k.model.Do(k.t.Context(), args...)
	if got.String() != want.String() {
		k.t.Fatalf("the cluster has\n%.300q, and a lone node\n%.300q", got, want)
	}
}

func (k *typedKeys) create() {
	for _, module := range mustDo(k.t, k.cluster, "module", "list").([]any) {
		name := module.(map[any]any)["name"].(string)
		s, ok := typeSamples[name]
		if !ok {
			k.t.Fatalf("add %s to typeSamples", name)
		}
		for i, create := range slices.Repeat([]string{s.small, s.large}, 12) {
			key := fmt.Sprint(name, ":", i)
			k.do(k.args(create, key)...)
			k.do("pexpireat", key, typedExpiry)
			k.keys = append(k.keys, typedKey{s, key})
		}
	}
}

// check compares all keys, and then changes them, so that the next step has effects to carry.
func (k *typedKeys) check(after string) {
	k.t.Helper()
	k.t.Log("after", after)
	k.do("dbsize")
	for _, x := range k.keys {
		if name, at := mustDo(k.t, k.cluster, "type", x.key), mustDo(k.t, k.cluster, "pexpiretime", x.key); name != x.name || at != typedExpiry {
			k.t.Fatalf("%s has the type %v, and expires at %v", x.key, name, at)
		}
		k.do("dump", x.key)
		before := mustDo(k.t, k.cluster, "dump", x.key)
		if k.do(k.args(x.change, x.key)...); mustDo(k.t, k.cluster, "dump", x.key) == before {
			k.t.Fatalf("%s does not change %s", x.change, x.key)
		}
	}
}

func (k *typedKeys) renameAcrossNodes(c *Cluster) {
	for i := range k.keys {
		from := k.keys[i].key
		to, primary := from, nodeOfKey(k.t, c, from)
		for nodeOfKey(k.t, c, to) == primary {
			to += "+"
		}
		k.do("rename", from, to)
		k.keys[i].key = to
	}
}

// rollBack has a script change every key, delete every third, and then run until it is killed.
func (k *typedKeys) rollBack() {
	var script strings.Builder
	var keys []string
	for i, x := range k.keys {
		keys = append(keys, x.key)
		for range 5 {
			fmt.Fprintf(&script, "redis.call(%s) ", strings.Join(strings.Fields(strings.Trim(fmt.Sprintf("%q", k.args(x.change, x.key)), "[]")), ","))
		}
		if i%3 == 0 {
			fmt.Fprintf(&script, "redis.call('del', %q) ", x.key)
		}
	}
	ended := make(chan error, 1)
	go func() { ended <- k.cluster.Eval(k.t.Context(), script.String()+"while true do end", keys).Err() }()
	Eventually(k.t, readyTimeout, "the script to hold its keys for long", func() bool {
		return len(ended) > 0 || redis.HasErrorPrefix(k.cluster.Exists(k.t.Context(), keys[0]).Err(), "BUSY")
	})
	Eventually(k.t, readyTimeout, "the script to end", func() bool {
		k.cluster.ScriptKill(k.t.Context())
		return len(ended) > 0
	})
	if err := <-ended; !strings.Contains(fmt.Sprint(err), "killed") {
		k.t.Fatalf("the script: %v", err)
	}
	Eventually(k.t, readyTimeout, "the rollback", func() bool { return k.cluster.Exists(k.t.Context(), keys...).Err() == nil })
	mustDo(k.t, k.cluster, "config", "set", "busy-reply-threshold", "5000")
}

func (k *typedKeys) cachectl(n *Node, args ...string) string {
	k.t.Helper()
	out, err := cachectl(k.t, n, args...)
	if err != nil {
		k.t.Fatalf("cachectl %s: %v: %s", args, err, out)
	}
	return out
}

// checkServices checks what other commands do with a key of the type.
func (k *typedKeys) checkServices(n *Node, x typedKey) {
	t, ctx, cl := k.t, k.t.Context(), k.cluster
	for _, call := range []string{"GET @", "APPEND @ x", "HGET @ f", "LLEN @", "SORT @", "SUNION @ other", "ZUNION 2 @ other", "PFCOUNT @", "BLPOP @ 0"} {
		if err := cl.Do(ctx, k.args(call, x.key)...).Err(); !redis.HasErrorPrefix(err, "WRONGTYPE") {
			t.Errorf("%s on %s: %v", call, x.name, err)
		}
	}
	found := slices.Collect(cl.ScanType(ctx, 0, "", 1000, x.name).Iterator().Vals(ctx))
	if !slices.Contains(found, x.key) || len(found) == len(k.keys) {
		t.Errorf("SCAN TYPE %s: %q", x.name, found)
	}
	if out := k.cachectl(n, "key", x.key); !strings.Contains(out, x.name) || !strings.Contains(out, "value") {
		t.Errorf("cachectl key:\n%s", out)
	}
	for rules, allowed := range map[string]bool{"+@" + x.category: true, "+@write": true, "+@read": false, "+@all -@" + x.category: false} {
		mustDo(t, cl, k.args("ACL SETUSER app reset ~* "+rules, "@")...)
		if reply := mustDo(t, cl, k.args("ACL DRYRUN app "+x.change, x.key)...); (reply == "OK") != allowed {
			t.Errorf("%s with %s: %v", x.change, rules, reply)
		}
	}

	events := cl.Subscribe(ctx, "__keyspace@0__:"+x.key)
	defer events.Close()
	events.ReceiveTimeout(ctx, readyTimeout) // the confirmation
	err := cl.Watch(ctx, func(tx *redis.Tx) error {
		k.do(k.args(x.change, x.key)...)
		_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Do(ctx, k.args(x.read, x.key)...).Err() })
		return err
	}, x.key)
	if !errors.Is(err, redis.TxFailedErr) {
		t.Errorf("WATCH has missed %s: %v", x.change, err)
	}
	if got, err := events.ReceiveTimeout(ctx, readyTimeout); err != nil || got.(*redis.Message).Payload != x.event {
		t.Errorf("the event of %s: %v, %v", x.change, got, err)
	}
}

// checkTracking checks that a change invalidates what a client has read.
func (k *typedKeys) checkTracking(n *Node, x typedKey) {
	t, ctx := k.t, k.t.Context()
	name := "tracks-" + x.category
	events := n.Client(func(o *redis.Options) { o.Protocol, o.ClientName = 2, name }).Subscribe(ctx, "__redis__:invalidate")
	defer events.Close()
	events.ReceiveTimeout(ctx, readyTimeout) // the confirmation
	reader := n.Client(func(o *redis.Options) { o.PoolSize = 1 })
	id := strings.TrimPrefix(strings.Fields(mustDo(t, reader, "client", "list", "name", name).(string))[0], "id=")
	mustDo(t, reader, "client", "tracking", "on", "redirect", id)
	mustDo(t, reader, k.args(x.read, x.key)...)
	k.do(k.args(x.change, x.key)...)
	if got, err := events.ReceiveTimeout(ctx, readyTimeout); err != nil || !slices.Contains(got.(*redis.Message).PayloadSlice, x.key) {
		t.Errorf("the invalidation after %s: %v, %v", x.change, got, err)
	}
}

// checkMultiKeyJSON checks that JSON.MGET and JSON.MSET act on several nodes as they do on one.
func (k *typedKeys) checkMultiKeyJSON() {
	const inScript = "return redis.pcall(unpack(ARGV))"
	k.do("set", "text", "x")
	for _, call := range []string{
		`JSON.MSET a $ {"n":#} b $ {"n":#} c $ {"n":#} d $ {} e $ [#] f $ {"n":#}`,
		`JSON.MSET a $.n # b $.n # c $.n # a $.m # f $.n #`,
		`JSON.MSET a $.n # b $.n # c $.n # missing $.n #`,
		`JSON.MSET a $.n # b $.n # c $.n # text $ #`,
		`JSON.MSET a $.n # b $.n # c $.n {`,
		`JSON.MSET a $.n # b $.n # c $.n`,
	} {
		for _, prefix := range [][]any{nil, {"eval", inScript, 0}} {
			k.do(append(prefix, k.args(call, "")...)...)
			k.do(append(prefix, k.args("JSON.MGET f a missing b text c d e a $", "")...)...)
		}
	}
	k.do(k.args("DEL a b c d e f text", "")...)
}

// TestValueTypes takes every registered type through all that moves or stores a key.
func TestValueTypes(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Args: []string{
		"--appendonly", "yes", "--notify-keyspace-events", "Kd", "--auto-colocate", "no",
		"--cluster-secret", strings.Repeat("s3cret", 6),
	}})
	c.WaitHealthy()
	entry := c.Nodes[0]
	k := &typedKeys{t: t, cluster: entry.Client(), model: Start(t, Options{Nodes: 1}).Nodes[0].Client()}
	k.create()
	k.check("the creation")
	kinds := slices.CompactFunc(slices.Clone(k.keys), func(a, b typedKey) bool { return a.name == b.name })
	if len(kinds) != len(typeSamples) {
		t.Fatalf("MODULE LIST has %d of %d types", len(kinds), len(typeSamples))
	}
	for _, x := range kinds {
		k.checkServices(entry, x)
		k.checkTracking(entry, x)
	}
	k.checkMultiKeyJSON()
	k.renameAcrossNodes(c)
	k.check("RENAME")
	mustDo(t, k.cluster, "config", "set", "busy-reply-threshold", "500")
	k.rollBack()
	k.check("a rollback")

	c.WaitHealthy()
	c.Nodes[1].Kill()
	k.check("a failover")
	c.Nodes[1].Start()
	c.Add()
	c.WaitHealthy()
	rebalanceEventually(t, entry)
	c.WaitHealthy()
	k.check("a rebalance")

	c.StopAll()
	c.startAll(3, 2, 1, 0)
	c.WaitHealthy()
	k.cluster = entry.Client()
	k.check("a restart")

	file := filepath.Join(t.TempDir(), "dump.rdb")
	k.cachectl(entry, "backup", file)
	mustDo(t, k.cluster, "flushall")
	k.cachectl(entry, "restore", file)
	k.check("a restore")
}

// valueTypesExclude checks that no typed key is created while an older node runs, and that afterwards such a node can
// neither join nor restart.
func valueTypesExclude(t *testing.T, former string) {
	c := Start(t, Options{Nodes: 1, Args: []string{"--node-timeout", FailoverTimeout}})
	n, lone := c.Nodes[0], Start(t, Options{Nodes: 1}).Nodes[0].Client()
	startOld := func() *Node {
		old := NewNode(t, "--node-timeout", FailoverTimeout, "--join", n.Addr())
		old.program = former
		old.Start()
		return old
	}
	old, cl := startOld(), n.Client()
	c.Nodes = append(c.Nodes, old)
	c.WaitHealthy()
	var calls newCommands
	for _, s := range typeSamples {
		create := new(typedKeys).args(s.small, s.category)
		mustDo(t, lone, create...)
		calls = append(calls, create, []any{"RESTORE", s.name, 0, mustDo(t, lone, "dump", s.category)})
	}
	for _, args := range calls {
		if err := cl.Do(t.Context(), args...).Err(); !strings.Contains(fmt.Sprint(err), "all nodes are upgraded") {
			t.Errorf("%q with an old node: %v", args, err)
		}
	}
	calls.checkNotForwarded(t, old)

	old.Kill()
	old.program = ""
	old.Start()
	c.WaitHealthy()
	for _, args := range calls {
		Eventually(t, readyTimeout, fmt.Sprint(args[0], " to succeed"), func() bool { return cl.Do(t.Context(), args...).Err() == nil })
	}
	// A node that holds no key learns the level from the cluster map, so the leader has it too.
	mustDo(t, cl, "flushall")
	witness := c.Add()
	Eventually(t, readyTimeout, "the mark in the data directory", func() bool {
		state, _ := os.ReadFile(filepath.Join(witness.Dir, "cluster.json"))
		return strings.Contains(string(state), "later than 0.3.0")
	})
	joiner := startOld()
	Eventually(t, readyTimeout, "a refused join", func() bool { return strings.Contains(joiner.Log(), "keys of a newer type") })
	joiner.Kill()
	witness.Kill()
	witness.program = former
	witness.Start()
	Eventually(t, readyTimeout, "a refused downgrade", func() bool { return strings.Contains(witness.Log(), "later than 0.3.0") })
	witness.Kill()
}
