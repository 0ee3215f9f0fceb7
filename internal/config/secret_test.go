package config

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// No error or help text reveals a secret, however malformed the arguments are.
func TestErrorsHideSecrets(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	write(t, file, "hunter2\nhunter2\n")
	for _, args := range [][]string{
		{"--requirepass", "my", "hunter2"},
		{"--requirepass", "--port", "hunter2"},
		{"--requirepass", "hunter2\nhunter2"},
		{"--requirepass", "hunter2" + strings.Repeat("x", maxTextBytes)},
		{"--requirepass my hunter2"},
		{"--primaryauth", "my", "hunter2"},
		{"--requirepasshunter2"},
		{"--requirepas=hunter2"},
		{"requirepass=hunter2"},
		{"—requirepass", "hunter2"},
		{"--cluster-secret", "my", "hunter2"},
		{"--requirepass-file", file},
		{"--config", file},
	} {
		_, done, err := Parse(args, "", "", &bytes.Buffer{})
		if done || err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%.60q: %v", args, err)
		}
	}
	for _, name := range []string{"RINGCACHE_REQUIREPASS", "RINGCACHE_CLUSTER_SECRET", "RINGCACHE_PORT"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "hunter2\nhunter2")
			if _, _, err := Parse(nil, "", "", &bytes.Buffer{}); err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), name) {
				t.Error(err)
			}
			t.Setenv(name, "hunter2")
			var help bytes.Buffer
			if _, done, _ := Parse([]string{"-h"}, "", "", &help); !done || strings.Contains(help.String(), "hunter2") {
				t.Errorf("the help:\n%s", help.String())
			}
		})
	}
	plain := errors.New("unknown flag --nosuch")
	if got := HideValues(plain, []string{"--nosuch", "--requirepass", "hunter2"}); !errors.Is(got, plain) {
		t.Errorf("a flag that is no secret: %v", got)
	}
}

// A byte-order mark stays in the secret, for compatibility with released versions, but causes a warning.
func TestSecretWithBOM(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	write(t, file, byteOrderMark+"s3cret\r\n")
	c := parse(t, "--requirepass-file", file)
	if c.RequirePass != byteOrderMark+"s3cret" || len(c.Notes) != 1 || !strings.Contains(c.Notes[0].Text, "byte-order mark") || strings.Contains(c.Notes[0].Text, "s3cret") {
		t.Errorf("%q, %q", c.RequirePass, c.Notes)
	}
}

// Trailing newlines are stripped from secret files and environment variables.
func TestLineEnds(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	write(t, file, " of the cluster\r\n")
	t.Setenv("RINGCACHE_REQUIREPASS", "hunter2\n")
	t.Setenv("RINGCACHE_CLUSTER_SECRET_FILE", file+"\n")
	t.Setenv("RINGCACHE_MAXMEMORY", "1gb\n")
	if c := parse(t); c.RequirePass != "hunter2" || c.ClusterSecret != " of the cluster" || c.MaxMemory != 1<<30 {
		t.Errorf("%q, %q, %d", c.RequirePass, c.ClusterSecret, c.MaxMemory)
	}
	t.Setenv("RINGCACHE_REQUIREPASS", "\n")
	if _, _, err := Parse(nil, "", "", &bytes.Buffer{}); err == nil {
		t.Error("an empty line is taken for no password")
	}
}

func TestSecretFiles(t *testing.T) {
	dir := t.TempDir()
	good, empty, long := filepath.Join(dir, "good"), filepath.Join(dir, "empty"), filepath.Join(dir, "long")
	write(t, good, "hunter2")
	write(t, empty, "\n")
	write(t, long, strings.Repeat("x", maxTextBytes+1))
	for args, want := range map[string]string{
		"--requirepass-file " + good:                              "",
		"--requirepass-file " + empty:                             "--requirepass-file: " + empty + " is empty",
		"--requirepass-file " + long:                              "--requirepass-file: " + long + ": a secret may have at most 4096 bytes",
		"--requirepass-file " + dir + "/none":                     "--requirepass-file: open " + dir + "/none: no such file or directory",
		"--cluster-secret x --cluster-secret-file " + good:        "--cluster-secret and --cluster-secret-file are both set: choose one",
		"--bind 0.0.0.0 --cluster-secret-file " + good:            "",
		"--bind 0.0.0.0 --requirepass-file " + good + " --port=x": "--port: argument couldn't be parsed into an integer: use a whole number, such as 7000",
	} {
		_, _, err := Parse(strings.Fields(args), "", "", &bytes.Buffer{})
		got := ""
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: %q, want %q", args, got, want)
		}
	}
	if c := parse(t, "--requirepass-file", good); c.RequirePass != "hunter2" {
		t.Errorf("the password is %q", c.RequirePass)
	}
}

