//go:build deploy && linux

package deploytest_test

import (
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// buildTarget is a script that builds the Dockerfile's target $target, which may be empty, into bin/images. Quick
// builds replace the stage that compiles the programs, which TestImage covers. debootstrap replaces the Debian image.
const buildTarget = `
CGO_ENABLED=0 ` + buildPrograms + `
images=$PWD/bin/images; mkdir -p $images; work=$(mktemp -d -p $images); trap 'rm -rf $work' EXIT
export CONTAINERS_STORAGE_CONF=$work/storage.conf
printf '[storage]\ndriver = "vfs"\ngraphroot = "%s/graph"\nrunroot = "%s/run"\n' $work $work >$CONTAINERS_STORAGE_CONF
if [ -n "$target" ]; then
	if [ ! -d $images/debian ]; then
		debootstrap --variant=minbase trixie $work/debian >&2
		rm -r $work/debian/var/cache/apt/archives/*.deb; mv $work/debian $images
	fi
	c=$(buildah from scratch); cp -a $images/debian/. $(buildah mount $c)
	buildah config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin $c
	buildah commit -q --rm $c docker.io/library/debian:13-slim
fi
mkdir -p $work/context/{data,out/usr/local/bin}; cp bin/deploytest/* $work/context/out/usr/local/bin
mkdir -p $work/context/out/usr/share/licenses/ringcache; deploy/packages/notices.sh $work/context/out` + noticesPath + `
cp -r --parents LICENSE deploy/image $work/context
{ printf 'FROM scratch AS build\nCOPY . /\n'; awk '/^FROM / { n++ } n > 1' Dockerfile; } >$work/Dockerfile
buildah bud --isolation chroot --format docker --pull-never --target "$target" -t built -f $work/Dockerfile $work/context >&2
buildah inspect --type image built >$images/image-$target.json
rm -rf $images/image-$target; mv $(buildah mount $(buildah from --pull-never built)) $images/image-$target`

// A container runs a target's root file system as a container engine would: as PID 1, with the image's entry point,
// environment and user. It shares the sandbox's network. The fields are the options of "docker run".
type container struct {
	target     string
	entrypoint []string
	command    []string
	env        []string
	user       string // a uid
	volume     string // the directory at /data; by default a new one
	workdir    string
	files      map[string]string
	readOnly   bool
	caps       string // the bounding set, in the syntax of setpriv

	t      *testing.T
	config imageConfig
	root   string
	log    string
	init   *exec.Cmd
}

type imageConfig struct {
	Entrypoint, Cmd, Env []string
	User, WorkingDir     string
	Healthcheck          struct{ Test []string }
}

// start creates the container anew, and keeps only its volume.
func (c *container) start(t *testing.T) *container {
	t.Helper()
	image := "bin/images/image-" + c.target
	var inspected struct{ Docker struct{ Config imageConfig } }
	must(t, json.Unmarshal([]byte(sh(t, `cat "$1.json"`, image)), &inspected))
	home := sh(t, "mktemp -d -p /run")
	c.t, c.config, c.root, c.log = t, inspected.Docker.Config, home+"/root", home+"/log"
	if c.volume == "" {
		c.volume = home + "/volume"
		sh(t, `cp -a "$1/data" "$2"`, image, c.volume)
	}
	sh(t, `mkdir $2/{root,upper,work}; mount -t overlay overlay -o "lowerdir=$PWD/$1,upperdir=$2/upper,workdir=$2/work" $2/root
		cd $2/root; mkdir -p proc dev; mount --bind $3 data
		mount -t tmpfs tmpfs dev; mkdir -m 1777 dev/shm; cp -a /dev/{null,urandom} dev; mount -t proc proc proc`, image, home, c.volume)
	for path, text := range c.files {
		must(t, os.MkdirAll(filepath.Dir(c.root+path), 0o755))
		must(t, os.WriteFile(c.root+path, []byte(text), 0o644))
	}
	if c.readOnly {
		sh(t, "mount -o remount,bind,ro $1", c.root)
	}

	argv := slices.Concat(c.entrypoint, c.command)
	if c.entrypoint == nil && c.command == nil {
		argv = c.config.Cmd
	}
	if c.entrypoint == nil {
		argv = slices.Concat(c.config.Entrypoint, argv)
	}
	if c.caps != "" {
		argv = slices.Concat([]string{"setpriv", "--bounding-set", c.caps}, argv)
	}
	c.init = c.process(slices.Concat([]string{"--pid", "--kill-child"}, argv)...)
	log, err := os.Create(c.log)
	must(t, err)
	defer log.Close()
	c.init.Stdout, c.init.Stderr = log, log
	must(t, c.init.Start())
	init := c.init
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%q:\n%s", argv, sh(t, `tail -n 30 "$1"`, home+"/log"))
		}
		if init.ProcessState == nil {
			c.kill()
		}
	})
	return c
}

// process returns a command in the container. args may begin with options of unshare.
func (c *container) process(args ...string) *exec.Cmd {
	uid, _, _ := strings.Cut(cmp.Or(c.user, c.config.User, "0"), ":")
	cmd := testenv.Command("unshare", slices.Concat([]string{"--root", c.root, "--wd", cmp.Or(c.workdir, c.config.WorkingDir), "--setuid", uid, "--setgid", uid}, args)...)
	cmd.Env = slices.Concat(c.config.Env, c.env)
	return cmd
}

// shell runs a script in the container, as "docker exec" would.
func (c *container) shell(script string) string {
	c.t.Helper()
	out, err := c.process("sh", "-c", script).CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// await repeats a command in the container until it succeeds.
func (c *container) await(args ...string) {
	c.t.Helper()
	cmd := c.process(args...)
	await(c.t, `env -i "$@"`, slices.Concat(cmd.Env, []string{cmd.Path}, cmd.Args[1:])...)
}

// awaitLog waits for a text in the container's output.
func (c *container) awaitLog(text string) {
	c.t.Helper()
	await(c.t, `grep -qF -- "$1" "$2"`, text, c.log)
}

func (c *container) logs() string { return sh(c.t, `cat "$1"`, c.log) }

// pid returns the process that is PID 1 in the container.
func (c *container) pid() string { return sh(c.t, "pgrep -P $1", strconv.Itoa(c.init.Process.Pid)) }

// stop sends SIGTERM to PID 1, and expects exit code 0.
func (c *container) stop() {
	c.t.Helper()
	sh(c.t, "kill $1; timeout $2 tail --pid $1 -s 0.1 -f /dev/null", c.pid(), strconv.Itoa(int(hangLimit.Seconds())))
	must(c.t, c.init.Wait())
}

func (c *container) kill() {
	_ = bash("kill -KILL $(pgrep -P $1)", strconv.Itoa(c.init.Process.Pid)).Run() // it may have ended
	_ = c.init.Wait()
}

// wantRefusal expects the container to fail with a message.
func (c *container) wantRefusal(parts ...string) {
	c.t.Helper()
	c.awaitLog("cached: ")
	if c.init.Wait() == nil {
		c.t.Error("the exit code is 0")
	}
	contains(c.t, c.logs(), parts...)
}
