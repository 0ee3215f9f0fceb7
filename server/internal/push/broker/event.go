package broker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// Kind is the type of an event or subscription. The values are part of the wire format.
type Kind uint8

// Kinds of events and subscriptions.
const (
	Channel        Kind = iota + 1 // a message; Name is its channel
	Shard                          // a message of a sharded channel
	Pattern                        // subscriptions only: all channels that match Name
	Change                         // a key has changed; subscriptions are key patterns
	Tracked                        // a client tracking event; the receiving node must subscribe to this kind
	Monitor                        // a command that a client has sent
	StreamLost                     // generated locally: events from node Name may be missing from here on
	StreamRestored                 // generated locally: node Name streams again; events may have been missed

	kinds = iota + 1
)

// Control frames, with two arguments in Event.Stamp. The source node sends events, and the listener node receives them.
const (
	frameHello        Kind = iota + 0x80 // to a source: stream ID and offset to resume; Name is the dial number
	frameWelcome                         // to a listener: stream ID and starting offset
	frameSubscription                    // to a source: kind, and the number of clients subscribed to Name
	frameSync                            // to a source: sync number and connection generation, to be echoed
	frameSynced                          // in a stream: the echo of frameSync, or zeros for a heartbeat
	frameAck                             // to a source: the offset read so far
)

// Stamp identifies the request or node that caused an event. The zero value means no stamp.
type Stamp struct{ Origin, Number uint64 }

// Event is a channel message, key change or other notification that is pushed to clients.
type Event struct {
	Kind       Kind
	Stamp      Stamp
	Name, Body []byte
}

// MaxEventBytes limits an event's name plus body. An event loop copies an event without yielding, which takes tens of
// milliseconds at this size.
const MaxEventBytes = 64 << 20

// Frame layout, little endian: kind (1 byte), has-stamp flag (1), name length (4), body length (4), optional stamp
// (16), name, body.
const (
	headBytes  = 10
	stampBytes = 16
)

var errFrame = errors.New("malformed event frame")

func (ev *Event) tooLong() bool { return len(ev.Name)+len(ev.Body) > MaxEventBytes }

// size returns the length of the encoded event.
func (ev *Event) size() int {
	if ev.Stamp == (Stamp{}) {
		return headBytes + len(ev.Name) + len(ev.Body)
	}
	return headBytes + stampBytes + len(ev.Name) + len(ev.Body)
}

func (ev *Event) appendTo(b []byte) []byte {
	stamped := byte(0)
	if ev.Stamp != (Stamp{}) {
		stamped = 1
	}
	b = append(b, byte(ev.Kind), stamped)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(ev.Name)))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(ev.Body)))
	if stamped == 1 {
		b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, ev.Stamp.Origin), ev.Stamp.Number)
	}
	return longcopy.Append(append(b, ev.Name...), ev.Body)
}

// parse decodes the frame at the start of p. Name and Body alias p. If the returned size exceeds len(p), the frame is
// incomplete: at least size bytes are needed, and the event is unchanged.
func (ev *Event) parse(p []byte) (size int, err error) {
	if len(p) < headBytes {
		return headBytes, nil
	}
	name, body := uint64(binary.LittleEndian.Uint32(p[2:])), uint64(binary.LittleEndian.Uint32(p[6:]))
	if p[1] > 1 || name+body > MaxEventBytes {
		return 0, fmt.Errorf("%w: %d bytes, stamp flag %d", errFrame, name+body, p[1])
	}
	at := headBytes + int(p[1])*stampBytes
	mid := at + int(name)
	if size = mid + int(body); size > len(p) {
		return size, nil
	}
	ev.Kind, ev.Stamp, ev.Name, ev.Body = Kind(p[0]), Stamp{}, p[at:mid:mid], p[mid:size:size]
	if p[1] == 1 {
		ev.Stamp = Stamp{binary.LittleEndian.Uint64(p[headBytes:]), binary.LittleEndian.Uint64(p[headBytes+8:])}
	}
	return size, nil
}

func controlFrame(kind Kind, a, b uint64) *Event { return &Event{Kind: kind, Stamp: Stamp{a, b}} }

// hello returns the first frame of a subscribing node. dial numbers its connection attempts, from a random start.
func hello(stream, at, dial uint64) *Event {
	return &Event{Kind: frameHello, Stamp: Stamp{stream, at}, Name: binary.LittleEndian.AppendUint64(nil, dial)}
}

// Read buffer sizes in bytes. Most connections carry little traffic, so the buffer starts small.
const minRead, maxRead = 1 << 10, 64 << 10

// reader splits a byte stream into frames.
type reader struct {
	r        io.Reader
	onRead   func() // called whenever bytes arrive
	buf      []byte
	consumed int // bytes of buf already returned
	bufSize  int // buffer size for the next read
}

// next returns all complete frames received, waiting for at least one. They are valid until the next call.
func (r *reader) next() ([]byte, error) {
	var ev Event
	for {
		rest, complete := r.buf[r.consumed:], 0
		var need int
		for {
			size, err := ev.parse(rest[complete:])
			if err != nil {
				return nil, err
			}
			if need = size; size > len(rest)-complete {
				break
			}
			complete += size
		}
		if complete > 0 {
			r.consumed += complete
			return rest[:complete], nil
		}
		if err := r.read(need); err != nil {
			return nil, err
		}
	}
}

// read reads once from the connection, into a buffer that can hold a frame of the given size.
func (r *reader) read(size int) error {
	rest := r.buf[r.consumed:]
	switch bufSize := max(size, r.bufSize, minRead); {
	case cap(r.buf) < bufSize || cap(r.buf) > maxRead && bufSize <= maxRead:
		r.buf = append(longcopy.Alloc(bufSize), rest...)
	case r.consumed > 0:
		r.buf = append(r.buf[:0], rest...)
	}
	r.consumed = 0
	n, err := r.r.Read(r.buf[len(r.buf):cap(r.buf)])
	if r.buf = r.buf[:len(r.buf)+n]; n == 0 {
		return err
	}
	if len(r.buf) == cap(r.buf) {
		r.bufSize = min(4*cap(r.buf), maxRead)
	}
	r.onRead()
	return nil
}

// first reads the connection's first frame, which must have the given kind. It is valid until the next read.
func (r *reader) first(kind Kind) (*Event, error) {
	p, err := r.next()
	if err != nil {
		return nil, err
	}
	var ev Event
	size, _ := ev.parse(p)
	if r.consumed -= len(p) - size; ev.Kind != kind {
		return nil, fmt.Errorf("%w: the first frame has kind %d", errFrame, ev.Kind)
	}
	return &ev, nil
}
