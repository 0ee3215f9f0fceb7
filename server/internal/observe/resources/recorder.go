package resources

import (
	"sync"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// Source provides a [Recorder] with the node's counters.
type Source interface {
	// Reading returns the counters that are cheap to read. Of the embedded Resettable it sets only Resets.
	Reading() Reading
	// Resettable returns the counters that CONFIG RESETSTAT clears. It is expensive: it latches every shard.
	Resettable() Resettable
	// Peers returns the current load of the other members. The entry of a node that is down or unknown is nil.
	Peers() map[ring.NodeID]*PeerSample
}

// Recorder maintains a node's History, reading every [FineStep] and on demand. It is safe for concurrent use.
type Recorder struct {
	source Source
	disk   *Disk
	stop   chan struct{}
	done   chan struct{}

	mu struct {
		sync.Mutex // held while reading the source, which takes shard latches
		history    *History
		peers      peerHistories
		last       Reading    // the latest reading, corrected so that CONFIG RESETSTAT does not lower it
		raw        Resettable // the source's last values, not corrected for resets
	}
}

// Record starts a Recorder. The caller must call Stop.
func Record(source Source, disk *Disk) *Recorder {
	r := &Recorder{source: source, disk: disk, stop: make(chan struct{}), done: make(chan struct{})}
	r.mu.raw = source.Resettable()
	r.mu.last = source.Reading()
	r.mu.last.Resettable = Resettable{}
	r.mu.history, r.mu.peers = NewHistory(&r.mu.last), peerHistories{}
	go r.run()
	return r
}

// Stop stops recording and waits for the goroutine to exit.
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
		r.mu.peers.add(time.Now(), r.source.Peers())
		r.mu.Unlock()
	}
}

// read adds a reading to the history. The caller must hold r.mu.
func (r *Recorder) read() {
	now, last := r.source.Reading(), &r.mu.last
	idle := now.Ops == last.Ops && now.NetIn == last.NetIn && now.MemoryUsed == last.MemoryUsed && now.Resets == r.mu.raw.Resets
	now.Resettable = last.Resettable
	if !idle {
		raw := r.source.Resettable()
		now.add(&r.mu.raw, &raw)
		r.mu.raw = raw
	}
	now.DiskFree, _ = r.disk.Space()
	*last = now
	r.mu.history.Add(last)
}

// Samples takes a reading and calls [History.Samples], so the newest sample is at most a second old. A node that has
// just started has none.
func (r *Recorder) Samples(span time.Duration) []Sample {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.mu.last.Wall) >= readEvery {
		r.read()
	}
	return r.mu.history.Samples(span)
}

// readEvery is the minimum interval between on-demand readings.
const readEvery = minSampleSpan / 10
