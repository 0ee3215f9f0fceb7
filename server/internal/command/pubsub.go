package command

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/resp"
)

// PUBLISH treats its channel as a key: it runs on the slot's primary, under the latch. All subscribers therefore see
// one order, including messages from transactions and scripts. Package session manages the subscriptions.

// ErrLongMessage is the reply to an oversized message.
var ErrLongMessage = fmt.Sprintf("ERR message too large: the message and channel name together must not exceed %d bytes", broker.MaxEventBytes)

// maxPendingMessageBytes limits uncommitted messages, because a script may publish in a loop.
const maxPendingMessageBytes = 2 * broker.MaxEventBytes

const errManyMessages = "ERR too many messages are buffered by uncommitted transactions or scripts; publish fewer at a time"

// ErrOldNodes refuses to publish or subscribe during a rolling upgrade.
const ErrOldNodes = "ERR pub/sub is unavailable until all nodes are upgraded"

func pubsubRows() []*Row {
	const listens, sends = PubSub | NoScript | Loading | Stale | ClusterWide, PubSub | Loading | Stale | Fast | MayReplicate | ClusterWide
	shards := []KeySpec{RangeSpec(KeyNotKey, 1, -1, 1)}
	rows := []*Row{
		{
			Name: "publish", Arity: 3, Flags: sends | publishes, Fn: func(c *Ctx) { publishMessage(c, broker.Channel) },
			Since: "2.0.0", Complexity: "O(N) for N subscribers", Summary: "Sends a message to the subscribers of a channel.",
			Params: []Param{StrParam("channel"), StrParam("message")},
		},
		{
			Name: "spublish", Arity: 3, Flags: sends | publishes, Fn: func(c *Ctx) { publishMessage(c, broker.Shard) },
			FirstKey: 1, LastKey: 1, KeyStep: 1, Specs: []KeySpec{OneKeySpec(KeyNotKey, 1)},
			Since: "7.0.0", Complexity: "O(N) for N subscribers", Summary: "Sends a message to the subscribers of a sharded channel.",
			Params: []Param{StrParam("shardchannel"), StrParam("message")},
		},
		{
			Name: "subscribe", Arity: -2, Flags: listens, Op: opChannels,
			Since: "2.0.0", Summary: "Subscribes to channels.", Params: []Param{StrParam("channel").Repeated()},
		},
		{
			Name: "unsubscribe", Arity: -1, Flags: listens, Op: opChannels,
			Since: "2.0.0", Summary: "Unsubscribes from the given channels, or from all.", Params: []Param{StrParam("channel").Opt().Repeated()},
		},
		{
			Name: "psubscribe", Arity: -2, Flags: listens, Op: opPatterns,
			Since: "2.0.0", Summary: "Subscribes to the channels that match glob patterns.", Params: []Param{TypedParam("pattern", TypePattern).Repeated()},
		},
		{
			Name: "punsubscribe", Arity: -1, Flags: listens, Op: opPatterns,
			Since: "2.0.0", Summary: "Unsubscribes from the given patterns, or from all.", Params: []Param{TypedParam("pattern", TypePattern).Opt().Repeated()},
		},
		{
			Name: "ssubscribe", Arity: -2, Flags: listens, Op: opShards, FirstKey: 1, LastKey: -1, KeyStep: 1, Specs: shards,
			Since: "7.0.0", Summary: "Subscribes to sharded channels.", Params: []Param{StrParam("shardchannel").Repeated()},
		},
		{
			Name: "sunsubscribe", Arity: -1, Flags: listens, Op: opShards, FirstKey: 1, LastKey: -1, KeyStep: 1, Specs: shards,
			Since: "7.0.0", Summary: "Unsubscribes from the given sharded channels, or from all.", Params: []Param{StrParam("shardchannel").Opt().Repeated()},
		},
	}
	for _, r := range rows {
		if r.Group = "pubsub"; r.ChangesSubscriptions() {
			r.Route, r.Complexity = Local, "O(N) for N channels or patterns given"
			r.Fn = func(c *Ctx) { c.Out.Error(resp.ErrInternal) } // unreachable: the session runs these commands
		}
	}
	return rows
}

// Publishes reports whether the row publishes a message.
func (r *Row) Publishes() bool { return r.Has(publishes) }

// Subscription returns the kind of subscription that the row changes, or 0 if it changes none.
func (r *Row) Subscription() (kind broker.Kind, unsubscribes bool) {
	switch r.Op {
	case opChannels:
		kind = broker.Channel
	case opPatterns:
		kind = broker.Pattern
	case opShards:
		kind = broker.Shard
	}
	return kind, r.Arity == -1
}

// ChangesSubscriptions reports whether the row subscribes or unsubscribes.
func (r *Row) ChangesSubscriptions() bool { return r.Op >= opChannels }

// MustWaitToPublish reports whether a transaction or script may publish while the broker is not ready. Such a request
// must wait before it starts, since it cannot wait later.
func (c *Ctx) MustWaitToPublish(row *Row, args [][]byte) bool {
	if row.Flags&(scripted|batch) == 0 && !row.IsTransaction() {
		return false
	}
	to := c.Node.Broker()
	if !to.Supported() { // a starting node only assumes that
		return to.Warming() && mayPublish(c, row, args)
	}
	return !to.Ready() && mayPublish(c, row, args)
}

