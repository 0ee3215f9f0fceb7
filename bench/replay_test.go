package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/bench/trace"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// fakeMemcached serves a cache that never evicts, and refuses values of 13 bytes.
func fakeMemcached(conn net.Conn) {
	defer conn.Close()
	in, out, sizes := bufio.NewReaderSize(conn, 1<<20), bufio.NewWriterSize(conn, 1<<20), map[string]int{}
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		var key string
		var size int
		if n, _ := fmt.Sscanf(line, "set %s 0 0 %d", &key, &size); n == 2 {
			in.Discard(size + 2)
			if size == 13 {
				out.WriteString("SERVER_ERROR out of memory storing object\r\n")
			} else {
				sizes[key] = size
				out.WriteString("STORED\r\n")
			}
		} else {
			if key = strings.Fields(line)[1]; sizes[key] > 0 {
				fmt.Fprintf(out, "VALUE %s 0 %d\r\n%s\r\n", key, sizes[key], filler()[:sizes[key]])
			}
			out.WriteString("END\r\n")
		}
		if in.Buffered() == 0 {
			out.Flush()
		}
	}
}

func TestCacheAsideCountsAndPaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := make([]trace.Request, 1000)
		for i := range requests {
			requests[i] = trace.Request{Key: uint32(i / 2 % 300), Bytes: 10} // 100 keys in the warm-up
		}
		requests[999] = trace.Request{Key: 999, Bytes: 13}
		conn, server := net.Pipe()
		defer conn.Close()
		go fakeMemcached(server)
		c := cacheAside{s: &subject{memcached: true}, conn: conn, in: bufio.NewReader(conn)}
		got, err := c.run(t.Context(), requests, 100*time.Second)
		must(t, err)
		const lastPipeline = 968 // 200 + 12 × replayDepth
		want := replayResult{reads: 800, misses: 201, readBytes: 8003, missedBytes: 2013, refused: 1, took: lastPipeline * time.Second / 10}
		if got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	})
}

func TestReadValueRejectsOtherReplies(t *testing.T) {
	for _, reply := range []string{"-LOADING\r\n", "$-2\r\n", "$99999999\r\n", "VALUE k 0 x\r\n", "$5\r\nab", "\r\n"} {
		if _, err := (&cacheAside{in: bufio.NewReader(strings.NewReader(reply))}).readValue(); err == nil {
			t.Errorf("%q is accepted", reply)
		}
	}
}

func TestReplayAndSizesFlags(t *testing.T) {
	for line, want := range map[string]string{
		"replay -policies volatile-lru": "choose from", "replay -memory 1": "-memory must be", "replay -skew NaN": "-skew must be",
		"replay -subjects twemproxy-3": "is not one of", "replay -requests -1": "-requests", "replay -for 0s": "-for", "replay -value 0": "-value",
		"replay -subjects redis-server -policies allkeys-density": "only ringcache has",
		"replay -memory 4,5,6,7,8,9,10,11,12,13,14,15,16":         "104 servers",
		"sizes -size 2000000": "-size", "sizes -data 0": "-data", "sizes -spread 100": "-spread", "sizes -servers 0": "-servers",
	} {
		var err error
		if args := strings.Fields(line); args[0] == "replay" {
			_, err = parseReplay(args[1:], io.Discard)
		} else {
			_, err = parseSizes(args[1:], io.Discard)
		}
		if !errors.Is(err, errUsage) {
			t.Errorf("%s: %v", line, err)
		}
		wantText(t, err, want)
	}
}

func TestReplay(t *testing.T) {
	testenv.CheckOnly(t, "it builds and runs cached")
	testenv.Tool(t, "redis-server")
	dir := t.TempDir()
	file := filepath.Join(dir, "loop.txt")
	var text strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&text, "page/%d 20000\n", i%400) // 8 MB
	}
	must(t, os.WriteFile(file, []byte(text.String()), 0o600))
	o, err := parseReplay([]string{
		"-trace", file, "-subjects", "ringcache-1,redis-server", "-policies", "allkeys-lru", "-memory", "32,4", "-for", "1ms", "-out", dir,
	}, io.Discard)
	must(t, err)
	o.launcher = testLauncher()
	var out strings.Builder
	must(t, runReplay(context.Background(), o, &out, io.Discard))
	rows := cells(t, out.String(), "| subject")
	if len(rows) != 2 {
		t.Fatal(out.String())
	}
	for _, row := range rows {
		if strings.HasPrefix(row[1], "0.0 ") || !strings.HasPrefix(row[2], "0.0 ") {
			t.Errorf("want misses only with 4 MB: %q", row)
		}
	}
	wantFile(t, filepath.Join(dir, "misses.csv"), "\nloop,Redis,", ",allkeys-lru,32,", ",1600,0,0.00,")
	wantFile(t, filepath.Join(dir, "misses.svg"), "ringcache allkeys-lru", "loop, 8 MB of values")
}

func TestSizesReport(t *testing.T) {
	dir := t.TempDir()
	o, err := parseSizes([]string{"-size", "10000,100", "-subjects", "memcached", "-out", dir}, io.Discard)
	must(t, err)
	at := func(full int64) []sizeResult {
		return []sizeResult{{keys: 5, data: 100 << 20, empty: settledRSS{bytes: 10 << 20}, full: settledRSS{bytes: full << 20, steady: true}}}
	}
	var out strings.Builder
	must(t, o.report(&out, [][]sizeResult{at(160), at(120)}))
	wantText(t, out.String(), "| 100 B | 1.50 |", "| 10 kB | 1.10 |")
	wantFile(t, filepath.Join(dir, "value-sizes.csv"), "memcached,,10000,5,100.0,10.0,120.0,1.100,true")
	wantFile(t, filepath.Join(dir, "value-sizes.svg"), ">1 kB<", "<polyline")
}

func TestSizes(t *testing.T) {
	testenv.SoakOnly(t, "it waits twelve seconds for resident memory to settle")
	testenv.Tool(t, "memcached")
	o, err := parseSizes([]string{"-size", "1000,1000000", "-data", "64", "-subjects", "ringcache-1,memcached", "-out", t.TempDir()}, io.Discard)
	must(t, err)
	o.launcher = testLauncher()
	var out strings.Builder
	must(t, runSizes(context.Background(), o, &out, io.Discard))
	for _, row := range cells(t, out.String(), "| value size") {
		if !strings.HasPrefix(row[1], "1.") || !strings.HasPrefix(row[2], "1.") {
			t.Errorf("want one to two bytes of memory per byte: %q", row)
		}
	}
}

func wantFile(t *testing.T, path string, parts ...string) {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	wantText(t, string(text), parts...)
}
