//go:build deploy && linux

package deploytest_test

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
)

type composeService struct {
	Entrypoint  []string
	Command     []string
	Environment map[string]string
	Volumes     []struct{ Type, Source, Target string }
	Ports       []struct {
		HostIP    string `json:"host_ip"`
		Published string
		Target    int
	}
}

func composeServices(t *testing.T, flags ...string) map[string]composeService {
	t.Helper()
	var file struct{ Services map[string]composeService }
	must(t, json.Unmarshal([]byte(sh(t, `docker-compose -f deploy/compose.yaml "$@" config --format json`, flags...)), &file))
	return file.Services
}

func TestComposeConfig(t *testing.T) {
	all := composeServices(t, "--profile", "monitoring")
	if n := len(composeServices(t)); n != 3 || len(all) != 5 {
		t.Errorf("%d services, and %d with the profile; want 3 and 5", n, len(all))
	}
	for name, s := range all {
		for _, p := range s.Ports {
			if p.HostIP != "127.0.0.1" {
				t.Errorf("%s publishes port %s on %q", name, p.Published, p.HostIP)
			}
		}
		for _, v := range s.Volumes {
			if v.Type == "bind" {
				sh(t, `test -f "$1"`, v.Source)
			}
		}
	}
}

func TestComposePersistence(t *testing.T) {
	const file = "deploy/compose.persistence.yaml"
	t.Setenv("APPENDFSYNC", "")
	if _, ok := composeServices(t, "-f", file)["backup"]; ok {
		t.Error("every `up` makes a backup")
	}
	services := composeServices(t, "-f", file, "--profile", "backup")
	used := map[string]bool{}
	wantOwnVolume := func(name, dir string) {
		for _, v := range services[name].Volumes {
			if v.Type == "volume" && v.Target == dir && !used[v.Source] {
				used[v.Source] = true
				return
			}
		}
		t.Errorf("%s has no volume of its own at %s", name, dir)
	}
	dataDir := sh(t, `grep -oP 'RINGCACHE_DEFAULT_DIR=\K\S+' Dockerfile | uniq`)
	for name, base := range composeServices(t) {
		want := maps.Clone(base.Environment)
		maps.Copy(want, map[string]string{"RINGCACHE_APPENDONLY": "yes", "RINGCACHE_APPENDFSYNC": "everysec", "RINGCACHE_SHUTDOWN_GRACE_PERIOD": "40"})
		if !maps.Equal(services[name].Environment, want) {
			t.Errorf("%s has the environment %v, want %v", name, services[name].Environment, want)
		}
		wantOwnVolume(name, dataDir)
	}
	wantOwnVolume("backup", dataDir) // the image's user can write nowhere else
	backup := services["backup"]
	contains(t, strings.Join(append(backup.Entrypoint, backup.Command...), " "), "cachectl --addr=node1:7000 backup "+dataDir+"/ringcache.rdb")
	contains(t, backup.Environment["RINGCACHE_BACKUP_KEEP"], "7")
	contains(t, backup.Environment["RINGCACHE_STRICT"], "yes")
}

// publish forwards connections, as Docker's userland proxy does.
func publish(t *testing.T, addr string, target func() string) {
	l, err := net.Listen("tcp", addr)
	must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer in.Close()
				if out, err := net.Dial("tcp", target()); err == nil {
					go func() { io.Copy(out, in); out.Close() }()
					io.Copy(in, out)
				}
			}()
		}
	}()
}

// composeCluster runs each node's command in its own network namespace, with the image's environment and user, on a
// read-only root.
type composeCluster struct {
	shift *atomic.Int32         // rotates the addresses
	exec  func(node int) string // returns the prefix for a command in the container
	start func(node int) daemon
	up    func() []daemon
}

const composeReady = "bin/deploytest/cachectl wait --nodes 3"

// mountComposeRoot builds a service's file system in /run/NAME.
func mountComposeRoot(t *testing.T, name string, service composeService) {
	sh(t, `mkdir -p /run/$1/{data,etc,proc,dev/shm}; chown 65532 /run/$1/{data,dev/shm}; cp bin/deploytest/* /run/$1
		ln /run/hosts /run/$1/etc; mount -t proc proc /run/$1/proc`, name)
	for _, v := range service.Volumes {
		if v.Type == "bind" {
			sh(t, `mkdir -p "$2"; mount --bind -o ro "$1" "$2"`, v.Source, "/run/"+name+v.Target)
		}
	}
}

