package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/client"
)

// statusDialer connects to a fake node, whose status is a function of the time.
type statusDialer func() string

func (status statusDialer) DialContext(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		for r := bufio.NewReader(far); ; {
			args, err := readRequest(r)
			if err != nil {
				return
			}
			reply := "+OK\r\n"
			switch command := strings.Join(args, " "); {
			case strings.HasPrefix(command, "CLUSTER STATUS"):
				reply = bulk(status())
			case strings.HasPrefix(command, "CLUSTER DRAIN"):
				reply = "*2\r\n:1\r\n:0\r\n"
			}
			_, _ = io.WriteString(far, reply)
		}
	}()
	return near, nil
}

// drainingStatus has a draining node with that many slots to move, and a node with the extra JSON fields.
func drainingStatus(slots int, extra string) string {
	return fmt.Sprintf(`{"leader":%q,"slots":{"assigned":16384,"migrating":%d},"nodes":[
{"id":%q,"addr":"a:1","state":"draining","primary_slots":%d,"memory_bytes":1000000000},
{"id":%q,"addr":"b:1","state":"up"%s}]}`, idB, slots, idA, slots, idB, extra)
}

// A default timeout starts when the progress ends, and the user's when the command starts.
func TestTimeoutsFollowProgress(t *testing.T) {
	const steps, deadline = 4, 45 * time.Second
	type command interface{ Run(*env) error }
	wait := func(timeout *time.Duration) command { return &waitCmd{Timeout: timeout} }
	drain := func(timeout *time.Duration) command { return &drainCmd{Node: "a:1", Timeout: timeout} }
	remove := func(timeout *time.Duration) command { return &removeCmd{Node: "a:1", Drain: true, Timeout: timeout} }
	slots := func(step int) string { return drainingStatus(10-step, "") }
	bytes := func(step int) string { return drainingStatus(1, fmt.Sprintf(`,"sync_bytes":%d`, step<<20)) }
	journal := func(step int) string {
		return drainingStatus(1, fmt.Sprintf(`,"journal":{"state":%q,"percent":%d}`, client.JournalLoading, step))
	}
	for name, test := range map[string]struct {
		command func(*time.Duration) command
		status  func(step int) string
		idle    time.Duration
	}{
		"wait for slots":   {wait, slots, waitIdleTimeout},
		"wait for bytes":   {wait, bytes, waitIdleTimeout},
		"wait for journal": {wait, journal, waitIdleTimeout},
		"drain slots":      {drain, slots, drainIdleTimeout},
		"drain bytes":      {drain, bytes, drainIdleTimeout},
		"remove slots":     {remove, slots, drainIdleTimeout},
		"remove bytes":     {remove, bytes, drainIdleTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const stepTime = 20 * time.Second
				check := func(timeout *time.Duration, want time.Duration, text string) {
					began := time.Now()
					status := statusDialer(func() string { return test.status(min(steps, int(time.Since(began)/stepTime))) })
					e := &env{ctx: t.Context(), addr: "a:1", login: client.Options{Dialer: status}, stdout: io.Discard, stderr: io.Discard}
					err := test.command(timeout).Run(e)
					if took := time.Since(began); took.Truncate(time.Second) != want || err == nil || !strings.Contains(err.Error(), text) {
						t.Errorf("after %v: %v; want %q after %v", took, err, text, want)
					}
				}
				check(nil, steps*stepTime+test.idle, fmt.Sprintf("after %v without progress: ", test.idle))
				check(new(deadline), deadline, "after 45s: ")
			})
		})
	}
}
