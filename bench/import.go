package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/rdb"
)

type importOptions struct {
	options
	size            int
	cachectl, shake string // paths
	stdin           bool
}

// The importers that are compared.
const (
	importerCachectl     = "cachectl"
	importerShake        = "RedisShake, one address"
	importerShakeCluster = "RedisShake, cluster-aware"
)

func parseImport(args []string, stderr io.Writer) (*importOptions, error) {
	var o importOptions
	fs := newFlagSet("bench import", stderr)
	fs.IntVar(&o.rounds, "rounds", 3, "number of interleaved rounds")
	fs.IntVar(&o.keys, "keys", 5_000_000, "number of string keys")
	fs.IntVar(&o.size, "size", 32, "value size in bytes")
	fs.IntVar(&o.threads, "threads", 0, "--threads of every ringcache node; 0 uses the default")
	fs.StringVar(&o.cachectl, "cachectl", "", "`path` of cachectl (default: build it)")
	fs.StringVar(&o.shake, "redis-shake", "", "`path` of a RedisShake 4 binary to compare with")
	fs.BoolVar(&o.stdin, "stdin", false, "generate the data into a pipe instead of a file")
	subject := fs.String("subject", subjectCluster, "the target; SUBJECT:PATH selects another cached binary")
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	switch o.subjects = []string{*subject}; {
	case o.rounds < 1 || o.keys < 1 || o.size < 1 || o.threads < 0:
		return nil, fmt.Errorf("-rounds, -keys and -size must be positive (%w)", errUsage)
	case !isRingcache(*subject):
		return nil, fmt.Errorf("-subject: %s is not ringcache (%w)", *subject, errUsage)
	case o.stdin && o.shake != "":
		return nil, fmt.Errorf("-redis-shake needs a file: omit -stdin (%w)", errUsage)
	}
	return &o, nil
}

// importResult holds the time, the importer's and the nodes' CPU time in seconds, and the importer's peak RSS in MB.
type importResult [4]float64

// runImport imports the same generated RDB file with each importer, each time into a new cluster.
func runImport(ctx context.Context, o *importOptions, stdout, stderr io.Writer) error {
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := o.prepare(ctx, dir); err != nil {
		return err
	}
	importers := []string{importerCachectl}
	if o.shake != "" {
		importers = append(importers, importerShake, importerShakeCluster)
	}
	runs := make(map[string][]importResult)
	for round := range o.rounds {
		for _, name := range importers {
			r, err := o.measureImport(ctx, dir, name)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			runs[name] = append(runs[name], r)
			fmt.Fprintf(stderr, "round %d  %-26s %.2f s\n", round+1, name, r[0])
		}
	}
	fmt.Fprintf(stdout, "Import of %d keys of %d bytes into %s; %s\n\n", o.keys, o.size, o.subjects[0], roundsOf(runs))
	fmt.Fprintln(stdout, "| importer | time, s | importer's CPU time, s | nodes' CPU time, s | importer's peak RSS, MB |\n|---|---|---|---|---|")
	for _, name := range importers {
		cells := []string{name}
		for column := range len(importResult{}) {
			var values []float64
			for _, r := range runs[name] {
				values = append(values, r[column])
			}
			cells = append(cells, formatCell(median(values), 2))
		}
		fmt.Fprintf(stdout, "| %s |\n", strings.Join(cells, " | "))
	}
	return nil
}

const importFile = "import.rdb"

// prepare builds cachectl and writes the file, as far as they are needed.
func (o *importOptions) prepare(ctx context.Context, dir string) (err error) {
	if o.cachectl, err = o.buildCachectl(ctx, dir, o.cachectl); err != nil || o.stdin {
		return err
	}
	f, err := os.Create(filepath.Join(dir, importFile))
	if err != nil {
		return err
	}
	return errors.Join(writeRDB(f, o.keys, o.size), f.Close())
}

// writeRDB writes strings of random bytes. It holds no whole value: a child's peak RSS is at least its parent's.
func writeRDB(to io.Writer, keys, size int) error {
	const header, end = "REDIS0009\xfe\x00", "\xff"
	w, random := bufio.NewWriterSize(to, 64<<10), rand.NewChaCha8([32]byte{})
	var sum uint64
	var err error
	write := func(p []byte) {
		sum = rdb.Checksum(sum, p)
		_, err = w.Write(p)
	}
	write([]byte(header))
	var key []byte
	buf := make([]byte, 64<<10)
	for i := 0; i < keys && err == nil; i++ {
		key = fmt.Appendf(key[:0], "key:%012d", i)
		write(rdb.AppendLength(rdb.AppendString(rdb.AppendType(buf[:0], rdb.TypeString), key), uint64(size)))
		for left := size; left > 0; left -= len(buf) {
			part := buf[:min(left, len(buf))]
			_, _ = random.Read(part)
			write(part)
		}
	}
	write([]byte(end))
	write(binary.LittleEndian.AppendUint64(nil, sum))
	return w.Flush()
}

func (o *importOptions) measureImport(ctx context.Context, dir, importer string) (r importResult, err error) {
	s, err := o.startSubject(ctx, dir, o.subjects[0], o.threads)
	if err != nil {
		return r, err
	}
	defer s.stop()
	cmd, err := o.importCommand(ctx, s, importer, filepath.Join(dir, importFile))
	if err != nil {
		return r, err
	}
	if o.stdin {
		data, generator := io.Pipe()
		defer data.Close()
		go func() { generator.CloseWithError(writeRDB(generator, o.keys, o.size)) }()
		cmd.Stdin = data
	}
	before, err := s.cpuMicros()
	if err != nil {
		return r, err
	}
	start := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		return r, fmt.Errorf("%w\n%s", err, out)
	}
	took, state := time.Since(start), cmd.ProcessState
	after, err := s.cpuMicros()
	peak := float64(state.SysUsage().(*syscall.Rusage).Maxrss) / 1024
	if runtime.GOOS == "darwin" { // it counts bytes, and Linux KB
		peak /= 1024
	}
	r = importResult{took.Seconds(), (state.UserTime() + state.SystemTime()).Seconds(), float64(after-before) / 1e6, peak}
	return r, errors.Join(err, o.checkImported(ctx, s))
}

func (o *importOptions) importCommand(ctx context.Context, s *subject, importer, file string) (*exec.Cmd, error) {
	if o.stdin {
		file = "-"
	}
	if importer == importerCachectl {
		return o.command(ctx, o.cachectl, "-a", addr(s.port), "import", file), nil
	}
	path := filepath.Join(s.dir, "shake.toml")
	config := fmt.Sprintf("[rdb_reader]\nfilepath = %q\n[redis_writer]\naddress = %q\ncluster = %t\n[advanced]\ndir = %q\n",
		file, addr(s.port), importer == importerShakeCluster, filepath.Join(s.dir, "shake"))
	return o.command(ctx, o.shake, path), os.WriteFile(path, []byte(config), 0o600)
}

func (o *importOptions) checkImported(ctx context.Context, s *subject) error {
	c, err := client.Dial(ctx, addr(s.port), client.Options{})
	if err != nil {
		return err
	}
	defer c.Close()
	keys, err := c.Do(ctx, "DBSIZE")
	if err == nil && keys.Int != int64(o.keys) {
		err = fmt.Errorf("the target has %d of %d keys", keys.Int, o.keys)
	}
	return err
}
