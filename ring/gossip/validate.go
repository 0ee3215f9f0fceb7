package gossip

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"

	"github.com/hashicorp/memberlist"

	"github.com/ringcache/ringcache/ring"
)

// memberlist trusts any input, even unauthenticated: it decompresses without a limit, allocates what the sender
// asks for, and assumes the length of some lists. So each message is validated first. memberlist sees only what a
// ringcache node could have sent: known fields within their limits, neither compressed nor nested.
//
// A message is a type byte followed by a MessagePack map of strings and numbers.

// The types of messages, as memberlist numbers them. No node sends any other type.
const (
	typePing         = 0
	typeIndirectPing = 1
	typeAck          = 2
	typeSuspect      = 3
	typeAlive        = 4
	typeDead         = 5
	typePushPull     = 6 // streams only: a header, then each node's state
	typeCompound     = 7 // packets only: several messages
	typeNack         = 11
	typeChecksum     = 12 // packets only: CRC32, and a message
	typeError        = 13 // streams only
	typeLabel        = 244
)

const (
	// maxStates limits the nodes in one stream: twice a full cluster plus as many departed nodes.
	maxStates = 4 * ring.MaxNodes
	// maxMessage bounds a stream's message in bytes: about a kilobyte for each node.
	maxMessage = maxStates << 10
	// maxUnread limits the bytes buffered across all streams.
	maxUnread = 64 << 20
	// maxFields limits the entries in a message's map. No valid message has more.
	maxFields = 8
	// versions is the length of memberlist's protocol version list.
	versions = 6
)

// errMessage is wrapped by all validation errors.
var errMessage = errors.New("invalid gossip message")

// field is the schema of one value: a string or a number.
type field struct {
	text     bool
	min, max int64 // bounds on the number, or on the string's length in bytes
}

var (
	nodeName = field{text: true, min: 1, max: 64}
	anyName  = field{text: true, max: 64}
	address  = field{text: true, max: net.IPv6len}
	port     = field{max: 1<<16 - 1}
	number   = field{max: 1<<32 - 1}
	flag     = field{max: 1}
	vsn      = field{text: true, min: versions, max: versions}
	meta     = field{text: true, max: memberlist.MetaMaxSize}
)

var messages = map[byte]map[string]field{
	typePing: {"SeqNo": number, "Node": anyName, "SourceAddr": address, "SourcePort": port, "SourceNode": anyName},
	typeIndirectPing: {
		"SeqNo": number, "Target": address, "Port": port, "Node": anyName, "Nack": flag,
		"SourceAddr": address, "SourcePort": port, "SourceNode": anyName,
	},
	typeAck:      {"SeqNo": number, "Payload": {text: true}},
	typeNack:     {"SeqNo": number},
	typeSuspect:  {"Incarnation": number, "Node": nodeName, "From": anyName},
	typeDead:     {"Incarnation": number, "Node": nodeName, "From": anyName},
	typeAlive:    {"Incarnation": number, "Node": nodeName, "Addr": address, "Port": port, "Meta": meta, "Vsn": vsn},
	typePushPull: {"Nodes": {max: maxStates}, "UserStateLen": {}, "Join": flag},
	typeError:    {"Error": {text: true, max: 1 << 10}},
}

var nodeState = map[string]field{
	"Name": nodeName, "Addr": address, "Port": port, "Meta": meta, "Incarnation": number, "State": {max: 3}, "Vsn": vsn,
}

// validator parses a message and keeps its raw bytes.
type validator struct {
	from    io.Reader
	got     []byte
	reserve func(bytes int) bool // optional: charges bytes to a shared budget; false if that is exceeded
}

func (v *validator) next(n int) ([]byte, error) {
	if len(v.got)+n > maxMessage || v.reserve != nil && !v.reserve(n) {
		return nil, fmt.Errorf("%w: too long", errMessage)
	}
	at := len(v.got)
	v.got = append(v.got, make([]byte, n)...)
	_, err := io.ReadFull(v.from, v.got[at:])
	return v.got[at:], err
}

func (v *validator) byte() (byte, error) {
	b, err := v.next(1)
	if err != nil {
		return 0, err
	}
	return b[0], nil
}

// number reads a big-endian number of 1, 2, 4 or 8 bytes.
func (v *validator) number(size int) (uint64, error) {
	b, err := v.next(size)
	if err != nil {
		return 0, err
	}
	var wide [8]byte
	copy(wide[8-size:], b)
	return binary.BigEndian.Uint64(wide[:]), nil
}

// label checks the cluster label that starts each packet and the dialing side of each stream.
func (v *validator) label(want string) error {
	head, err := v.next(2)
	if err != nil {
		return err
	}
	if head[0] != typeLabel || int(head[1]) != len(want) {
		return fmt.Errorf("%w: missing or wrong cluster ID", errMessage)
	}
	b, err := v.next(len(want))
	if err == nil && string(b) != want {
		err = fmt.Errorf("%w: wrong cluster ID", errMessage)
	}
	return err
}

// fields reads a map with known, unique keys and returns its numeric values. Fields with min > 0 are required, because
// memberlist would fail without them.
func (v *validator) fields(known map[string]field) (numbers map[string]int64, err error) {
	head, err := v.byte()
	if err != nil {
		return nil, err
	}
	count := int(head &^ 0x80) // MessagePack fixmap: 0x80 plus the number of entries
	if head&0xf0 != 0x80 || count > maxFields {
		return nil, fmt.Errorf("%w: expected a small map", errMessage)
	}
	numbers = make(map[string]int64, count)
	for range count {
		name, _, err := v.value(field{text: true, max: 16})
		if err != nil {
			return nil, err
		}
		key := string(name)
		f, ok := known[key]
		if _, again := numbers[key]; !ok || again {
			return nil, fmt.Errorf("%w: field %.20q", errMessage, key)
		}
		_, n, err := v.value(f)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		numbers[key] = n
	}
	for name, f := range known {
		if _, ok := numbers[name]; !ok && f.min > 0 {
			return nil, fmt.Errorf("%w: missing %s", errMessage, name)
		}
	}
	return numbers, nil
}

