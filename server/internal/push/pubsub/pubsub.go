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
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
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
	PushCoalesced(p []byte)
	// PushLong sends a message that ends with a long string. head precedes the string's bytes, and is valid only during
	// the call. body is immutable and may be retained.
	PushLong(head, body []byte)
}

// Subscriptions has the subscriptions of one event loop. Only that loop's goroutine may use it.
type Subscriptions struct {
	events   *broker.Loop
	groups   [broker.Pattern + 1]map[string]*group // by kind and name
	patterns broker.Patterns[*group]
	run      run
	seen     dedupSet
}

// group holds the subscribers of one channel or pattern.
type group struct {
	kind    broker.Kind
	name    string
	members []*member
}

// member is one client's subscription to one channel or pattern.
type member struct {
	subscriber *Subscriber
	index      int // index in group.members
}

// Subscriber holds the subscriptions of one client.
type Subscriber struct {
	client      Client // nil after Leave
	memberships [broker.Pattern + 1]map[string]*member
	bytes       int
}

// Init registers the receiver as the event loop's consumer of channel messages.
func (subs *Subscriptions) Init(events *broker.Loop) {
	subs.events = events
	events.SetConsumer(subs, broker.Channel, broker.Shard)
}

// NewSubscriber returns a subscriber without subscriptions.
func NewSubscriber(c Client) *Subscriber { return &Subscriber{client: c} }

// Count returns the number of subscriptions of a kind. s may be nil.
func (s *Subscriber) Count(kind broker.Kind) int {
	if s == nil {
		return 0
	}
	return len(s.memberships[kind])
}

// Any reports whether s has any subscription. s may be nil.
func (s *Subscriber) Any() bool {
	return s.Count(broker.Channel)+s.Count(broker.Shard)+s.Count(broker.Pattern) > 0
}

// Has reports whether s subscribes to name. s may be nil.
func (s *Subscriber) Has(kind broker.Kind, name string) bool {
	return s != nil && s.memberships[kind][name] != nil
}

// Names returns the subscribed names of a kind, in no particular order.
func (s *Subscriber) Names(kind broker.Kind) []string {
	return slices.Collect(maps.Keys(s.memberships[kind]))
}

// Heap bytes of a subscription, without its name.
const (
	memberBytes  = 80  // a member, and its entries in the subscriber and the group
	groupBytes   = 112 // a group, and its entry in a map that is about half full
	patternBytes = 144 // its entry in the index of patterns
	// clientBytes is what CLIENT LIST reports for a subscription: as if no other client shared its group and topic.
	clientBytes = 300
)

func memberCost(name string) int { return memberBytes + overhead.StringBytes(len(name)) }

// groupCost does not count the name of a channel, which the group shares with its first member.
func groupCost(kind broker.Kind, name string) int {
	if kind == broker.Pattern {
		return groupBytes + patternBytes + overhead.StringBytes(len(name))
	}
	return groupBytes
}

func (subs *Subscriptions) charge(n int) { subs.events.Broker().Memory().Add(n) }

// Bytes estimates the memory used by the subscriptions. s may be nil.
func (s *Subscriber) Bytes() int {
	if s == nil {
		return 0
	}
	return s.bytes
}

// Subscribe adds a subscription unless it exists. An error is meant as the client's reply. Use [broker.Loop.AfterSync]
// to wait until other nodes know the subscription.
func (subs *Subscriptions) Subscribe(s *Subscriber, kind broker.Kind, raw []byte) error {
	if s.memberships[kind][string(raw)] != nil {
		return nil
	}
	if err := subs.events.Broker().Admit(kind, raw); err != nil {
		return err
	}
	if s.memberships[kind] == nil {
		s.memberships[kind] = map[string]*member{}
	}
	name, m := string(raw), &member{subscriber: s}
	s.memberships[kind][name] = m
	s.bytes += len(name) + clientBytes
	subs.charge(memberCost(name))
	subs.events.AfterDelivery(func() { subs.addMember(kind, name, m) })
	subs.events.AddSubscribers(kind, name, 1)
	return nil
}

// Unsubscribe removes a subscription if it exists. In-flight messages are delivered until [broker.Loop.AfterSync].
func (subs *Subscriptions) Unsubscribe(s *Subscriber, kind broker.Kind, name string) {
	m := s.memberships[kind][name]
	if m == nil {
		return
	}
	if delete(s.memberships[kind], name); len(s.memberships[kind]) == 0 {
		s.memberships[kind] = nil // Go maps never shrink
	}
	s.bytes -= len(name) + clientBytes
	subs.charge(-memberCost(name))
	subs.events.AddSubscribers(kind, name, -1)
	subs.events.AfterSync(func() { subs.removeMember(kind, name, m) })
}

// Leave stops delivery to s, which must not be used again. Its subscriptions are removed incrementally, so they may
// still be counted for a while.
func (subs *Subscriptions) Leave(s *Subscriber) {
	s.client = nil
	var names []string
	kind := broker.Channel
	subs.events.RunInSteps(func() bool {
		for len(names) == 0 && len(s.memberships[kind]) == 0 {
			if kind++; kind > broker.Pattern {
				return false
			}
		}
		if len(names) == 0 {
			names = someNames(s.memberships[kind])
		}
		subs.Unsubscribe(s, kind, names[0])
		names = names[1:]
		return true
	})
}

// leaveBatch is how many names Leave collects per map iteration. Starting to iterate a mostly emptied map is slow.
const leaveBatch = 4096

func someNames(memberships map[string]*member) []string {
	names := make([]string, 0, min(len(memberships), leaveBatch))
	for name := range memberships {
		if names = append(names, name); len(names) == leaveBatch {
			break
		}
	}
	return names
}

func (subs *Subscriptions) addMember(kind broker.Kind, name string, m *member) {
	g := subs.groups[kind][name]
	if g == nil {
		if subs.groups[kind] == nil {
			subs.groups[kind] = map[string]*group{}
		}
		g = &group{kind: kind, name: name}
		subs.charge(groupCost(kind, name))
		if subs.groups[kind][name] = g; kind == broker.Pattern {
			subs.patterns.Add(name, g)
		}
	}
	m.index, g.members = len(g.members), append(g.members, m)
}

func (subs *Subscriptions) removeMember(kind broker.Kind, name string, m *member) {
	g := subs.groups[kind][name]
	last := len(g.members) - 1
	g.members[m.index] = g.members[last]
	g.members[m.index].index = m.index
	if g.members[last], g.members = nil, g.members[:last]; last > 0 {
		return
	}
	subs.charge(-groupCost(kind, name))
	if delete(subs.groups[kind], name); len(subs.groups[kind]) == 0 {
		subs.groups[kind] = nil
	}
	if kind == broker.Pattern {
		subs.patterns.Remove(name)
	}
}
