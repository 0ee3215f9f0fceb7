package json_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

const tooMuchWork = "-ERR JSON path needs too much work"

func TestLimits(t *testing.T) {
	const longReply, tooDeep = "-ERR JSON reply too large", "-ERR recursion limit exceeded"
	long := arrayOf(1, stringOf(100_000))
	for name, c := range map[string]struct{ doc, line, reply string }{
		"deepest":          {"[1]", "SET k $[0] " + nested(127), "+OK"},
		"deep text":        {"1", "SET k $ " + nested(129), "-recursion limit exceeded at line 1 column 129"},
		"deep set":         {"[1]", "SET k $[0] " + nested(128), tooDeep},
		"deep member":      {"{}", "SET k a " + nested(128), tooDeep},
		"deep merge":       {"[{}]", `MERGE k $[0] {"a":` + nested(127) + "}", tooDeep},
		"deep append":      {nested(128), "ARRAPPEND k $..* []", tooDeep},
		"long path":        {"1", "GET k $" + strings.Repeat(".a", 40_000), "-ERR JSON path too long"},
		"nested path":      {"1", "GET k $[?" + strings.Repeat("(", 40), "-ERR JSON path too deeply nested"},
		"descents":         {nested(100), "DEL k $..*..*..*..*..*..*", tooMuchWork},
		"unions":           {nested(100), "GET k $" + strings.Repeat("[0,0]", 60), tooMuchWork},
		"filters":          {arrayOf(2000, "null"), "GET k $[?($.*<$.*)]", tooMuchWork},
		"long numbers":     {arrayOf(500, "1.2345678901234567"), "GET k $[?(@<$.*)]", tooMuchWork},
		"pattern":          {long, `GET k $[?(@=~"(x?){1000}y")]`, tooMuchWork},
		"large program":    {`[""]`, `GET k $[?(@=~"(` + strings.Repeat("x", 500) + `){1000}")]`, tooMuchWork},
		"case folding":     {`[""]`, `GET k $[?(@=~"(?i)` + strings.Repeat(`[B-\\x{1e942}]`, 100) + `")]`, tooMuchWork},
		"repeated edits":   {long, "STRAPPEND k $" + arrayOf(10_000, "0") + ` "x"`, tooMuchWork},
		"repeated lengths": {long, "STRLEN k $" + arrayOf(10_000, "0"), tooMuchWork},
		"repeated values":  {long, "GET k $" + arrayOf(10_000, "0"), longReply},
		"repeated RESP":    {long, "RESP k $" + arrayOf(10_000, "0"), longReply},
		"repeated keys":    {long, "MGET " + strings.Repeat("k ", 10_000) + "$", longReply},
		"repeated moves":   {"[" + stringOf(1<<20) + ",1]", "MSET" + strings.Repeat(" k [1] 22 k [1] 1", 600), "-ERR JSON.MSET would move"},
		"indentation":      {nested(100), "GET k INDENT " + stringOf(100_000), longReply},
		"growth":           {arrayOf(1000, "1"), "SET k $.* " + long, "-ERR JSON document too large"},
		"appended growth":  {arrayOf(1000, "[]"), "ARRAPPEND k $.* " + long, "-ERR JSON document too large"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			p.want("JSON.SET k $ "+c.doc, "+OK")
			p.want("JSON."+c.line, c.reply)
		})
	}
}

func TestEverydayPatternsAreWithinTheLimit(t *testing.T) {
	p := newPair(t)
	for pattern, subject := range map[string]string{
		`^[a-z0-9]{1,64}@[a-z.]{1,255}$`:              `"user1@mail.example.com"`,
		`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`: `"123e4567-e89b-12d3-a456-426614174000"`,
	} {
		p.do("JSON.SET", "k", "$", arrayOf(5000, subject))
		p.want(`JSON.TYPE k $[?(@=~"`+pattern+`")]`, "*5000")
	}
}

type smallNode struct{ command.Node }

func (smallNode) Level() int       { return feature.Current }
func (smallNode) MaxMemory() int64 { return 4 << 20 }

func (smallNode) MaxFootprint() int64 { return 1 << 40 }

func TestGrowthBeyondMaxMemory(t *testing.T) {
	p := newPair(t)
	p.want("JSON.SET k $ "+arrayOf(1000, "1"), "+OK")
	p.primary.Node = smallNode{}
	p.want("JSON.SET k $.* 2", "+OK")
	p.want("JSON.SET k $.* "+stringOf(5000), "-OOM")
}

func TestMsetGrowthBeyondMaxMemory(t *testing.T) {
	p, doc, value := newPair(t), arrayOf(1000, "1"), stringOf(3000)
	p.want("JSON.MSET k $ "+doc+" j $ "+doc, "+OK")
	p.primary.Node = smallNode{}
	p.want("JSON.MSET k $.* "+value+" j $.* "+value, "-OOM")
	p.want("JSON.MSET k $.* "+value+" j $.* 2", "+OK")
}

// fillingNode has free memory until the first effect of a command.
type fillingNode struct {
	smallNode
	p *pair
}

func (n fillingNode) MaxFootprint() int64 {
	if len(n.p.effects) > 0 {
		return 0
	}
	return n.smallNode.MaxFootprint()
}

func TestMsetCannotFailAfterItsFirstChange(t *testing.T) {
	p := newPair(t)
	p.want("JSON.SET k $ {}", "+OK")
	p.primary.Node = fillingNode{p: p}
	p.want("JSON.MSET j $ 1 k $.a "+stringOf(2<<20), "+OK")
}

