package store

// EventClass is a set of classes of keyspace events.
type EventClass uint16

// The classes of events.
const (
	EventGeneric EventClass = 1 << iota // events of type-independent commands, such as DEL
	EventString
	EventList
	EventSet
	EventHash
	EventZset
	EventExpired
	EventEvicted
	EventStream
	EventMiss   // a read did not find its key
	EventNew    // a key was created
	EventModule // events of opaque types
)

// Events holds the enabled event classes and their receiver. It is immutable.
type Events struct {
	Classes EventClass
	To      EventSink
}

// An EventSink receives keyspace events: expiry and eviction from the keyspace, all others from commands.
type EventSink interface {
	// Event is called under the slot's latch. The key is valid only during the call. undo is not nil if the change may
	// still be rolled back.
	Event(name string, r Ref, undo *UndoLog)
}

// SetEvents configures keyspace events; nil disables them. It needs no latch.
func (ks *Keyspace) SetEvents(e *Events) { ks.events.Store(e) }

// Events returns the current event configuration, or nil.
func (ks *Keyspace) Events() *Events { return ks.events.Load() }

// event emits an event for an item that is about to be expired or evicted. The caller must hold the latch.
func (ks *Keyspace) event(class EventClass, name string, slot uint16, db int, it Item) {
	if e := ks.Events(); e != nil && e.Classes&class != 0 {
		e.To.Event(name, NewRef(slot, db, 0, it.Key()), it.sh.mu.undo)
	}
}
