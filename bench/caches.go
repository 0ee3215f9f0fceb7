package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// cacheServers are the subjects of `bench replay` and `bench sizes`. The index is the server's color in charts.
var cacheServers = []string{subjectNode, subjectRedis, subjectValkey, subjectMemcached}

var serverTitles = map[string]string{subjectNode: "ringcache", subjectRedis: "Redis", subjectValkey: "Valkey", subjectMemcached: "memcached"}

// cacheOptions are what `bench replay` and `bench sizes` share. Both run many single servers at once, because neither
// measures speed.
type cacheOptions struct {
	launcher
	cached   string
	out      string // directory for the CSV and the SVG
	servers  []string
	versions map[string]string // by server; set by prepare

	starting sync.Mutex // held while a server starts, so that no other is given its ports
}

func (o *cacheOptions) addFlags(fs *flag.FlagSet) {
	o.servers = slices.Clone(cacheServers)
	all := strings.Join(cacheServers, ",")
	fs.Func("subjects", "`list` of servers, comma-separated (default "+all+")", func(list string) error {
		o.servers = strings.Split(list, ",")
		for _, name := range o.servers {
			if !slices.Contains(cacheServers, name) {
				return fmt.Errorf("%q is not one of %s", name, all)
			}
		}
		return nil
	})
	fs.StringVar(&o.cached, "cached", "", "`path` of the cached to measure (default: build this tree)")
	fs.StringVar(&o.out, "out", filepath.Join("docs", "benchmarks"), "existing `directory` for the CSV and SVG files")
	o.addProgramFlags(fs)
}

// prepare checks the output directory and the programs, and builds cached if needed. The caller must remove dir.
func (o *cacheOptions) prepare(ctx context.Context) (dir string, err error) {
	if info, err := os.Stat(o.out); err != nil || !info.IsDir() {
		return "", fmt.Errorf("-out: %s is not a directory (%w)", o.out, errUsage)
	}
	var build []string
	for _, name := range o.servers {
		switch {
		case name != subjectNode:
			err = o.requireProgram(name)
		case o.cached == "":
			build = []string{name}
		}
		if err != nil {
			return "", fmt.Errorf("%w, or leave it out of -subjects", err)
		}
	}
	if dir, err = o.newWorkDir(ctx, build); err != nil {
		return "", err
	}
	o.cached, o.versions = cmp.Or(o.cached, filepath.Join(dir, "cached")), map[string]string{}
	for _, name := range o.servers {
		program := name
		if name == subjectNode {
			program = o.cached
		}
		o.versions[name] = versionNumber.FindString(o.firstOutput(ctx, program, "--version"))
	}
	return dir, nil
}

// cacheConfig is one server's configuration.
type cacheConfig struct {
	server   string
	policy   string // "" = the server's default
	memoryMB int    // 0 = no eviction
}

func (c cacheConfig) flags() (flags []string) {
	switch c.server {
	case subjectMemcached:
		// The default limit of an item is 1 MB including its key.
		return []string{"-I", "2m", "-m", cmp.Or(strings.TrimLeft(strconv.Itoa(c.memoryMB), "0"), memcachedMemory)}
	case subjectNode:
		flags = threadFlags(1)
	}
	if c.policy != "" {
		flags = append(flags, "--maxmemory-policy", c.policy)
	}
	return append(flags, "--maxmemory", strconv.Itoa(c.memoryMB<<20))
}

// startCache starts one server. On error, it leaves nothing running.
func (o *cacheOptions) startCache(ctx context.Context, dir string, c cacheConfig) (*subject, error) {
	o.starting.Lock()
	defer o.starting.Unlock()
	s, err := o.newSubject(dir, c.server)
	if err != nil {
		return nil, err
	}
	switch c.server {
	case subjectNode:
		err = s.startNode(ctx, o.cached, c.flags())
	case subjectMemcached:
		s.memcached = true
		err = s.startMemcached(ctx, c.flags()...)
	default:
		err = s.startRedis(ctx, c.flags()...)
	}
	if err != nil {
		s.stop()
		return nil, fmt.Errorf("start %s: %w", c.server, err)
	}
	return s, nil
}

// startNode starts a single ringcache node. It fails at once if the node exits, as for a policy that it does not know.
func (s *subject) startNode(ctx context.Context, cached string, flags []string) error {
	s.port = freePorts(1)[0]
	if err := s.addNode(cached, s.port, flags); err != nil {
		return err
	}
	var exited error
	err := poll(ctx, s.port, func(ctx context.Context) error {
		if exited = s.checkAlive(); exited != nil {
			return nil //nolint:nilerr // ends the polling
		}
		_, err := query(ctx, s.port, "EXISTS", keyPrefix) // waits until the node serves its slots
		return err
	})
	return cmp.Or(exited, err)
}

// writeResults writes NAME.csv and NAME.svg.
func (o *cacheOptions) writeResults(stdout io.Writer, name string, rows [][]string, svg []byte) error {
	var table bytes.Buffer
	if err := csv.NewWriter(&table).WriteAll(rows); err != nil {
		return err
	}
	base := filepath.Join(o.out, name)
	if err := errors.Join(os.WriteFile(base+".csv", table.Bytes(), 0o644), os.WriteFile(base+".svg", svg, 0o644)); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "\nwrote %s.csv and %s.svg\n", base, base)
	return nil
}

// printRow prints a row of a Markdown table.
func printRow(w io.Writer, cells []string) { fmt.Fprintf(w, "| %s |\n", strings.Join(cells, " | ")) }

func printHead(w io.Writer, cells []string) {
	printRow(w, cells)
	fmt.Fprintln(w, strings.Repeat("|---", len(cells))+"|")
}

// inParallel calls fn for 0 to n-1, at most limit at a time. The first error cancels the others, and is returned.
func inParallel(ctx context.Context, n, limit int, fn func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	permits := make(chan struct{}, limit)
	for i := range n {
		if permits <- struct{}{}; ctx.Err() != nil {
			break
		}
		wg.Go(func() {
			defer func() { <-permits }()
			if err := fn(ctx, i); err != nil {
				cancel(err)
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// cacheKeyLen is the length of the keys, in bytes.
const cacheKeyLen = 16

// filler is the source of values. None of the servers compresses them.
var filler = sync.OnceValue(func() []byte { return bytes.Repeat([]byte{'v'}, 2*maxValue) })

// appendGet appends a read of the given key, in the subject's protocol.
func (s *subject) appendGet(b []byte, key uint64) []byte {
	d := dataset{keyLen: cacheKeyLen}
	if s.memcached {
		return d.appendMemcachedGet(b, key)
	}
	return d.appendGet(b, key)
}

// appendSet appends a write of size bytes to the given key, in the subject's protocol.
func (s *subject) appendSet(b []byte, key uint64, size int) []byte {
	d := dataset{keyLen: cacheKeyLen}
	if s.memcached {
		b = append(d.appendKey(append(b, "set "...), key), " 0 0 "...)
		b = append(strconv.AppendInt(b, int64(size), 10), '\r', '\n')
	} else {
		b = d.appendKey(appendBulkHead(append(b, "*3\r\n$3\r\nSET\r\n"...), cacheKeyLen), key)
		b = appendBulkHead(append(b, '\r', '\n'), size)
	}
	return append(append(b, filler()[:size]...), '\r', '\n')
}

// setReply returns the subject's reply to a successful write.
func (s *subject) setReply() string {
	if s.memcached {
		return "STORED\r\n"
	}
	return "+OK\r\n"
}
