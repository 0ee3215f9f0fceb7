//go:build deploy && linux

package deploytest_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/version"
)

func TestRelease(t *testing.T) {
	if !sandbox(t, "goreleaser check; make dist") {
		return
	}
	const name = "ringcache_" + version.Number + "_"
	sums := sh(t, "cd dist; sha256sum -c checksums.txt")
	for _, arch := range []string{"amd64", "arm64"} {
		contains(t, sums, name+"linux_"+arch+".deb", name+"linux_"+arch+".rpm")
		for _, system := range []string{"linux", "darwin"} {
			archive := name + system + "_" + arch + ".tar.gz"
			contains(t, sums, archive)
			contains(t, sh(t, "tar -tf dist/$1 | cut -d/ -f2- | xargs printf '<%s>'", archive),
				"<cached>", "<cachectl>", "<LICENSE>", "<completions/_cachectl>", "<systemd/ringcache.service>")
		}
	}

	// rpm needs --nodeps because its database is empty on Debian.
	for _, p := range []struct{ format, install, upgrade, remove string }{
		{"deb", "dpkg -i", "dpkg -i", "dpkg -r"},
		{"rpm", "rpm --nodeps -i", "rpm --nodeps --reinstall", "rpm -e"},
	} {
		t.Run(p.format, func(t *testing.T) {
			sh(t, "mount -t tmpfs tmpfs /run")
			overlayRoot(t)
			file := name + "linux_" + runtime.GOARCH + "." + p.format
			sh(t, "cp dist/$1 /run/root", file)
			inRoot(t, `mkdir -p /run/systemd/system; printf '#!/bin/sh\necho "$@" >>/run/calls\n' >/usr/bin/systemctl`)
			inRoot(t, p.install+" "+file)
			contains(t, inRoot(t, `cached --version; stat -c '%U:%G %a' /etc/ringcache/ringcache.conf /var/lib/ringcache
				systemd-analyze verify --recursive-errors=no ringcache.service
				. /usr/share/bash-completion/completions/cachectl; complete -p cachectl`),
				version.Number, "root:ringcache 640", "ringcache:ringcache 700", "_cachectl")

			node := startDaemon(t, "chroot /run/root "+asServiceUser+unitSetting(t, "ExecStart"))
			await(t, "chroot /run/root /usr/bin/cachectl wait")
			contains(t, sh(t, "redis-cli -p 7000 set key value"), "OK")
			stop(t, node)

			inRoot(t, "echo zone edited >>/etc/ringcache/ringcache.conf; "+p.upgrade+" "+file+"; grep edited /etc/ringcache/ringcache.conf")
			if calls := inRoot(t, "sort -u /run/calls"); calls != "daemon-reload" {
				t.Errorf("installing and reinstalling must only reload systemd, but ran:\n%s", calls)
			}
			contains(t, inRoot(t, p.remove+" ringcache; test ! -e /usr/bin/cached; cat /run/calls"), "disable --now ringcache")
		})
	}
}

// The module comes from a directory that acts as a module proxy, so the build has no git metadata.
func TestGoInstallReportsCommit(t *testing.T) {
	got := sh(t, `go mod download
		module=$(go list -m) v=v0.0.0-20260102150405-0123456789ab cache=$(go env GOMODCACHE)
		dir=$1/proxy/$module/@v; mkdir -p $dir
		git archive -o $dir/$v.zip --prefix $module@$v/ HEAD -- . ':!tools'
		git show HEAD:go.mod >$dir/$v.mod; echo "{\"Version\": \"$v\"}" | tee $dir/$v.info >$dir/../@latest; : >$dir/list
		GOPROXY=file://$1/proxy,file://$cache/cache/download GONOPROXY=none GOSUMDB=off GOMODCACHE=$1/mod GOBIN=$1 \
			go install -modcacherw $module/cmd/cachectl@$v
		$1/cachectl --version`, t.TempDir())
	if want := version.Number + "+01234567"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want version %s", got, want)
	}
}
