package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/ringcache/ringcache/client"
)

// maxAddressFile is how much of a node's --address-file is read, in bytes.
const maxAddressFile = 4096

type pingCmd struct{}

func (*pingCmd) Help() string {
	return `This is a liveness check, and the health check of the container image. It sends no password, and succeeds even if ` +
		`the node requires one or has no quorum. To check the cluster, use cachectl wait. Without -a, it tries the addresses ` +
		`in the node's --address-file, if RINGCACHE_ADDRESS_FILE names that.`
}

func (*pingCmd) Run(e *env) (failure error) {
	e.login.User, e.login.Password = "", ""
	for _, e.addr = range e.pingAddrs() {
		err := e.ping()
		if err == nil && e.json {
			return e.writeJSON(map[string]any{"addr": e.addr, "alive": true})
		} else if err == nil {
			fmt.Fprintln(e.stdout, e.addr, "is alive")
			return nil
		}
		failure = cmp.Or(failure, err)
	}
	return failure
}

func (e *env) ping() error {
	err := e.withConn(e.ctx, func(ctx context.Context, c *client.Conn) error {
		_, err := c.Do(ctx, "PING")
		return err
	})
	if errorReply(err) != "" { // a node that replies NOAUTH is alive
		return nil
	}
	return err
}

// pingAddrs returns the addresses to try. No other command reads the file: its directory may be writable for all, so it
// must not decide where a password goes.
func (e *env) pingAddrs() []string {
	if f, err := os.Open(os.Getenv("RINGCACHE_ADDRESS_FILE")); err == nil {
		defer f.Close()
		if addrs := readAddresses(f, e.login.TLSConfig != nil); len(addrs) > 0 && !e.addrGiven {
			return addrs
		}
	}
	return []string{e.addr}
}

// readAddresses returns the addresses in the complete lines of an address file. Without needsTLS, the TLS ports count
// too, because their refusal of a plain connection shows that the node is alive.
func readAddresses(r io.Reader, needsTLS bool) (addrs []string) {
	text, _ := io.ReadAll(io.LimitReader(r, maxAddressFile)) // after an error, the lines before it still count
	for line := range strings.Lines(string(text)) {
		line, complete := strings.CutSuffix(line, "\n")
		addr, isTLS := strings.CutPrefix(line, "tls:")
		_, port := splitAddress(addr)
		valid := complete && (isPort(port) || strings.HasPrefix(addr, "unix:"))
		if valid && (isTLS || !needsTLS) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
