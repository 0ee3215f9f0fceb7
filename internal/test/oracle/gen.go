package oracle

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Family is a set of commands that a [Gen] draws from.
type Family string

// Command families.
const (
	Strings     Family = "strings"
	Keys        Family = "keys"
	Database    Family = "database" // FLUSHALL, SWAPDB, SCAN, KEYS and so on
	Hashes      Family = "hashes"
	Lists       Family = "lists"
	Sets        Family = "sets"
	Zsets       Family = "zsets"
	HLLs        Family = "hyperloglogs"
	Bits        Family = "bits"
	Geo         Family = "geo"
	Streams     Family = "streams"
	Sort        Family = "sort"         // SORT and SORT_RO
	Select      Family = "select"       // SELECT of databases 0 to 2
	Pops        Family = "pops"         // random SPOP, which makes two servers diverge
	Lex         Family = "lex"          // lexical ranges over mixed scores, whose result is unspecified
	HashTTL     Family = "hash expiry"  // field expiry commands of Redis 7.4 and 8.0
	StreamClock Family = "stream-clock" // XADD with clock-generated IDs
	Streams8    Family = "streams8"     // the stream commands of Redis 8
)

// Families that need Redis 8 or Valkey 9, and CrossSlot.
const (
	Redis8     Family = "redis8" // additions to strings, bitmaps and sorted sets
	Valkey9    Family = "valkey9"
	FarHashTTL Family = "far-hash-expiry" // HashTTL with times that are far from now
	JSON       Family = "json"
	Bloom      Family = "bloom"
)

// Options configure a [Gen].
type Options struct {
	Families []Family
	// CrossSlot lets all multi-key commands span slots. Commands that a cluster can split, such as MGET, always do.
	CrossSlot bool
	// LongValues adds values that value-compression applies to. testenv.Compression implies it.
	LongValues bool
}

// Gen generates a deterministic pseudo-random sequence of commands, of which about 10% are invalid. It uses few keys,
// so that commands interact. Expiry times are distinct and far from now, so that clock skew does not matter.
type Gen struct {
	rnd       *rand.Rand
	opt       Options
	templates []template
	total     int
}

// template generates one kind of command, with a probability proportional to weight.
type template struct {
	weight   int
	fn       func(g *Gen) []string
	oneSlot  bool // Redis Cluster requires all keys in one slot
	keepArgs bool // mutate must not add or replace arguments
	exact    bool // never mutated
}

// NewGen returns a generator.
func NewGen(seed uint64, opt Options) *Gen {
	opt.LongValues = opt.LongValues || testenv.Compression()
	g := &Gen{rnd: rand.New(rand.NewPCG(seed, 0)), opt: opt}
	for _, f := range opt.Families {
		g.templates = append(g.templates, families[f]...)
	}
	for _, m := range g.templates {
		g.total += m.weight
	}
	return g
}

// Next returns the next command.
func (g *Gen) Next() [][]byte {
	for {
		if args := g.next(); !TriggersRedisBug(args) && (!needsValkey(args) || slices.Contains(g.opt.Families, Valkey9)) {
			return args
		}
	}
}

// needsValkey recognizes a call that is malformed for Redis, but valid for Valkey and ringcache.
func needsValkey(args [][]byte) bool { return len(args) == 3 && isCommand(args, "bitcount") }

func (g *Gen) next() [][]byte {
	n := g.rnd.IntN(g.total)
	for _, m := range g.templates {
		if n -= m.weight; n < 0 {
			if m.exact {
				return arguments(m.fn(g))
			}
			return g.mutate(m.fn(g), m.keepArgs || m.oneSlot && !g.opt.CrossSlot)
		}
	}
	panic("oracle: weights do not add up")
}

// mutate occasionally uppercases the command name, or drops, adds or replaces arguments. keepKeys forbids the last two.
func (g *Gen) mutate(words []string, keepKeys bool) [][]byte {
	switch g.rnd.IntN(40) {
	case 0:
		words = words[:g.rnd.IntN(len(words))+1]
	case 1:
		if !keepKeys { // an extra argument could be parsed as a key
			words = append(words, g.value())
		}
	case 2:
		if i := g.rnd.IntN(len(words)); i > 0 && !keepKeys {
			if value := g.value(); !isTTL(words, i) || !isNearTTL(value) {
				words[i] = value
			}
		}
	case 3:
		words[0] = strings.ToUpper(words[0])
	}
	return arguments(words)
}

// isTTL reports whether argument i is a time to live.
func isTTL(words []string, i int) bool {
	switch words[0] {
	case "setex", "psetex", "expire", "pexpire", "hexpire", "hpexpire", "restore":
		return i == 2
	}
	return strings.EqualFold(words[i-1], "ex") || strings.EqualFold(words[i-1], "px")
}

// isNearTTL reports whether a key with that time to live could expire during a test, on one server before the other.
func isNearTTL(value string) bool {
	n, err := strconv.ParseInt(value, 10, 64)
	return err == nil && n > 0 && n < leastFarSeconds
}

func arguments(words []string) [][]byte {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	return args
}

func (g *Gen) pick(choices ...string) string { return choices[g.rnd.IntN(len(choices))] }

func (g *Gen) oneIn(n int) bool { return g.rnd.IntN(n) == 0 }

// Keys lists every key that a Gen uses.
func (g *Gen) Keys() []string { return allKeys }

