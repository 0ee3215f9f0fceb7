package store

// EventClass is a set of classes of keyspace events.
type EventClass uint16

// The classes of events.
const (
	EventGeneric EventClass = 1 << iota // of keys of any type
	EventString
	EventList
	EventSet
	EventHash
	EventZset
	EventExpired
	EventEvicted
	EventStream
	EventMiss // a key was read and is not there
	EventNew  // a key was made
)

// Events says which events are wanted, and who gets them. It never changes: a new one replaces it.
type Events struct {
	Classes EventClass
	To      EventSink
}

// An EventSink gets events. The keyspace tells it of keys and fields that it removes by itself. Commands tell it what they do.
type EventSink interface {
	// Event is called under the lock of the key's slot. The key is valid during the call only. If the change may still be undone, notes are those of its run.
	Event(name string, r Ref, notes *Notes)
}

// SetEvents says which events are wanted from now on; nil = none. No lock is needed.
func (ks *Keyspace) SetEvents(e *Events) { ks.events.Store(e) }

// Events returns what SetEvents was given.
func (ks *Keyspace) Events() *Events { return ks.events.Load() }

// event tells of something that the keyspace is about to do to an item by itself. Under the lock.
func (ks *Keyspace) event(class EventClass, name string, slot uint16, db int, it Item) {
	if e := ks.Events(); e != nil && e.Classes&class != 0 {
		e.To.Event(name, Ref{Slot: slot, DB: db, Key: it.Key()}, it.sh.mu.notes)
	}
}
