//go:build deploy && linux

package deploytest_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/version"
)

// installCommands returns the first code block of a section of the page on installing.
func installCommands(t *testing.T, heading string) string {
	t.Helper()
	const page = "docs/howto/install.md"
	block := regexp.MustCompile("(?s)\n## " + heading + "\n.*?```sh\n(.*?)```").FindStringSubmatch(sh(t, "cat "+page))
	if block == nil {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return block[1]
}

// gitURL returns the URL of a new repository that has the checkout's last commit, and no tags.
func gitURL(t *testing.T) string {
	t.Helper()
	url := "file://" + t.TempDir()
	sh(t, `git init -q --bare -b main "${1#file://}"; git push -q --no-follow-tags "$1" HEAD:refs/heads/main`, url)
	return url
}

// wantServes starts a node, and writes and reads a key with redis-cli.
func wantServes(t *testing.T, cached, cachectl string) {
	t.Helper()
	node := startDaemon(t, cached)
	await(t, cachectl+" wait")
	if got := sh(t, "redis-cli -p 7000 set key value; redis-cli -p 7000 get key"); got != "OK\nvalue" {
		t.Errorf("SET and GET answer %q", got)
	}
	stop(t, node)
}

// wantServiceServes is wantServes for the unit's command and user, in overlayRoot's copy.
func wantServiceServes(t *testing.T) {
	t.Helper()
	wantServes(t, "chroot /run/root "+asServiceUser+unitSetting(t, "ExecStart"), "chroot /run/root /usr/bin/cachectl")
}

func TestInstallFromClone(t *testing.T) {
	if !sandbox(t, "go mod download") {
		return
	}
	overlayRoot(t)
	sh(t, `git clone -q "$1" /run/root/run/clone; make -C /run/root/run/clone build`, gitURL(t))
	inRoot(t, "cd /run/clone\n"+installCommands(t, "Without a package")+`cd /; rm -r /run/clone
		systemd-analyze verify --recursive-errors=no ringcache.service
		install -d -o ringcache /var/lib/ringcache # as the unit's StateDirectory does`)
	wantServiceServes(t)
}

// The sandbox has no network, so the dependencies come from this machine's module cache.
func TestGoInstallFromGitURL(t *testing.T) {
	if !sandbox(t, "go mod download") {
		return
	}
	dir := t.TempDir()
	commands := strings.ReplaceAll(installCommands(t, "With go install"), "https://git.example.com/ringcache", gitURL(t))
	sh(t, `cd "$1"
		export GOPROXY=file://$(go env GOMODCACHE)/cache/download GOSUMDB=off GOFLAGS="$(go env GOFLAGS) -modcacherw"
		export GIT_CONFIG_GLOBAL=$1/gitconfig GOMODCACHE=$1/mod GOBIN=$1
		`+commands, dir)
	contains(t, sh(t, `"$1/cached" --version`, dir), version.Number+"+"+sh(t, "git rev-parse HEAD")[:8])
	wantServes(t, "env -C "+dir+" ./cached", dir+"/cachectl")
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