var allKeys = []string{
	"{a}1", "{a}2", "{a}3", "{a}4", "{b}1", "{b}2", "{b}3", "key", "other key", "", "\x00\xff{\r\n}", "n1", "n2", "n3", "[x]*?\\",
}

func (g *Gen) key() string { return g.pick(allKeys...) }

// sameSlotKey returns a key in the slot of key, or any key with CrossSlot.
func (g *Gen) sameSlotKey(key string) string {
	if g.opt.CrossSlot {
		return g.key()
	}
	if strings.HasPrefix(key, "{") {
		return key[:3] + strconv.Itoa(1+g.rnd.IntN(4))
	}
	return key
}

func (g *Gen) keys(name string) []string {
	words := []string{name}
	for range 1 + g.rnd.IntN(5) {
		words = append(words, g.key())
	}
	return words
}

// longValue returns up to 5 KB of text, which compresses to anything from a few bytes to most of its length.
func (g *Gen) longValue() string {
	var text []byte
	for range g.rnd.IntN(2) * g.rnd.IntN(150) {
		text = strconv.AppendUint(text, g.rnd.Uint64(), 36)
	}
	return string(text) + strings.Repeat(g.pick("1", "ab", "yz\x00"), 1000+g.rnd.IntN(50))
}

func (g *Gen) value() string {
	if g.opt.LongValues && g.oneIn(3) {
		return g.longValue()
	}
	switch g.rnd.IntN(12) {
	case 0:
		return ""
	case 1:
		return "\x00\r\n\xff\x80"
	case 2:
		return strings.Repeat(g.pick("ab", "x", "yz\x00"), g.rnd.IntN(40))
	case 3:
		return g.pick("9223372036854775807", "-9223372036854775808", "9223372036854775808", "-0", "+1", " 1", "01", "1 ", "0x10")
	case 4:
		return g.float()
	case 5, 6, 7:
		return strconv.Itoa(g.rnd.IntN(20000) - 5000)
	default:
		return g.pick("hello world", "ohmytext", "mynewtext", "abc", strings.Repeat("0123456789", 4)+"4444", strings.Repeat("x", 45))
	}
}

func (g *Gen) integer() string {
	switch g.rnd.IntN(10) {
	case 0:
		return g.pick("9223372036854775807", "-9223372036854775808", "9223372036854775808", "1.5", "abc", "", "-0", "+3")
	default:
		return strconv.Itoa(g.rnd.IntN(200) - 100)
	}
}

func (g *Gen) float() string {
	if g.oneIn(5) {
		return g.pick("1e3", "5.0e-2", "inf", "-inf", "nan", "1e400", "-1e4932", "1e5000", "0x1p3", "1e-400", ".5", "5.", "1e", "",
			" 1", "1.5 ", "-0", "3.0", "0.1", "3602879701896397.5", "17179869184.25")
	}
	return strconv.FormatFloat((g.rnd.Float64()-0.5)*float64(g.rnd.IntN(100000)), 'f', g.rnd.IntN(8), 64)
}

// index returns an offset into a string.
func (g *Gen) index() string {
	if g.oneIn(12) {
		return g.integer()
	}
	return strconv.Itoa(g.rnd.IntN(60) - 30)
}

const leastFarSeconds = 100_000

// farSeconds returns a large number of seconds that is unlikely to repeat.
func (g *Gen) farSeconds() int64 { return leastFarSeconds + g.rnd.Int64N(1e9) }

// ttl returns a time to live, usually a long one, in units of 1/perSecond seconds.
func (g *Gen) ttl(perSecond int64) string {
	if g.oneIn(10) {
		if perSecond == 1 && g.oneIn(5) {
			return "9223372036854775" // overflows in seconds; in milliseconds it would be a valid, repeated TTL
		}
		return g.pick("0", "-1", "-1000", "abc", "", "9223372036854775807", "-9223372036854775808", "1.0")
	}
	return strconv.FormatInt(g.farSeconds()*perSecond+g.rnd.Int64N(perSecond), 10)
}

// timestamp returns a Unix time in the distant future or, less often, the distant past.
func (g *Gen) timestamp(perSecond int64) string {
	if g.oneIn(5) {
		return strconv.FormatInt((1_000_000+g.rnd.Int64N(1e9))*perSecond, 10)
	}
	return g.futureTimestamp(perSecond)
}

// futureTimestamp returns a distant or invalid Unix time. With a past time, SET would leave an expired key that counts
// until the server happens to reclaim it.
func (g *Gen) futureTimestamp(perSecond int64) string {
	if g.oneIn(10) {
		return g.pick("0", "-1", "-1000", "abc", "", "9223372036854775807", "-9223372036854775808", "9223372036854775")
	}
	return strconv.FormatInt((4_000_000_000+g.farSeconds())*perSecond, 10)
}

// expiry returns a random expiry option for SET or GETEX, or just the given keyword, such as KEEPTTL.
func (g *Gen) expiry(bare string) []string {
	switch g.rnd.IntN(5) {
	case 0:
		return []string{g.pick("EX", "ex"), g.ttl(1)}
	case 1:
		return []string{"PX", g.ttl(1000)}
	case 2:
		return []string{"EXAT", g.futureTimestamp(1)}
	case 3:
		return []string{"PXAT", g.futureTimestamp(1000)}
	}
	return []string{bare}
}
