package command

import (
	"cmp"
	"log/slog"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/loglimit"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Keyspace notifications.
//
// Handlers emit Redis's events, in Redis's order, and the store emits those for expiry and eviction. The primary
// publishes them under the key's latch, so a key's events are ordered like its changes. While a rollback is possible,
// events wait in the undo log.
//
// Events cannot be derived from effects: an effect does not name its command, and some events have no effect.

// eventClasses maps the letters of notify-keyspace-events to event classes.
var eventClasses = map[rune]store.EventClass{
	'g': store.EventGeneric, '$': store.EventString, 'l': store.EventList, 's': store.EventSet, 'h': store.EventHash, 'z': store.EventZset,
	'x': store.EventExpired, 'e': store.EventEvicted, 't': store.EventStream, 'm': store.EventMiss, 'n': store.EventNew,
	'd': store.EventModule, 'A': ^(store.EventMiss | store.EventNew),
}

// SetNotifications applies the notify-keyspace-events setting to ks. Any goroutine may call it.
func SetNotifications(ks *store.Keyspace, to *broker.Broker, log *slog.Logger, letters string) {
	n := &notifier{broker: to, log: log, byKey: strings.Contains(letters, "K"), byEvent: strings.Contains(letters, "E")}
	e := &store.Events{To: n}
	for _, letter := range letters {
		e.Classes |= eventClasses[letter]
	}
	if e.Classes == 0 || !n.byKey && !n.byEvent {
		e = nil
	}
	ks.SetEvents(e)
}

// notifier publishes keyspace events as pub/sub messages.
type notifier struct {
	broker         *broker.Broker
	byKey, byEvent bool                 // publish to __keyspace@ and __keyevent@ channels
	buffers        [store.Shards][]byte // scratch, guarded by each shard's latch

	log     *slog.Logger
	dropped loglimit.Limiter
}

// maxKeptEvent is the largest buffer that a notifier keeps per shard, in bytes.
const maxKeptEvent = 4 << 10

// maxPendingEventBytes limits uncommitted messages before events are dropped. A script can emit events in a loop, and
// unlike PUBLISH an event cannot fail.
const maxPendingEventBytes = 2 * maxPendingMessageBytes

// hasSubscribers reports whether any client in the cluster has a subscription.
func (n *notifier) hasSubscribers() bool {
	return n.broker.HasSubscribers(broker.Channel) || n.broker.HasSubscribers(broker.Pattern)
}

func (n *notifier) Event(name string, r store.Ref, undo *store.UndoLog) {
	const overhead = 64 // upper bound on a message's bytes, excluding the key
	if !n.hasSubscribers() || len(r.Key()) > broker.MaxEventBytes-overhead {
		return
	}
	text := n.buffers[r.Slot%store.Shards]
	if n.byKey {
		text = append(append(appendChannel(text[:0], "__keyspace@", r.DB), r.Key()...), name...)
		end := len(text) - len(name)
		n.publish(r.Slot, text[:end], text[end:], undo)
	}
	if n.byEvent {
		text = append(appendChannel(text[:0], "__keyevent@", r.DB), name...)
		n.publish(r.Slot, text, r.Key(), undo)
	}
	if cap(text) <= maxKeptEvent {
		n.buffers[r.Slot%store.Shards] = text
	}
}

func appendChannel(dst []byte, prefix string, db int) []byte {
	return append(strconv.AppendInt(append(dst, prefix...), int64(db), 10), "__:"...)
}

// publish sends a message now, or on commit if there is an undo log.
func (n *notifier) publish(slot uint16, channel, message []byte, undo *store.UndoLog) {
	ev := broker.Event{Kind: broker.Channel, Stamp: n.broker.LocalStamp(), Name: channel, Body: message}
	if undo == nil {
		n.broker.Publish(&ev)
		return
	}
	switch of, ok := undo.Owner.(*UndoLog); {
	case !ok || n.broker.CountReceivers(ev.Kind, ev.Name) == 0:
	case of.messages.bytes < maxPendingEventBytes:
		of.messages.add(n.broker, slot, &ev)
	default:
		if leftOut, due := n.dropped.Allow(); due {
			n.log.Warn("keyspace events dropped: too many are buffered by a transaction or script", "unlogged_before", leftOut)
		}
	}
}

// Notify emits a keyspace event. The caller must hold the key's latch.
func Notify(c *Ctx, class store.EventClass, name string, r store.Ref) {
	if c.KS.Events() != nil {
		emitEvent(c, class, name, r)
	}
}

// NotifyWrite is Notify, preceded by a "new" event if the key did not exist.
func NotifyWrite(c *Ctx, class store.EventClass, name string, r store.Ref, old store.Item) {
	if c.KS.Events() != nil {
		emitWriteEvent(c, class, name, r, old)
	}
}

// NotifyRemoval is Notify, followed by a "del" event if the collection became empty.
func NotifyRemoval(c *Ctx, class store.EventClass, name string, r store.Ref, emptied bool) {
	if c.KS.Events() != nil {
		emitRemovalEvent(c, class, name, r, emptied)
	}
}

// NotifyNew emits the event for a key that the command creates.
func NotifyNew(c *Ctx, r store.Ref) { Notify(c, store.EventNew, "new", r) }

// NotifyDel emits the event for a key that the command deletes.
func NotifyDel(c *Ctx, r store.Ref) { Notify(c, store.EventGeneric, "del", r) }

// NotifyMiss emits "keymiss" if the item does not exist.
func NotifyMiss(c *Ctx, r store.Ref, it store.Item) {
	if c.KS.Events() != nil && !it.Exists() {
		emitEvent(c, store.EventMiss, "keymiss", r)
	}
}

// NotifyStore emits the events for a command's destination key. An empty result deletes the key.
func NotifyStore(c *Ctx, row *Row, r store.Ref, old store.Item, empty bool) {
	switch {
	case c.KS.Events() == nil:
	case !empty:
		class, name := storeEvent(row)
		emitWriteEvent(c, class, name, r, old)
	case old.Exists():
		NotifyDel(c, r)
	}
}

func storeEvent(row *Row) (class store.EventClass, name string) {
	return cmp.Or(row.EventClass, store.EventZset), cmp.Or(row.Event, row.Name)
}

func emitWriteEvent(c *Ctx, class store.EventClass, name string, r store.Ref, old store.Item) {
	if !old.Exists() {
		NotifyNew(c, r)
	}
	emitEvent(c, class, name, r)
}

func emitRemovalEvent(c *Ctx, class store.EventClass, name string, r store.Ref, emptied bool) {
	if emitEvent(c, class, name, r); emptied {
		NotifyDel(c, r)
	}
}

func emitEvent(c *Ctx, class store.EventClass, name string, r store.Ref) {
	e := c.KS.Events()
	if e == nil || e.Classes&class == 0 || !shouldEmitEvent(c, class) {
		return
	}
	var undo *store.UndoLog
	if c.UndoLog != nil && !isImmediateMiss(c, class, r.Slot) {
		undo = c.UndoLog.storeLog()
	}
	e.To.Event(name, r, undo)
}

// isImmediateMiss reports whether a miss event must bypass the undo log. A read-only distributed transaction ends with
// a rollback, which would drop it. A miss never overtakes an earlier event of its slot, and a speculative one waits.
func isImmediateMiss(c *Ctx, class store.EventClass, slot uint16) bool {
	return class == store.EventMiss && c.OwnsSlotLocks && !c.eff.guessed && !c.UndoLog.HasMessages(slot)
}

// shouldEmitEvent reports whether the event belongs to a client's command and has not been emitted already.
func shouldEmitEvent(c *Ctx, class store.EventClass) bool {
	switch miss := class == store.EventMiss; {
	case c.Applying(), c.mode == modeReplicaRead:
		return false
	case miss && c.Prepared != nil: // the first run emitted keymiss, before it offloaded the work
		return false
	case c.eff.temporary: // the source keys are real, but the destination is temporary
		return miss
	case c.eff.generated:
		return generatedEmitsEvent(c.Row, miss)
	}
	return true
}
