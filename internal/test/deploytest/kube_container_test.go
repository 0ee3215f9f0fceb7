//go:build deploy && linux

package deploytest

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// The types below hold the fields of the Pod API that the simulated kubelet implements.

type kubeMeta struct{ Name, UID, DeletionTimestamp string }

type kubePodSpec struct {
	ServiceAccountName            string
	TerminationGracePeriodSeconds int
	SecurityContext               struct{ RunAsUser, RunAsGroup, FSGroup int }
	Containers                    [1]kubeContainer
	Volumes                       []kubeVolume
}

type kubeContainer struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef        *struct{ FieldPath string }
			ConfigMapKeyRef *struct{ Name, Key string }
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	Resources       struct{ Limits struct{ Memory string } }
	SecurityContext struct{ ReadOnlyRootFilesystem bool }
	Lifecycle       struct {
		PreStop struct{ Exec struct{ Command []string } }
	}
	StartupProbe, ReadinessProbe, LivenessProbe kubeProbe
}

type kubeProbe struct {
	HTTPGet                                         struct{ Path, Port, Scheme string }
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

type kubeVolume struct {
	Name                  string
	PersistentVolumeClaim *struct{ ClaimName string }
	Projected             *struct{} // the service account, added by the API server
	Secret                *struct {
		SecretName  string
		DefaultMode os.FileMode
		Items       []struct{ Key, Path string }
	}
}

// plug gives the pod a network namespace on the bridge.
func (p *kubePod) plug() (unplug func()) {
	link, netns := "pod"+p.meta.UID[:8], p.home+"/net"
	kubeWrite(p.t, netns, "")
	kubeRun(p.t, "unshare", "--net="+netns, "sh", "-ec",
		fmt.Sprintf("ip link add eth0 type veth peer name %s netns %d; ip addr add %s/24 dev eth0; ip link set eth0 up; ip link set lo up", link, os.Getpid(), p.ip))
	kubeRun(p.t, "ip", "link", "set", link, "master", "pods", "up")
	return func() { kubeRun(p.t, "ip", "link", "del", link) }
}

// mountRoot builds the container's file system. The memory limit is visible there, but not enforced.
func (p *kubePod) mountRoot() {
	root, c := p.home+"/fs", &p.spec.Containers[0]
	bind := func(from, to string, readOnly bool) {
		kubeMust(p.t, os.MkdirAll(to, 0o755))
		kubeMust(p.t, syscall.Mount(from, to, "", syscall.MS_BIND|syscall.MS_REC, ""))
		if readOnly {
			kubeMust(p.t, syscall.Mount("", to, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
		}
	}
	kubeWrite(p.t, root+"/etc/resolv.conf", "nameserver "+kubeGateway+"\nsearch "+p.name+".svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n")
	gigabytes, err := strconv.Atoi(strings.TrimSuffix(c.Resources.Limits.Memory, "Gi"))
	kubeMust(p.t, err)
	for _, file := range []string{"memory.max", "memory/memory.limit_in_bytes"} {
		kubeWrite(p.t, root+"/sys/fs/cgroup/"+file, strconv.Itoa(gigabytes<<30))
	}
	kubeMust(p.t, os.Mkdir(root+"/proc", 0o755))
	bind(os.Getenv(kubeBinEnv), root+"/usr/local/bin", true)
	volumes := map[string]string{}
	for _, v := range p.spec.Volumes {
		volumes[v.Name] = p.provision(v)
	}
	for _, m := range c.VolumeMounts {
		bind(volumes[m.Name], root+m.MountPath, m.ReadOnly)
	}
	bind(root, root, c.SecurityContext.ReadOnlyRootFilesystem)
}

// provision returns a volume's directory, which only fsGroup makes accessible.
func (p *kubePod) provision(v kubeVolume) string {
	dir := p.home + "/volumes/" + v.Name
	share := func(path string, mode os.FileMode) {
		kubeMust(p.t, os.Chown(path, 0, p.spec.SecurityContext.FSGroup))
		kubeMust(p.t, os.Chmod(path, mode))
	}
	switch {
	case v.PersistentVolumeClaim != nil:
		var claim struct{ Metadata kubeMeta }
		kubeMust(p.t, p.core(http.MethodGet, "persistentvolumeclaims/"+v.PersistentVolumeClaim.ClaimName, "", &claim))
		dir = p.dir + "/" + claim.Metadata.UID
	case v.Secret != nil:
		for _, item := range v.Secret.Items {
			kubeWrite(p.t, dir+"/.new", string(p.secret(v.Secret.SecretName)[item.Key]))
			share(dir+"/.new", v.Secret.DefaultMode)
			kubeMust(p.t, os.Rename(dir+"/.new", dir+"/"+item.Path))
		}
	case v.Projected != nil:
		var token struct{ Status struct{ Token string } }
		request := fmt.Sprintf(`{"spec":{"boundObjectRef":{"apiVersion":"v1","kind":"Pod","name":%q}}}`, p.meta.Name)
		kubeMust(p.t, p.core(http.MethodPost, "serviceaccounts/"+p.spec.ServiceAccountName+"/token", request, &token))
		kubeWrite(p.t, dir+"/token", token.Status.Token)
		kubeWrite(p.t, dir+"/namespace", p.name)
		kubeWrite(p.t, dir+"/ca.crt", p.configMap("kube-root-ca.crt")["ca.crt"])
	}
	kubeMust(p.t, os.MkdirAll(dir, 0o755))
	share(dir, 0o770|os.ModeSetgid)
	return dir
}

// image returns the words of an instruction in the Dockerfile's last stage.
func (p *kubePod) image(instruction string) (words []string) {
	data, err := os.ReadFile("../../../Dockerfile")
	kubeMust(p.t, err)
	text := strings.NewReplacer("\\\n", "", `"`, "", "[", "", "]", "").Replace(string(data))
	for line := range strings.Lines(text[strings.LastIndex(text, "\nFROM ")+1:]) {
		if rest, ok := strings.CutPrefix(line, instruction+" "); ok {
			words = append(words, strings.Fields(rest)...)
		}
	}
	return words
}

// commandLine returns the container's environment, and its command with $(NAME) expanded.
func (p *kubePod) commandLine() (env, argv []string) {
	env = append(p.image("ENV"), "KUBERNETES_SERVICE_HOST="+kubeGateway, "KUBERNETES_SERVICE_PORT="+kubePort)
	argv = append(p.image("ENTRYPOINT"), p.spec.Containers[0].Args...)
	for _, v := range p.spec.Containers[0].Env {
		switch from := v.ValueFrom; {
		case from.FieldRef != nil:
			v.Value = map[string]string{"metadata.name": p.meta.Name, "spec.nodeName": p.machineOf(p.meta.Name), "status.podIP": p.ip}[from.FieldRef.FieldPath]
		case from.ConfigMapKeyRef != nil:
			v.Value = p.configMap(from.ConfigMapKeyRef.Name)[from.ConfigMapKeyRef.Key]
		}
		env = append(env, v.Name+"="+v.Value)
		for i := range argv {
			argv[i] = strings.ReplaceAll(argv[i], "$("+v.Name+")", v.Value)
		}
	}
	return env, argv
}

// command runs argv as PID 1, with the pod's network, file system, environment and user.
func (p *kubePod) command(ctx context.Context, argv ...string) *exec.Cmd {
	unshare, err := exec.LookPath("unshare")
	kubeMust(p.t, err)
	user := p.spec.SecurityContext
	cmd := testenv.CommandContext(ctx, "nsenter", append([]string{
		"--net=" + p.home + "/net", unshare, "--root=" + p.home + "/fs", "--wd=" + p.image("WORKDIR")[0], "--mount-proc",
		"--setuid=" + strconv.Itoa(user.RunAsUser), "--setgid=" + strconv.Itoa(user.RunAsGroup),
	}, argv...)...)
	cmd.Env, _ = p.commandLine()
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID} // it dies with the test's PID namespace
	return cmd
}