// Writing back the mask from CONFIG GET keeps the secret, and the mask can never become the password.
func TestShownSecret(t *testing.T) {
	st := NewStore(parse(t, "--requirepass", "hunter2"))
	shown := st.Get("requirepass")
	if diff := cmp.Diff([][2]string{{"requirepass", "(hidden)"}}, shown); diff != "" {
		t.Error(diff)
	}
	if err := st.Set(shown); err != nil || st.Load().RequirePass != "hunter2" {
		t.Errorf("%q, %v", st.Load().RequirePass, err)
	}
	if err := NewStore(Default()).Set(shown); err == nil {
		t.Error("the mask is taken for a password")
	}
	if _, _, err := Parse([]string{"--requirepass", masked}, "", "", &bytes.Buffer{}); err == nil {
		t.Error("the mask is taken for a password")
	}
}

func TestSecretsToEnv(t *testing.T) {
	rest, env := SecretsToEnv([]string{"--port=1", "--requirepass", "a b", "--cluster-secret=s=t", "--zone", "z", "--requirepass=", "--requirepass-file", "f"})
	if diff := cmp.Diff([]string{"--port=1", "--zone", "z"}, rest); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]string{"RINGCACHE_REQUIREPASS=a b", "RINGCACHE_CLUSTER_SECRET=s=t", "RINGCACHE_REQUIREPASS=", "RINGCACHE_REQUIREPASS_FILE=f"}, env); diff != "" {
		t.Error(diff)
	}
}

// TestProcessList re-executes itself with secret flags, and checks that HideArgs masks them in /proc.
func TestProcessList(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems do not let a process do that")
	}
	const again = "RINGCACHE_TEST_PROCESS_LIST"
	if os.Getenv(again) == "" {
		cmd := testenv.Command(os.Args[0], "-test.run=TestProcessList$", "-test.v", "--",
			"--requirepass hunter5", "--PrimaryAuth", "hunter6", "--user", "a", ">hunter7", "--user b >hunter8",
			"--masterauth", "masterauth", "--pass", "--pass", "hunter1", "--pass=--pass",
			"--requirepass", "hunter2", "--port=1", "--cluster-secret=hunter3", "--pass", "hunter4",
			"--pass", "--port", "--pass", "pass")
		cmd.Env = append(os.Environ(), again+"=1")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	args := strings.Join(HideArgs("pass"), " ")
	if !strings.HasSuffix(args, " --requirepass hunter2 --port=1 --cluster-secret=hunter3 --pass hunter4 --pass --port --pass pass") {
		t.Errorf("the program gets %q", args)
	}
	list, err := os.ReadFile("/proc/self/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(list), "hunter") || !strings.Contains(strings.ReplaceAll(string(list), "\x00", " "), " --masterauth ********** --pass ****** ******* --pass=****** ") {
		t.Errorf("the process list shows %q", list)
	}
	if s := string(list); !strings.HasSuffix(s, "\x00--requirepass\x00*******\x00--port=1\x00--cluster-secret=*******\x00--pass\x00*******\x00--pass\x00******\x00--pass\x00****\x00") {
		t.Errorf("the process list shows %q", s)
	}
}

func TestEmptyVariableDoesNotConfirmNoPassword(t *testing.T) {
	t.Setenv("RINGCACHE_REQUIREPASS", "")
	file := filepath.Join(t.TempDir(), "node.conf")
	write(t, file, `requirepass ""`)
	for _, args := range [][]string{nil, {"--requirepass", ""}, {"--requirepass="}, {"--config", file}} {
		if c, _, err := Parse(args, "", "", &bytes.Buffer{}); err != nil || c.NoPassword != (args != nil) {
			t.Errorf("%q: NoPassword is %v: %v", args, c.NoPassword, err)
		}
	}
}
