package session

import (
	"strings"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/push/pubsub"
	"github.com/ringcache/ringcache/server/resp"
)

// A client that subscribes and publishes.
//
// SUBSCRIBE and UNSUBSCRIBE are confirmed when all nodes know of them. PUBLISH goes to the primary of its channel's slot. Each of them waits for the replies to what the client has
// sent before. Otherwise a subscriber could get a message before the write that it tells of is done, or before an earlier message in another channel. Only commands that cannot
// pass each other follow without waiting: they are a series.

// subscriptions manages what a session has subscribed to: channels, patterns, and the invalidations of CLIENT TRACKING.
// It also orders the session's commands after subscriptions that are not confirmed yet.
type subscriptions struct {
	s          *Session
	listens    *listener // nil for most clients
	fence      uint64    // the newest fence that was raised when its input arrived; 0 = none: see fence.go
	fenceAgain bool      // when that is lowered, it also waits for those raised meanwhile
}

// listener is what a client has that subscribes, publishes, or gets other pushes.
type listener struct {
	subscriber *pubsub.Subscriber // nil until it subscribes
	series     series
	fences     ownFences
	tracker
}

func (sb *subscriptions) listener() *listener {
	if sb.listens == nil {
		sb.listens = &listener{tracker: tracker{s: sb.s}}
	}
	return sb.listens
}

// series says that all outstanding replies of a session are of commands that take the same way.
type series struct {
	way  int    // 0 = none
	tail uint32 // of the places, behind the last of them
}

// The ways of a series.
const (
	waySubscribes = iota + 1
	wayHere       // to slots of this node
	wayToSlot     // and a slot of another node. That node may hold the requests of one slot, and after a failover two slots may have two owners
)

// follows reports whether a command that takes a way may run now.
func (sb *subscriptions) follows(way int) bool {
	return sb.s.out.empty() || sb.listener().series == series{way, sb.s.out.tail} && sb.s.out.routed == sb.s.l.view.Map.Epoch
}

// subscribed reports whether the client has a subscription.
func (sb *subscriptions) subscribed() bool { return sb.listens != nil && sb.listens.subscriber.Any() }

// listen sees to the commands that subscribe, unsubscribe and publish, and to what a subscriber or a monitor must not call. It reports false for others, which then run as usual.
func (sb *subscriptions) listen(row *command.Row, args [][]byte, raw []byte) (why parkReason, done bool) {
	if text := sb.forbidden(row); text != "" {
		sb.forbid(row, text)
		return notParked, true
	}
	kind, ends := row.Subscription()
	if kind != 0 || request.SeesKeys(row) {
		sb.s.c.Watch(kind != 0 && !sb.listener().fences.flood) // see fence.go
	}
	switch {
	case kind == 0 && sb.listens != nil && sb.listens.series.way == waySubscribes: // it may cause a message, which the client must get
		return parkDrain, true
	case leaves(row):
		sb.leave()
		return notParked, false
	case sb.restricted() && row.Op == command.OpPing && len(args) <= 2:
		sb.pong(row, args)
		return notParked, true
	case kind == 0 && !row.Publishes():
		return notParked, false
	case !ends && !sb.s.l.news.Node().Possible():
		return sb.amongOld(row, command.ErrOldNodes), true
	case sb.s.txn.inMulti():
		return notParked, false
	case kind == 0:
		return sb.publish(row, args, raw), true
	case ends:
		return sb.unsubscribe(row, args[1:]), true
	}
	return sb.subscribe(row, args[1:]), true
}

// amongOld refuses a command that older nodes do not know.
func (sb *subscriptions) amongOld(row *command.Row, text string) parkReason {
	if !sb.s.l.view.Leased { // it does not know yet which versions the others have
		return parkHold
	}
	sb.s.reject(row, text)
	return notParked
}

// restricted reports whether the client is a subscriber that speaks RESP2, which could not tell most replies from messages.
func (sb *subscriptions) restricted() bool { return sb.s.caller.Proto == 2 && sb.subscribed() }

