package psync

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Limits of one command. The target accepts no more.
const (
	maxArgs         = 1 << 20
	maxArgBytes     = 512 << 20
	maxCommandBytes = 1 << 30

	preallocatedArgs = 16 // whatever a header claims
)

// ErrMalformed is wrapped when the replication stream violates the protocol or a limit.
var ErrMalformed = errors.New("malformed replication stream")

// Command is a command of the replication stream.
type Command struct {
	DB   int
	Args []string // the name in upper case, and the arguments
}

// Stream parses a replication stream.
type Stream struct {
	// Reserve, if set, is called with the size of each argument before it is read.
	Reserve func(bytes int64) error

	in            *bufio.Reader
	offset        int64
	db            int
	inTransaction bool
}

// NewStream returns a parser for a stream that begins after offset, with db selected.
func NewStream(r io.Reader, offset int64, db int) *Stream {
	return &Stream{in: bufio.NewReaderSize(r, bufferBytes), offset: offset, db: db}
}

// Offset returns the replication offset after the last command.
func (s *Stream) Offset() int64 { return s.offset }

// InTransaction reports whether Offset is between MULTI and EXEC, which also enclose the effects of a script.
func (s *Stream) InTransaction() bool { return s.inTransaction }

// Next consumes one command. Args is nil if the command belongs to the protocol, as SELECT and PING do.
func (s *Stream) Next() (Command, error) {
	args, err := s.readArgs()
	if err != nil {
		return Command{}, err
	}
	args[0] = strings.ToUpper(args[0])
	switch args[0] {
	case "PING", "REPLCONF": // GETACK needs no answer of its own, because all progress is acknowledged at once
	case "MULTI", "EXEC":
		s.inTransaction = args[0] == "MULTI"
	case "SELECT":
		db, err := strconv.ParseUint(args[len(args)-1], 10, 31)
		if err != nil || len(args) != 2 {
			return Command{}, s.malformed("invalid SELECT")
		}
		s.db = int(db)
	default:
		return Command{DB: s.db, Args: args}, nil
	}
	return Command{}, nil
}

func (s *Stream) malformed(format string, args ...any) error {
	return fmt.Errorf("%w at offset %d: %s", ErrMalformed, s.offset, fmt.Sprintf(format, args...))
}

func (s *Stream) readArgs() ([]string, error) {
	n, err := s.readHeader('*', maxArgs)
	if err != nil {
		return nil, err
	}
	if n == 0 {
		return nil, s.malformed("empty command")
	}
	args, budget := make([]string, 0, min(n, preallocatedArgs)), maxCommandBytes
	for range n {
		size, err := s.readHeader('$', min(maxArgBytes, budget))
		if err == nil && s.Reserve != nil {
			err = s.Reserve(int64(size))
		}
		if err != nil {
			return nil, err
		}
		arg, err := s.readBulk(size)
		if err != nil {
			return nil, err
		}
		args, budget = append(args, arg), budget-size
	}
	return args, nil
}

func (s *Stream) readHeader(kind byte, limit int) (int, error) {
	line, err := s.in.ReadSlice('\n')
	if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
		return 0, err
	}
	digits, complete := bytes.CutSuffix(line[1:], []byte("\r\n"))
	n, err := strconv.Atoi(string(digits))
	if line[0] != kind || !complete || err != nil || n < 0 || n > limit {
		return 0, s.malformed("expected %q and a length of at most %d, got %.40q", kind, limit, line)
	}
	s.offset += int64(len(line))
	return n, nil
}

// readString allocates at most a small multiple of the bytes that have arrived, and discards a seventh of size.
func (s *Stream) readString(size int) (head string, err error) {
	const growth = 8
	if size > bufferBytes {
		if head, err = s.readString(size / growth); err != nil {
			return "", err
		}
	}
	var b strings.Builder
	b.Grow(size)
	b.WriteString(head)
	for b.Len() < size {
		part, err := s.in.Peek(min(size-b.Len(), bufferBytes))
		if err != nil {
			return "", err
		}
		b.Write(part)
		_, _ = s.in.Discard(len(part)) // they are buffered
	}
	return b.String(), nil
}

func (s *Stream) readBulk(size int) (string, error) {
	arg, err := s.readString(size + len("\r\n"))
	if err != nil {
		return "", err
	}
	arg, ok := strings.CutSuffix(arg, "\r\n")
	if !ok {
		return "", s.malformed("an argument does not have its declared length %d", size)
	}
	s.offset += int64(size + len("\r\n"))
	return arg, nil
}
