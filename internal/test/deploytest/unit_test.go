//go:build deploy && linux

package deploytest_test

import (
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const asServiceUser = "setpriv --reuid ringcache --regid ringcache --init-groups --no-new-privs --bounding-set -all "

func unitSetting(t *testing.T, name string) string {
	t.Helper()
	return sh(t, `sed -n "s/^$1=//p" deploy/systemd/ringcache.service`, name)
}

// syscalls expands a systemd system call group, such as @system-service.
func syscalls(t *testing.T, name string) (names []string) {
	if !strings.HasPrefix(name, "@") {
		return []string{name}
	}
	for _, member := range strings.Fields(sh(t, `systemd-analyze syscall-filter $1 | grep -v '#'`, name))[1:] {
		names = append(names, syscalls(t, member)...)
	}
	return names
}

// systemd itself does not run here. Instead, the test compares a trace of the unit's command with the unit's sandbox.
// It uses the sample config with its cluster settings uncommented.
func TestUnit(t *testing.T) {
	if !sandbox(t, buildPrograms) {
		return
	}
	overlayRoot(t)
	sh(t, `cp bin/deploytest/* /run/root/usr/bin; cp deploy/systemd/* deploy/packages/preinstall.sh /run/root/run
		for i in 1 2 3; do ip addr add 10.0.0.$i/32 dev lo; done`)
	t.Log(inRoot(t, `/run/preinstall.sh; install -d -o ringcache /var/lib/ringcache /etc/ringcache
		sed -E 's/^#([a-z])/\1/; s/2:7000/2:7002/; s/3:7000/3:7003/' /run/ringcache.conf >/etc/ringcache/ringcache.conf
		echo 0123456789abcdef >/etc/ringcache/secret; echo password >/etc/ringcache/password
		systemd-analyze verify --recursive-errors=no /run/ringcache.service
		systemd-analyze security --offline=true --threshold=20 /run/ringcache.service | tail -1`))

	notify, err := net.ListenPacket("unixgram", "@notify")
	must(t, err)
	defer notify.Close()
	command := unitSetting(t, "ExecStart")
	node := startDaemon(t, "env NOTIFY_SOCKET=@notify chroot /run/root strace -f -u ringcache -o /run/trace "+command)
	for _, i := range []string{"2", "3"} {
		startDaemon(t, "chroot /run/root "+command+" --bind 10.0.0.$1 --port 700$1 --http-port 0 --dir /run/$1", i)
	}
	message := make([]byte, 256)
	notify.SetReadDeadline(time.Now().Add(hangLimit))
	n, _, err := notify.ReadFrom(message)
	must(t, err)
	contains(t, string(message[:n]), "READY=1")
	inRoot(t, `export RINGCACHE_REQUIREPASS=password REDISCLI_AUTH=password
		cachectl wait --nodes 3 --timeout 2m
		redis-benchmark -p 7000 -a password -n 2000 -r 1000 -d 5000 -t set,get -q
		redis-cli -e -p 7000 eval 'return redis.call("mset", KEYS[1], 1, KEYS[2], 2)' 2 a b
		curl -fsS --noproxy '*' -H 'Authorization: Bearer password' http://127.0.0.1:8000/metrics
		cachectl doctor || test $? = 1
		redis-cli -p 7000 flushall
		kill $(head -1 /run/trace | cut -d' ' -f1)`)
	must(t, node.Wait())

	trace := inRoot(t, "cat /run/trace")
	found := func(pattern string) (all []string) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(trace, -1) {
			all = append(all, m[1])
		}
		if len(all) == 0 {
			t.Errorf("nothing in the trace matches %s", pattern)
		}
		slices.Sort(all)
		all = slices.Compact(all)
		t.Log(all)
		return all
	}
	allowed := append(syscalls(t, unitSetting(t, "SystemCallFilter")), strings.Fields(unitSetting(t, "RestrictAddressFamilies"))...)
	for _, used := range append(found(`(?m)^\d+ +(\w+)\(`), found(`socket\((\w+)`)...) {
		if !slices.Contains(allowed, used) {
			t.Errorf("the unit forbids %s", used)
		}
	}
	if slices.Contains(found(`(PROT_\w+)`), "PROT_EXEC") {
		t.Error("the node maps executable memory, despite MemoryDenyWriteExecute")
	}
	for _, path := range found(`openat\(\w+, "([^"]+)", O_(?:WRONLY|RDWR)`) {
		if !strings.HasPrefix(path, "/var/lib/ringcache/") {
			t.Errorf("ProtectSystem forbids writing %s", path)
		}
	}
	hidden := regexp.MustCompile(`^/(home|root|tmp|dev/kmsg|proc/(1|kmsg|kallsyms))\b`)
	for _, path := range found(`openat\(\w+, "([^"]+)", O_RDONLY`) {
		if hidden.MatchString(path) {
			t.Errorf("the unit hides %s", path)
		}
	}
}

func TestBackupUnits(t *testing.T) {
	const unit = "deploy/systemd/ringcache-backup"
	// An unknown setting only causes a warning.
	const verify = `cp $1.* $2; sed -i s,/usr/bin/cachectl,/bin/true, $2/*; systemd-analyze verify --recursive-errors=no $2/* 2>&1`
	if out := sh(t, verify, unit, t.TempDir()); out != "" {
		t.Error(out)
	}
	sh(t, `grep -x WantedBy=timers.target $1.timer`, unit)
	setting := func(name string) string { return sh(t, `sed -n "s/^$2=//p" $1.service`, unit, name) }
	if user := setting("User"); user != unitSetting(t, "User") {
		t.Errorf("the packages create no user %q", user)
	}
	contains(t, setting("ExecStart"), "/usr/bin/cachectl backup /var/lib/"+setting("StateDirectory")+"/ringcache.rdb --keep=7")
}
