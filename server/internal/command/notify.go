package command

import (
	"cmp"
	"log/slog"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/seldom"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Keyspace notifications.
//
// A handler names the events of what it does, under the lock of the key, as Redis names them and in its order. The store names those of expiry and eviction. The primary of
// the key publishes each as a message. So the events of one key have the order of its changes. If the run may still be undone, they wait in its notes.
//
// Rejected: to make events of the effects that replicas get, because an effect does not say which command has caused it, and some events have no effect.

// eventClasses are the classes by their letters in the setting notify-keyspace-events.
var eventClasses = map[rune]store.EventClass{
	'g': store.EventGeneric, '$': store.EventString, 'l': store.EventList, 's': store.EventSet, 'h': store.EventHash, 'z': store.EventZset,
	'x': store.EventExpired, 'e': store.EventEvicted, 't': store.EventStream, 'm': store.EventMiss, 'n': store.EventNew,
	'A': ^(store.EventMiss | store.EventNew),
}

// SetNotifications has the events of a keyspace published from now on, as the letters of the setting notify-keyspace-events say. Any goroutine may call it.
func SetNotifications(ks *store.Keyspace, to *broker.Broker, log *slog.Logger, letters string) {
	n := &notifier{to: to, log: log, byKey: strings.Contains(letters, "K"), byEvent: strings.Contains(letters, "E")}
	e := &store.Events{To: n}
	for _, letter := range letters {
		e.Classes |= eventClasses[letter]
	}
	if e.Classes == 0 || !n.byKey && !n.byEvent {
		e = nil
	}
	ks.SetEvents(e)
}

// notifier makes messages of events.
type notifier struct {
	to             *broker.Broker
	byKey, byEvent bool                 // which channels get them
	texts          [store.Shards][]byte // scratch, each guarded by its shard

	log     *slog.Logger
	dropped seldom.Line
}

// maxKeptEvent is the size in bytes up to which a notifier keeps the buffer of a shard.
const maxKeptEvent = 4 << 10

// maxUntoldEvents is how many bytes may wait for the end of transactions and scripts before events are dropped. A script may cause events in a loop, and an event can't
// be refused as a message can.
const maxUntoldEvents = 2 * maxUntold

// heard reports whether any client of the cluster has a subscription.
func (n *notifier) heard() bool { return n.to.Wanted(broker.Channel) || n.to.Wanted(broker.Pattern) }

// Event implements store.EventSink.
func (n *notifier) Event(name string, r store.Ref, notes *store.Notes) {
	const around = 64 // bytes of a message besides the key, at most
	if !n.heard() || len(r.Key) > broker.MaxItem-around {
		return
	}
	text := n.texts[r.Slot%store.Shards]
	if n.byKey {
		text = append(append(appendChannel(text[:0], "__keyspace@", r.DB), r.Key...), name...)
		end := len(text) - len(name)
		n.publish(r.Slot, text[:end], text[end:], notes)
	}
	if n.byEvent {
		text = append(appendChannel(text[:0], "__keyevent@", r.DB), name...)
		n.publish(r.Slot, text, r.Key, notes)
	}
	if cap(text) <= maxKeptEvent {
		n.texts[r.Slot%store.Shards] = text
	}
}

func appendChannel(dst []byte, prefix string, db int) []byte {
	return append(strconv.AppendInt(append(dst, prefix...), int64(db), 10), "__:"...)
}

// publish is announceMessage for those who have no Ctx.
func (n *notifier) publish(slot uint16, channel, message []byte, notes *store.Notes) {
	it := broker.Item{Kind: broker.Channel, Stamp: n.to.LocalStamp(), Name: channel, Body: message}
	if notes == nil {
		n.to.Publish(&it)
		return
	}
	switch of, ok := notes.Owner.(*Notes); {
	case !ok || n.to.Audience(it.Kind, it.Name) == 0:
	case of.news.bytes < maxUntoldEvents:
		of.news.add(n.to, slot, &it)
	default:
		if leftOut, due := n.dropped.Due(); due {
			n.log.Warn("subscribers miss keyspace events, because too many wait for the end of a transaction or script", "unlogged_before", leftOut)
		}
	}
}

// notify tells of an event of a key. The caller holds the key's lock.
func notify(c *Ctx, class store.EventClass, name string, r store.Ref) {
	if c.KS.Events() != nil {
		emitEvent(c, class, name, r)
	}
}

// notifyWrite is notify for a change that makes the key if it was not there.
func notifyWrite(c *Ctx, class store.EventClass, name string, r store.Ref, was store.Item) {
	if c.KS.Events() != nil {
		eventOfWrite(c, class, name, r, was)
	}
}

// notifyRemoval is notify for a change that removes elements. With the last one the key goes.
func notifyRemoval(c *Ctx, class store.EventClass, name string, r store.Ref, emptied bool) {
	if c.KS.Events() != nil {
		eventOfRemoval(c, class, name, r, emptied)
	}
}

// notifyNew tells that a key is made.
func notifyNew(c *Ctx, r store.Ref) { notify(c, store.EventNew, "new", r) }

// notifyDel tells that a key is deleted.
func notifyDel(c *Ctx, r store.Ref) { notify(c, store.EventGeneric, "del", r) }

// notifyMiss tells that a key is not there, if a lookup has not found it.
func notifyMiss(c *Ctx, r store.Ref, it store.Item) {
	if c.KS.Events() != nil && !it.Exists() {
		emitEvent(c, store.EventMiss, "keymiss", r)
	}
}

// notifyStore tells that a command of a row stores its result in a key. A result that is empty deletes the key.
func notifyStore(c *Ctx, row *Row, r store.Ref, was store.Item, empty bool) {
	switch {
	case c.KS.Events() == nil:
	case !empty:
		class, name := storeEvent(row)
		eventOfWrite(c, class, name, r, was)
	case was.Exists():
		notifyDel(c, r)
	}
}

// storeEvent is the event of the key in which a command stores its result.
func storeEvent(row *Row) (class store.EventClass, name string) {
	return cmp.Or(row.eventClass, store.EventZset), cmp.Or(row.event, row.Name)
}

func eventOfWrite(c *Ctx, class store.EventClass, name string, r store.Ref, was store.Item) {
	if !was.Exists() {
		notifyNew(c, r)
	}
	emitEvent(c, class, name, r)
}

func eventOfRemoval(c *Ctx, class store.EventClass, name string, r store.Ref, emptied bool) {
	if emitEvent(c, class, name, r); emptied {
		notifyDel(c, r)
	}
}

func emitEvent(c *Ctx, class store.EventClass, name string, r store.Ref) {
	e := c.KS.Events()
	if e == nil || e.Classes&class == 0 || !wantsEvent(c, class) {
		return
	}
	var notes *store.Notes
	if c.Notes != nil && !missAtOnce(c, class, r.Slot) {
		notes = c.Notes.ofStore()
	}
	e.To.Event(name, r, notes)
}

// missAtOnce reports whether an event is a miss that must not wait in the notes. A transaction over several nodes that only reads ends as if it were undone, which would
// drop it. But a miss never passes an earlier event of its slot.
func missAtOnce(c *Ctx, class store.EventClass, slot uint16) bool {
	return class == store.EventMiss && c.Takes && !c.Notes.HasNews(slot)
}

// wantsEvent reports whether an event of the run is one of a client's command, and has not been told before.
func wantsEvent(c *Ctx, class store.EventClass) bool {
	switch miss := class == store.EventMiss; {
	case c.Applying(), c.mode == modeReplicaRead:
		return false
	case miss && c.Prepared != nil: // the first run has told it
		return false
	case c.eff.aside: // the keys that it reads are real, and its result is not
		return miss
	case c.eff.made:
		return madeTells(c.Row, miss)
	}
	return true
}
