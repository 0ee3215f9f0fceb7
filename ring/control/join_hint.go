package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/ringcache/ringcache/internal/bus"
)

// shardPortOffset is the default distance from a node's client port to its shard port, as in package config.
const shardPortOffset = 5500

var errJoinPort = errors.New("--join needs a node's client port")

// explainJoinError restates a failure to dial a bus port in terms of the --join address, which is what the user typed.
// It returns errJoinPort if that address has one of the two ports that CLUSTER NODES shows. The node does not join
// through the corrected address by itself, because a wrong guess would put it into the wrong cluster.
func (pl *Plane) explainJoinError(ctx context.Context, client string, err error) error {
	if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "dial" {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, joinCallTimeout)
	defer cancel()
	nc, dialErr := pl.bus.Identity().Net().Dial(ctx, client)
	if dialErr != nil {
		return fmt.Errorf("cannot reach %s: check the address, and that the node is running (%w)", client, dialErr)
	}
	_ = nc.Close()
	host, text, _ := net.SplitHostPort(client) // newPlane has validated the address
	port, _ := strconv.Atoi(text)
	for _, kind := range []struct {
		name   string
		offset int
	}{{"shard", shardPortOffset}, {"cluster bus", BusOffset}} {
		if meant := net.JoinHostPort(host, strconv.Itoa(port-kind.offset)); pl.busAnswers(ctx, meant) {
			return fmt.Errorf("%w, but %s is a %s port: use --join %s", errJoinPort, client, kind.name, meant)
		}
	}
	return fmt.Errorf("%s is reachable, but its cluster bus is not: check that %d is the --port of a ringcache node (or its --tls-port, if it started with --port 0), and that port %d is open (%w)",
		client, port, port+BusOffset, err)
}

// busAnswers reports whether another node has the given client address.
func (pl *Plane) busAnswers(ctx context.Context, client string) bool {
	addr, err := busAddrOf(client)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, joinCheckTimeout)
	defer cancel()
	nc, _, err := bus.Dial(ctx, addr, bus.KindControl, pl.bus.Identity(), "")
	if err != nil {
		return errors.Is(err, bus.ErrSecret)
	}
	_ = nc.Close()
	return true
}
