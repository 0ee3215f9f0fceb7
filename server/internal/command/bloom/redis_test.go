package bloom

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

var module = flag.String("module", "", "absolute `path` of RedisBloom 8.8, to compare with it and to record testdata")

// goldenFile has a command on each line. Tabs precede Redis's replies in RESP2 and, if that differs, in RESP3.
const goldenFile = "testdata/replies.txt"

// digestFile has the digests that compareRandomly returns for Redis and a fixed seed.
const digestFile = "testdata/digests.txt"

// runner is the type of node.do.
type runner func(line string, more ...[]byte) string

func startRedis(t *testing.T) runner {
	c, err := oracle.Dial(testenv.Redis8.Start(t, "--loadmodule", *module))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return func(line string, more ...[]byte) string {
		sendErr := c.Send(words(line, more...)...)
		reply, err := c.Receive()
		if err = cmp.Or(sendErr, err); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		return string(reply)
	}
}

// goldenLine runs the command of a line of goldenFile, and returns the line with the new replies.
func goldenLine(line string, resp2, resp3 runner) string {
	request, _, _ := strings.Cut(line, "\t")
	show := func(do runner) string {
		reply := do(request)
		if strings.HasPrefix(request, "DUMP") { // the RDB versions, and so the checksums, differ
			reply = reply[:len(reply)-12]
		}
		return strings.Trim(fmt.Sprintf("%+q", strings.ReplaceAll(reply, "\r\n", " ")), `" `)
	}
	two, three := show(resp2), show(resp3)
	if two == three {
		return request + "\t" + two + "\n"
	}
	return request + "\t" + two + "\t" + three + "\n"
}

func readGolden(tb testing.TB) string {
	text, err := os.ReadFile(goldenFile)
	if err != nil {
		tb.Fatal(err)
	}
	return string(text)
}

