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

// maxFirstFrame limits the size of a hello or welcome, in bytes.
const maxFirstFrame = 1 << 10

// readFirst reads a connection's first frame, which must have the given kind, and nothing beyond it.
func readFirst(r io.Reader, kind Kind) (*Event, error) {
	ev, p := new(Event), make([]byte, 0, maxFirstFrame)
	for {
		size, err := ev.parse(p)
		switch {
		case err != nil:
			return nil, err
		case size == len(p) && ev.Kind == kind:
			return ev, nil
		case size == len(p) || size > maxFirstFrame:
			return nil, fmt.Errorf("%w: the first frame has kind %d and %d bytes", errFrame, p[0], size)
		}
		if _, err := io.ReadFull(r, p[len(p):size]); err != nil {
			return nil, err
		}
		p = p[:size]
	}
}

// framer splits a byte stream into frames.
type framer struct {
	partial []byte // the start of an incomplete frame
}

// feed takes the stream's next bytes, at most maxChunk, and calls handle with runs of complete frames. A run longer
// than maxChunk is a single frame, which handle may retain. Other runs are valid only during the call.
func (f *framer) feed(p []byte, handle func(frames []byte) error) error {
	for len(p) > 0 {
		var frames []byte
		var err error
		if len(f.partial) == 0 {
			frames, p = cutComplete(p)
		}
		if len(frames) == 0 {
			frames, p, err = f.assemble(p)
		}
		if len(frames) > 0 {
			err = handle(frames)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// cutComplete splits p before its first incomplete or malformed frame.
func cutComplete(p []byte) (frames, rest []byte) {
	var ev Event
	for at := 0; ; {
		size, err := ev.parse(p[at:])
		if err != nil || size > len(p)-at {
			return p[:at], p[at:]
		}
		at += size
	}
}

// assemble moves bytes from p to the incomplete frame, and returns that frame if they complete it.
func (f *framer) assemble(p []byte) (frame, rest []byte, err error) {
	var ev Event
	for {
		size, err := ev.parse(f.partial)
		switch {
		case err != nil:
			return nil, nil, err
		case size == len(f.partial):
			if frame, f.partial = f.partial, f.partial[:0]; size > maxChunk {
				f.partial = nil
			}
			return frame, p, nil
		case len(p) == 0:
			return nil, nil, nil
		case size > cap(f.partial):
			f.partial = append(longcopy.Alloc(size), f.partial...)
		}
		n := min(len(p), size-len(f.partial))
		f.partial, p = append(f.partial, p[:n]...), p[n:]
	}
}

// inLongFrame reports whether the incomplete frame is longer than maxChunk.
func (f *framer) inLongFrame() bool { return cap(f.partial) > maxChunk }
