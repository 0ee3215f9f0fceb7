// Package delayline adds latency to links of a Linux bridge, also where the kernel lacks netem.
//
// A [Line] is a TAP device on the bridge. To delay what one host sends to another, point its ARP entry for that host at
// [Line.Detour]. The line receives these frames, and later passes them on to the real address. TCP sees the delay as on
// a real network, and all other traffic stays in the kernel.
package delayline

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"time"
)

const (
	macBytes      = 6
	maxFrameBytes = 1 << 16
	// maxQueued limits the frames in transit on one detour. Further ones are dropped, as by a switch.
	maxQueued = 1 << 14
)

// Line delays Ethernet frames. It is safe for concurrent use.
type Line struct {
	device  io.ReadWriteCloser // carries one frame per call
	closed  chan struct{}
	running sync.WaitGroup

	mu      sync.Mutex // guards detours
	detours map[[macBytes]byte]*detour
}

// detour leads to one host. Its delay is constant, so frames leave in order.
type detour struct {
	to    net.HardwareAddr
	delay time.Duration
	queue chan frame
}

type frame struct {
	data []byte
	due  time.Time
}

// Open creates a TAP device with that name, which needs root. The caller attaches it to the bridge, and may move it to
// another network namespace for that.
func Open(name string) (*Line, error) {
	device, err := openTAP(name)
	if err != nil {
		return nil, err
	}
	l := &Line{device: device, closed: make(chan struct{}), detours: map[[macBytes]byte]*detour{}}
	l.running.Go(l.receive)
	return l, nil
}

// Close removes the device, and drops the frames in transit.
func (l *Line) Close() error {
	close(l.closed)
	defer l.running.Wait()
	return l.device.Close()
}

// Detour returns a MAC address whose frames reach the address to after delay.
func (l *Line) Detour(to net.HardwareAddr, delay time.Duration) net.HardwareAddr {
	l.mu.Lock()
	defer l.mu.Unlock()
	for addr, d := range l.detours {
		if d.delay == delay && bytes.Equal(d.to, to) {
			return addr[:]
		}
	}
	addr := [macBytes]byte{0x06} // unicast, and locally administered
	binary.BigEndian.PutUint32(addr[2:], uint32(len(l.detours)))
	d := &detour{to: to, delay: delay, queue: make(chan frame, maxQueued)}
	l.detours[addr] = d
	l.running.Go(func() { l.deliver(d) })
	return addr[:]
}

// receive queues the frames that are addressed to a detour, until the device is closed.
func (l *Line) receive() {
	for buf := make([]byte, maxFrameBytes); ; {
		n, err := l.device.Read(buf)
		if err != nil {
			return
		}
		l.mu.Lock()
		d := l.detours[[macBytes]byte(buf)]
		l.mu.Unlock()
		if d == nil || len(d.queue) == maxQueued {
			continue
		}
		// The detour becomes the source. Otherwise the bridge would learn that the sender is behind this device.
		copy(buf[macBytes:], buf[:macBytes])
		copy(buf, d.to)
		d.queue <- frame{bytes.Clone(buf[:n]), time.Now().Add(d.delay)}
	}
}

func (l *Line) deliver(d *detour) {
	for {
		select {
		case <-l.closed:
			return
		case f := <-d.queue:
			time.Sleep(time.Until(f.due))
			_, _ = l.device.Write(f.data) // a network may lose a frame
		}
	}
}
