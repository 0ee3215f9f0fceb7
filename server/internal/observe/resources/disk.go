package resources

import (
	"sync"
	"syscall"
	"time"
)

// diskEvery is how old the figures of a disk get before the system is asked again.
const diskEvery = 30 * time.Second

// Disk knows the space on the disk of a directory. It asks the system in the background, one question at a time, because a disk can hang.
// Any goroutine may use it.
type Disk struct {
	dir string
	mu  struct {
		sync.Mutex  // guards what follows; a leaf
		free, total int64
		asked       time.Time
		asking      bool
	}
}

// NewDisk begins to ask for the disk of a directory.
func NewDisk(dir string) *Disk {
	d := &Disk{dir: dir}
	d.Space()
	return d
}

// Space is what the system has said last, in bytes. It never waits. Both are 0 if the system has not told.
func (d *Disk) Space() (free, total int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.mu.asking && time.Since(d.mu.asked) >= diskEvery {
		d.mu.asking, d.mu.asked = true, time.Now()
		go d.ask()
	}
	return d.mu.free, d.mu.total
}

func (d *Disk) ask() {
	var st syscall.Statfs_t
	if syscall.Statfs(d.dir, &st) != nil {
		st = syscall.Statfs_t{}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.free, d.mu.total, d.mu.asking = int64(st.Bavail*uint64(st.Bsize)), int64(st.Blocks*uint64(st.Bsize)), false
}
