//go:build deploy && linux

package deploytest

import (
	"fmt"

	"github.com/redis/go-redis/v9"
)

// chartSentinel replaces each pod, and so also the master's, under a client that knows only the Service.
func chartSentinel(r *chartRelease) {
	t := r.t
	r.install("sentinel.enabled=true", "sentinel.auth=true")
	for _, service := range []string{"ringcache", "ringcache-headless"} {
		kubeContains(t, r.sh("kubectl get service/"+service+" -o jsonpath='{.spec.ports[?(@.port==26379)].targetPort}'"), "sentinel")
	}
	keys := r.preload()
	app := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: "mymaster", SentinelAddrs: []string{r.service("26379")}, SentinelPassword: r.password, Password: r.password,
	})
	defer app.Close()
	kubeMust(t, app.Set(t.Context(), "key", "value", 0).Err())
	r.sh(rollingRestart)
	r.settle(3)
	kubeAwait(t, func() error { return app.Get(t.Context(), "key").Err() })
	r.wantKeys(keys)

	anonymous := redis.NewSentinelClient(&redis.Options{Addr: r.pod("ringcache-0").addr("26379")})
	defer anonymous.Close()
	kubeContains(t, fmt.Sprint(anonymous.GetMasterAddrByName(t.Context(), "mymaster").Err()), "NOAUTH")
}
