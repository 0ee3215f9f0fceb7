// Package pubsub knows which clients of an event loop have subscribed to which channels and patterns, and gives them the messages. Package news brings these from other nodes.
//
// A [Subscriber] knows its subscriptions at once, because its replies count them. The lists that messages go by change only in their turn among the messages
// ([news.Loop.InTurn]). So a client gets no message that was there before it subscribed, and each that was sent before it unsubscribed.
package pubsub

import (
	"maps"
	"slices"

	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// Client is the session of a subscriber.
type Client interface {
	// Proto is the version of RESP that it speaks now.
	Proto() int
	// AtShardPort reports whether it gets only the keyspace events of this node.
	AtShardPort() bool
	// Push gives it whole messages, which are valid during the call only.
	Push(p []byte)
	// PushSoon is Push for messages that many clients get. They may wait a moment for the next ones.
	PushSoon(p []byte)
	// PushLong gives it a message that ends with a long string. head is all before that string's bytes, and is valid during the call only. body never changes.
	PushLong(head, body []byte)
}

// Subscriptions has the subscriptions of one event loop. Only that loop's goroutine may use it.
type Subscriptions struct {
	news     *broker.Loop
	groups   [broker.Pattern + 1]map[string]*group // by kind and name
	patterns broker.Patterns[*group]
	run      run
	seen     seen
}

// group are the subscribers of one channel or pattern.
type group struct {
	kind  broker.Kind
	name  string
	seats []*seat
}

// seat is one subscription.
type seat struct {
	of *Subscriber
	at int // in the seats of its group
}

// Subscriber is what one client has subscribed to.
type Subscriber struct {
	client Client // nil once it has left
	seats  [broker.Pattern + 1]map[string]*seat
	bytes  int
}

// Init has the loop get the messages that come to an event loop.
func (l *Subscriptions) Init(n *broker.Loop) {
	l.news = n
	n.SetAudience(l, broker.Channel, broker.Shard)
}

// NewSubscriber is a client that has no subscriptions yet.
func NewSubscriber(c Client) *Subscriber { return &Subscriber{client: c} }

// Count is how many subscriptions of a kind there are. The subscriber may be nil.
func (s *Subscriber) Count(kind broker.Kind) int {
	if s == nil {
		return 0
	}
	return len(s.seats[kind])
}

// Any reports whether there is a subscription. The subscriber may be nil.
func (s *Subscriber) Any() bool {
	return s.Count(broker.Channel)+s.Count(broker.Shard)+s.Count(broker.Pattern) > 0
}

// Has reports whether there is a certain subscription. The subscriber may be nil.
func (s *Subscriber) Has(kind broker.Kind, name string) bool {
	return s != nil && s.seats[kind][name] != nil
}

// Names are those of the subscriptions of a kind, in no order.
func (s *Subscriber) Names(kind broker.Kind) []string {
	return slices.Collect(maps.Keys(s.seats[kind]))
}

// seatBytes is about how much memory a subscription takes beside its name.
const seatBytes = 300

// Bytes is about how much memory the subscriptions take. The subscriber may be nil.
func (s *Subscriber) Bytes() int {
	if s == nil {
		return 0
	}
	return s.bytes
}

// Subscribe adds a subscription, unless it is there. The error is for the client. Other nodes know of it after [news.Loop.WhenKnown].
func (l *Subscriptions) Subscribe(s *Subscriber, kind broker.Kind, raw []byte) error {
	if s.seats[kind][string(raw)] != nil {
		return nil
	}
	if err := l.news.Node().Admit(kind, raw); err != nil {
		return err
	}
	if s.seats[kind] == nil {
		s.seats[kind] = map[string]*seat{}
	}
	name, st := string(raw), &seat{of: s}
	s.seats[kind][name] = st
	s.bytes += len(name) + seatBytes
	l.news.InTurn(func() { l.sit(kind, name, st) })
	l.news.Want(kind, name, 1)
	return nil
}

// Unsubscribe ends a subscription, if it is there. The client gets the messages that are on their way, until [news.Loop.WhenKnown].
func (l *Subscriptions) Unsubscribe(s *Subscriber, kind broker.Kind, name string) {
	st := s.seats[kind][name]
	if st == nil {
		return
	}
	if delete(s.seats[kind], name); len(s.seats[kind]) == 0 {
		s.seats[kind] = nil // a map keeps its memory
	}
	s.bytes -= len(name) + seatBytes
	l.news.Want(kind, name, -1)
	l.news.WhenKnown(func() { l.rise(kind, name, st) })
}

// Leave ends all subscriptions. The client gets no more messages, and the subscriber is of no further use. If there are many, they count for a while yet.
func (l *Subscriptions) Leave(s *Subscriber) {
	s.client = nil
	var names []string
	kind := broker.Channel
	l.news.InSteps(func() bool {
		for len(names) == 0 && len(s.seats[kind]) == 0 {
			if kind++; kind > broker.Pattern {
				return false
			}
		}
		if len(names) == 0 {
			names = someNames(s.seats[kind])
		}
		l.Unsubscribe(s, kind, names[0])
		names = names[1:]
		return true
	})
}

// namesAtOnce is how many names of a client that leaves are looked up in one go. In a map that has lost most of its entries, it takes long to find the first.
const namesAtOnce = 4096

func someNames(seats map[string]*seat) []string {
	names := make([]string, 0, min(len(seats), namesAtOnce))
	for name := range seats {
		if names = append(names, name); len(names) == namesAtOnce {
			break
		}
	}
	return names
}

func (l *Subscriptions) sit(kind broker.Kind, name string, st *seat) {
	g := l.groups[kind][name]
	if g == nil {
		if l.groups[kind] == nil {
			l.groups[kind] = map[string]*group{}
		}
		g = &group{kind: kind, name: name}
		if l.groups[kind][name] = g; kind == broker.Pattern {
			l.patterns.Add(name, g)
		}
	}
	st.at, g.seats = len(g.seats), append(g.seats, st)
}

func (l *Subscriptions) rise(kind broker.Kind, name string, st *seat) {
	g := l.groups[kind][name]
	last := len(g.seats) - 1
	g.seats[st.at] = g.seats[last]
	g.seats[st.at].at = st.at
	if g.seats[last], g.seats = nil, g.seats[:last]; last > 0 {
		return
	}
	if delete(l.groups[kind], name); len(l.groups[kind]) == 0 {
		l.groups[kind] = nil
	}
	if kind == broker.Pattern {
		l.patterns.Remove(name)
	}
}
