package client

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const modulePath = "github.com/ringcache/ringcache"

// goIn runs the go command in dir with extra environment variables.
func goIn(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()
	cmd := testenv.Command(testenv.Tool(t, "go"), args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// A program can import this package through a replace directive, by the full module path or as "ringcache".
func TestImportViaReplaceDirective(t *testing.T) {
	testenv.CheckOnly(t, "it builds another module")
	testenv.SkipUnderRace(t, "it only runs the go command")
	t.Parallel()
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"ringcache", modulePath} {
		dir := t.TempDir()
		for file, text := range map[string]string{
			"go.mod":  "module user\n\ngo 1.27.0\n\nrequire " + name + " v0.0.0\n\nreplace " + name + " => " + root + "\n",
			"main.go": "package main\n\nimport \"" + name + "/client\"\n\nfunc main() { _ = client.Options{} }\n",
		} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		goIn(t, dir, nil, "build", "-mod=mod", "-ldflags=-s -w", "-o", "user")
	}
}

// go install resolves both programs by module path, with git redirected to the local repository.
func TestInstallByPath(t *testing.T) {
	testenv.CheckOnly(t, "it fetches the module from git")
	testenv.SkipUnderRace(t, "it only runs the go command")
	t.Parallel()
	git := func(args ...string) string {
		out, err := testenv.Command(testenv.Tool(t, "git"), args...).Output()
		if err != nil {
			testenv.Missing(t, "a git clone of ringcache")
		}
		return strings.TrimSpace(string(out))
	}
	repository, commit := git("rev-parse", "--path-format=absolute", "--git-common-dir"), git("rev-parse", "HEAD")
	bin := t.TempDir()
	env := []string{
		"GOPRIVATE=" + modulePath, "GOSUMDB=off", "GOBIN=" + bin,
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url." + repository + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + modulePath,
	}
	out := goIn(t, t.TempDir(), env, "install", "-n", modulePath+"/cmd/cached@"+commit, modulePath+"/cmd/cachectl@"+commit)
	for _, program := range []string{"cached", "cachectl"} {
		if !strings.Contains(out, filepath.Join(bin, program)) {
			t.Errorf("%s is not built: %s", program, out)
		}
	}
}
