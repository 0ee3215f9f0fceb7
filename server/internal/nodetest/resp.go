package nodetest

import (
	"bufio"
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/server/resp"
)

// Encode returns a request in RESP.
func Encode(args ...string) string {
	const framing = 16 // bytes around an argument, at most
	size := framing
	for _, a := range args {
		size += len(a) + framing
	}
	var b strings.Builder
	b.Grow(size) // a large value is copied only once
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, a := range args {
		fmt.Fprintf(&b, "$%d\r\n", len(a))
		b.WriteString(a)
		b.WriteString("\r\n")
	}
	return b.String()
}

// Cmd returns a request in RESP, given as words separated by spaces.
func Cmd(line string) string { return Encode(strings.Fields(line)...) }

// Eval returns an EVAL request in RESP.
func Eval(script string, keys ...string) string {
	w := resp.Writer{}
	w.Array(3 + len(keys))
	for _, arg := range append([]string{"EVAL", script, fmt.Sprint(len(keys))}, keys...) {
		w.BulkString(arg)
	}
	return string(w.B)
}

// readReply appends one whole reply to buf.
func readReply(rd *bufio.Reader, buf []byte) ([]byte, error) {
	line, err := rd.ReadBytes('\n')
	buf = append(buf, line...)
	if err != nil {
		return buf, err
	}
	n, _ := strconv.Atoi(strings.TrimSpace(string(line[1:])))
	switch line[0] {
	case '$', '=', '!':
		if n >= 0 {
			buf = slices.Grow(buf, n+2)
			k, err := ReadFull(rd, buf[len(buf):][:n+2])
			return buf[:len(buf)+k], err
		}
	case '%':
		n *= 2
		fallthrough
	case '*', '~', '>':
		for range max(n, 0) {
			if buf, err = readReply(rd, buf); err != nil {
				return buf, err
			}
		}
	}
	return buf, nil
}

// withBars returns raw with "|" in place of each line ending.
func withBars(raw []byte) string {
	var b strings.Builder
	b.Grow(len(raw))
	for {
		line, rest, found := bytes.Cut(raw, []byte("\r\n"))
		b.Write(line)
		if !found {
			return b.String()
		}
		b.WriteByte('|')
		raw = rest
	}
}

// ReadFull fills b from rd.
func ReadFull(rd *bufio.Reader, b []byte) (int, error) {
	at := 0
	for at < len(b) {
		n, err := rd.Read(b[at:])
		if at += n; err != nil {
			return at, err
		}
	}
	return at, nil
}

// CountReplies returns the number of complete replies in p, and the bytes that follow them.
func CountReplies(p []byte) (n int, rest []byte, err error) {
	for len(p) > 0 {
		k, ok, err := resp.ReplyLen(p)
		if err != nil || !ok {
			return n, p, err
		}
		n, p = n+1, p[k:]
	}
	return n, nil, nil
}

// Push returns a pushed message as [Client.Reply] does. first is "*" for RESP2 and ">" for RESP3.
func Push(first string, parts ...string) string {
	s := fmt.Sprintf("%s%d|", first, len(parts))
	for _, p := range parts {
		s += fmt.Sprintf("$%d|%s|", len(p), p)
	}
	return s
}

var (
	timeAndAddress = regexp.MustCompile(`\+\d{10}\.\d{6} (\[\d+) 127\.0\.0\.1:\d+\]`)
	timeOfScript   = regexp.MustCompile(`\+\d{10}\.\d{6} (\[\d+ lua\])`)
)

// NormalizeMonitorLine removes the time and the client's address from a line of MONITOR output.
func NormalizeMonitorLine(s string) string {
	return timeOfScript.ReplaceAllString(timeAndAddress.ReplaceAllString(s, "$1]"), "$1")
}
