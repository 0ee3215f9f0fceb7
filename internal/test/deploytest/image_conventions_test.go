//go:build deploy && linux

package deploytest_test

import (
	"strings"
	"testing"
)

const readyLine = "* Ready to accept connections"

func TestDefaultImage(t *testing.T) {
	if !sandbox(t, "target=; "+buildTarget) {
		return
	}
	sh(t, "ip link add eth0 type bridge; ip addr add 192.0.2.2/24 dev eth0; ip link set eth0 up")
	certs := sh(t, "bin/deploytest/cachectl cert --dir /run/tls localhost >&2; cat /run/tls/node.{crt,key}")
	const tls = "--port 0 --tls-port 7200 --tls-cert-file /node.pem --tls-key-file /node.pem --tls-auth-clients no"
	for name, c := range map[string]*container{
		"flag":     {command: strings.Fields("cached --port 6379"), env: []string{"RINGCACHE_PORT=7100"}, readOnly: true},
		"file":     {command: []string{"/a.conf"}, files: map[string]string{"/a.conf": "port 7100\nbind 192.0.2.2\nrequirepass pw\n"}},
		"tls":      {command: strings.Fields(tls), files: map[string]string{"/node.pem": certs}},
		"socket":   {command: strings.Fields("--port 0 --unixsocket /data/socket")},
		"variable": {env: []string{"RINGCACHE_PORT=7100"}},
	} {
		t.Run("health/"+name, func(t *testing.T) {
			health := c.start(t).config.Healthcheck.Test[1:]
			c.await(health...)
			c.stop()
			if c.process(health...).Run() == nil {
				t.Error("the health check succeeds without a node")
			}
		})
	}
	t.Run("config-file", func(t *testing.T) {
		c := &container{command: []string{"/a.conf"}, files: map[string]string{"/a.conf": "bind 127.0.0.1\nprotected-mode yes\ndir /data/own\n"}}
		c.start(t).awaitLog("msg=ready")
		contains(t, sh(t, "redis-cli -p 7000 config get bind protected-mode dir"), "127.0.0.1", "yes", "/data/own")
	})
	t.Run("config-file-after-upgrade", func(t *testing.T) {
		c := new(container).start(t)
		c.awaitLog("msg=ready")
		c.stop()
		c.command, c.files = []string{"/a.conf"}, map[string]string{"/a.conf": "dir /data/own\n"}
		c.start(t).awaitLog("msg=ready")
		contains(t, c.logs(), "data is in /data,", "remove that line")
		sh(t, "test ! -e $1/own", c.volume)
	})
	t.Run("unwritable", func(t *testing.T) {
		(&container{user: "1000"}).start(t).wantRefusal("uid 1000", "chown -R 1000:1000 /data")
	})
	t.Run("foreign-password", func(t *testing.T) {
		(&container{env: []string{"REDIS_PASSWORD=pw"}}).start(t).awaitLog("REDIS_PASSWORD has no effect")
	})
}

