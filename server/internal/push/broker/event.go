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
	Channel Kind = iota + 1 // a message; Name is its channel
	Shard                   // a message of a sharded channel
	Pattern                 // subscriptions only: all channels that match Name
	Change                  // a key has changed; subscriptions are key patterns
	Tracked                 // a client tracking event; the receiving node must subscribe to this kind
	Monitor                 // a command that a client has sent
	Lost                    // generated locally: events from node Name may be missing from here on
	Back                    // generated locally: node Name streams again, and knows only our subscriptions

	kinds = iota + 1
)

// Control frames. Their two arguments travel in the stamp.
const (
	frameHello   Kind = iota + 0x80 // to a source: stream ID and offset to resume; Name is the dial number
	frameWelcome                    // to a listener: stream ID and starting offset
	frameWish                       // to a source: kind, and the number of clients subscribed to Name
	frameSync                       // to a source: sync number and connection generation, to be echoed
	frameSynced                     // in a stream: the echo of frameSync, or zeros for a heartbeat
	frameAck                        // to a source: the offset read so far
)

// Stamp identifies the request or node that caused an event. The zero value means no stamp.
type Stamp struct{ Origin, Number uint64 }

// Event is a channel message, key change or other notification that is pushed to clients.
type Item struct {
	Kind       Kind
	Stamp      Stamp
	Name, Body []byte
}

// MaxEventBytes limits an event's name plus body. An event loop copies an event without yielding, which takes tens of
// milliseconds at this size.
const MaxItem = 64 << 20

// Frame layout, little endian: kind (1 byte), has-stamp flag (1), name length (4), body length (4), optional stamp
// (16), name, body.
const (
	headBytes  = 10
	stampBytes = 16
)

var errFrame = errors.New("broker: malformed frame")

func (it *Item) tooLong() bool { return len(it.Name)+len(it.Body) > MaxItem }

// size returns the length of the encoded event.
func (it *Item) size() int {
	if it.Stamp == (Stamp{}) {
		return headBytes + len(it.Name) + len(it.Body)
	}
	return headBytes + stampBytes + len(it.Name) + len(it.Body)
}

func (it *Item) appendTo(b []byte) []byte {
	stamped := byte(0)
	if it.Stamp != (Stamp{}) {
		stamped = 1
	}
	b = append(b, byte(it.Kind), stamped)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(it.Name))) //nolint:gosec // at most MaxItem
	b = binary.LittleEndian.AppendUint32(b, uint32(len(it.Body))) //nolint:gosec // the same
	if stamped == 1 {
		b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, it.Stamp.Origin), it.Stamp.Number)
	}
	return longcopy.Append(append(b, it.Name...), it.Body)
}

// parse decodes the frame at the start of p. Name and Body alias p. If the returned size exceeds len(p), the frame is
// incomplete: at least size bytes are needed, and the event is unchanged.
func (it *Item) parse(p []byte) (size int, err error) {
	if len(p) < headBytes {
		return headBytes, nil
	}
	name, body := uint64(binary.LittleEndian.Uint32(p[2:])), uint64(binary.LittleEndian.Uint32(p[6:]))
	if p[1] > 1 || name+body > MaxItem {
		return 0, fmt.Errorf("%w: %d bytes, stamp flag %d", errFrame, name+body, p[1])
	}
	at := headBytes + int(p[1])*stampBytes
	mid := at + int(name)
	if size = mid + int(body); size > len(p) {
		return size, nil
	}
	it.Kind, it.Stamp, it.Name, it.Body = Kind(p[0]), Stamp{}, p[at:mid:mid], p[mid:size:size]
	if p[1] == 1 {
		it.Stamp = Stamp{binary.LittleEndian.Uint64(p[headBytes:]), binary.LittleEndian.Uint64(p[headBytes+8:])}
	}
	return size, nil
}

func signal(kind Kind, a, b uint64) *Item { return &Item{Kind: kind, Stamp: Stamp{a, b}} }

// hello returns a listener's first frame. dial counts its connection attempts, starting at a random number.
func hello(stream, at, dial uint64) *Item {
	return &Item{Kind: frameHello, Stamp: Stamp{stream, at}, Name: binary.LittleEndian.AppendUint64(nil, dial)}
}

// Read buffer sizes in bytes. Most connections carry little traffic, so the buffer starts small.
const leastRead, mostRead = 1 << 10, 64 << 10

// reader splits a byte stream into frames.
type reader struct {
	r     io.Reader
	heard func() // called whenever bytes arrive
	buf   []byte
	given int // bytes of buf already returned
	room  int // buffer size for the next read
}

// next returns all complete frames received, waiting for at least one. They are valid until the next call.
func (r *reader) next() ([]byte, error) {
	var it Item
	for {
		rest, whole := r.buf[r.given:], 0
		var need int
		for {
			size, err := it.parse(rest[whole:])
			if err != nil {
				return nil, err
			}
			if need = size; size > len(rest)-whole {
				break
			}
			whole += size
		}
		if whole > 0 {
			r.given += whole
			return rest[:whole], nil
		}
		if err := r.read(need); err != nil {
			return nil, err
		}
	}
}

// read reads once from the connection, into a buffer that can hold a frame of the given size.
func (r *reader) read(size int) error {
	rest := r.buf[r.given:]
	switch room := max(size, r.room, leastRead); {
	case cap(r.buf) < room || cap(r.buf) > mostRead && room <= mostRead:
		r.buf = append(longcopy.Room(room), rest...)
	case r.given > 0:
		r.buf = append(r.buf[:0], rest...)
	}
	r.given = 0
	n, err := r.r.Read(r.buf[len(r.buf):cap(r.buf)])
	if r.buf = r.buf[:len(r.buf)+n]; n == 0 {
		return err
	}
	if len(r.buf) == cap(r.buf) {
		r.room = min(4*cap(r.buf), mostRead)
	}
	r.heard()
	return nil
}

// first reads the connection's first frame, which must have the given kind. It is valid until the next read.
func (r *reader) first(kind Kind) (*Item, error) {
	p, err := r.next()
	if err != nil {
		return nil, err
	}
	var it Item
	size, _ := it.parse(p)
	if r.given -= len(p) - size; it.Kind != kind {
		return nil, fmt.Errorf("%w: the first one is of kind %d", errFrame, it.Kind)
	}
	return &it, nil
}
