package session

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
)

// MaxPlaces bounds the replies one session may have outstanding. A client that pipelines deeper is read again when half of
// them have left: it costs such a client nothing but memory here.
const MaxPlaces = 8192

// Other nodes send their replies as fast as they are made, however slowly the client takes them. So no more are asked for than there is room for if all are as long
// as the last one: see places.learn. How long they are is not known at first.
const (
	firstPlaces = 64  // of a new client
	laterPlaces = 512 // at most, of a client that had short replies before
)

// MaxPlaceBytes bounds, in bytes, the replies of one session that are ready and wait for an earlier one; a single larger one may pass it. They are no output that
// the client fails to read, so they must neither grow without end nor count as that: the commands behind wait instead.
const MaxPlaceBytes = 4 << 20

// place is where one reply, or several neighbouring local ones, wait for their turn.
type place struct {
	lent  *longcopy.Loan // a long reply, which comes before buf; nil mostly
	buf   []byte
	gate  *executor.Barrier // buf is the whole reply, and waits for this gate; compared only
	done  bool              // buf is the whole reply, and may leave; else another node still owes it, or it waits for a gate
	apart bool              // it is that of a transaction over several nodes: see apart.go
	ran   bool              // its command has run, and so have all before it: see roaming.go
	mute  bool              // CLIENT REPLY OFF or SKIP: the reply is dropped when it comes

	writes uint8  // whether the request writes what other nodes have: see server/internal/dispatch/proxy/overtaken.go
	slots  uint32 // those of them that it writes to
}

// places keeps the replies of one session in the order of its requests. It is a ring of power-of-two size that exists only
// while a reply is outstanding; an idle session owns none.
type places struct {
	ring       []place
	head, tail uint32 // positions count up without end; tail is one past the last
	bytes      int    // of the replies in it
	most       int    // replies that may be outstanding now, 1 at least
}

// learn follows the length of another node's reply, where there is room for so many bytes. With more, the client could do with more places.
func (q *places) learn(reply, room int, more bool) {
	switch {
	case reply*q.most > room:
		q.most = max(1, room/reply)
	case more:
		q.most = min(q.most+q.most/8+1, MaxPlaces)
	}
}

// rest follows the last outstanding reply.
func (q *places) rest() {
	if len(q.ring) > idlePlaces {
		*q = places{most: q.most}
	}
	q.most = min(q.most, laterPlaces)
}

func (q *places) empty() bool          { return q.head == q.tail }
func (q *places) len() int             { return int(q.tail - q.head) }
func (q *places) full() bool           { return q.len() >= q.most || q.bytes >= MaxPlaceBytes }
func (q *places) halfFull() bool       { return q.len() > q.most/2 || q.bytes > MaxPlaceBytes/2 }
func (q *places) at(pos uint32) *place { return &q.ring[pos&uint32(len(q.ring)-1)] }

// push adds a place at the end and answers its position.
func (q *places) push() uint32 {
	if q.len() == len(q.ring) {
		q.grow()
	}
	pos := q.tail
	q.tail++
	*q.at(pos) = place{}
	return pos
}

func (q *places) grow() {
	size := max(16, 2*len(q.ring))
	ring := make([]place, size)
	for pos := q.head; pos != q.tail; pos++ {
		ring[pos&uint32(size-1)] = *q.at(pos)
	}
	q.ring = ring
}

// last answers the place at the end where it is done, or waits for that gate, so that another local reply may be appended to it; else nil.
func (q *places) last(g *executor.Barrier) *place {
	if q.empty() {
		return nil
	}
	if p := q.at(q.tail - 1); (p.done || p.gate == g) && !p.mute {
		return p
	}
	return nil
}

// MayOwe sets the window of pending replies, which otherwise grows with each short reply. Tests use it to skip that.
func (s *Session) MayOwe(n int) { s.out.most = n }
