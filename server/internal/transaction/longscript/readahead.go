package longscript

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/resp"
)

// readahead guesses the next keys of a script. It knows two loops: over the elements of a reply or of the arguments,
// and over a counter. Either may have a constant prefix and suffix.
type readahead struct {
	current *nameList    // the longest list that has matched and has elements left
	recent  [4]*nameList // the newest first
	misses  int          // searches in a row without a match
	credit  int          // keys that may be guessed
}

// nameList is a list that a script may loop over.
type nameList struct {
	reply []byte // parsed into names at the first use
	names [][]byte
	at    int // the last match
}

const (
	minListReply  = 48       // bytes; a shorter reply is not worth following
	maxListReply  = 16 << 20 // bytes
	maxGuesses    = maxBatchCalls - 1
	maxGuessedKey = 512            // bytes
	searchSpan    = 2 * maxGuesses // elements after the last match that are compared with a key
	shortSpan     = 64
	// Guesses earned by each copy that a script uses. A wrong guess locks a slot needlessly, unless all are locked.
	guessesPerUse, guessesPerUseLocked = 2, 16
)

func (r *readahead) earn(allLocked bool) {
	if allLocked {
		r.credit += guessesPerUseLocked
	} else {
		r.credit += guessesPerUse
	}
}

// observe follows a reply if it is a list.
func (r *readahead) observe(reply []byte) {
	if len(reply) >= minListReply && len(reply) <= maxListReply && isAggregate(reply) {
		r.follow(&nameList{reply: bytes.Clone(reply)})
	}
}

func isAggregate(reply []byte) bool { return reply[0] == '*' || reply[0] == '~' || reply[0] == '%' }

func (r *readahead) follow(l *nameList) {
	copy(r.recent[1:], r.recent[:])
	r.recent[0] = l
}

// guess returns a copy of key, followed by the wanted keys that may come next. seen reports the keys fetched so far.
func (r *readahead) guess(key []byte, seen, wanted func(name []byte) bool) [][]byte {
	keys, count := [][]byte{bytes.Clone(key)}, min(r.credit, maxGuesses)
	if len(key) > maxGuessedKey {
		return keys
	}
	add := func(name []byte) {
		if len(name) <= maxGuessedKey && !bytes.Equal(name, key) && wanted(name) {
			keys = append(keys, name)
		}
	}
	if r.guessFromLists(key, count, add); len(keys) == 1 {
		guessFromCounter(key, count, seen, add)
	}
	r.credit -= len(keys) - 1
	return keys
}

func (r *readahead) guessFromLists(key []byte, count int, add func(name []byte)) {
	span := searchSpan
	if r.misses++; r.misses&(r.misses-1) != 0 { // back off: a full search costs more than a round trip
		span = shortSpan
	}
	var best *nameList
	index, from, size := 0, 0, 0 // the longest match
	for _, l := range append([]*nameList{r.current}, r.recent[:]...) {
		if l == nil {
			continue
		}
		l.parse()
		for n := 0; n < min(len(l.names), span) && size < len(key); n++ {
			i := (l.at + n) % len(l.names)
			if name := l.names[i]; len(name) > size {
				if at := bytes.LastIndex(key, name); at >= 0 && !splitsNumber(key, at) && !splitsNumber(key, at+len(name)) {
					best, index, from, size = l, i, at, len(name)
				}
			}
		}
	}
	if best == nil {
		return
	}
	if best.at, r.misses = index, 0; r.current == nil || len(best.names)-index > len(r.current.names)-r.current.at {
		r.current = best
	}
	for _, name := range best.names[index+1 : min(index+1+count, len(best.names))] {
		if size < len(key) && len(name) <= maxGuessedKey {
			name = slices.Concat(key[:from], name, key[from+size:])
		}
		add(name)
	}
}

// parse collects the strings of the reply, at any depth.
func (l *nameList) parse() {
	for len(l.reply) > 0 {
		if isAggregate(l.reply) {
			_, l.reply, _ = bytes.Cut(l.reply, []byte("\n"))
			continue
		}
		var element []byte
		element, l.reply = resp.CutReply(l.reply)
		if name, ok := resp.ParseBulk(element); ok {
			l.names = append(l.names, name)
		}
	}
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func splitsNumber(key []byte, at int) bool {
	return at > 0 && at < len(key) && isDigit(key[at-1]) && isDigit(key[at])
}

// guessFromCounter continues the last number in key that differs by one from that of an earlier key.
func guessFromCounter(key []byte, count int, seen func(name []byte) bool, add func(name []byte)) {
	for end := len(key); end > 0; end-- {
		from := end
		for from > 0 && isDigit(key[from-1]) {
			from--
		}
		if from == end {
			continue
		}
		n, err := strconv.Atoi(string(key[from:end]))
		with := func(n int) []byte {
			digits := strconv.AppendInt(make([]byte, 0, 20), int64(n), 10)
			for key[from] == '0' && len(digits) < end-from {
				digits = slices.Insert(digits, 0, '0')
			}
			return slices.Concat(key[:from], digits, key[end:])
		}
		for _, step := range [...]int{1, -1} {
			if err == nil && seen(with(n-step)) {
				for i := 1; i <= count && n+i*step >= 0; i++ {
					add(with(n + i*step))
				}
				return
			}
		}
		end = from
	}
}
