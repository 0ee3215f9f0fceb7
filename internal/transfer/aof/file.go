package aof

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/transfer/propagated"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
	"github.com/ringcache/ringcache/server/replay"
)

// adviceRewrite follows errors about commands. A snapshot has keys instead, which an import can skip.
const adviceRewrite = "if the file is intact, load it into Redis, run SAVE there, and use that RDB file"

// file is one append-only file: an optional RDB preamble, and commands.
type file struct {
	*os.File
	preamble int64 // its size; 0 if there is none
	end      int64 // of the commands to replay, even if a server appends more

	renames []Rename
}

// contents returns the first size bytes of the file, decompressed if need be.
func (f *file) contents(size int64) (r io.Reader, compressed bool, err error) {
	raw := bufio.NewReaderSize(io.NewSectionReader(f, 0, size), bufferBytes)
	if r, err = rdbfile.Decompress(raw); err != nil {
		return nil, false, fmt.Errorf("%s: %w", f.Name(), err)
	}
	return r, r != io.Reader(raw), nil
}

// measurePreamble sets f.preamble, and verifies the preamble's checksum. A compressed one must fill its file.
func (f *file) measurePreamble(ctx context.Context) error {
	if !rdbfile.HasMagic(f) {
		return nil
	}
	in, compressed, err := f.contents(f.end)
	if err != nil {
		return err
	}
	r := rdbfile.NewReader(bufio.NewReaderSize(in, bufferBytes))
	r.MaxPayload = 0 // keeps no value
	for err == nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		_, err = r.Next()
	}
	switch {
	case err != io.EOF: //nolint:errorlint // only the plain EOF is the proper end
	case compressed:
		f.preamble, err = f.end, r.CheckEnd() // which reaches the checksum
	default:
		f.preamble, err = r.Offset(), nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.Name(), err)
	}
	return nil
}

// eachCommand passes the file's commands to run, in the form that a client may send. If the error wraps errTorn,
// complete is the offset from which they must be left out.
func (f *file) eachCommand(ctx context.Context, run func(r *reader, args [][]byte) error) (complete int64, err error) {
	r := newReader(io.NewSectionReader(f, f.preamble, f.end-f.preamble), f.preamble)
	for ctx.Err() == nil {
		args, err := r.next()
		switch {
		case errors.Is(err, io.EOF):
			return f.end, nil
		case errors.Is(err, errTorn):
			return r.complete, fmt.Errorf("%s: offset %d: %w (%d bytes)", f.Name(), r.complete, err, f.end-r.complete)
		case err != nil:
			return 0, fmt.Errorf("%s: offset %d: %w", f.Name(), r.start, err)
		}
		name := f.originalName(args[0])
		args[0] = name
		if r.db >= replay.Databases {
			err = fmt.Errorf("ringcache has only the databases 0 to %d", replay.Databases-1)
		} else if args, err = forClient(args); err == nil {
			err = run(r, args)
		}
		if err != nil {
			return 0, fmt.Errorf("%s: offset %d: cannot replay %.40q in database %d: %w; %s", f.Name(), r.start, name, r.db, err, adviceRewrite)
		}
	}
	return 0, context.Cause(ctx)
}

// Rename is a rename-command line of the server that wrote the files. An empty To has disabled the command.
type Rename struct{ From, To string }

// originalName undoes rename-command, because Redis logs a command under the name that its client has used.
func (f *file) originalName(name []byte) []byte {
	for _, r := range slices.Backward(f.renames) {
		if r.To != "" && strings.EqualFold(string(name), r.To) {
			name = []byte(r.From)
		}
	}
	return name
}

func forClient(args [][]byte) ([][]byte, error) {
	const plainArgs = 3 // a command without options needs no copy
	if is(args[0], "restore-asking") {
		args[0] = []byte("RESTORE")
	}
	if len(args) <= plainArgs {
		return args, nil
	}
	words := []string{strings.ToUpper(string(args[0]))}
	if !propagated.Differs(words[0]) {
		return args, nil
	}
	for _, arg := range args[1:] {
		words = append(words, string(arg))
	}
	words, err := propagated.ForClient(words)
	args = args[:0]
	for _, word := range words {
		args = append(args, []byte(word))
	}
	return args, err
}