// composeEnv returns the prefix that gives a command the environment of the default image and the service.
func composeEnv(t *testing.T, service composeService) string {
	command := `env -i PATH="$PATH" RINGCACHE_NODE_TIMEOUT=$RINGCACHE_NODE_TIMEOUT ` +
		sh(t, `sed -n '/^FROM scratch/,$ s/^ENV \(PATH=[^ ]*\)\?//p' Dockerfile | tr '\n' ' '`)
	for name, value := range service.Environment {
		command += " " + name + "=" + value
	}
	return command
}

func newComposeCluster(t *testing.T, services map[string]composeService) composeCluster {
	names := []string{"node1", "node2", "node3"}
	var shift atomic.Int32
	ip := func(i int) string { return fmt.Sprint("192.0.2.", 2+(i+int(shift.Load()))%len(names)) }
	sh(t, `ip link add br0 type bridge; ip addr add 192.0.2.1/24 dev br0; ip link set br0 up
		touch /run/hosts; mount --bind /run/hosts /etc/hosts`)
	for i, name := range names {
		sh(t, `ip netns add $1; ip link add $1 type veth peer name eth0 netns $1; ip link set $1 master br0 up
			ip -n $1 link set lo up; ip -n $1 link set eth0 up`, name)
		mountComposeRoot(t, name, services[name])
		for _, p := range services[name].Ports {
			publish(t, net.JoinHostPort(p.HostIP, p.Published), func() string { return net.JoinHostPort(ip(i), strconv.Itoa(p.Target)) })
		}
	}
	exec := func(i int) string {
		return composeEnv(t, services[names[i]]) + fmt.Sprintf(` nsenter --net=/run/netns/%s chroot --userspec 65532:65532 /run/%[1]s `, names[i])
	}
	start := func(i int) daemon {
		return startDaemon(t, exec(i)+`/cached "$@"`, services[names[i]].Command...)
	}
	up := func() []daemon {
		sh(t, "echo 127.0.0.1 localhost >/run/hosts; ip neigh flush dev br0")
		for i, name := range names {
			sh(t, `ip -n $1 addr flush dev eth0; ip -n $1 addr add $2/24 dev eth0; echo $2 $1 >>/run/hosts`, name, ip(i))
		}
		nodes := []daemon{start(0), start(1), start(2)}
		await(t, composeReady)
		return nodes
	}
	return composeCluster{&shift, exec, start, up}
}

func checkScrapes(t *testing.T, service composeService) {
	for _, v := range service.Volumes {
		sh(t, `mkdir -p "$(dirname "/run$2")"; cp -r "$1" "/run$2"`, v.Source, v.Target)
	}
	prometheus := startDaemon(t, "prometheus --config.file /run/etc/prometheus/prometheus.yml --storage.tsdb.path /run/tsdb")
	await(t, `promtool query instant http://127.0.0.1:9090 'count(ringcache_node_info)' | grep '=> 3 '`)
	stop(t, prometheus)
}

func TestComposeSecure(t *testing.T) {
	if !sandbox(t, buildPrograms) {
		return
	}
	t.Setenv("SECRETS_DIR", "/run/secrets")
	const generate = "PATH=bin/deploytest:$PATH deploy/compose/secrets.sh"
	sh(t, generate)
	t.Setenv("RINGCACHE_ADDR", "rediss://admin:"+sh(t, "cat /run/secrets/admin.password")+"@localhost:7000")
	t.Setenv("RINGCACHE_CACERT", "/run/secrets/ca/ca.crt")
	services := composeServices(t, "-f", "deploy/compose.secure.yaml", "--profile", "monitoring", "--profile", "backup")
	c := newComposeCluster(t, services)
	nodes := c.up()
	sh(t, c.exec(1)+"/cachectl ping")
	sh(t, generate)
	checkScrapes(t, services["prometheus"])
	await(t, `openssl s_client -connect localhost:7002 </dev/null | openssl x509 | cmp - /run/secrets/ca/node.crt`)
	const cli = "redis-cli -p 12500 -c --tls --cacert $RINGCACHE_CACERT"
	contains(t, sh(t, cli+" get a"), "NOAUTH")
	contains(t, sh(t, `printf 'mset a 1\nincrby b 42\nflushall\n' | REDISCLI_AUTH=$(cat /run/secrets/app.password) `+cli+" --user app"), "OK", "42", "NOPERM")

	backup := services["backup"]
	mountComposeRoot(t, "backup", backup)
	run := composeEnv(t, backup) + ` unshare --root /run/backup --wd /data --setuid 65532 --setgid 65532 /"$@"`
	sh(t, run, append(backup.Entrypoint, backup.Command...)...)
	sh(t, run, append(backup.Entrypoint, "restore", "ringcache.rdb", "--replace", "--verify")...)
	contains(t, sh(t, "redis-check-rdb /run/backup/data/ringcache.rdb"), "2 keys read")
	stop(t, nodes...)
}

