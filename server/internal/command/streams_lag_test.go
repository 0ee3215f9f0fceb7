package command

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

var lagOf = regexp.MustCompile(`\$3\r\nlag\r\n(:-?\d+|\$-1)\r\n`)

// A known lag must equal the number of unread entries, despite trims and deletes. A lag of zero must always be known.
func TestLag(t *testing.T) {
	const read = "XREADGROUP GROUP g c COUNT %d STREAMS s >"
	for name, lines := range map[string][]string{
		"trimmed":          {"XTRIM s MAXLEN 1", fmt.Sprintf(read, 9)},
		"deleted":          {"XDEL s 3-0", fmt.Sprintf(read, 9)},
		"last deleted":     {fmt.Sprintf(read, 3), "XDEL s 5-0"},
		"all trimmed":      {"XTRIM s MAXLEN 0"},
		"deleted and more": {"XDEL s 3-0", fmt.Sprintf(read, 9), "XADD s 6-0 f v", fmt.Sprintf(read, 9)},
	} {
		t.Run(name, func(t *testing.T) {
			cl := newCluster(1)
			for id := 1; id <= 5; id++ {
				cl.text(fmt.Sprintf("XADD s %d-0 f v", id))
			}
			cl.text("XGROUP CREATE s g 0")
			cl.text(fmt.Sprintf(read, 1))
			for _, line := range lines {
				cl.text(line)
			}
			if got := lagOf.FindStringSubmatch(cl.text("XINFO GROUPS s")); got == nil || got[1] != ":0" {
				t.Errorf("all is read, and the lag is %q", got)
			}
		})
	}
	t.Run("random", func(t *testing.T) {
		seed := testenv.Seed(t)
		rnd := rand.New(rand.NewPCG(seed, 0))
		for round := range 100 {
			cl, last, known := newCluster(1), 0, 0
			cl.text("XGROUP CREATE s g 0 MKSTREAM")
			var done []string
			for range 60 {
				var line string
				switch rnd.IntN(10) {
				case 0:
					line = fmt.Sprintf("XDEL s %d-0", 1+rnd.IntN(last+1))
				case 1:
					line = fmt.Sprintf("XTRIM s MAXLEN %d", rnd.IntN(8))
				case 2, 3, 4:
					line = fmt.Sprintf(read, 1+rnd.IntN(4))
				default:
					last++
					line = fmt.Sprintf("XADD s %d-0 f v", last)
				}
				done = append(done, line)
				cl.text(line)
				info := cl.text("XINFO GROUPS s")
				behind := regexp.MustCompile(`\d+-0`).FindString(info)
				left := strings.Count(cl.text("XRANGE s ("+behind+" +"), "-0\r\n")
				got := lagOf.FindStringSubmatch(info)
				if got == nil || got[1] != fmt.Sprintf(":%d", left) && (got[1] != "$-1" || left == 0) {
					t.Fatalf("seed %d, round %d: %d entries are left, and the lag is %q, after\n%s", seed, round, left, got, strings.Join(done, "\n"))
				}
				if got[1] != "$-1" {
					known++
				}
			}
			if known == 0 {
				t.Fatalf("seed %d, round %d: the lag is never known", seed, round)
			}
		}
	})
}
