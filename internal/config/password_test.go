package config

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// passwordRig is a node's settings with both password files.
type passwordRig struct {
	*Store
	main, extra string
}

func newPasswordRig(t *testing.T) passwordRig {
	t.Helper()
	dir := t.TempDir()
	r := passwordRig{main: filepath.Join(dir, "main"), extra: filepath.Join(dir, "extra")}
	write(t, r.main, "old\n")
	r.Store = NewStore(parse(t, "--requirepass-file", r.main, "--requirepass-extra-file", r.extra, "--sentinel-requirepass-file", r.main))
	return r
}

// reload writes the files, of which "-" is missing, and reports whether the node takes them without an error.
func (r passwordRig) reload(t *testing.T, main, extra string) bool {
	t.Helper()
	for path, text := range map[string]string{r.main: main, r.extra: extra} {
		if write(t, path, text); text == "-" {
			os.Remove(path)
		}
	}
	files, readErr := r.Load().RereadPasswords()
	_, err := r.SetPasswords(files)
	return readErr == nil && err == nil
}

func TestPasswordFiles(t *testing.T) {
	type step struct {
		main, extra string
		want        string // the password and the extra one
		fails       bool
	}
	for name, steps := range map[string][]step{
		"rename":             {{"old", "new", "old new", false}, {"new", "-", "new ", false}},
		"swap":               {{"old", "new", "old new", false}, {"new", "old", "new old", false}, {"new", "\n", "new ", false}},
		"at once":            {{"new", "old", "new old", false}},
		"undone":             {{"old", "new", "old new", false}, {"old", "-", "old ", false}},
		"the same twice":     {{"old", "old", "old ", false}},
		"no overlap":         {{"new", "-", "old ", true}, {"new", "old", "new old", false}},
		"two new ones":       {{"new", "other", "old other", true}, {"new", "other", "old other", true}},
		"main file missing":  {{"old", "new", "old new", false}, {"-", "-", "old ", true}, {"", "-", "old ", true}},
		"extra file invalid": {{"old", "new", "old new", false}, {"old", "a\nb", "old ", true}},
	} {
		r := newPasswordRig(t)
		for i, s := range steps {
			ok, c := r.reload(t, s.main, s.extra), r.Load()
			if got := c.RequirePass + " " + c.ExtraPassword(); got != s.want || ok == s.fails || c.SentinelPass != c.RequirePass {
				t.Errorf("%s, step %d: passwords %q, sentinel %q, success %v; want %q", name, i+1, got, c.SentinelPass, ok, s.want)
			}
		}
	}
}

func TestReloadKeepsThePasswordOfConfigSet(t *testing.T) {
	r := newPasswordRig(t)
	if err := r.Set([][2]string{{"requirepass", "set"}}); err != nil {
		t.Fatal(err)
	}
	if !r.reload(t, "old", "-") || !r.reload(t, "set", "-") || r.Load().RequirePass != "set" {
		t.Errorf("the password is %q", r.Load().RequirePass)
	}
	if got := r.Load().SentinelPass; got != "old" {
		t.Errorf("the sentinel's password has become %q without an overlap", got)
	}
}

func TestExtraPasswordAtStartup(t *testing.T) {
	r := newPasswordRig(t)
	write(t, r.extra, "new\n")
	if c := parse(t, "--requirepass", "old", "--requirepass-extra-file", r.extra); c.ExtraPassword() != "new" || c.ExtraSentinelPassword() != "" {
		t.Errorf("the extra passwords are %q and %q", c.ExtraPassword(), c.ExtraSentinelPassword())
	}
	if c := parse(t, "--requirepass-extra-file", r.extra); c.ExtraPassword() != "" {
		t.Error("a node without a password has an extra one")
	}
	write(t, r.extra, "hunter2\nmore\n")
	_, _, err := Parse([]string{"--requirepass-extra-file", r.extra}, "", "", io.Discard)
	if err == nil || !strings.Contains(err.Error(), "one line") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("two lines: %v", err)
	}
}

// FuzzPasswordFiles checks that no content opens a node, or replaces its password without an overlap.
func FuzzPasswordFiles(f *testing.F) {
	f.Add("new", "old\r\n")
	f.Add("", "\x00")
	f.Fuzz(func(t *testing.T, main, extra string) {
		r := newPasswordRig(t)
		r.reload(t, main, extra)
		if c := r.Load(); c.RequirePass == "" || c.RequirePass != "old" && c.ExtraPassword() != "old" {
			t.Errorf("the passwords are %q and %q", c.RequirePass, c.ExtraPassword())
		}
	})
}
