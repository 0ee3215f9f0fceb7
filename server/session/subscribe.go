package session

import (
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/command"
	"github.com/ringcache/ringcache/server/news"
	"github.com/ringcache/ringcache/server/pubsub"
	"github.com/ringcache/ringcache/server/request"
	"github.com/ringcache/ringcache/server/resp"
)

// A client that subscribes and publishes.
//
// SUBSCRIBE and UNSUBSCRIBE are confirmed when all nodes know of them. PUBLISH goes to the primary of its channel's slot. Each of them waits for the replies to what the client has
// sent before. Otherwise a subscriber could get a message before the write that it tells of is done, or before an earlier message in another channel. Only commands that cannot
// pass each other follow without waiting: they are a series.

// series says that all outstanding replies of a session are of commands that take the same way.
type series struct {
	way  int    // 0 = none
	tail uint32 // of the places, behind the last of them
}

// The ways of a series.
const (
	waySubscribes = iota + 1
	wayToNode     // and the place of a node in the map
)

const errOldNodes = "ERR publish/subscribe is possible when all nodes have this version"

// follows reports whether a command that takes a way may run now.
func (s *Session) follows(way int) bool {
	return s.places.empty() || s.listener().series == series{way, s.places.tail} && s.routed == s.l.view.Map.Epoch
}

// subscribed reports whether the client has a subscription.
func (s *Session) subscribed() bool { return s.listens != nil && s.listens.subscriber.Any() }

// listen sees to the commands that subscribe, unsubscribe and publish, and to what a subscriber must not call. It reports false for others, and then has done nothing.
func (s *Session) listen(row *command.Row, args [][]byte, raw []byte) (why parkReason, done bool) {
	kind, ends := row.Subscription()
	switch {
	case kind == 0 && s.proto == 2 && s.subscribed():
		return notParked, s.restricted(row, args)
	case kind == 0 && !row.Publishes():
		return notParked, false
	case !s.l.news.Node().Possible() && !ends:
		if !s.l.view.Leased { // it does not know yet which versions the others have
			return parkHold, true
		}
		s.reject(row, errOldNodes)
		return notParked, true
	case s.inMulti():
		return notParked, false
	case kind == 0:
		return s.publish(row, args, raw), true
	case ends:
		return s.unsubscribe(row, kind, args[1:]), true
	}
	return s.subscribe(row, kind, args[1:]), true
}

// restricted answers a subscriber that speaks RESP2, which could not tell other replies from messages. It reports false for a command that runs as usual.
func (s *Session) restricted(row *command.Row, args [][]byte) bool {
	switch name := row.FullName(); {
	case name == "quit", name == "reset", name == "ping" && len(args) > 2:
		return false
	case name == "ping":
		w := resp.Writer{}
		w.Array(2)
		w.BulkString("pong")
		if len(args) == 2 {
			w.Bulk(args[1])
		} else {
			w.BulkString("")
		}
		s.count(row, w.B)
	default:
		s.reject(row, "ERR Can't execute '"+name+"': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	}
	return true
}

func (s *Session) publish(row *command.Row, args [][]byte, raw []byte) parkReason {
	if len(args[1])+len(args[2]) > news.MaxItem {
		s.fail(row, command.ErrLongMessage)
		return notParked
	}
	way := wayToNode + int(s.l.view.Map.Slots[ring.SlotOf(args[1])].Primary)
	if !s.follows(way) {
		return parkDrain
	}
	r := request.Request{Row: row, Args: args, Raw: raw, DB: s.db, Proto: s.proto, To: s, Tag: s.Owe(), Held: s.park == parkHold}
	why := s.dispatched(s.l.router.Dispatch(&r))
	if why == notParked && !s.places.empty() {
		s.listener().series = series{way, s.places.tail}
	}
	return why
}

func (s *Session) subscribe(row *command.Row, kind news.Kind, names [][]byte) parkReason {
	if !s.follows(waySubscribes) {
		return parkDrain
	}
	ls, w := s.listener(), resp.Writer{Proto: int(s.proto)}
	if ls.subscriber == nil {
		ls.subscriber = pubsub.NewSubscriber(s)
	}
	tag := s.oweConfirmation(row)
	ls.series = series{waySubscribes, s.places.tail}
	for _, name := range names {
		if err := s.l.channels.Subscribe(ls.subscriber, kind, name); err != nil {
			w.Error(err.Error())
			break
		}
		s.confirm(&w, row, kind, name)
	}
	s.l.news.WhenKnown(func() { s.Keep(tag, w.B) })
	return notParked
}

func (s *Session) unsubscribe(row *command.Row, kind news.Kind, names [][]byte) parkReason {
	if !s.places.empty() {
		return parkDrain
	}
	sub, w := s.listener().subscriber, resp.Writer{Proto: int(s.proto)}
	if len(names) == 0 && sub.Count(kind) == 0 {
		s.confirm(&w, row, kind, nil)
	} else if len(names) == 0 {
		for _, name := range sub.Names(kind) {
			names = append(names, append([]byte{}, name...))
		}
	}
	tag := s.oweConfirmation(row)
	for _, name := range names {
		if sub != nil {
			s.l.channels.Unsubscribe(sub, kind, string(name))
		}
		s.confirm(&w, row, kind, append([]byte{}, name...))
	}
	s.barrier = true // so that the last messages come before the confirmation
	s.l.news.WhenKnown(func() { s.Keep(tag, w.B) })
	return notParked
}

// oweConfirmation is Owe for confirmations. They are pushes, so CLIENT REPLY does not silence them.
func (s *Session) oweConfirmation(row *command.Row) uint32 {
	s.counted(row)
	tag := s.Owe()
	s.places.at(tag).mute = false
	return tag
}

// confirm writes what a client is told of one name, which is nil if it had none.
func (s *Session) confirm(w *resp.Writer, row *command.Row, kind news.Kind, name []byte) {
	w.Push(3)
	if w.BulkString(row.Name); name == nil {
		w.Null()
	} else {
		w.Bulk(name)
	}
	if sub := s.listens.subscriber; kind == news.Shard {
		w.Int(int64(sub.Count(news.Shard)))
	} else {
		w.Int(int64(sub.Count(news.Channel) + sub.Count(news.Pattern)))
	}
}

// leaveChannels ends all subscriptions without a word.
func (s *Session) leaveChannels() {
	if ls := s.listens; ls != nil && ls.subscriber != nil {
		s.l.channels.Leave(ls.subscriber)
		ls.subscriber = nil
	}
}
