package scan

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/spill"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/server/resp"
)

// readStep is how many bytes of a reply are read at a time. A declared length alone allocates no more.
const readStep = 1 << 20

// readLarge reads one key of about size bytes into buf.
func (c *Conn) readLarge(ctx context.Context, db int, key string, size int64, buf *spill.Buffer) ([]Value, error) {
	paged := false
	if size > transfer.MaxValueBytes {
		info, err := c.pipeline(ctx, db, []string{"INFO", "ringcache"})
		if err != nil {
			return nil, err
		}
		paged = c.isTarget || strings.Contains(info[0].Str, "node_id:")
	}
	values, err := c.read(ctx, db, []string{key}, false)
	if err != nil || !values[0].exists {
		return values, err
	}
	if paged {
		err = readPages(ctx, c, db, key, buf)
		paged = !transfer.Refused(err) // DUMP needs fewer rights, and its reply may be far smaller than size
	}
	if !paged {
		err = c.retry(ctx, func() error { return c.dumpTo(ctx, db, key, buf) })
	}
	if err != nil {
		return nil, fmt.Errorf("key %.200q: %w", key, err)
	}
	if len(buf.B) > 0 {
		values[0].Payload, values[0].Paged = buf.B, paged
	}
	return values, nil
}

// dumpTo reads the reply of DUMP on a connection of its own, because a client.Conn would hold it in memory.
func (c *Conn) dumpTo(ctx context.Context, db int, key string, buf *spill.Buffer) error {
	socket, err := c.dialSocket(ctx)
	if err != nil {
		return err
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	var requests [][]string
	if c.auth != nil {
		requests = append(requests, c.auth)
	}
	if db != 0 {
		requests = append(requests, []string{"SELECT", strconv.Itoa(db)})
	}
	r := bufio.NewReader(deadlineReader{socket})
	for _, args := range append(requests, []string{"DUMP", key}) {
		var w resp.Writer
		w.Array(len(args))
		for _, arg := range args {
			w.BulkString(arg)
		}
		if _, err := socket.Write(w.B); err != nil {
			return err
		}
		// The other connection has logged in. If AUTH is refused here, its certificate names the user.
		if err := readBulk(r, buf); err != nil && (args[0] != "AUTH" || !transfer.Refused(err)) {
			return err
		}
	}
	return nil
}

// deadlineReader bounds each read, and not the whole reply.
type deadlineReader struct{ net.Conn }

func (r deadlineReader) Read(p []byte) (int, error) {
	_ = r.SetDeadline(time.Now().Add(roundTripTimeout)) // if this fails, so does Read
	return r.Conn.Read(p)
}

// readBulk replaces the contents of buf with one reply. OK and null leave it empty.
func readBulk(r *bufio.Reader, buf *spill.Buffer) error {
	buf.Reset()
	line, err := r.ReadSlice('\n')
	if err != nil {
		return fmt.Errorf("read a reply: %w", err)
	}
	text := strings.TrimSpace(string(line[1:]))
	size, err := strconv.Atoi(text)
	switch {
	case line[0] == '-':
		return &client.ServerError{Text: text}
	case string(line) == "+OK\r\n", string(line) == "$-1\r\n":
		return nil
	case line[0] != '$' || err != nil || size <= 0:
		return client.ErrProtocol
	}
	for at := 0; at < size; at = len(buf.B) {
		n := min(size-at, readStep)
		if err := buf.Grow(n); err != nil {
			return transfer.Permanent(err)
		}
		buf.B = buf.B[:at+n]
		if _, err := io.ReadFull(r, buf.B[at:]); err != nil {
			return fmt.Errorf("read a reply: %w", err)
		}
	}
	_, err = r.Discard(len("\r\n"))
	return err
}
