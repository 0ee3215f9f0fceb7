package aof

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
)

// Limits of one command. Memory grows with the bytes that were read, never with a declared length.
const (
	maxArgs         = 1 << 24
	maxCommandBytes = 1 << 30

	// bufferBytes is also the limit of a header or an annotation.
	bufferBytes = 256 << 10
)

// errTorn means that a file ends within a command or a transaction.
var errTorn = errors.New("the file ends in an incomplete command or transaction")

// reader parses the commands of one file. It follows SELECT, MULTI and EXEC, and skips annotations.
type reader struct {
	db       int
	offset   int64 // of the next byte
	start    int64 // offset of the last command
	complete int64 // offset up to which all commands and transactions are complete

	in      *bufio.Reader
	inMulti bool
	data    []byte // the arguments of the last command
	ends    []int  // of each argument in data
	args    [][]byte
}

// newReader reads from r, which starts at an offset of its file.
func newReader(r io.Reader, offset int64) *reader {
	return &reader{in: bufio.NewReaderSize(r, bufferBytes), offset: offset, complete: offset}
}

// next returns a command, which is valid until the next call. At the end, it returns io.EOF or errTorn.
func (r *reader) next() ([][]byte, error) {
	for {
		if r.start = r.offset; !r.inMulti {
			r.complete = r.offset
		}
		first, err := r.in.Peek(1)
		switch {
		case errors.Is(err, io.EOF) && r.inMulti:
			return nil, errTorn
		case err != nil:
			return nil, err
		case first[0] == '#':
			_, err = r.readLine()
		default:
			var handled bool
			if err = r.readCommand(); err == nil {
				handled, err = r.follow()
			}
			if err == nil && !handled {
				return r.args, nil
			}
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, errTorn
		} else if err != nil {
			return nil, err
		}
	}
}

func is(arg []byte, name string) bool {
	return len(arg) == len(name) && bytes.EqualFold(arg, []byte(name))
}

// follow handles the commands that change no data.
func (r *reader) follow() (handled bool, err error) {
	switch name := r.args[0]; {
	case is(name, "multi"):
		r.inMulti = true
	case is(name, "exec"):
		r.inMulti = false
	case is(name, "select"):
		db, err := strconv.ParseUint(string(r.args[len(r.args)-1]), 10, 31)
		if err != nil || len(r.args) != 2 {
			return false, errors.New("damaged: invalid SELECT")
		}
		r.db = int(db)
	default:
		return is(name, "script") || is(name, "publish") || is(name, "ping"), nil
	}
	return true, nil
}

func (r *reader) readCommand() error {
	n, err := r.readHeader('*', maxArgs)
	if err == nil && n == 0 {
		err = errors.New("damaged: an empty command")
	}
	r.data, r.ends, r.args = r.data[:0], r.ends[:0], r.args[:0]
	for ; n > 0 && err == nil; n-- {
		err = r.readArgument()
	}
	from := 0
	for _, end := range r.ends {
		r.args, from = append(r.args, r.data[from:end:end]), end
	}
	return err
}

func (r *reader) readArgument() error {
	size, err := r.readHeader('$', maxCommandBytes-len(r.data))
	if err != nil {
		return err
	}
	end := len(r.data) + size
	for left := size + len("\r\n"); left > 0; {
		from, n := len(r.data), min(left, max(len(r.data), bufferBytes))
		r.data = slices.Grow(r.data, n)[:from+n]
		if _, err := io.ReadFull(r.in, r.data[from:]); err != nil {
			return err
		}
		left -= n
	}
	if string(r.data[end:]) != "\r\n" {
		return fmt.Errorf("damaged: an argument does not have its declared length %d", size)
	}
	r.data, r.ends = r.data[:end], append(r.ends, end)
	r.offset += int64(size + len("\r\n"))
	return nil
}

// readHeader quotes only one byte in its errors, because others may belong to a value.
func (r *reader) readHeader(kind byte, limit int) (int, error) {
	if first, err := r.in.Peek(1); err == nil && first[0] != kind {
		return 0, fmt.Errorf("damaged: expected %q, but found %q", kind, first)
	}
	line, err := r.readLine()
	if err != nil {
		return 0, err
	}
	digits, complete := bytes.CutSuffix(line[1:], []byte("\r\n"))
	n, err := strconv.ParseUint(string(digits), 10, 31)
	if !complete || err != nil || int(n) > limit {
		return 0, fmt.Errorf("damaged or too large: expected a length of at most %d after %q", limit, kind)
	}
	return int(n), nil
}

func (r *reader) readLine() ([]byte, error) {
	line, err := r.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return nil, fmt.Errorf("damaged: a line exceeds %d bytes", bufferBytes)
	}
	r.offset += int64(len(line))
	return line, err
}
