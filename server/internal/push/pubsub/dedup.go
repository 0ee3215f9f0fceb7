package pubsub

import "github.com/ringcache/ringcache/server/internal/push/broker"

// dedupSet remembers the request IDs of recent messages. If a channel's primary dies before it replies, PUBLISH is
// retried on the next primary, and subscribers must not get the message twice.
type dedupSet struct {
	current, previous map[broker.Stamp]*uint64 // two generations of bitmaps, each word for 64 consecutive IDs
	last              broker.Stamp
	word              *uint64 // cached word for last
}

// dedupWords is the number of words in one generation of a dedupSet.
const dedupWords = 16 << 10

// add records a message's request ID, and reports whether it is new. Without an ID (Origin 0), it is always new.
func (s *dedupSet) add(st broker.Stamp) bool {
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

func (s *dedupSet) wordOf(key broker.Stamp) *uint64 {
	w := s.current[key]
	if w != nil {
		return w
	}
	if w = s.previous[key]; w == nil {
		w = new(uint64)
	}
	if s.current == nil || len(s.current) >= dedupWords {
		s.previous, s.current = s.current, map[broker.Stamp]*uint64{}
	}
	s.current[key] = w
	return w
}
