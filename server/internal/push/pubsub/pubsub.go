// Package pubsub tracks the channel and pattern subscriptions of one event loop's clients, and delivers their messages.
// It does no networking: package broker carries messages between nodes.
//
// A [Subscriber] is updated immediately, because its replies count its subscriptions. The delivery lists are updated in
// order with the messages ([broker.Loop.AfterDelivery]). So a client gets no message that arrived before it subscribed,
// and every message that was sent before it unsubscribed.
package pubsub

import (
	"maps"
	"slices"

	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// Client is the session of a subscriber.
type Client interface {
	// Proto returns the client's current RESP version.
	Proto() int
	// AtShardPort reports whether the client uses the shard port, and so gets only this node's keyspace events.
	AtShardPort() bool
	// Push sends complete messages. p is valid only during the call.
	Push(p []byte)
	// PushCoalesced is like Push, but may delay the socket write briefly to merge it with later messages.
	PushSoon(p []byte)
	// PushLong sends a message that ends with a long string. head precedes the string's bytes, and is valid only during
	// the call. body is immutable and may be retained.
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

// group holds the subscribers of one channel or pattern.
type group struct {
	kind  broker.Kind
	name  string
	seats []*seat
}

// member is one client's subscription to one channel or pattern.
type seat struct {
	of *Subscriber
	at int // index in group.members
}

// Subscriber holds the subscriptions of one client.
type Subscriber struct {
	client Client // nil after Leave
	seats  [broker.Pattern + 1]map[string]*seat
	bytes  int
}

// Init registers the receiver as the event loop's consumer of channel messages.
func (l *Subscriptions) Init(n *broker.Loop) {
	l.news = n
	n.SetAudience(l, broker.Channel, broker.Shard)
}

// NewSubscriber returns a subscriber without subscriptions.
func NewSubscriber(c Client) *Subscriber { return &Subscriber{client: c} }

// Count returns the number of subscriptions of a kind. s may be nil.
func (s *Subscriber) Count(kind broker.Kind) int {
	if s == nil {
		return 0
	}
	return len(s.seats[kind])
}

// Any reports whether s has any subscription. s may be nil.
func (s *Subscriber) Any() bool {
	return s.Count(broker.Channel)+s.Count(broker.Shard)+s.Count(broker.Pattern) > 0
}

// Has reports whether s subscribes to name. s may be nil.
func (s *Subscriber) Has(kind broker.Kind, name string) bool {
	return s != nil && s.seats[kind][name] != nil
}

// Names returns the subscribed names of a kind, in no particular order.
func (s *Subscriber) Names(kind broker.Kind) []string {
	return slices.Collect(maps.Keys(s.seats[kind]))
}

// memberBytes is the approximate memory overhead of a subscription, excluding its name.
const seatBytes = 300

// Bytes estimates the memory used by the subscriptions. s may be nil.
func (s *Subscriber) Bytes() int {
	if s == nil {
		return 0
	}
	return s.bytes
}

// Subscribe adds a subscription unless it exists. An error is meant as the client's reply. Use [broker.Loop.AfterSync]
// to wait until other nodes know the subscription.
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

// Unsubscribe removes a subscription if it exists. In-flight messages are delivered until [broker.Loop.AfterSync].
func (l *Subscriptions) Unsubscribe(s *Subscriber, kind broker.Kind, name string) {
	st := s.seats[kind][name]
	if st == nil {
		return
	}
	if delete(s.seats[kind], name); len(s.seats[kind]) == 0 {
		s.seats[kind] = nil // Go maps never shrink
	}
	s.bytes -= len(name) + seatBytes
	l.news.Want(kind, name, -1)
	l.news.WhenKnown(func() { l.rise(kind, name, st) })
}

// Leave stops delivery to s, which must not be used again. Its subscriptions are removed incrementally, so they may
// still be counted for a while.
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

// leaveBatch is how many names Leave collects per map iteration. Starting to iterate a mostly emptied map is slow.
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