func TestReplicaHasNoWorkLimit(t *testing.T) {
	const line = "JSON.TOGGLE k $[?($.*)]"
	p := newPair(t)
	p.want("JSON.SET k $ "+arrayOf(1100, "true"), "+OK")
	p.want(line, tooMuchWork)
	p.Effect(0, 0, toArgs(strings.Fields(line)))
}

func TestOnlyBranchingCallsAreUnbounded(t *testing.T) {
	for line, want := range map[string]bool{
		"GET k": false, "GET k $.a[1] b": false, "SET k $.a [1,2]": false, "MSET k a 1 j b 2": false, "MGET a:1 a:2 $": false,
		"GET k a ..b": true, "GET k INDENT x": true, "SET k $.* 1": true, "MSET k a 1 j [0,0] 2": true, "DEBUG MEMORY k $[?@]": true,
	} {
		if args := toArgs(strings.Fields("JSON." + line)); table.Lookup(args).HasUnboundedWork(args) != want {
			t.Errorf("%s: want %v", line, want)
		}
	}
}

func TestLongWorkIsOffloaded(t *testing.T) {
	p, doc := newPair(t), arrayOf(2000, stringOf(1000))
	c, start, run := p.primary, p.startJob, p.runJob
	c.Prepared = run(start("JSON.SET", "k", "$", doc)).Prepared
	p.want("JSON.SET k $ "+doc, "+OK")
	c.Prepared = nil
	p.want("JSON.STRLEN k [7]", ":1000")
	whole, filtered := start("JSON.GET", "k"), start("JSON.TYPE", "k", `[?(@=~"x$")]`)
	p.want("JSON.SET k [0] 1", "+OK")
	if plain(string(run(whole).Out.B)) != doc || plain(string(run(filtered).Out.B)) != "string" {
		t.Error("a worker does not reply from its copy")
	}
}

func TestLongWritesEditACopy(t *testing.T) {
	doc := arrayOf(5000, stringOf(100))
	for line, effect := range map[string]string{
		`JSON.STRAPPEND k $.* "y"`:            "JSON.STRAPPEND k",
		`JSON.SET k $[?(@=~"x{10}$")] 1`:      "JSON.SET k . [1,1,",
		`JSON.FORGET k $[?(@=~"x$")]`:         "DEL k",
		`JSON.SET k $[?(@=~"x[yz]")] 1 XX`:    "",
		`JSON.STRAPPEND k $[?(@=~"x$")] true`: "",
	} {
		inline, p, words := newPair(t), newPair(t), strings.Fields(line)
		inline.do("JSON.SET", "k", "$", doc)
		p.do("JSON.SET", "k", "$", doc)
		c := p.primary
		c.MayRestart, c.Args = func() bool { return true }, toArgs(words)
		if c.Execute(table.Lookup(c.Args)) != command.NeedsTransaction {
			t.Fatalf("%s does not restart", line)
		}
		c.MayRestart, inline.events = nil, nil
		if p.doInTransaction(words...) != "*1\r\n"+execute(inline.primary, words...) || stored(c) != stored(inline.primary) || !slices.Equal(p.events, inline.events) {
			t.Errorf("%s differs from its inline run", line)
		}
		if len(p.effects) != min(len(effect), 1) || !strings.HasPrefix(strings.Join(p.effects, ""), effect) {
			t.Errorf("%s has the effects %.40q", line, p.effects)
		}
	}
}

// doInTransaction runs a command under its slot lock, and returns the raw reply of the step.
func (p *pair) doInTransaction(words ...string) string {
	c := p.primary
	c.Args = toArgs(slices.Concat([]string{"exec-writes"}, words, []string{string([]byte{0, byte(len(words))})}))
	c.OwnsSlotLocks, c.Out.B, p.effects, p.events = true, nil, nil, nil
	c.KS.TxnLock(0)
	if c.Execute(table.LookupInternal(c.Args)); stored(c) != stored(p.replica) {
		p.Fatalf("after %.80q, the replica differs", words)
	}
	return string(c.Out.B)
}

func TestLongReadInTransaction(t *testing.T) {
	p := newPair(t)
	p.do("JSON.SET", "k", "$", arrayOf(500, "7"))
	if got := plain(p.doInTransaction("JSON.GET", "k", "[?($.*)]")); got != "*1 $1 7" {
		t.Error(got)
	}
}

func TestLongPathWithLongValueRestarts(t *testing.T) {
	p := newPair(t)
	p.do("JSON.SET", "k", "$", arrayOf(500, "7"))
	c := p.primary
	c.Prepared = p.runJob(p.startJob("JSON.SET", "k", "$[?(@<$.*)]", stringOf(1<<20))).Prepared
	c.MayRestart = func() bool { return true }
	if c.Execute(table.Lookup(c.Args)) != command.NeedsTransaction {
		t.Errorf("the write runs inline: %s", c.Out.B)
	}
}

// startJob runs a command that must leave its work to a worker.
func (p *pair) startJob(words ...string) *command.Job {
	c := p.primary
	c.WorkBudget = cmp.Or(c.WorkBudget, command.NewWorkBudget(func() int64 { return 1 << 30 }, nil))
	c.ReserveOffload = func(bytes int64) command.Admission {
		c.WorkBudget.TryAcquire(bytes)
		return command.AdmitJob
	}
	c.StampOf = func(uint16) (s command.Stamp) { return s }
	if reply := p.do(words...); reply != "" || !c.HasJob() {
		p.Fatalf("%.20q runs inline: %.80s", words, reply)
	}
	return c.TakeJob()
}

func (p *pair) runJob(job *command.Job) *command.Ctx {
	worker := p.primary.Fork(p.primary.WorkBudget)
	worker.Out = resp.Writer{Proto: 2}
	worker.RunJob(job)
	return &worker
}