// leaves reports whether a command ends all subscriptions.
func leaves(row *command.Row) bool { return row.Op == command.OpQuit || row.Op == command.OpReset }

// forbidden says why the client must not call a command now, or returns "".
func (sb *subscriptions) forbidden(row *command.Row) string {
	if kind, _ := row.Subscription(); sb.restricted() && kind == 0 && !leaves(row) && row.Op != command.OpPing {
		return "ERR Can't execute '" + row.FullName() + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
	}
	if sb.s.monitor.monitors() && (row.MayWrite() || row.Has(command.ReadOnly)) {
		return errMonitorKeys
	}
	return ""
}

// forbid answers such a command.
func (sb *subscriptions) forbid(row *command.Row, text string) {
	if row.Op == command.OpExec {
		text = "EXECABORT Transaction discarded because of: " + strings.TrimPrefix(text, "ERR ")
	}
	sb.s.reject(row, text)
}

// pong answers PING so that it looks like a message.
func (sb *subscriptions) pong(row *command.Row, args [][]byte) {
	w := resp.Writer{}
	w.Array(2)
	w.BulkString("pong")
	if len(args) == 2 {
		w.Bulk(args[1])
	} else {
		w.BulkString("")
	}
	sb.s.count(row, w.B)
}

// leave ends all subscriptions. The next reply, and the command behind it, wait until no node counts the client any more.
func (sb *subscriptions) leave() {
	s := sb.s
	if !sb.subscribed() {
		return
	}
	sub, tag := sb.listens.subscriber, s.Owe()
	s.barrier = true
	sb.unsubscribeAll()
	s.l.news.InSteps(func() bool {
		if sub.Any() { // many end in steps
			return true
		}
		s.l.news.WhenKnown(func() { s.Complete(tag, nil) })
		return false
	})
}

func (sb *subscriptions) publish(row *command.Row, args [][]byte, raw []byte) parkReason {
	s := sb.s
	if len(args[1])+len(args[2]) > broker.MaxItem {
		s.fail(row, command.ErrLongMessage)
		return notParked
	}
	way := wayHere
	if slot := ring.SlotOf(args[1]); s.l.view.Map.Slots[slot].Primary != s.l.view.Self {
		way = wayToSlot + int(slot)
	}
	if !sb.follows(way) {
		return parkDrain
	}
	r := request.Request{Row: row, Args: args, Raw: raw, Caller: s.caller, To: s, Tag: s.Owe(), HeldAt: s.parked.heldSince()}
	why := s.dispatched(s.l.router.Dispatch(&r))
	if why == notParked && !s.out.empty() {
		sb.listener().series = series{way, s.out.tail}
	}
	return why
}

func (sb *subscriptions) subscribe(row *command.Row, names [][]byte) parkReason {
	if sb.raiseFence(); !sb.follows(waySubscribes) {
		return parkDrain
	}
	tag := sb.s.out.oweConfirmation()
	sb.listener().series = series{waySubscribes, sb.s.out.tail}
	if len(names) >= broker.StepsAtOnce {
		sb.s.barrier = true
	}
	sb.runChange(row, names, tag)
	return notParked
}

func (sb *subscriptions) unsubscribe(row *command.Row, names [][]byte) parkReason {
	if sb.listener(); sb.s.rd.Buffered() > 0 { // a SUBSCRIBE may follow
		sb.raiseFence()
	}
	if !sb.s.out.empty() {
		return parkDrain
	}
	tag := sb.s.out.oweConfirmation()
	sb.s.barrier = true // so that the last messages come before the confirmation
	sb.runChange(row, names, tag)
	return notParked
}

