//go:build deploy && linux

package deploytest_test

import (
	"encoding/json"
	"runtime"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/version"
)

// noticesPath is where packages and images have the notices of the dependencies.
const noticesPath = "/usr/share/licenses/ringcache/THIRD_PARTY_NOTICES"

// linkedModules returns the dependencies that the linker has recorded in a program, as PATH@VERSION.
func linkedModules(t *testing.T, program string) []string {
	t.Helper()
	modules := strings.Fields(sh(t, `go version -m "$1" | awk '$1 == "dep" { print $2 "@" $3 }'`, program))
	if len(modules) == 0 {
		t.Fatalf("%s names no dependency", program)
	}
	return modules
}

// wantNotices checks that a file of notices has the license of Go and of each module in the programs of a directory,
// and says where the source of the modules under MPL-2.0 is.
func wantNotices(t *testing.T, file, programs string) {
	t.Helper()
	contains(t, sh(t, `grep -F -e 'https://github.com/hashicorp/' -e 'Mozilla Public License' "$1"`, file),
		"Mozilla Public License, version 2.0", "https://github.com/hashicorp/raft\n", "https://github.com/hashicorp/memberlist\n")
	titles := sh(t, `grep '^======== ' "$1"`, file)
	contains(t, titles, " Go go1.", ": NOTICE")
	for _, program := range []string{"cached", "cachectl"} {
		for _, module := range linkedModules(t, programs+"/"+program) {
			contains(t, titles, " "+module+": ")
		}
	}
}

// wantBillOfMaterials checks that a CycloneDX document has the release's version, and each module of a program.
func wantBillOfMaterials(t *testing.T, file, program string) {
	t.Helper()
	type component struct{ Name, Version string }
	var bill struct {
		Metadata   struct{ Component component }
		Components []component
	}
	must(t, json.Unmarshal([]byte(sh(t, `cat "$1"`, file)), &bill))
	if got, want := bill.Metadata.Component.Version, version.Number; got != want {
		t.Errorf("%s has the version %s, want %s", file, got, want)
	}
	listed := map[string]bool{}
	for _, c := range bill.Components {
		listed[c.Name+"@"+c.Version] = true
	}
	for _, module := range linkedModules(t, program) {
		if !listed[module] {
			t.Errorf("%s lacks %s", file, module)
		}
	}
}

// wantArchive checks the archive of a platform, such as linux_amd64, and its bill of materials.
func wantArchive(t *testing.T, platform, sums string) {
	t.Helper()
	name, dir := "ringcache_"+version.Number+"_"+platform, t.TempDir()
	archive, bill := name+".tar.gz", name+".cdx.json"
	contains(t, sums, archive, bill)
	contains(t, sh(t, `tar -xvf dist/$1 --strip-components 1 -C "$2" | cut -d/ -f2- | xargs printf '<%s>'`, archive, dir),
		"<cached>", "<cachectl>", "<LICENSE>", "<completions/_cachectl>", "<systemd/ringcache.service>")
	wantNotices(t, dir+"/THIRD_PARTY_NOTICES", dir)
	for _, program := range []string{"cached", "cachectl"} {
		wantBillOfMaterials(t, "dist/"+bill, dir+"/"+program)
	}
}

func TestRelease(t *testing.T) {
	if !sandbox(t, "goreleaser check; make dist") {
		return
	}
	const (
		name  = "ringcache_" + version.Number + "_"
		chart = "ringcache-" + version.Number + ".tgz"
	)
	sums := sh(t, "cd dist; sha256sum -c checksums.txt")
	contains(t, sums, chart, "THIRD_PARTY_NOTICES")
	contains(t, sh(t, "helm show chart dist/$1 | sed 's/.*/<&>/'", chart),
		"<version: "+version.Number+">", "<appVersion: "+version.Number+">")
	for _, arch := range []string{"amd64", "arm64"} {
		contains(t, sums, name+"linux_"+arch+".deb", name+"linux_"+arch+".rpm")
		wantArchive(t, "linux_"+arch, sums)
		wantArchive(t, "darwin_"+arch, sums)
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
			wantNotices(t, "/run/root"+noticesPath, "/run/root/usr/bin")

			wantServiceServes(t)

			inRoot(t, "echo zone edited >>/etc/ringcache/ringcache.conf; "+p.upgrade+" "+file+"; grep edited /etc/ringcache/ringcache.conf")
			if calls := inRoot(t, "sort -u /run/calls"); calls != "daemon-reload" {
				t.Errorf("installing and reinstalling must only reload systemd, but ran:\n%s", calls)
			}
			contains(t, inRoot(t, p.remove+" ringcache; test ! -e /usr/bin/cached; cat /run/calls"), "disable --now ringcache")
		})
	}
}
