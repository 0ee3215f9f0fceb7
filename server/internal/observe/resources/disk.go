package resources

import (
	"sync"
	"syscall"
	"time"
)

// diskEvery is how long a statfs result is cached.
const diskEvery = 30 * time.Second

// Disk caches the space on a directory's file system. Because a disk can hang, it calls statfs in the background, one
// call at a time. It is safe for concurrent use.
type Disk struct {
	dir string
	mu  struct {
		sync.Mutex  // leaf lock
		free, total int64
		refreshedAt time.Time
		refreshing  bool
	}
}

// NewDisk returns a Disk for dir and starts the first refresh.
func NewDisk(dir string) *Disk {
	d := &Disk{dir: dir}
	d.Space()
	return d
}

// Space returns the last known sizes in bytes, or zeros if unknown. It never blocks.
func (d *Disk) Space() (free, total int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.mu.refreshing && time.Since(d.mu.refreshedAt) >= diskEvery {
		d.mu.refreshing, d.mu.refreshedAt = true, time.Now()
		go d.refresh()
	}
	return d.mu.free, d.mu.total
}

func (d *Disk) refresh() {
	var st syscall.Statfs_t
	if syscall.Statfs(d.dir, &st) != nil {
		st = syscall.Statfs_t{}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.free, d.mu.total, d.mu.refreshing = int64(st.Bavail*uint64(st.Bsize)), int64(st.Blocks*uint64(st.Bsize)), false
}
