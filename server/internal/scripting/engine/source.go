package engine

import (
	"crypto/sha1" // names scripts, as clients expect
	"encoding/hex"
	"errors"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/server/script/lua"
)

// Flags are declared in a script's shebang line, or when a function is registered.
type Flags uint8

// The flags, by Redis's names: no-writes, allow-oom, allow-stale, no-cluster and allow-cross-slot-keys.
const (
	NoWrites Flags = 1 << iota
	AllowOOM
	AllowStale
	NoCluster
	AllowCrossSlot
	// Compat marks a script without a shebang line, which gets Redis's legacy behaviour.
	Compat
)

// FlagNames are the names of the flags, in the order of their bits.
var FlagNames = []string{"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"}

func flagNamed(name string) (Flags, bool) {
	for i, known := range FlagNames {
		if name == known {
			return 1 << i, true
		}
	}
	return 0, false
}

// Script is a compiled script.
type Script struct {
	SHA    string // hex SHA1 digest of the source
	Source string
	Flags  Flags
	// LastUse is a logical time that the caller keeps for its eviction order.
	LastUse atomic.Uint64
	code    *lua.Code
	SlowHint

	// Replayable says that the script will probably make the same calls again, given the same replies.
	Replayable bool
	Replays    SlowHint   // marked if replaying the script has taken too long
	MaxCalls   func() int // the most commands that a run can call, or -1 if unknown

	GroupPenalty atomic.Int32 // high if recent cross-node runs did not suit a group commit
	OnlyRead     atomic.Bool  // the last cross-node run wrote nothing
}

// scriptBytes is the memory of a Script and of its entries in the cache, without source and code.
const scriptBytes = 640

// Bytes estimates the memory of the script. Its constants may take as much as its source.
func (s *Script) Bytes() int { return scriptBytes + 2*len(s.Source) + s.code.Bytes() }

// maxCountedSource is the longest source whose calls are counted, in bytes.
const maxCountedSource = 2 << 10

// SlowHint remembers that a script or function has recently been too slow for an event loop.
type SlowHint struct {
	left    atomic.Int32
	penalty atomic.Int32 // see Backoff
	excused atomic.Bool  // see Excuse
	failed  atomic.Int64 // slow runs in a row that were passed to Record
}

// longRuns is how many runs avoid the event loop before it is tried again.
const longRuns = 32

// MarkLong records that a run was too slow for an event loop.
func (h *SlowHint) MarkLong() { h.left.Store(longRuns) }

// Backoff records whether a run on an event loop has exceeded its budget. Each run that avoids the event loop costs a
// pipeline a round trip, and one slow run may merely have been preempted. So only repeated ones lead to longRuns.
func (h *SlowHint) Backoff(slow bool) {
	switch penalty := h.penalty.Load(); {
	case slow && h.excused.Swap(false):
	case slow:
		penalty = min(4*penalty+4, longRuns)
		h.penalty.Store(penalty)
		h.left.Store(penalty)
	case penalty > 0:
		h.penalty.Store(penalty - 1)
	}
}

// Excuse makes Backoff ignore the next slow run. It is for a script that costs far more if it avoids the event loop.
func (h *SlowHint) Excuse() { h.excused.Store(true) }

// toleratedRuns is how many slow runs in a row Record ignores. On a busy machine, many are merely preempted.
const toleratedRuns = 7

// Record is MarkLong for a script that is slow consistently.
func (h *SlowHint) Record(short bool) {
	if short {
		h.failed.Store(0)
	} else if h.failed.Add(1) > toleratedRuns {
		h.MarkLong()
	}
}

// IsLong reports whether the next run should avoid the event loop. Each call counts as one of the longRuns.
func (h *SlowHint) IsLong() bool { return h.left.Load() > 0 && h.left.Add(-1) >= 0 }

// Compile compiles at most [MaxSource] bytes of source without caching. The error is a client reply without the '-'.
func Compile(source string) (*Script, error) {
	if len(source) > MaxSource {
		return nil, errLongSource
	}
	flags, body, err := readHeader(source)
	if err != nil {
		return nil, err
	}
	code, err := lua.Compile(body, "@user_script")
	if err != nil {
		return nil, errors.New("ERR Error compiling script (new function): " + err.Error())
	}
	sum := sha1.Sum([]byte(source))
	s := &Script{SHA: hex.EncodeToString(sum[:]), Source: source, Flags: flags, code: code}
	s.Replayable = !strings.Contains(body, "random") && !strings.Contains(body, "clock")
	s.MaxCalls = sync.OnceValue(func() int {
		if len(body) > maxCountedSource {
			return -1
		}
		return lua.MaxCalls(body)
	})
	return s, nil
}

// readHeader parses a shebang such as "#!lua flags=no-writes". body keeps its newline, to preserve line numbers.
func readHeader(source string) (flags Flags, body string, err error) {
	if !strings.HasPrefix(source, "#!") {
		return Compat, source, nil
	}
	end := strings.IndexByte(source, '\n')
	if end < 0 {
		return 0, "", errors.New("ERR Invalid script shebang")
	}
	words, ok := splitWords(source[:end])
	if !ok || len(words) == 0 {
		return 0, "", errors.New("ERR Invalid engine in script shebang")
	}
	if words[0] != "#!lua" {
		return 0, "", errors.New("ERR Unexpected engine in script shebang: " + words[0])
	}
	for _, word := range words[1:] {
		list, ok := strings.CutPrefix(word, "flags=")
		if !ok {
			return 0, "", errors.New("ERR Unknown lua shebang option: " + word)
		}
		if list == "" {
			continue
		}
		for name := range strings.SplitSeq(list, ",") {
			flag, ok := flagNamed(name)
			if !ok {
				return 0, "", errors.New("ERR Unexpected flag in script shebang: " + name)
			}
			flags |= flag
		}
	}
	return flags, source[end:], nil
}

// splitWords splits a line at whitespace outside quotes.
func splitWords(line string) (words []string, ok bool) {
	line, _, _ = strings.Cut(line, "\x00")
	for {
		line = strings.TrimLeft(line, " \t\r\n\v\f")
		if line == "" {
			return words, true
		}
		var word []byte
		for line != "" && !strings.ContainsRune(" \t\r\n\v\f", rune(line[0])) {
			quote := line[0]
			if quote != '"' && quote != '\'' {
				word, line = append(word, quote), line[1:]
				continue
			}
			var text []byte
			if text, line, ok = unquote(line[1:], quote); !ok || line != "" && !strings.ContainsRune(" \t\r\n\v\f", rune(line[0])) {
				return nil, false
			}
			word = append(word, text...)
		}
		words = append(words, string(word))
	}
}

var escapes = map[byte]byte{'n': '\n', 'r': '\r', 't': '\t', 'b': '\b', 'a': '\a'}

// unquote reads up to the closing quote, and returns what follows it.
func unquote(s string, quote byte) (text []byte, rest string, ok bool) {
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == quote:
			return text, s[i+1:], true
		case s[i] != '\\' || i+1 == len(s) || quote == '\'' && s[i+1] != '\'':
			text = append(text, s[i])
		case quote == '"' && s[i+1] == 'x' && i+3 < len(s) && isHex(s[i+2:i+4]):
			b, _ := hex.DecodeString(s[i+2 : i+4])
			text = append(text, b...)
			i += 3
		default:
			i++
			b := s[i]
			if to, ok := escapes[b]; ok && quote == '"' {
				b = to
			}
			text = append(text, b)
		}
	}
	return nil, "", false
}

func isHex(s string) bool {
	_, err := hex.DecodeString(s)
	return err == nil
}