func TestDropInImage(t *testing.T) {
	if !sandbox(t, "target=drop-in; "+buildTarget) {
		return
	}
	const root = "bin/images/image-drop-in"
	wantNotices(t, root+noticesPath, root+"/usr/local/bin")
	sh(t, "ip link add eth0 type bridge; ip addr add 192.0.2.2/24 dev eth0; ip link set eth0 up")
	const protected = "bind 0.0.0.0\nprotected-mode yes\n"
	files := map[string]string{"/etc/a.conf": protected + "requirepass pw\nuser reader on >other ~* +get\n", "/etc/plain": "requirepass pw\n"}
	for name, c := range map[string]struct {
		container
		uid, password string
	}{
		"no-command":    {container{}, "999", ""},
		"redis-server":  {container{command: strings.Fields("redis-server --appendonly yes --requirepass pw")}, "999", "pw"},
		"valkey-server": {container{command: []string{"valkey-server"}, env: []string{"VALKEY_EXTRA_FLAGS=--bind * --requirepass pw"}}, "999", "pw"},
		"flags":         {container{command: strings.Fields("--save 30 5"), readOnly: true}, "999", ""},
		"config-file":   {container{command: []string{"/etc/a.conf"}, files: files}, "999", "pw"},
		"any-file":      {container{command: []string{"/etc/plain"}, files: files}, "999", "pw"},
		"shell":         {container{command: []string{"sh", "-c", "valkey-server --requirepass $REDIS_PASSWORD"}, env: []string{"REDIS_PASSWORD=pw"}}, "0", "pw"},
		"user":          {container{user: "1000"}, "1000", ""},
		"no-caps":       {container{caps: "-all"}, "0", ""},
		"no-chown":      {container{caps: "-all,+setuid,+setgid"}, "999", ""},
	} {
		t.Run(name, func(t *testing.T) {
			c.target = "drop-in"
			login, anonymous := "", "PONG"
			if c.password != "" {
				login, anonymous = " --no-auth-warning -a "+c.password, "NOAUTH"
			}
			c.start(t).awaitLog(readyLine)
			contains(t, sh(t, "redis-cli -h 192.0.2.2 -p 6379 ping"), anonymous)
			contains(t, c.shell("redis-cli"+login+" set key value; valkey-cli"+login+" info server; cachectl ping"), "OK", "redis_mode:standalone")
			if uid := sh(t, "ps -o uid= -p $1", c.pid()); uid != c.uid {
				t.Errorf("the uid is %s, want %s", uid, c.uid)
			}
			if strings.Contains(c.logs(), "the variable") {
				t.Error("the node warns of a variable")
			}
			c.stop()
			c.start(t).awaitLog(readyLine)
			contains(t, c.shell("redis-cli"+login+" get key"), "value")
		})
	}
	t.Run("redis-volume", testRedisVolume)
	t.Run("working-directory", func(t *testing.T) {
		const rdb = "REDIS0009\x00\x03key\x05value\xff\x00\x00\x00\x00\x00\x00\x00\x00"
		c := &container{target: "drop-in", workdir: "/srv", files: map[string]string{"/srv/dump.rdb": rdb, "/srv/other": ""}}
		c.start(t).awaitLog(readyLine)
		contains(t, c.shell("redis-cli get key; stat -c '%n %u' dump.rdb other"), "value", "dump.rdb 999", "other 0")
	})
	t.Run("no-persistence", func(t *testing.T) {
		c := (&container{target: "drop-in", command: []string{"--save", ""}}).start(t)
		c.awaitLog(readyLine)
		contains(t, c.shell("redis-cli config get appendonly"), "no")
	})
	t.Run("protected-mode", func(t *testing.T) {
		c := &container{target: "drop-in", command: []string{"/a.conf"}, files: map[string]string{"/a.conf": protected}}
		c.start(t).wantRefusal("set requirepass")
	})
	t.Run("local-cluster", func(t *testing.T) {
		c := &container{target: "drop-in", command: strings.Fields("cached local --nodes 2 --port 6379")}
		c.start(t).await("cachectl", "wait", "--nodes", "2")
	})
	t.Run("other-command", func(t *testing.T) {
		(&container{target: "drop-in", command: []string{"id"}}).start(t).awaitLog("uid=0")
	})
}

// testRedisVolume starts on a volume that a Redis has filled as root. All keys must be there when the log says so.
func testRedisVolume(t *testing.T) {
	c := &container{target: "drop-in", volume: sh(t, "mktemp -d -p /run")}
	redis := startDaemon(t, `redis-server --dir "$1" --save 3600 1 --enable-debug-command yes`, c.volume)
	await(t, "redis-cli debug populate 50000 | grep OK")
	stop(t, redis)
	sh(t, `chmod 600 $1/dump.rdb`, c.volume)
	for _, want := range []string{"50000", "50001"} {
		c.start(t).awaitLog(readyLine)
		contains(t, c.shell("redis-cli dbsize; redis-cli set new value"), want+"\nOK")
		c.kill()
	}
	c.start(t).await("sh", "-c", "until redis-cli ping | grep PONG; do :; done; redis-cli info persistence >/dev/shm/info")
	contains(t, c.shell("cat /dev/shm/info"), "\nloading:0")
	if others := sh(t, "find $1 ! -uid 999", c.volume); others != "" {
		t.Errorf("the user does not own %s", others)
	}
}
