//go:build deploy && linux

package deploytest

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/tlsconf"
)

const (
	howtoPath  = "docs/howto/kubernetes.md"
	howtoImage = "image.repository=registry.example.com/ringcache"
)

// howto hands out the commands of the how-to, and remembers which code blocks a scenario has taken.
type howto struct {
	t      *testing.T
	text   string
	blocks []*howtoBlock
}

type howtoBlock struct {
	section, code string
	taken         bool
}

func readHowto(t *testing.T) *howto {
	t.Helper()
	text, err := os.ReadFile(repository + "/" + howtoPath)
	kubeMust(t, err)
	page, section := &howto{t: t, text: string(text)}, ""
	for _, m := range regexp.MustCompile("(?m)^#+ (.*)|^ *```.*\n((?s:.*?))\n *```$").FindAllStringSubmatch(page.text, -1) {
		if m[1] != "" {
			section = m[1]
		} else {
			page.blocks = append(page.blocks, &howtoBlock{section: section, code: m[2]})
		}
	}
	return page
}

// block returns the one code block that contains part. edits are pairs of a text that it must have, and its substitute.
func (h *howto) block(part string, edits ...string) string {
	h.t.Helper()
	found := slices.DeleteFunc(slices.Clone(h.blocks), func(b *howtoBlock) bool { return !strings.Contains(b.code, part) })
	if len(found) != 1 {
		h.t.Fatalf("%s has %d code blocks with %q, want 1", howtoPath, len(found), part)
	}
	found[0].taken = true
	code := found[0].code
	for edit := range slices.Chunk(edits, 2) {
		kubeContains(h.t, code, edit[0])
		code = strings.ReplaceAll(code, edit[0], edit[1])
	}
	return code + "\n"
}

// inline returns the first command in the page's prose that begins with prefix.
func (h *howto) inline(prefix string) string {
	h.t.Helper()
	command := regexp.MustCompile("`" + regexp.QuoteMeta(prefix) + "[^`]*`").FindString(h.text)
	if command == "" {
		h.t.Fatalf("%s has no command that begins with %q", howtoPath, prefix)
	}
	return strings.Trim(command, "`")
}

func (h *howto) wantRun(sections []string) {
	for _, b := range h.blocks {
		if slices.Contains(sections, b.section) && !b.taken {
			h.t.Errorf("the scenario does not run this block of %s:\n%s", howtoPath, b.code)
		}
	}
}

// TestChartHowtoSections needs no cluster. Each scenario checks that it has run all blocks of its sections.
func TestChartHowtoSections(t *testing.T) {
	for _, b := range readHowto(t).blocks {
		if !slices.ContainsFunc(chartScenarios(), func(s chartScenario) bool { return slices.Contains(s.sections, b.section) }) {
			t.Errorf("no scenario runs the section %q of %s:\n%s", b.section, howtoPath, b.code)
		}
	}
}

// chartHowto installs a release with backups, tests it, and restores it in both ways.
func chartHowto(r *chartRelease) {
	t, port := r.t, testenv.FreePort(r.t)
	out := r.sh(r.page.block("docker buildx",
		"docker buildx", "# docker buildx",
		howtoImage, r.image+","+sharedMachines+",backup.enabled=true",
		"ringcache-0 8000", fmt.Sprintf("ringcache-0 %d:8000 &", port),
	) + fmt.Sprintf(`curl -fsS --retry 300 --retry-delay 1 --retry-connrefused -u "default:$(kubectl get secret ringcache \
		-o jsonpath='{.data.password}' | base64 -d)" http://127.0.0.1:%d/`, port))
	r.password = r.secret("ringcache")["password"]
	kubeContains(t, out, r.password)
	kubeContains(t, out, "<title>")
	if jobs := r.sh("kubectl get jobs -o jsonpath={..command}"); jobs != `["cachectl","version"]` {
		t.Errorf("the release's Jobs run %s, and should only bind the claim", jobs)
	}
	r.settle(3)
	keys := r.preload()
	r.helmTest()
	r.backUpLocally(keys, "")

	r.sh("kubectl create job scheduled --from=cronjob/ringcache-backup")
	r.awaitJobs()
	r.flush()
	r.sh(r.page.block("kubectl patch cronjob"))
	function := r.page.block("backup_job() {")
	list, restore, _ := strings.Cut(r.page.block("backup_job restore ."), "\n")
	r.wantFailure(function+list, "ringcache.rdb")
	r.sh(function + restore)
	r.wantKeys(keys)
	r.flush()
	r.wantFailure(function+"backup_job backup ringcache.rdb", "--allow-shrink")
	r.sh(function + r.page.inline("backup_job backup"))

	// Last, because a cluster that enforces the policy then keeps this process out.
	kubeWrite(t, r.dir+"/policy.yaml", r.page.block("networkPolicy:"))
	r.sh(r.upgradeCommand() + " -f policy.yaml; kubectl get networkpolicy ringcache")
	r.helmTest()
}

// chartHowtoTLS installs a release with TLS, and adds a user.
func chartHowtoTLS(r *chartRelease) {
	r.sh(r.page.block("cachectl cert", ".default", "."+r.name, howtoImage, r.image+","+sharedMachines))
	var err error
	r.password = r.secret("ringcache")["password"]
	r.tls, err = tlsconf.Client(tlsconf.ClientOptions{CAFile: r.dir + "/tls/ca.crt", ServerName: "ringcache"})
	kubeMust(r.t, err)
	r.settle(3)
	r.backUpLocally(r.preload(), r.page.inline("-a localhost:7000"))

	kubeWrite(r.t, r.dir+"/users.acl", "user app on >app-pw ~* +@all -@dangerous\n")
	r.startLoad().step("add a user", 3, func() { r.sh(r.page.block("auth.aclSecret=")) })
	r.helmTest()
	r.user, r.password = "app", "app-pw"
	r.wantKeys(r.preload())
}

func (r *chartRelease) helmTest() {
	r.t.Helper()
	kubeContains(r.t, r.sh(r.page.block("helm test")), "Succeeded")
	kubeContains(r.t, r.sh(r.page.inline("kubectl delete pods -l")), "ringcache-test-write")
}

// backUpLocally makes a backup through a forwarded port, deletes the keys, and restores them. The local port is a free
// one, because 7000 may belong to a cluster that must not be restored into.
func (r *chartRelease) backUpLocally(keys []string, flags string) {
	r.t.Helper()
	run := func(edits ...string) {
		port := fmt.Sprint(testenv.FreePort(r.t))
		r.sh(fmt.Sprintf("export RINGCACHE_ADDR=127.0.0.1:%s\ncachectl() { command cachectl %s \"$@\"; }\n", port, strings.Replace(flags, "7000", port, 1)) +
			r.page.block("cachectl wait &&", append(edits, "ringcache-0 7000", "ringcache-0 "+port+":7000")...))
	}
	run("cachectl restore ringcache.rdb    # or: ", "")
	r.flush()
	run()
	r.wantKeys(keys)
}

func (r *chartRelease) flush() {
	r.t.Helper()
	c := r.connect(r.service("7000"))
	defer c.Close()
	kubeMust(r.t, c.FlushAll(r.t.Context()).Err())
	if n, err := c.DBSize(r.t.Context()).Result(); err != nil || n > 0 {
		r.t.Fatalf("%d keys remain after FLUSHALL: %v", n, err)
	}
}
