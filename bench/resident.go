package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Servers return freed memory to the OS with a delay, so RSS is sampled until it is steady.
const (
	settleEvery   = 250 * time.Millisecond
	settleSamples = 25               // samples that must agree: 6 s, just over allocators' release intervals
	settleShare   = 500              // steady samples may differ by 1/settleShare of the highest
	settleFloor   = 512 << 10        // steady samples may always differ by this many bytes
	settleTimeout = 60 * time.Second // after this, the last sample is used
)

type sampleWindow struct{ last []int64 }

// add records a sample and reports whether the last settleSamples are within tolerance.
func (s *sampleWindow) add(bytes int64) bool {
	if len(s.last) == settleSamples {
		s.last = slices.Delete(s.last, 0, 1)
	}
	s.last = append(s.last, bytes)
	high := slices.Max(s.last)
	return len(s.last) == settleSamples && high-slices.Min(s.last) <= max(high/settleShare, settleFloor)
}

type settledRSS struct {
	bytes  int64
	took   time.Duration // time to settle
	steady bool          // false if RSS did not settle within settleTimeout
}

// String formats the settling time.
func (s settledRSS) String() string {
	if !s.steady {
		return fmt.Sprintf("not in %.0f s", s.took.Seconds())
	}
	return fmt.Sprintf("%.0f s", s.took.Seconds())
}

// settle waits until the resident memory of the subject's processes is steady, for at most settleTimeout.
func (s *subject) settle(ctx context.Context) (r settledRSS, err error) {
	start := time.Now()
	tick := time.NewTicker(settleEvery)
	defer tick.Stop()
	for samples := new(sampleWindow); ; {
		if r.bytes, err = s.residentMemory(); err != nil {
			return r, err
		}
		r.took, r.steady = time.Since(start), samples.add(r.bytes)
		if r.steady || r.took >= settleTimeout {
			return r, nil
		}
		select {
		case <-ctx.Done():
			return r, ctx.Err()
		case <-tick.C:
		}
	}
}

// residentMemory returns the total RSS of the subject's processes, in bytes.
func (s *subject) residentMemory() (total int64, err error) {
	each, err := s.memory(residentNow)
	for _, n := range each {
		total += n
	}
	return total, err
}

// Fields of /proc/PID/status.
const (
	residentNow  = "VmRSS"
	residentPeak = "VmHWM" // peak RSS since process start or resetPeaks
)

// memory returns a /proc/PID/status field for each process, in bytes.
func (s *subject) memory(field string) (each []int64, err error) {
	if err := s.checkAlive(); err != nil {
		return nil, err
	}
	for _, p := range s.procs {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Process.Pid))
		if errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("resident memory is read from /proc of Linux: %w", err)
		}
		if err != nil {
			return nil, err
		}
		n, err := parseMemoryOf(string(text), field)
		if err != nil {
			return nil, err
		}
		each = append(each, n)
	}
	return each, nil
}

func (s *subject) resetPeaks() error {
	for _, p := range s.procs {
		if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", p.Process.Pid), []byte("5"), 0); err != nil {
			return err
		}
	}
	return nil
}

// parseMemoryOf returns a field of /proc/PID/status, in bytes.
func parseMemoryOf(text, name string) (int64, error) {
	for line := range strings.SplitSeq(text, "\n") {
		if value, ok := strings.CutPrefix(line, name+":"); ok {
			kb, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
			if err != nil {
				return 0, fmt.Errorf("%s: %w", name, err)
			}
			return kb << 10, nil
		}
	}
	return 0, fmt.Errorf("no %s: the process has ended", name)
}
