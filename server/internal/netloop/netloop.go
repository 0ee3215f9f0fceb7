// Package netloop implements a node's event loops (the reactor pattern). It accepts connections and moves bytes, and
// must not interpret them.
//
// A Group owns a few loops. A Loop is one goroutine, locked to its thread, that serves a share of the connections. All
// callbacks of a Conn run on its loop, so handlers need no locks, and must not block. Other goroutines reach a loop
// only through Post and Adopt.
//
// Each iteration of a loop is a batch:
//
//	wait for events, then BatchStart
//	flush writable connections, read readable ones and call Data
//	run posted functions, Tick if due, and Close callbacks
//	make the call that Blocking returns, if any
//	BatchEnd, then one write per dirty connection, repeated until none is dirty
//
// So the replies of a batch leave in one write per connection. Long output leaves earlier (output.go), and fan-out may
// wait for a later batch (coalesce.go). A closed connection gets no callback but Close. Its descriptor stays open until
// the batch's events are handled, so a stale event cannot reach a new connection with the same descriptor.
//
// On Linux a loop uses epoll (poll_linux.go), and io_uring where available to batch reads and writes
// (batchio_linux.go). Elsewhere, a goroutine per connection feeds the loop (poll_portable.go), which is simple but
// slower. The build tag front_portable selects that transport on Linux too, for tests.
//
// Handlers see only plaintext. A TLS handshake runs on a goroutine (tls.go). Afterwards, records are encrypted and
// decrypted on the loop (tls_linux.go), or by the portable transport's goroutines.
package netloop

import (
	"errors"
	"log/slog"
	"time"
)

const (
	// readBufferSize is the size of a loop's read buffer. It holds a typical pipeline, fits the L2 cache, and limits
	// how long one client occupies the loop.
	readBufferSize = 64 << 10

	// ShortRead is the read size under Conn.ReadShort, in bytes. The portable transport ignores it.
	ShortRead = 256

	// limitedRead is the read size under Loop.LimitReads, in bytes.
	limitedRead = 8 << 10

	// TickInterval is how often Options.Tick runs, and the resolution of this package's deadlines.
	TickInterval = 100 * time.Millisecond

	// FlushTimeout is how long CloseAfterFlush waits without progress: long enough for a slow network, and short enough
	// that peers that never read cannot exhaust descriptors.
	FlushTimeout = 5 * time.Second

	// MaxPosted limits a loop's queue of posted functions. A loop this far behind has stalled for seconds.
	MaxPosted = 64 << 10

	// postedPerBatch limits the posted functions per batch, so that they delay I/O by about a millisecond at most.
	postedPerBatch = 1024

	// eventsPerBatch limits the connections per batch. More would save little, and each may hold a reply buffer.
	eventsPerBatch = 512

	// acceptsPerBatch limits a loop's accepts per listener and batch. Each takes about 30 us, so a burst is spread over
	// the loops and does not stall existing clients.
	acceptsPerBatch = 16

	// lowPriorityPerBatch limits a batch's low-priority events, or the number of its normal events does, if larger.
	lowPriorityPerBatch = 16

	// settleRounds limits a batch's flush rounds when callbacks keep adding output. The rest waits for the next batch.
	settleRounds = 16

	// maxLoops limits Options.Loops, so that a typo cannot start a million threads.
	maxLoops = 1024
)

// Errors that a Close callback may see besides io.EOF (the peer closed) and errors of the operating system.
var (
	// ErrFlushTimeout means that a closing connection made no progress for FlushTimeout.
	ErrFlushTimeout = errors.New("timed out flushing output to the peer")

	// ErrClosed means that the group is already closed.
	ErrClosed = errors.New("the event loops have stopped")
)

// A Handler receives the events of a connection. Its methods run on the connection's loop and must not block. They may
// use any Conn of the same loop.
type Handler interface {
	// Data is called with the next 1 to 65536 bytes of input. p is valid only during the call.
	Data(c *Conn, p []byte)

	// Close is the last callback, and is called exactly once, before the descriptor is closed. err is io.EOF if the
	// peer closed, an I/O error, or the argument of Conn.Close.
	Close(c *Conn, err error)

	// Drained is called when output that had blocked is completely written, or as requested by Conn.NotifyDrained. The
	// portable transport also calls it after each write of more than 16 KB.
	Drained(c *Conn)
}

// An EOFHandler is a Handler that can keep replying after its peer has half-closed the connection.
type EOFHandler interface {
	// OnEOF is called at the end of input. If it returns true, the connection stays open until the handler closes it;
	// otherwise it closes with io.EOF. A full close looks like a half-close until the next write.
	OnEOF(c *Conn) (stay bool)
}

// A HalfCloseHandler is a Handler that is told of a half-close while reading is paused with input still unread. The
// portable transport cannot detect that.
type HalfCloseHandler interface {
	// OnHalfClose is called at most once. OnEOF still follows when all input has been read.
	OnHalfClose(c *Conn)
}

// A ResetHandler is an EOFHandler that can finish the input of a peer that has closed without reading its output.
type ResetHandler interface {
	EOFHandler

	// OnReset is called at most once, possibly from Conn.FlushIfLarge or Conn.EndReplies. unread says whether more Data
	// may follow. If it returns true, input continues up to OnEOF, output only adds to the backlog, and CloseAfterFlush
	// does not wait.
	OnReset(c *Conn, unread bool) (stay bool)
}

// Options configures a Group. Callbacks may be nil.
type Options struct {
	// Loops is the number of loops, 1 to 1024; 0 means one per CPU. A busy loop never yields, so GOMAXPROCS should
	// exceed Loops.
	Loops int

	// NewConn makes the handler of an accepted connection, on the loop that will serve it. If it returns nil the
	// connection is refused: what was appended to Out is written and the connection is closed.
	NewConn func(*Conn) Handler

	Init       func(*Loop) // for each loop, before any of them runs
	BatchStart func(*Loop) // before the first callback of a batch
	Relay      func(*Loop) // after much input, before adopted connections with RelayOutput are written early
	BatchEnd   func(*Loop) // after a batch's input, posted functions and tick, before its flush
	Flushed    func(*Loop) // after a batch's flush
	Tick       func(*Loop) // about every TickInterval, inside a batch
	Panicked   func(*Loop) // after a callback panics, before the process ends; see Conn.WriteOnPanic

	// Blocking is called before BatchEnd, and returns nil or a function that may block. If that does block, the loop
	// goes on without it (blocking.go), so it must not use the loop's state. A batch follows when it has returned.
	Blocking func(*Loop) func()

	// KeepAlive is the TCP keepalive time of accepted connections; 0 disables it. See Group.SetKeepAlive.
	KeepAlive time.Duration

	// MaxHandshakes returns how many descriptors TLS handshakes may use now. tlsconn.MaxHandshakes applies as well.
	MaxHandshakes func() int

	// NotTLSReply is sent to a client that sends plaintext to a TLS listener.
	NotTLSReply string

	// Origin is the zero point of Loop.Mono, by default the process start. Clocks compared with Mono must share it.
	Origin time.Time

	// Logger gets errors that have no handler, such as failed accepts. Nil means slog.Default().
	Logger *slog.Logger
}

// processStart is the default of Options.Origin.
var processStart = time.Now()
