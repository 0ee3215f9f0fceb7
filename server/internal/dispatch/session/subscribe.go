package session

import (
	"strings"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/push/pubsub"
	"github.com/ringcache/ringcache/server/resp"
)

// Ordering of Pub/Sub commands.
//
// SUBSCRIBE and UNSUBSCRIBE are confirmed once all nodes know of them. PUBLISH runs on the primary of its channel's
// slot. Each first waits for the session's pending replies. Otherwise a message could overtake the write that it
// announces, or an earlier message on another channel. Only commands that take the same path are pipelined; others
// may share a batch (router/publish.go).

// subscriptions manages what a session has subscribed to: channels, patterns, and the invalidations of CLIENT TRACKING.
// It also orders the session's commands after subscriptions that are not confirmed yet.
type subscriptions struct {
	s          *Session
	state      *pushState // nil until the client uses Pub/Sub, MONITOR or CLIENT TRACKING
	fence      uint64     // commands wait for the subscription fences up to this one (fence.go); 0 = none
	fenceAgain bool       // after fence, also wait for the fences raised meanwhile
}

// pushState is the lazily allocated state of a client that uses Pub/Sub, MONITOR or CLIENT TRACKING.
type pushState struct {
	subscriber *pubsub.Subscriber // nil until the client subscribes
	fences     ownFences
	tracker
}

func (sb *subscriptions) ensureState() *pushState {
	if sb.state == nil {
		sb.state = &pushState{tracker: tracker{s: sb.s}}
	}
	return sb.state
}

// localChannels stands for all local slots in the footprint of PUBLISH, as their messages take one path. Remote slots
// fail over individually.
const localChannels = ring.Slots

// channelPath returns the slot for the footprint of a PUBLISH to a channel in slot.
func (mgr *Manager) channelPath(slot uint16) uint16 {
	if mgr.view.Map.Slots[slot].Primary == mgr.view.Self {
		return localChannels
	}
	return slot
}

// subscribed reports whether the client has a subscription.
func (sb *subscriptions) subscribed() bool { return sb.state != nil && sb.state.subscriber.Any() }

// intercept handles Pub/Sub commands, and rejects those forbidden to a subscriber or monitor. If done is false, the
// caller runs the command as usual.
func (sb *subscriptions) intercept(row *command.Row, args [][]byte, raw []byte) (d delay, done bool) {
	if text := sb.forbidden(row); text != "" {
		if row.Op == command.OpExec {
			text = command.ExecAborted + strings.TrimPrefix(text, "ERR ")
		}
		sb.s.reject(row, text)
		return delay{}, true
	}
	kind, ends := row.Subscription()
	if kind != 0 || request.SeesKeys(row) {
		sb.s.c.Watch(kind != 0 && !sb.ensureState().fences.flood) // a SUBSCRIBE must not be overtaken; see fence.go
	}
	switch {
	case kind == 0 && sb.s.out.awaits(order.Subscribe):
		// Wait until the subscription is confirmed: this command may cause a message that the client must get.
		return delay{why: wait.Order}, true
	case endsSubscriptions(row):
		sb.leave()
		return delay{}, false
	case sb.restricted() && row.Op == command.OpPing && len(args) <= 2:
		sb.pong(row, args)
		return delay{}, true
	case kind == 0 && !row.Publishes():
		return delay{}, false
	case !ends && !sb.s.mgr.broker.Broker().Supported():
		return sb.rejectUnsupported(row, command.ErrOldNodes), true
	case sb.s.txn.inMulti():
		return delay{}, false
	case kind == 0:
		return sb.publish(row, args, raw), true
	case ends:
		return sb.unsubscribe(row, args[1:]), true
	case sb.s.mgr.router.AwaitsUsers():
		return sb.s.mgr.untilLeased(), true
	}
	return sb.subscribe(row, args[1:]), true
}

// rejectUnsupported rejects a command that older nodes do not support.
func (sb *subscriptions) rejectUnsupported(row *command.Row, text string) delay {
	if sb.s.mgr.router.AwaitsLease() { // the cluster's protocol level may still be unknown
		return sb.s.mgr.untilLeased()
	}
	sb.s.reject(row, text)
	return delay{}
}

// restricted reports whether the client is a RESP2 subscriber, which cannot distinguish most replies from messages.
func (sb *subscriptions) restricted() bool { return sb.s.caller.Proto == 2 && sb.subscribed() }

func endsSubscriptions(row *command.Row) bool {
	return row.Op == command.OpQuit || row.Op == command.OpReset
}

// forbidden returns the error for a command that a subscriber or monitor may not call, or "".
func (sb *subscriptions) forbidden(row *command.Row) string {
	if sb.restricted() && !allowedWhileSubscribed(row) {
		return "ERR Can't execute '" + row.FullName() + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
	}
	if sb.s.monitor.active() && (row.MayWrite() || row.Has(command.ReadOnly)) {
		return errMonitorKeys
	}
	return ""
}

func allowedWhileSubscribed(row *command.Row) bool {
	kind, _ := row.Subscription()
	return kind != 0 || endsSubscriptions(row) || row.Op == command.OpPing
}

// pong replies to PING in the format for RESP2 subscribers.
func (sb *subscriptions) pong(row *command.Row, args [][]byte) {
	reply := [][]byte{[]byte("pong"), nil}
	copy(reply[1:], args[1:])
	sb.s.replyCounted(row, resp.AppendCommand(nil, reply))
}