func record(t *testing.T) {
	resp2, resp3 := startRedis(t), startRedis(t)
	resp3("HELLO 3")
	var text []byte
	for line := range strings.Lines(readGolden(t)) {
		text = append(text, goldenLine(strings.TrimSpace(line), resp2, resp3)...)
	}
	if err := os.WriteFile(goldenFile, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestRecordedReplies(t *testing.T) {
	if *module != "" {
		record(t)
	}
	resp2, resp3 := newNode(t), newNode(t)
	resp3.proto = 3
	for want := range strings.Lines(readGolden(t)) {
		if got := goldenLine(want, resp2.do, resp3.do); got != want {
			t.Errorf("\ngot  %swant %s", got, want)
		}
	}
}

// pair is a node and a Redis that get the same commands.
type pair struct {
	t            *testing.T
	ours, theirs runner
	compared     *xxhash.Digest // of all replies that do has compared
}

func (p pair) do(line string, more ...[]byte) string {
	got, want := p.ours(line, more...), p.theirs(line, more...)
	if got != want {
		p.t.Fatalf("%s %q:\ngot  %.900q\nwant %.900q", line, more, got, want)
	}
	_, _ = p.compared.WriteString(want) // a hash returns no error
	return got
}

// exchange compares and reloads all chunks of the key k, and then gives each side the other's payload.
func (p pair) exchange() {
	ours, theirs := lastBulk(p.ours("DUMP k")), lastBulk(p.theirs("DUMP k"))
	p.do("DEL copy")
	for iterator := 0; ; {
		reply := p.do(fmt.Sprint("BF.SCANDUMP k ", iterator))
		if _, err := fmt.Sscanf(reply, "*2\n:%d", &iterator); err != nil || iterator == 0 {
			break
		}
		p.do(fmt.Sprint("BF.LOADCHUNK copy ", iterator), lastBulk(reply))
	}
	if p.do("DEL k") == ":1\r\n" {
		if got := p.ours("RESTORE k 0", theirs) + p.theirs("RESTORE k 0", ours); got != "+OK\r\n+OK\r\n" {
			p.t.Fatal(got)
		}
	}
}

func pick(r *rand.Rand, choices string) string {
	list := strings.Split(choices, ",")
	return list[r.IntN(len(list))]
}

// randomFilter replaces the key k, also by filters that only older releases have made.
func (p pair) randomFilter(r *rand.Rand) {
	p.do("DEL k")
	h, old := header{subFilters: 1 + r.Uint64N(2), options: r.Uint64N(16) &^ 2, expansion: r.Uint64N(4)}, smallParams()
	switch old.exponent = 7 * r.Uint64N(2); r.IntN(8) {
	case 0:
		p.do(pick(r, "SET k 1,EXISTS k"))
	case 1:
		p.do("BF.LOADCHUNK k 1", firstChunk(h, old))
	case 2, 3:
		p.do("RESTORE k 0", payload(1+r.IntN(currentVersion), h, old))
	default:
		digit := pick(r, "1,2,5,7,9") // glibc rounds the logarithm of 3e-7/128 the wrong way
		p.do(fmt.Sprintf("BF.RESERVE k %se-%d %d %s", digit, 1+r.IntN(9), 1+r.IntN(40), pick(r, ",NONSCALING,EXPANSION 1,EXPANSION 5")))
	}
}

func (p pair) randomCommand(r *rand.Rand) {
	item := func() []byte { return []byte(strings.Repeat(fmt.Sprint(r.IntN(50), "\xfe"), r.IntN(9))) }
	switch r.IntN(4) {
	case 0:
		p.do(pick(r, "BF.ADD k,BF.EXISTS k"), item())
	case 1:
		var args [][]byte
		for range r.IntN(6) {
			args = append(args, []byte(pick(r, "0,1,3,17,-1,.01,x,,items,error,capacity,expansion,nocreate,nonscaling,size,filters")))
		}
		p.do("BF."+pick(r, "RESERVE k,RESERVE k .1 5,INSERT k,INFO k,CARD k,DEBUG k,SCANDUMP k,LOADCHUNK k"), args...)
	default:
		p.do(pick(r, "BF.MADD k,BF.INSERT k ITEMS,BF.MEXISTS k,BF.MEXISTS copy"), item(), item(), item(), item())
	}
}

// compareRandomly gives a new node and a peer the same random commands, and compares their replies. After every hundred
// filters it adds a line to its result, with a digest of the replies so far.
func compareRandomly(t *testing.T, r *rand.Rand, peer runner) (digests string) {
	n := newNode(t)
	p := pair{t, n.do, peer, xxhash.New()}
	for i := 1; i <= 2000; i++ {
		n.proto = uint8(2 + i%2)
		peer(fmt.Sprint("HELLO ", n.proto))
		p.randomFilter(r)
		for range 2 {
			for range 40 {
				p.randomCommand(r)
			}
			p.exchange()
		}
		if i%100 == 0 {
			digests += fmt.Sprintf("%d filters: %016x\n", i, p.compared.Sum64())
		}
	}
	for exponent := range maxHashes { // at powers of two, rounding decides the number of hashes
		p.do("DEL k")
		p.do(fmt.Sprintf("BF.RESERVE k %g 100 NONSCALING", math.Ldexp(1, -exponent)))
		p.do("BF.SCANDUMP k 0")
	}
	return digests + fmt.Sprintf("powers of two: %016x\n", p.compared.Sum64())
}

// standIn returns a node that takes the place of Redis.
func standIn(t *testing.T) runner {
	n := newNode(t)
	return func(line string, more ...[]byte) string {
		if _, err := fmt.Sscanf(line, "HELLO %d", &n.proto); err == nil {
			return ""
		}
		return n.do(line, more...)
	}
}

// TestAgainstRedis compares the replies to random commands with the recorded digests of Redis's. No package has
// RedisBloom, so only -module shows the first reply that differs, and tries a fresh seed too.
func TestAgainstRedis(t *testing.T) {
	testenv.CheckOnly(t, "it compares thousands of filters")
	recordedSeed := func() *rand.Rand { return rand.New(rand.NewPCG(1, 0)) }
	if *module != "" {
		compareRandomly(t, testenv.Rand(t), startRedis(t))
		digests := compareRandomly(t, recordedSeed(), startRedis(t))
		if err := os.WriteFile(digestFile, []byte(digests), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(digestFile)
	if err != nil {
		t.Fatal(err)
	}
	if got := compareRandomly(t, recordedSeed(), standIn(t)); got != string(want) {
		t.Errorf("the replies differ from Redis's; -module shows where\ngot\n%swant\n%s", got, want)
	}
}
