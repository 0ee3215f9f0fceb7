package clustertest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/test/oracle"
)

// This file has the clients that read slowly or not at all. A node may disconnect them, but not send them wrong data.

const (
	slowReadBytes = 32 << 10 // per read, and in the socket's receive buffer
	slowReadPause = 100 * time.Millisecond
)

// slowConn is a connection that pauses before each read.
type slowConn struct {
	ctx context.Context
	net.Conn
}

func (c slowConn) Read(p []byte) (int, error) {
	pauseFor(c.ctx, slowReadPause)
	return c.Conn.Read(p[:min(len(p), slowReadBytes)])
}

// sendSlowClient opens a connection that lasts as long as ctx, and sends requests.
func sendSlowClient(ctx context.Context, n *Node, requests string) (*bufio.Reader, error) {
	conn, err := n.dial(ctx, "tcp", n.Addr())
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	conn.(*net.TCPConn).SetReadBuffer(slowReadBytes)
	_, err = io.WriteString(conn, requests)
	return bufio.NewReaderSize(slowConn{ctx, conn}, slowReadBytes), err
}

// getSlowly pipelines GETs of all values, reads 320 KB a second, and hangs up after a random time up to longest.
func (v sharedValues) getSlowly(longest time.Duration) app {
	return func(s *appSession) func() error {
		return func() error {
			ctx, hangUp := context.WithTimeout(s.ctx, s.between(longest/2, longest))
			defer hangUp()
			r, err := sendSlowClient(ctx, s.node, "GET "+strings.Join(v.keys, "\r\nGET ")+"\r\n")
			if err != nil {
				return err
			}
			for _, key := range v.keys {
				raw, err := oracle.ReadReply(r, nil)
				if err != nil {
					return err
				}
				got, err := parseReply(raw)
				if err != nil || got.kind == '-' {
					return fmt.Errorf("GET %s: %.100q", key, raw)
				}
				if err := checkValue(key, got.text, valueNamed(key, v.size)); err != nil {
					return err
				}
			}
			return nil
		}
	}
}

// subscribeAndStall subscribes, reads the confirmation, and then nothing until ctx ends.
func subscribeAndStall(ctx context.Context, n *Node) error {
	r, err := sendSlowClient(ctx, n, "SUBSCRIBE "+newsChannel+"\r\n")
	if err == nil {
		_, err = oracle.ReadReply(r, nil)
	}
	return err
}

// stalledSubscriber hangs up after a random time up to longest.
func stalledSubscriber(longest time.Duration) app {
	return func(s *appSession) func() error {
		return func() error {
			ctx, hangUp := context.WithTimeout(s.ctx, s.between(longest/2, longest))
			defer hangUp()
			err := subscribeAndStall(ctx, s.node)
			if err == nil {
				<-ctx.Done()
			}
			return err
		}
	}
}

func (s *appSession) between(least, most time.Duration) time.Duration {
	return least + time.Duration(s.rng.Int64N(int64(most-least)))
}