// leave ends all subscriptions. The next reply and the next command wait until all nodes know of that.
func (sb *subscriptions) leave() {
	s := sb.s
	if !sb.subscribed() {
		return
	}
	sub, tag := sb.state.subscriber, s.ReserveReply()
	s.serial = true
	sb.unsubscribeAll()
	s.mgr.broker.RunInSteps(func() bool {
		if sub.Any() { // large subscription sets are removed incrementally
			return true
		}
		s.mgr.broker.AfterSync(func() { s.Complete(tag, nil) })
		return false
	})
}

func (sb *subscriptions) publish(row *command.Row, args [][]byte, raw []byte) delay {
	s := sb.s
	if len(args[1])+len(args[2]) > broker.MaxEventBytes {
		s.fail(row, command.ErrLongMessage)
		return delay{}
	}
	slot := s.mgr.channelPath(ring.SlotOf(args[1]))
	if s.out.mustWait(order.Publish, slot) {
		return s.postpone(row, args, raw, order.Publish)
	}
	r := request.Request{Row: row, Args: args, Raw: raw, Caller: s.caller, Sink: s, Tag: s.reserveReplyTo(row, args), HeldAt: s.parked.heldSince()}
	d := s.delayFor(s.mgr.router.Dispatch(&r))
	if d.why == wait.None {
		s.out.record(order.Publish, slot)
	}
	return d
}

func (sb *subscriptions) subscribe(row *command.Row, names [][]byte) delay {
	if sb.raiseFence(); sb.s.out.mustWait(order.Subscribe) {
		return delay{why: wait.Order}
	}
	tag := sb.s.out.reserveConfirmation()
	sb.s.out.record(order.Subscribe)
	if len(names) >= broker.StepsPerBatch {
		sb.s.serial = true
	}
	sb.runChange(row, names, tag)
	return delay{}
}

func (sb *subscriptions) unsubscribe(row *command.Row, names [][]byte) delay {
	if sb.ensureState(); sb.s.rd.Buffered() > 0 { // a SUBSCRIBE may follow
		sb.raiseFence()
	}
	if sb.s.out.mustWait(order.Alone) {
		return delay{why: wait.Order}
	}
	tag := sb.s.out.reserveConfirmation()
	sb.s.serial = true // so that the last messages come before the confirmation
	sb.runChange(row, names, tag)
	return delay{}
}

// runChange subscribes or unsubscribes, and completes the pending reply tag when all nodes know of it.
func (sb *subscriptions) runChange(row *command.Row, names [][]byte, tag uint32) {
	s := sb.s
	own := &sb.ensureState().fences
	end := own.received - s.rd.Buffered()
	count := max(1, len(names))
	own.names += count
	sb.floods()
	sb.beginChange(row, names, s.caller.Proto).finish(func(reply []byte) {
		own.names -= count
		request.CompleteImmutable(s, tag, reply)
		if sb.lowerFences(end); len(own.list) > 0 || own.flood {
			s.mgr.enqueue(s) // resume lowers the fences if no subscription follows
		}
	})
}

// subscriptionChange is a running subscribe or unsubscribe command. It may have a million names, so it handles one per
// step, and yields to other clients.
type subscriptionChange struct {
	s     *Session
	row   *command.Row
	sub   *pubsub.Subscriber
	names [][]byte // channels or patterns still to process
	own   []string // replaces names for an unsubscribe without arguments
	w     resp.Writer
}

// beginChange starts a subscriptionChange. It copies names if they are too many to process without yielding.
func (sb *subscriptions) beginChange(row *command.Row, names [][]byte, proto uint8) *subscriptionChange {
	sb.s.countCall(row)
	ls := sb.ensureState()
	if ls.subscriber == nil {
		ls.subscriber = pubsub.NewSubscriber(&sb.s.pushes)
	}
	c := &subscriptionChange{s: sb.s, row: row, sub: ls.subscriber, names: names, w: resp.Writer{Proto: int(proto)}}
	switch kind, _ := row.Subscription(); {
	case len(names) >= broker.StepsPerBatch:
		c.names = command.CloneArgs(names)
	case len(names) == 0:
		if c.own = c.sub.Names(kind); len(c.own) == 0 {
			c.confirm(nil, false)
		}
	}
	return c
}

// finish runs all steps, and calls done with the confirmations once all nodes know. It stops if the session closes.
func (c *subscriptionChange) finish(done func(reply []byte)) {
	c.s.mgr.broker.RunInSteps(func() bool {
		if c.s.closed {
			return false
		}
		if c.step() {
			return true
		}
		c.s.mgr.broker.AfterSync(func() { done(c.w.B) })
		return false
	})
}

// step processes the next name, and reports whether there may be more. A rejected name ends the command with an error.
func (c *subscriptionChange) step() (more bool) {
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
		c.s.mgr.channels.Unsubscribe(c.sub, kind, string(name))
	} else if !c.s.mayReceive(kind, name) { // the rights have changed since the command began
		c.s.disconnectRevoked()
		return false
	} else if err := c.s.mgr.channels.Subscribe(c.sub, kind, name); err != nil {
		c.w.Error(err.Error())
		return false
	}
	c.confirm(name, true)
	return true
}

// confirm appends the confirmation for one name, or with a null name if there was no subscription.
func (c *subscriptionChange) confirm(name []byte, named bool) {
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

// leaveChannels ends all subscriptions and MONITOR, without confirmations.
func (sb *subscriptions) leaveChannels() {
	sb.unsubscribeAll()
	sb.s.monitor.endMonitor()
}

func (sb *subscriptions) unsubscribeAll() {
	if ls := sb.state; ls != nil && ls.subscriber != nil {
		sb.s.mgr.channels.Leave(ls.subscriber)
		ls.subscriber = nil
	}
}
