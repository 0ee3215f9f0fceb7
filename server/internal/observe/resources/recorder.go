package resources

import (
	"sync"
	"time"
)

// Source is the node that a [Recorder] looks at.
type Source interface {
	// Reading is cheap. Of the resettable counters it only has Resets.
	Reading() Reading
	// Resettable costs more: it takes the lock of each shard, and adds up the figures of each command.
	Resettable() Resettable
}

// Recorder keeps the history of a node. It reads the node once in a [FineStep], and when somebody asks. Any goroutine may use it.
type Recorder struct {
	source Source
	disk   *Disk
	stop   chan struct{}
	done   chan struct{}

	mu struct {
		sync.Mutex // guards what follows; held while the source is read, which takes the locks of shards
		history    *History
		last       Reading    // its resettable counters only grow
		told       Resettable // as the source has told them last
	}
}

// Record begins to record. Stop must be called in the end.
func Record(source Source, disk *Disk) *Recorder {
	r := &Recorder{source: source, disk: disk, stop: make(chan struct{}), done: make(chan struct{})}
	r.mu.told = source.Resettable()
	r.mu.last = source.Reading()
	r.mu.last.Resettable = Resettable{}
	r.mu.history = NewHistory(&r.mu.last)
	go r.run()
	return r
}

// Stop ends the recording, and waits for that.
func (r *Recorder) Stop() {
	close(r.stop)
	<-r.done
}

func (r *Recorder) run() {
	defer close(r.done)
	for {
		now := time.Now()
		select {
		case <-r.stop:
			return
		case <-time.After(now.Truncate(FineStep).Add(FineStep).Sub(now)):
		}
		r.mu.Lock()
		r.read()
		r.mu.Unlock()
	}
}

// read adds a reading to the history. The caller has the lock.
func (r *Recorder) read() {
	now, last := r.source.Reading(), &r.mu.last
	idle := now.Ops == last.Ops && now.NetIn == last.NetIn && now.MemoryUsed == last.MemoryUsed && now.Resets == r.mu.told.Resets
	now.Resettable = last.Resettable
	if !idle {
		told := r.source.Resettable()
		now.add(&r.mu.told, &told)
		r.mu.told = told
	}
	now.DiskFree, _ = r.disk.Space()
	*last = now
	r.mu.history.Add(last)
}

// Samples is [History.Samples]. It reads the node first, so the newest sample is a second old at most. A node that has just started has none.
func (r *Recorder) Samples(span time.Duration) []Sample {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.mu.last.Wall) >= readEvery {
		r.read()
	}
	return r.mu.history.Samples(span)
}

// readEvery is how often questions have the node read at most, however many there are.
const readEvery = shortest / 10
