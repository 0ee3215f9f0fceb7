package broker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// Kind says what an item is, or what a wish is for. The numbers are sent to other nodes.
type Kind uint8

// The kinds.
const (
	Channel Kind = iota + 1 // a message; Name is its channel
	Shard                   // a message of a sharded channel
	Pattern                 // only of wishes: messages of all channels that match Name
	Change                  // a key has changed; a wish is a pattern of keys
	Tracked                 // an item that [Broker.Send] gives to one node; that node must have a wish of this kind
	Monitor                 // a command that a client has sent
	Lost                    // items of the node whose id is Name may be missing from here on; this node makes it, and every audience gets it
	Back                    // that node is heard again, and knows this node's wishes and no more

	kinds = iota + 1
)

// Frames that are no items. Their numbers are in the stamp.
const (
	frameHello   Kind = iota + 0x80 // to a source: the stream that the listener has read before, and how far; Name is the number of the dial
	frameWelcome                    // to a listener: the stream that follows, and from where
	frameWish                       // to a source: the kind, and how many clients want Name now
	frameSync                       // to a source: a number and that of the connection, which come back behind all items that are on their way
	frameSynced                     // in a stream: these numbers, or none for a mere sign of life
	frameAck                        // to a source: how far the stream has been read
)

// Stamp tells an item from others. The zero value is none.
type Stamp struct{ Origin, Number uint64 }

// Item is one piece of news.
type Item struct {
	Kind       Kind
	Stamp      Stamp
	Name, Body []byte
}

// MaxItem bounds the name and the body of an item together, in bytes. An event loop copies an item at once, which takes some ten milliseconds for the longest.
const MaxItem = 64 << 20

// A frame is the kind, a byte that says whether there is a stamp, the lengths of name and body in four bytes each, then the stamp, the name and the body. Numbers are little endian.
const (
	headBytes  = 10
	stampBytes = 16
)

var errFrame = errors.New("news: malformed frame")

func (it *Item) tooLong() bool { return len(it.Name)+len(it.Body) > MaxItem }

// size is the length of the item's frame.
func (it *Item) size() int {
	if it.Stamp == (Stamp{}) {
		return headBytes + len(it.Name) + len(it.Body)
	}
	return headBytes + stampBytes + len(it.Name) + len(it.Body)
}

// appendTo appends the item's frame.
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

// parse reads the frame at the start of p into the item, whose name and body are parts of p. size is the length of the frame, as far as p tells. If that is more than p has,
// the item is not set.
func (it *Item) parse(p []byte) (size int, err error) {
	if len(p) < headBytes {
		return headBytes, nil
	}
	name, body := uint64(binary.LittleEndian.Uint32(p[2:])), uint64(binary.LittleEndian.Uint32(p[6:]))
	if p[1] > 1 || name+body > MaxItem {
		return 0, fmt.Errorf("%w: %d bytes, marked %d", errFrame, name+body, p[1])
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

// signal is a frame that has two numbers and nothing else.
func signal(kind Kind, a, b uint64) *Item { return &Item{Kind: kind, Stamp: Stamp{a, b}} }

// hello is the frame with which a listener begins. A node numbers its dials, from a random number on.
func hello(stream, at, dial uint64) *Item {
	return &Item{Kind: frameHello, Stamp: Stamp{stream, at}, Name: binary.LittleEndian.AppendUint64(nil, dial)}
}

// Bounds of what is read from a connection at once, in bytes. Most connections carry little, so the buffer begins small.
const leastRead, mostRead = 1 << 10, 64 << 10

// reader cuts what a connection brings into frames.
type reader struct {
	r     io.Reader
	heard func() // is called when bytes have come
	buf   []byte // what has been read
	given int    // how much of it has been returned
	room  int    // for the next read
}

// next returns one whole frame at least, and all others that have come. They are valid until the next call.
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

// read reads more of a frame of that size.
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

// first reads the frame with which a connection begins, which must be of that kind. It is valid until the next read.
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