// mayPublish reports whether a call may publish. For scripts it searches the source, so that others are not delayed.
func mayPublish(c *Ctx, row *Row, args [][]byte) bool {
	var source string
	switch {
	case row.IsBatch():
		may := false
		c.Table.BatchScripts(args, func(row *Row, args [][]byte) { may = may || mayPublish(c, row, args) })
		return may
	case row.IsTransaction():
		for p := readPlan(args); p.next(); {
			if row := c.Table.Lookup(p.args); !p.watched() && row != nil && mayPublish(c, row, p.args) {
				return true
			}
		}
	case !row.Has(scripted) || c.Scripts == nil:
		return row.Has(publishes)
	case row.CallsFunction():
		if fn := c.Scripts.Function(args[1]); fn != nil {
			source = fn.Library.Source
		}
	case row.Has(bySHA):
		source, _ = c.Scripts.Source(args[1])
	default:
		source = string(args[1])
	}
	return endsWord(source, "ublish") || endsWord(source, "PUBLISH")
}

// endsWord reports whether a word of source ends with suffix.
func endsWord(source, suffix string) (found bool) {
	for {
		if _, source, found = strings.Cut(source, suffix); !found {
			return false
		}
		if next, _ := utf8.DecodeRuneInString(source); !unicode.IsLetter(next) && next != '_' {
			return true
		}
	}
}

func channelAt(_ [][]byte, dst []int) ([]int, error) { return append(dst, 1), nil }

func publishMessage(c *Ctx, kind broker.Kind) {
	ev := broker.Event{Kind: kind, Name: c.Args[1], Body: c.Args[2]}
	if len(ev.Name)+len(ev.Body) > broker.MaxEventBytes {
		c.Out.Error(ErrLongMessage)
		return
	}
	if c.UndoLog != nil && c.UndoLog.messages.bytes+len(ev.Name)+len(ev.Body) > maxPendingMessageBytes {
		c.Out.Error(errManyMessages)
		return
	}
	if !c.nested() {
		ev.Stamp = broker.Stamp{Origin: c.Request.Origin, Number: c.Request.Number}
	}
	c.Out.Int(int64(publishOnCommit(c, c.SlotOf(ev.Name), &ev)))
}

// publishOnCommit publishes a message, or buffers it if there is an undo log. It returns the number of subscribers.
func publishOnCommit(c *Ctx, slot uint16, ev *broker.Event) (clients int) {
	to := c.Node.Broker()
	if c.UndoLog == nil {
		return to.Publish(ev)
	}
	if clients = to.CountReceivers(ev.Kind, ev.Name); clients > 0 {
		c.UndoLog.messages.add(to, slot, ev)
		c.UndoLog.messages.published++
	}
	return clients
}

// pendingMessages holds the pub/sub messages of commands that may still be rolled back.
type pendingMessages struct {
	broker    *broker.Broker
	bySlot    map[uint16][]pendingMessage
	count     int // messages ever added, which gives each its seq
	published int // those of them that are not keyspace events
	bytes     int
}

type pendingMessage struct {
	broker.Event
	seq int
}

// pendingMessageOverhead is a message's approximate size in bytes, excluding its channel and body.
const pendingMessageOverhead = 128

func (p *pendingMessages) add(to *broker.Broker, slot uint16, ev *broker.Event) {
	if p.broker = to; p.bySlot == nil {
		p.bySlot = map[uint16][]pendingMessage{}
	}
	p.count++
	p.bytes += len(ev.Name) + len(ev.Body) + pendingMessageOverhead
	kept := broker.Event{Kind: ev.Kind, Stamp: ev.Stamp, Name: bytes.Clone(ev.Name), Body: bytes.Clone(ev.Body)}
	p.bySlot[slot] = append(p.bySlot[slot], pendingMessage{kept, p.count})
}

// finish publishes the slot's messages, or drops them if undo is set.
func (p *pendingMessages) finish(slot uint16, undo bool) {
	if len(p.bySlot) > 0 {
		p.flush(p.bySlot[slot], undo)
		delete(p.bySlot, slot)
	}
}

// finishAll is finish for all slots, in the messages' original order.
func (p *pendingMessages) finishAll(undo bool) {
	if len(p.bySlot) == 0 {
		return
	}
	var all []pendingMessage
	for _, list := range p.bySlot {
		all = append(all, list...)
	}
	p.flush(sortBySeq(all), undo)
	p.bySlot = nil
}

func sortBySeq(list []pendingMessage) []pendingMessage {
	slices.SortFunc(list, func(a, b pendingMessage) int { return cmp.Compare(a.seq, b.seq) })
	return list
}

// MessageCount returns the number of messages ever buffered in the log.
func (u *UndoLog) MessageCount() int { return u.messages.count }

// PublishCount is like MessageCount, without keyspace events.
func (u *UndoLog) PublishCount() int { return u.messages.published }

// HasMessages reports whether the slot has buffered messages.
func (u *UndoLog) HasMessages(slot uint16) bool { return len(u.messages.bySlot[slot]) > 0 }

// PublishMessages publishes the slots' buffered messages in their original order. The slots' changes must be committed,
// and the slots still locked.
func (u *UndoLog) PublishMessages(slots []uint16) {
	var all []pendingMessage
	for _, slot := range slots {
		all = append(all, u.messages.bySlot[slot]...)
		delete(u.messages.bySlot, slot)
	}
	u.messages.flush(sortBySeq(all), false)
}

func (p *pendingMessages) flush(list []pendingMessage, undo bool) {
	for i := range list {
		if p.bytes -= len(list[i].Name) + len(list[i].Body) + pendingMessageOverhead; !undo {
			p.broker.Publish(&list[i].Event)
		}
	}
}