func TestComposeCluster(t *testing.T) {
	if !sandbox(t, buildPrograms) {
		return
	}
	services := composeServices(t, "--profile", "monitoring")
	c := newComposeCluster(t, services)
	nodes := c.up()

	cluster := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{"localhost:7000"}, ReadTimeout: hangLimit,
		NewClient: func(o *redis.Options) *redis.Client {
			if !strings.HasPrefix(o.Addr, "localhost:") {
				t.Errorf("the cluster client was sent to %s, which is not published", o.Addr)
			}
			return redis.NewClient(o)
		},
	})
	defer cluster.Close()
	const keys = 300
	for i := range keys {
		must(t, cluster.Set(t.Context(), fmt.Sprint("key", i), i, 0).Err())
	}
	if n, err := cluster.DBSize(t.Context()).Result(); n != keys {
		t.Errorf("the cluster client counts %d keys, want %d: %v", n, keys, err)
	}
	contains(t, sh(t, "curl -fsS --noproxy '*' -H 'Sec-Fetch-Mode: navigate' http://localhost:8000/"), "<title>")

	checkScrapes(t, services["prometheus"])

	stop(t, nodes[0])
	nodes[0] = c.start(0)
	await(t, composeReady)
	for i := range nodes {
		contains(t, sh(t, "redis-cli -p $1 dbsize", strconv.Itoa(7000+i)), strconv.Itoa(keys))
	}

	// After "down" and "up", the volumes remain, but Docker assigns the addresses in a different order.
	stop(t, nodes...)
	c.shift.Store(1)
	nodes = c.up()
	contains(t, sh(t, "redis-cli -p 7000 mset a 1 b 2 c 3"), "OK")
	stop(t, nodes...)
}

func TestComposeSentinelTLS(t *testing.T) {
	for _, value := range []string{"", "no", "yes"} {
		t.Setenv("SENTINEL_TLS", value)
		for name, s := range composeServices(t, "-f", "deploy/compose.sentinel.yaml") {
			_, plain := s.Environment["RINGCACHE_SENTINEL_PORT"]
			_, secure := s.Environment["RINGCACHE_SENTINEL_TLS_PORT"]
			if secure != (value == "yes") || plain == secure {
				t.Errorf("with SENTINEL_TLS=%s, %s has the environment %v", value, name, s.Environment)
			}
		}
	}
}

func TestComposeSentinel(t *testing.T) {
	if !sandbox(t, buildPrograms) {
		return
	}
	c := newComposeCluster(t, composeServices(t, "-f", "deploy/compose.sentinel.yaml"))
	nodes := c.up()
	app := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: "mymaster", SentinelAddrs: []string{"localhost:26379", "localhost:26380", "localhost:26381"}, ReadTimeout: hangLimit,
	})
	defer app.Close()
	must(t, app.Set(t.Context(), "key", "value", 0).Err())

	// The addresses that the sentinels give must be published ones.
	contains(t, sh(t, "redis-cli -p 26379 sentinel sentinels mymaster"), "ip\nlocalhost\nport\n26380", "ip\nlocalhost\nport\n26381")
	const lookup = "redis-cli -p $1 sentinel get-master-addr-by-name mymaster | paste -sd :"
	master := sh(t, lookup, "26379")
	i := slices.Index([]string{"localhost:7000", "localhost:7001", "localhost:7002"}, master)
	if i < 0 {
		t.Fatalf("the master is at %s, which is not published", master)
	}
	stop(t, nodes[i])
	await(t, lookup+" | grep localhost | grep -v $2", strconv.Itoa(26379+(i+1)%3), master)
	if value, err := app.Get(t.Context(), "key").Result(); value != "value" {
		t.Errorf("after the master has stopped: %q, %v", value, err)
	}
	stop(t, slices.Delete(nodes, i, i+1)...)
}
