package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/ringcache/ringcache/bench/load"
)

const (
	largeKey     = "large"
	maxMegabytes = 512             // Redis's default limit on the size of a value
	largeTimeout = 5 * time.Minute // for one command; several times the largest value at 10 MB/s
)

type largeOptions struct {
	options
	megabytes []int         // value sizes
	rate      float64       // background requests per second
	conns     int           // background connections
	span      time.Duration // how long each command is repeated
}

func parseLarge(args []string, stderr io.Writer) (*largeOptions, error) {
	var o largeOptions
	fs := newFlagSet("bench large", stderr)
	o.addRoundFlags(fs, 3)
	fs.IntVar(&o.keys, "keys", 100_000, "number of distinct keys of the background clients")
	fs.Float64Var(&o.rate, "rate", 5000, "requests per second of the background clients, half GET and half SET of small values")
	fs.IntVar(&o.conns, "clients", fewClients, "connections of the background clients")
	fs.DurationVar(&o.span, "span", 2*time.Second, "duration of each phase: baseline, SET and GET")
	megabytes := fs.String("mb", "1,10,100,512", "sizes of the large value in MB of 2^20 bytes, comma-separated")
	subjects := fs.String("subjects", subjectRedis+","+subjectCluster, subjectsUsage)
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.keys < 1 || o.conns < 1 || !(o.rate > 0) || o.span <= 0 || o.threads < 0 {
		return nil, fmt.Errorf("-rounds, -keys, -rate, -clients and -span must be positive, -threads must not be negative (%w)", errUsage)
	}
	var err error
	if o.subjects, err = parseRingcacheOrRedis(*subjects); err != nil {
		return nil, err
	}
	if o.megabytes, err = parseCounts("mb", *megabytes); err == nil && slices.Max(o.megabytes) > maxMegabytes {
		err = fmt.Errorf("-mb: the maximum value size is %d MB (%w)", maxMegabytes, errUsage)
	}
	return &o, err
}

// runLarge measures the transfer time of large values, and their effect on other clients.
func runLarge(ctx context.Context, o *largeOptions, stdout, stderr io.Writer) error {
	t := &sheet{
		caption: fmt.Sprintf("One large value on new processes, while %d background clients send %.0f small requests per second.\n"+
			"Memory is the highest growth of any process since before the first SET.", o.conns, o.rate),
		columns: []column{
			{title: "ms", places: 2, ratio: true},
			{title: "background p99 ms before", places: 2},
			{title: "during", places: 2},
			{title: "peak MB", highest: true},
			{title: "background errors", highest: true},
		},
		progress: stderr,
	}
	return o.inRounds(ctx, stdout, func(dir string) error {
		for _, megabytes := range o.megabytes {
			for _, name := range o.subjects {
				for _, forwarded := range []bool{false, true} {
					if forwarded && single(name) {
						continue
					}
					err := o.withEach(ctx, dir, []string{name}, func(s *subject) error { return o.measure(ctx, s, megabytes, forwarded, t) })
					if skipMissing(stderr, err) != nil {
						return err
					}
				}
			}
		}
		return nil
	}, t)
}

// largePhase is the result of repeating one command.
type largePhase struct {
	command    string
	milli      float64 // median duration
	peakBytes  int64
	background *load.Window
}

// measure writes and reads a large value under background load. A forwarded value goes through a node that has no copy.
func (o *largeOptions) measure(ctx context.Context, s *subject, megabytes int, forwarded bool, t *sheet) error {
	d := o.dataset(smallValue)
	if err := s.fillAll(ctx, d); err != nil {
		return err
	}
	nodes, err := s.addrsByRole(ctx, largeKey)
	if err != nil {
		return err
	}
	name, through := s.name, nodes[0]
	if forwarded {
		name, through = name+", forwarded", nodes[len(nodes)-1]
	}
	traffic := s.traffic(d, o.conns, 50)
	traffic.Addrs, traffic.Rate = nodes, o.rate
	l, err := load.Start(ctx, traffic)
	if err != nil {
		return err
	}
	warmed := sleep(ctx, min(o.span, maxWarmup))
	l.Cut()
	waited := sleep(ctx, o.span)
	before := l.Cut()
	phases, err := o.transfer(ctx, s, l, through, megabytes)
	if err := cmp.Or(warmed, waited, errors.Join(err, l.Stop())); err != nil {
		return err
	}
	for _, p := range phases {
		t.add(fmt.Sprintf("%s of %d MB", p.command, megabytes), name,
			p.milli, before.Milli(99), p.background.Milli(99), mb(p.peakBytes), float64(p.background.Errors))
	}
	return nil
}

// transfer repeats SET and then GET, each at least once and for o.span.
func (o *largeOptions) transfer(ctx context.Context, s *subject, l *load.Load, address string, megabytes int) (phases []largePhase, err error) {
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	c := largeConn{nc, bufio.NewReaderSize(nc, 1<<20), (&dataset{valueLen: 1 << 20}).appendValue(nil, 0), megabytes}
	empty, err := s.memory(residentNow)
	if err != nil {
		return nil, err
	}
	for _, step := range []struct {
		command string
		do      func() error
	}{{"SET", c.set}, {"GET", c.get}} {
		if err := s.resetPeaks(); err != nil {
			return nil, err
		}
		l.Cut()
		var millis []float64
		for began := time.Now(); millis == nil || time.Since(began) < o.span; {
			sent := time.Now()
			if err := cmp.Or(nc.SetDeadline(sent.Add(largeTimeout)), step.do()); err != nil {
				return nil, fmt.Errorf("%s of %d MB: %w", step.command, megabytes, err)
			}
			millis = append(millis, time.Since(sent).Seconds()*1000)
		}
		p := largePhase{command: step.command, milli: median(millis), background: l.Cut()}
		peaks, err := s.memory(residentPeak)
		if err != nil {
			return nil, err
		}
		for i, peak := range peaks {
			p.peakBytes = max(p.peakBytes, peak-empty[i])
		}
		phases = append(phases, p)
	}
	return phases, nil
}

// largeConn writes and reads a value that is a repeated chunk, without holding it in memory.
type largeConn struct {
	w      io.Writer
	rd     *bufio.Reader
	chunk  []byte
	chunks int
}

func (c *largeConn) set() error {
	head := fmt.Appendf(nil, "*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n", len(largeKey), largeKey, c.chunks*len(c.chunk))
	request := slices.Concat(net.Buffers{head}, slices.Repeat(net.Buffers{c.chunk}, c.chunks), net.Buffers{[]byte("\r\n")})
	_, err := request.WriteTo(c.w)
	return errors.Join(err, c.expect("+OK\r\n")) // a server that refuses the value says why before it disconnects
}

func (c *largeConn) get() error {
	if _, err := c.w.Write(appendRequest(nil, "GET", largeKey)); err != nil {
		return err
	}
	size := c.chunks * len(c.chunk)
	if err := c.expect(string(appendBulkHead(nil, size))); err != nil {
		return err
	}
	if _, err := c.rd.Discard(size); err != nil {
		return err
	}
	return c.expect("\r\n")
}

func (c *largeConn) expect(want string) error {
	line, err := c.rd.ReadSlice('\n')
	if err == nil && string(line) != want {
		err = fmt.Errorf("the server answered %q, not %q", firstLine(line), want)
	}
	return err
}