// runChange subscribes or unsubscribes, and completes the pending reply tag when all nodes know of it.
func (sb *subscriptions) runChange(row *command.Row, names [][]byte, tag uint32) {
	s := sb.s
	own := &sb.listener().fences
	end := own.received - s.rd.Buffered()
	count := max(1, len(names))
	own.names += count
	sb.floods()
	sb.beginChange(row, names, s.caller.Proto).finish(func(reply []byte) {
		own.names -= count
		s.Keep(tag, reply)
		if sb.lowerFences(end); len(own.list) > 0 || own.flood {
			s.l.enqueue(s) // its remaining input may have no subscription
		}
	})
}

// change is a command that subscribes or unsubscribes, while it runs. It may have a million names, so it takes one in each step, and other clients have their turn in between.
type change struct {
	s     *Session
	row   *command.Row
	sub   *pubsub.Subscriber
	names [][]byte // that are left
	own   []string // the same, if the command names none and so ends all subscriptions of its kind
	w     resp.Writer
}

// beginChange begins such a command. It keeps no part of names beyond news.StepsAtOnce steps.
func (sb *subscriptions) beginChange(row *command.Row, names [][]byte, proto uint8) *change {
	sb.s.counted(row)
	ls := sb.listener()
	if ls.subscriber == nil {
		ls.subscriber = pubsub.NewSubscriber(&sb.s.pushes)
	}
	c := &change{s: sb.s, row: row, sub: ls.subscriber, names: names, w: resp.Writer{Proto: int(proto)}}
	switch kind, _ := row.Subscription(); {
	case len(names) >= broker.StepsAtOnce:
		c.names = cloneNames(names)
	case len(names) == 0:
		if c.own = c.sub.Names(kind); len(c.own) == 0 {
			c.confirm(nil, false)
		}
	}
	return c
}

func cloneNames(names [][]byte) [][]byte {
	size := 0
	for _, name := range names {
		size += len(name)
	}
	all, list := longcopy.Room(size), make([][]byte, len(names))
	for i, name := range names {
		all = longcopy.Append(all, name)
		list[i] = all[len(all)-len(name):]
	}
	return list
}

// finish does all steps, and calls done with the confirmations when all nodes know of them. It does not if the client goes before.
func (c *change) finish(done func(reply []byte)) {
	c.s.l.news.InSteps(func() bool {
		if c.s.closed {
			return false
		}
		if c.step() {
			return true
		}
		c.s.l.news.WhenKnown(func() { done(c.w.B) })
		return false
	})
}

// step takes the next name, and reports whether there may be more. A name that is refused ends the command with an error.
func (c *change) step() (more bool) {
	var name []byte
	switch {
	case len(c.own) > 0:
		name, c.own = []byte(c.own[0]), c.own[1:]
	case len(c.names) > 0:
		name, c.names = c.names[0], c.names[1:]
	default:
		return false
	}
	if kind, ends := c.row.Subscription(); ends {
		c.s.l.channels.Unsubscribe(c.sub, kind, string(name))
	} else if err := c.s.l.channels.Subscribe(c.sub, kind, name); err != nil {
		c.w.Error(err.Error())
		return false
	}
	c.confirm(name, true)
	return true
}

// confirm writes what the client is told of one name, or that it had none.
func (c *change) confirm(name []byte, named bool) {
	c.w.Push(3)
	if c.w.BulkString(c.row.Name); !named {
		c.w.Null()
	} else {
		c.w.Bulk(name)
	}
	if kind, _ := c.row.Subscription(); kind == broker.Shard {
		c.w.Int(int64(c.sub.Count(broker.Shard)))
	} else {
		c.w.Int(int64(c.sub.Count(broker.Channel) + c.sub.Count(broker.Pattern)))
	}
}

// leaveChannels ends all subscriptions, and MONITOR, without a word.
func (sb *subscriptions) leaveChannels() {
	sb.unsubscribeAll()
	sb.s.monitor.endMonitor()
}

func (sb *subscriptions) unsubscribeAll() {
	if ls := sb.listens; ls != nil && ls.subscriber != nil {
		sb.s.l.channels.Leave(ls.subscriber)
		ls.subscriber = nil
	}
}
