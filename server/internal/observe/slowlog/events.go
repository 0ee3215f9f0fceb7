package slowlog

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// The events that a node notes. Their names are Redis's.
const (
	EventCommand     = "command"      // a command
	EventFastCommand = "fast-command" // a command that should take constant or logarithmic time
	EventExpireCycle = "expire-cycle" // a round of removing expired keys, and of evicting, in the background
)

// MaxSamples is how many samples of an event are kept, as in Redis.
const MaxSamples = 160

// Sample is the longest time that an event has taken within one second.
type Sample struct{ Unix, Millis int64 }

// Event is the history of one kind of delay.
type Event struct {
	Name    string
	Samples []Sample // oldest first
	Worst   int64    // milliseconds, also of samples that are no longer kept
}

// add puts a sample in its place.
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

// Events are the events of a node, or of several. The zero value is ready, and any goroutine may use it.
type Events struct {
	mu struct {
		sync.Mutex // a leaf
		byName     map[string]*Event
	}
}

// Add notes a sample of an event.
func (v *Events) Add(name string, s Sample) { v.Merge(Event{Name: name, Samples: []Sample{s}}) }

// Merge adds the history that another node has of an event.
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

// List returns copies of all events, by name. Each has a sample at least.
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

// Reset forgets the events of these names, or all if there is no name. It returns the names of those that there were.
func (v *Events) Reset(names []string) (were []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for name := range v.mu.byName {
		if len(names) == 0 || slices.Contains(names, name) {
			delete(v.mu.byName, name)
			were = append(were, name)
		}
	}
	return were
}