// value reads a string or number within f's bounds. It treats nil as "", and booleans as 0 and 1.
func (v *validator) value(f field) (text []byte, n int64, err error) {
	head, err := v.byte()
	if err != nil {
		return nil, 0, err
	}
	size, isText := 0, true
	switch {
	case head <= 0x7f:
		n, isText = int64(head), false
	case head&0xe0 == 0xa0:
		n = int64(head & 0x1f)
	case head == 0xc0:
	case head == 0xc2, head == 0xc3:
		n, isText = int64(head&1), false
	case head >= 0xcc && head <= 0xcf: // MessagePack uint 8 to 64
		size, isText = 1<<(head-0xcc), false
	case head >= 0xd0 && head <= 0xd3: // MessagePack int 8 to 64
		size, isText = 1<<(head-0xd0), false
	case head >= 0xc4 && head <= 0xc6: // MessagePack bin 8 to 32
		size = 1 << (head - 0xc4)
	case head >= 0xd9 && head <= 0xdb: // MessagePack str 8 to 32
		size = 1 << (head - 0xd9)
	default:
		return nil, 0, fmt.Errorf("%w: a value of type %#x", errMessage, head)
	}
	if size > 0 {
		u, err := v.number(size)
		if err != nil {
			return nil, 0, err
		}
		if head >= 0xd0 && head <= 0xd3 && u>>(8*size-1) == 1 {
			return nil, 0, fmt.Errorf("%w: negative number", errMessage)
		}
		n = int64(min(u, 1<<62))
	}
	if isText != f.text || n < f.min || n > f.max {
		return nil, 0, fmt.Errorf("%w: invalid value %d", errMessage, n)
	}
	if isText {
		text, err = v.next(int(n))
	}
	return text, n, err
}

// message validates one message of a type that packets may carry.
func (v *validator) message() error {
	kind, err := v.byte()
	if err != nil {
		return err
	}
	if kind == typePushPull || kind == typeError || messages[kind] == nil {
		return fmt.Errorf("%w: type %d", errMessage, kind)
	}
	_, err = v.fields(messages[kind])
	return err
}

// checkPacket returns an error unless a member of cluster could have sent the packet.
func checkPacket(b []byte, cluster string) error {
	r := bytes.NewReader(b)
	s := &validator{from: r}
	if err := s.label(cluster); err != nil {
		return err
	}
	rest := b[len(s.got):]
	if len(rest) > 5 && rest[0] == typeChecksum {
		rest = rest[5:]
	}
	if len(rest) < 2 || rest[0] != typeCompound {
		return checkMessage(rest)
	}
	count := int(rest[1])
	lengths := rest[2:]
	if len(lengths) < 2*count {
		return fmt.Errorf("%w: truncated", errMessage)
	}
	parts := lengths[2*count:]
	for i := range count {
		n := int(binary.BigEndian.Uint16(lengths[2*i:]))
		if n > len(parts) {
			return fmt.Errorf("%w: truncated", errMessage)
		}
		if err := checkMessage(parts[:n]); err != nil {
			return err
		}
		parts = parts[n:]
	}
	return nil
}

func checkMessage(b []byte) error {
	s := &validator{from: bytes.NewReader(b)}
	err := s.message()
	if err == nil && len(s.got) != len(b) {
		err = fmt.Errorf("%w: %d trailing bytes", errMessage, len(b)-len(s.got))
	}
	return err
}

// stream reads the one message that each side of a stream sends.
func (v *validator) stream() error {
	kind, err := v.byte()
	if err != nil {
		return err
	}
	if kind != typePushPull && kind != typePing && kind != typeAck && kind != typeError {
		return fmt.Errorf("%w: type %d in a stream", errMessage, kind)
	}
	numbers, err := v.fields(messages[kind])
	if err != nil {
		return err
	}
	for range numbers["Nodes"] {
		if _, err := v.fields(nodeState); err != nil {
			return err
		}
	}
	return nil
}

// checkedConn buffers and validates a stream's single message before memberlist reads it, and then returns EOF.
type checkedConn struct {
	net.Conn
	label  string        // expected label; "" for replies, which have none
	unread *atomic.Int64 // bytes buffered by all connections
	held   int64         // this connection's part of unread
	rest   *bytes.Reader // nil until the message has been read
	err    error
}

func (c *checkedConn) Read(p []byte) (int, error) {
	if c.rest == nil {
		s := &validator{from: bufio.NewReader(c.Conn), reserve: c.reserve}
		if c.label != "" {
			c.err = s.label(c.label)
		}
		if c.err == nil {
			c.err = s.stream()
		}
		c.rest = bytes.NewReader(s.got)
	}
	if c.err != nil {
		return 0, c.err
	}
	return c.rest.Read(p)
}

// reserve accounts for n more buffered bytes, and reports whether the total is within maxUnread.
func (c *checkedConn) reserve(n int) bool {
	c.held += int64(n)
	return c.unread.Add(int64(n)) <= maxUnread
}

func (c *checkedConn) Close() error {
	c.unread.Add(-c.held)
	c.held = 0
	return c.Conn.Close()
}
