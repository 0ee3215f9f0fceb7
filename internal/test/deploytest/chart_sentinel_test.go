//go:build deploy && linux

package deploytest

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// chartSentinel replaces each pod, and so also the master's, under a client that knows only the Service.
func chartSentinel(r *chartRelease) {
	t := r.t
	r.settle(3)
	for _, service := range []string{"ringcache", "ringcache-headless"} {
		kubeContains(t, r.kubectl("get service/"+service+" -o jsonpath={.spec.ports[?(@.port==26379)].targetPort}"), "sentinel")
	}
	const name = "service:26379"
	turn := new(atomic.Int64)
	app := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: "mymaster", SentinelAddrs: []string{name}, SentinelPassword: r.password, Password: r.password,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if ready := r.service("ringcache"); addr == name && len(ready) > 0 {
				addr = r.pod(ready[int(turn.Add(1))%len(ready)].IP).addr("sentinel")
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
	})
	defer app.Close()
	kubeMust(t, app.Set(t.Context(), "key", "value", 0).Err())
	r.kubectl("rollout restart statefulset/ringcache")
	r.settle(3)
	kubeAwait(t, func() error { return app.Get(t.Context(), "key").Err() })

	anonymous := redis.NewSentinelClient(&redis.Options{Addr: r.pod("ringcache-0").addr("sentinel")})
	defer anonymous.Close()
	kubeContains(t, fmt.Sprint(anonymous.GetMasterAddrByName(t.Context(), "mymaster").Err()), "NOAUTH")
}
