package pubsub

import "github.com/ringcache/ringcache/server/internal/push/broker"

// seen remembers the last messages that have come by the ids of their requests. If the primary of a channel dies before it has answered PUBLISH, the request goes to the next one.
// Subscribers that have got the message must not get it again.
type seen struct {
	now, before map[broker.Stamp]*uint64 // a bit for each of 64 numbers
	last        broker.Stamp
	word        *uint64 // of last
}

// seenWords is how many words are remembered at least, and half of how many are at most.
const seenWords = 16 << 10

// first notes a stamp, and reports whether it is new. Messages without one always are.
func (s *seen) first(st broker.Stamp) bool {
	if st.Origin == 0 {
		return true
	}
	key, bit := broker.Stamp{Origin: st.Origin, Number: st.Number / 64}, uint64(1)<<(st.Number%64)
	if key != s.last {
		s.last, s.word = key, s.wordOf(key)
	}
	isNew := *s.word&bit == 0
	*s.word |= bit
	return isNew
}

func (s *seen) wordOf(key broker.Stamp) *uint64 {
	w := s.now[key]
	if w != nil {
		return w
	}
	if w = s.before[key]; w == nil {
		w = new(uint64)
	}
	if s.now == nil || len(s.now) >= seenWords {
		s.before, s.now = s.now, map[broker.Stamp]*uint64{}
	}
	s.now[key] = w
	return w
}
