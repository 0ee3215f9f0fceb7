package command

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

func tokensOf(params ...Param) (tokens []string) {
	for _, p := range params {
		if p.Token != "" {
			tokens = append(tokens, p.Token)
		}
		tokens = append(tokens, tokensOf(p.Sub...)...)
	}
	return tokens
}

// wordsWith returns the required parameters, and those that lead to token. Every value is 1.
func wordsWith(token string, params ...Param) (words []string) {
	has := func(p Param) bool { return slices.Contains(tokensOf(p), token) }
	for _, p := range params {
		if p.Optional && !has(p) {
			continue
		}
		switch words = append(words, p.Token); p.Type {
		case TypePureToken:
		case TypeOneOf:
			words = append(words, wordsWith(token, p.Sub[max(0, slices.IndexFunc(p.Sub, has))])...)
		case TypeBlock:
			words = append(words, wordsWith(token, p.Sub...)...)
		default:
			words = append(words, "1")
		}
	}
	return words
}

func callOf(row *Row, words []string) [][]byte {
	return bytes.Fields([]byte(strings.ReplaceAll(row.fullName, "|", " ") + " " + strings.Join(words, " ")))
}

// Every command or option that can reach another node either is known to 0.2.0, or needs a level. The list of the
// former never grows: if this test fails for a new row or parameter, set Row.Needs.
func TestNewSyntaxNeedsLevel(t *testing.T) {
	list, err := os.ReadFile("testdata/syntax-0.2.0.txt")
	if err != nil {
		t.Fatal(err)
	}
	released := map[string][]string{}
	for line := range strings.Lines(string(list)) {
		words := strings.Fields(line)
		released[words[0]] = append(words[1:], "")
	}
	for _, row := range testTable.all {
		if row.Route == Local && row.SlotArg == nil || len(row.Sub) > 0 {
			continue
		}
		for _, token := range append(tokensOf(row.Params...), "") {
			args := callOf(row, wordsWith(token, row.Params...))
			if old := slices.Contains(released[row.fullName], token); row.RunsAt(feature.Baseline, args) != old {
				t.Errorf("%s: known to 0.2.0: %t, needs a level: %t", args, old, old)
			}
		}
	}
}

func TestNeedsOfMalformedCalls(t *testing.T) {
	rng := testenv.Rand(t)
	for _, row := range testTable.all {
		if row.Needs == nil {
			continue
		}
		vocabulary := append(tokensOf(row.Params...), "0", "1", "2", "-1", "-9", "9223372036854775807", "*")
		for range 2000 {
			words := make([]string, rng.IntN(12))
			for i := range words {
				words[i] = vocabulary[rng.IntN(len(vocabulary))]
			}
			if args := slices.Clip(callOf(row, words)); row.ArityOK(len(args)) && row.Needs(args) > feature.Current {
				t.Fatalf("%s needs a level that does not exist", args)
			}
		}
	}
}
