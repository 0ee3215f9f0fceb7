package scan

import (
	"context"
	"time"

	"github.com/ringcache/ringcache/client"
)

// keepaliveInterval is below the usual idle timeouts of servers and proxies.
const keepaliveInterval = 5 * time.Second

// keepalive sends requests on an idle connection, because a large value may take minutes to reach the target. Its
// methods accept a nil receiver.
type keepalive struct {
	finish    context.CancelFunc // prevents further requests
	interrupt context.CancelFunc // also ends the current one, which breaks the connection
	done      chan struct{}
}

// startKeepalive takes over conn until stop or abort. If conn fails, its next user gets the error.
func startKeepalive(ctx context.Context, conn *client.Conn) *keepalive {
	ctx, interrupt := context.WithCancel(context.WithoutCancel(ctx))
	idle, finish := context.WithCancel(ctx)
	k := &keepalive{finish: finish, interrupt: interrupt, done: make(chan struct{})}
	go func() {
		defer close(k.done)
		for err := error(nil); err == nil; {
			select {
			case <-idle.Done():
				return
			case <-time.After(keepaliveInterval):
				_, err = conn.Pipeline(ctx, []string{"INFO", "replication"}) // PING would need another right
			}
		}
	}()
	return k
}

// stop waits for the current request until ctx ends.
func (k *keepalive) stop(ctx context.Context) {
	if k != nil {
		defer context.AfterFunc(ctx, k.interrupt)()
		k.finish()
		<-k.done
	}
}

// abort is stop for a connection that is about to be closed.
func (k *keepalive) abort() {
	if k != nil {
		k.interrupt()
		<-k.done
	}
}
