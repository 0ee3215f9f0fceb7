package slowlog

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// Latency monitor events, named as in Redis.
const (
	EventCommand     = "command"
	EventFastCommand = "fast-command" // a command that should take constant or logarithmic time
	EventExpireCycle = "expire-cycle" // a background expiry and eviction cycle
)

// MaxSamples is how many samples of an event are kept, as in Redis.
const MaxSamples = 160

// Sample is an event's highest latency within one second.
type Sample struct{ Unix, Millis int64 }

// Event is the history of one kind of latency spike.
type Event struct {
	Name    string
	Samples []Sample // oldest first
	Worst   int64    // all-time maximum, in milliseconds
}

// add inserts s in time order, keeping the maximum for each second.
func (e *Event) add(s Sample) {
	e.Worst = max(e.Worst, s.Millis)
	i, found := slices.BinarySearchFunc(e.Samples, s.Unix, func(s Sample, unix int64) int { return cmp.Compare(s.Unix, unix) })
	if found {
		e.Samples[i].Millis = max(e.Samples[i].Millis, s.Millis)
		return
	}
	if e.Samples = slices.Insert(e.Samples, i, s); len(e.Samples) > MaxSamples {
		e.Samples = slices.Delete(e.Samples, 0, 1)
	}
}

// Events holds the latency events of one or more nodes. The zero value is ready and safe for concurrent use.
type Events struct {
	mu struct {
		sync.Mutex // leaf lock
		byName     map[string]*Event
	}
}

// Add records a sample of the named event.
func (v *Events) Add(name string, s Sample) { v.Merge(Event{Name: name, Samples: []Sample{s}}) }

// Merge adds another node's history of an event.
func (v *Events) Merge(other Event) {
	if len(other.Samples) == 0 {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	e := v.mu.byName[other.Name]
	if e == nil {
		if v.mu.byName == nil {
			v.mu.byName = map[string]*Event{}
		}
		e = &Event{Name: other.Name}
		v.mu.byName[e.Name] = e
	}
	e.Worst = max(e.Worst, other.Worst)
	for _, s := range other.Samples {
		e.add(s)
	}
}

// List returns copies of all events, sorted by name. Each has at least one sample.
func (v *Events) List() []Event {
	v.mu.Lock()
	defer v.mu.Unlock()
	var list []Event
	for _, name := range slices.Sorted(maps.Keys(v.mu.byName)) {
		e := *v.mu.byName[name]
		e.Samples = slices.Clone(e.Samples)
		list = append(list, e)
	}
	return list
}

// Reset deletes the named events, or all if names is empty, and returns the names it deleted.
func (v *Events) Reset(names []string) (removed []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for name := range v.mu.byName {
		if len(names) == 0 || slices.Contains(names, name) {
			delete(v.mu.byName, name)
			removed = append(removed, name)
		}
	}
	return removed
}
